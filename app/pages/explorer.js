"use strict";
// Keeps the explorer's choices in view and in focus, and its selections, since every step loads a new page.

history.scrollRestoration = "manual"; // also after the browser's "back"

addEventListener("DOMContentLoaded", () => {
  const choices = [...document.querySelectorAll(".coming a")], box = document.querySelector("input[name=where]");
  const lastStep = [...document.querySelectorAll("ol button")].at(-1);
  for (const choice of choices) choice.title = choice.querySelector("em").textContent; // a row may clip its label

  // A wide chart opens at the node that took the last step.
  all(".heads button").find((head) => head.dataset.node === data.steps[last].actor)?.scrollIntoView({ block: "nearest" });
  // Show as many choices as fit below the last step, or on a phone from the first one on.
  for (const each of [document.querySelector(".coming"), lastStep, choices[0]]) each?.scrollIntoView({ block: "nearest" });
  if (document.getElementById("error")) {
    box.focus();
    box.setSelectionRange(box.value.length, box.value.length);
  } else {
    (choices[0] ?? document.querySelector("#navigation a"))?.focus({ preventScroll: true });
  }

  document.querySelector(".coming").addEventListener("keydown", (event) => {
    const offset = { ArrowUp: -1, ArrowDown: 1 }[event.key];
    if (!offset || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    event.stopPropagation(); // page.js would select another step of the trace
    choices[choices.indexOf(event.target) + offset]?.focus();
  });
});

// Carries the selected node and the chosen subscriber over to the tab's next page.
addEventListener("DOMContentLoaded", () => {
  const key = location.pathname.split("/")[1]; // the token, since another model may reuse the port
  const kept = JSON.parse(sessionStorage.getItem(key)) ?? {};
  selection = kept.node ?? null;
  subscriber = kept.subscriber ?? subscriber;
  show();
  if (innerWidth > 900) revealSelection(); // on a phone, that would scroll the choices away

  // A search for text looks only in the selected node's panel. Every selection redraws that panel.
  const showScope = () => {
    const node = typeof selection === "string" ? selection : "";
    document.querySelector("input[name=node]").value = node;
    $("scope").textContent = node ? `${node}'s panel` : "any panel";
  };
  showScope();
  new MutationObserver(showScope).observe($("more"), { childList: true });

  $("net").addEventListener("change", () => { kept.subscriber = subscriber; });
  $("counterexamples")?.addEventListener("click", () => { delete kept.subscriber; }); // a violation names its own
  addEventListener("pagehide", () => {
    kept.node = typeof selection === "string" ? selection : null; // a message's number differs between runs
    sessionStorage.setItem(key, JSON.stringify(kept));
  });
});
