"use strict";
// Makes a trace page interactive: selects a step, and shows its topology, changes and node states.

const data = JSON.parse(document.getElementById("data").textContent);
const last = data.steps.length - 1;
const $ = (id) => document.getElementById(id);
const all = (css) => [...document.querySelectorAll(css)];
const esc = (text) => String(text).replace(/[&<>"]/g, (c) => `&#${c.charCodeAt(0)};`); // apply to all model text

const FIELDS = ["from", "to", "short", "full", "sent", "ended", "fate", "back", "highlighted", "fields", "isUnsent"];
const messages = data.messages.map((values, id) => ({ id, ...Object.fromEntries(FIELDS.map((name, i) => [name, values[i]])) }));
data.steps.forEach((step, n) => { // the data holds only what each step changed
  step.net = { ...(n && data.steps[n - 1].net), ...step.net };
  step.tables = { ...(n && data.steps[n - 1].tables), ...step.state };
});

let current = data.opensAt; // the selected row; consecutive ticks share one, so data.numbers has its step number
let selection = null; // the name of a node, or the number of a message
let subscriber = data.subscriber; // whose next hops are drawn

// ---- routes to a subscriber -------------------------------------------------------------------------------------------------

const linked = (net, a, b) => net.links.some(([u, v]) => (u === a && v === b) || (u === b && v === a));
const hops = (net, b) => (net.nextHops ? net.nextHops[b] : (net.hops[b] || {})[subscriber]) || [];

function followRoute(net, from) { // returns the route, and why it fails to reach the subscriber
  const route = [from];
  for (let here = from; ; ) {
    const [next] = hops(net, here);
    const home = net.at[subscriber];
    if (!next) return { route, problem: `${here} has no route` };
    if (next === subscriber) return { route: [...route, next], problem: home === here ? "" : `${next} is ${home ? `at ${home}` : "away"}` };
    if (!data.order.includes(next)) return { route: [...route, "?"], problem: `${here} has marked its route as lost` };
    if (!linked(net, here, next)) return { route: [...route, next], problem: `${here} has no link to ${next}` };
    if (route.includes(next)) return { route: [...route, next], problem: "routing loop", isLoop: true };
    route.push((here = next));
  }
}

function correctHop(net, from) { // BFS over the links that are up; undefined if the subscriber is unreachable
  const home = net.at[subscriber];
  const towardHome = { [home]: subscriber };
  const queue = home ? [home] : [];
  for (const b of queue) for (const z of data.order) if (linked(net, b, z) && !(z in towardHome)) { towardHome[z] = b; queue.push(z); }
  return home ? towardHome[from] : undefined;
}

function isCorrectHop(net, b, z) {
  if (net.nextHops) return !(net.cycle || []).some((name, i) => name === b && net.cycle[i + 1] === z);
  const right = correctHop(net, b);
  return right ? z === right : linked(net, b, z) && !followRoute(net, b).isLoop;
}

// ---- the network ------------------------------------------------------------------------------------------------------------

const WIDTH = 500, CARD_HEIGHT = 42;
const fit = (name, w) => (name.length * 7 > w - 6 ? `${name.slice(0, Math.max(1, Math.floor((w - 12) / 14)))}…${name.slice(-Math.max(1, Math.floor((w - 20) / 14)))}` : name);

function ringLayout() { // for nodes that form no tree
  const n = data.order.length, w = Math.min(Math.max(74, ...data.order.map((name) => 8 * name.length + 12)), n < 6 ? 140 : 90, 460 / Math.max(2, n / 2)), angle = (i) => (2 * Math.PI * (i + (n === 2 ? -0.5 : n % 2 ? 0 : 0.5))) / n;
  const radiusY = n < 3 ? 0 : n < 6 ? 80 : 120;
  const place = Object.fromEntries(data.order.map((b, i) => [b, { x: WIDTH / 2 + (WIDTH / 2 - w / 2 - 4) * Math.sin(angle(i)), y: 30 + radiusY - radiusY * Math.cos(angle(i)) }]));
  return { place, w, bottom: 2 * radiusY + 90 };
}

function treeLayout(net) { // a broker keeps its column, in the order of the chart; its height is its depth in the tree
  const depth = (b) => { const seen = [b]; for (let up = net.follows[b]; up && linked(net, b, up) && !seen.includes(up); up = net.follows[b]) { b = up; seen.push(b); } return seen.length - 1; };
  const column = WIDTH / data.order.length, level = Math.max(...data.order.map(depth)) < 3 ? 112 : 92, w = Math.min(74, column - 8);
  const place = Object.fromEntries(data.order.map((b, i) => [b, { x: column * (i + 0.5), y: 30 + level * depth(b) }]));
  return { place, w, bottom: Math.max(...Object.values(place).map((p) => p.y)) + 60 };
}

function layout(net) {
  const geometry = Object.keys(net.follows).length ? treeLayout(net) : ringLayout(), { place, w } = geometry;
  const edge = (a, b, gap = 0) => { // where the line from a to b leaves the card of a
    const dx = place[b].x - place[a].x, dy = place[b].y - place[a].y;
    const t = Math.min((w / 2 + gap) / Math.abs(dx || 1e-9), (CARD_HEIGHT / 2 + gap) / Math.abs(dy || 1e-9));
    return { x: place[a].x + dx * t, y: place[a].y + dy * t };
  };
  return { ...geometry, edge };
}

function drawLinks(net, before, { edge }) { // a half-open link is solid only at an end that still believes it is up
  const along = (a, b, t) => { const p = edge(a, b), q = edge(b, a); return { x: p.x + (q.x - p.x) * t, y: p.y + (q.y - p.y) * t }; };
  const line = (a, b, kind, t = 1) => { const p = edge(a, b), q = along(a, b, t); return `<line class="link ${kind}" x1="${p.x}" y1="${p.y}" x2="${q.x}" y2="${q.y}"/>`; };
  const cross = ({ x, y }) => `<path class="cross" d="M${x - 5} ${y - 5}l10 10m0 -10l-10 10"/>`;
  const wall = ([a, b]) => { // across the link, in front of the node that hears nothing
    const p = edge(b, a, 9), q = edge(a, b), scale = 11 / Math.hypot(q.x - p.x, q.y - p.y), dx = (p.y - q.y) * scale, dy = (q.x - p.x) * scale;
    return `<path class="wall" d="M${p.x - dx} ${p.y - dy}l${2 * dx} ${2 * dy}"/>`;
  };
  const down = [...before.links, ...before.halfOpen, ...net.halfOpen].filter(([a, b]) => !linked(net, a, b)).map((ends) => [...ends].sort());
  return [
    ...new Set(down.map(([a, b]) => line(a, b, "gone") + cross(along(a, b, 0.5)))),
    ...net.halfOpen.map(([a, b]) => line(a, b, "half-open", 0.35)),
    ...net.links.map(([a, b]) => line(a, b, linked(before, a, b) ? "" : "new")),
    ...net.blocked.map(wall),
  ];
}

function drawHops(net, { place, edge }) { // short arrows beside the links: two that face each other form a loop
  const arrow = (b, z) => {
    const p = edge(b, z, 2), q = edge(z, b, 2), length = Math.hypot(q.x - p.x, q.y - p.y), fraction = Math.min(0.36, 46 / length);
    const x = p.x - ((q.y - p.y) / length) * 7, y = p.y + ((q.x - p.x) / length) * 7, ok = isCorrectHop(net, b, z);
    return `<line class="hop ${ok ? "" : "wrong"}" x1="${x}" y1="${y}" x2="${x + (q.x - p.x) * fraction}" y2="${y + (q.y - p.y) * fraction}" marker-end="url(#${ok ? "h" : "w"})"/>`;
  };
  return data.order.flatMap((b) => hops(net, b).filter((z) => place[z] && z !== b).map((z) => arrow(b, z)));
}

function chip(name, kind, x, y) { // a client
  const round = data.kind[name] === "publisher" ? 0 : 7;
  const text = esc(fit(name, 34)) + (kind === "ghost" ? "?" : "");
  return `<g class="chip ${kind}" data-node="${esc(name)}"><rect x="${x - 11}" y="${y - 7}" width="22" height="14" rx="${round}"/><text x="${x}" y="${y + 4}">${text}</text></g>`;
}

function drawNodes(net, { place, w, bottom }) { // brokers as cards, with the clients that are there; a dashed one is only believed to be
  const { actor, isLocal } = data.steps[current], withStyle = (c) => [c, c === subscriber ? "me" : ""];
  const card = (b) => {
    const { x, y } = place[b], chips = Object.keys(net.at).filter((c) => net.at[c] === b).map(withStyle);
    if (hops(net, b).includes(subscriber) && net.at[subscriber] !== b) chips.push([subscriber, "ghost"]);
    const kind = `${actor === b ? (isLocal ? "moved" : "actor") : ""} ${selection === b ? "on" : ""} ${net.down.includes(b) ? "down" : ""}`;
    const box = `<rect x="${x - w / 2}" y="${y - CARD_HEIGHT / 2}" width="${w}" height="${CARD_HEIGHT}" rx="8"/><text x="${x}" y="${y + (chips.length ? -5 : 4)}">${esc(fit(b, w))}</text><title>${esc(b)}</title>`;
    return `<g class="card ${kind}" data-node="${esc(b)}">${box}</g>` + chips.map(([c, kind], i) => chip(c, kind, x + (i - (chips.length - 1) / 2) * 25, y + 9)).join("");
  };
  const away = Object.keys(net.at).filter((c) => !net.at[c]);
  return [...data.order.map(card), ...away.map((c, i) => chip(...withStyle(c), 62 + 28 * i, bottom)), away.length ? `<text x="26" y="${bottom + 4}">away:</text>` : ""];
}

const inFlight = () => messages.filter((m) => m.sent <= current && (m.ended === null || m.ended > current));

function drawMessages({ place, edge, w }) { // one label per channel where there is room; a client's goes below its broker
  const boxes = Object.values(place).map((p) => ({ ...p, half: w / 2, clearance: CARD_HEIGHT / 2 + 8 })), channels = {};
  for (const m of inFlight()) (channels[JSON.stringify([m.from, m.to])] ??= []).push(m);
  return Object.values(channels).map(([m, ...others]) => {
    const from = place[m.from], to = place[m.to], label = m.short + (others.length ? ` +${others.length}` : "");
    const text = !to ? `${label} ▾` : !from ? `${label} ▴` : from === to ? `${label} ↻`
      : Math.abs(to.x - from.x) < 1 ? `${label} ${to.y > from.y ? "▾" : "▴"}` : to.x < from.x ? `◂ ${label}` : `${label} ▸`;
    const half = 3.4 * text.length + 5;
    let spots = [0, 1, 2, 3].map((n) => ({ x: (from || to).x, y: (from || to).y + CARD_HEIGHT / 2 + 10 + 17 * n }));
    if (from && to && from !== to) {
      const s = edge(m.from, m.to), e = edge(m.to, m.from);
      spots = [0, -17, 17].flatMap((dy) => [0.3, 0.4, 0.5, 0.6, 0.7, 0.2, 0.8].map((t) => ({ x: s.x + (e.x - s.x) * t, y: s.y + (e.y - s.y) * t + dy })));
    }
    const p = spots.map(({ x, y }) => ({ x: Math.min(Math.max(x, half + 1), WIDTH - half - 1), y }))
      .find((p) => boxes.every((o) => Math.abs(o.x - p.x) > o.half + half || Math.abs(o.y - p.y) > o.clearance));
    if (!p) return ""; // describeStep lists every message in flight
    boxes.push({ ...p, half, clearance: 16 });
    const box = `<rect class="pill" x="${p.x - half}" y="${p.y - 8}" width="${2 * half}" height="16" rx="3"/><text x="${p.x}" y="${p.y + 4}">${esc(text)}</text>`;
    return `<g class="m ${m.highlighted ? "highlighted" : ""} ${selection === m.id ? "on" : ""}" data-m="${m.id}">${box}</g>`;
  });
}

const isBlocked = (net, a, b) => net.blocked.some(([u, v]) => u === a && v === b);

function describeFaults(net) {
  const blocked = net.blocked.flatMap(([a, b]) => (!isBlocked(net, b, a) ? [`${a} → ${b}`] : a < b ? [`${a} ↔ ${b}`] : []));
  const undetected = net.connections.length
    ? net.connections.filter(([, , , isLive]) => !isLive).map(([a, b, number]) => [a, `connection ${number} to ${b} has ended`])
    : net.halfOpen.map(([a, b]) => [a, `link to ${b} is down`]);
  return [
    ...(blocked.length ? [`A partition blocks ${blocked.join(", ")}.`] : []),
    ...undetected.map(([a, fact]) => `Half-open: ${a} has not yet detected that its ${fact}.`),
  ].map((text) => `<p class="route bad">${esc(text)}</p>`).join("");
}

function describeRoutes(net) {
  if (net.nextHops) {
    const loop = net.cycle ? `<span class="bad">${net.cycle.map(esc).join(" → ")} ✗ routing loop</span>` : "no loop";
    const to = net.destination ? ` to <b>${esc(net.destination)}</b>` : "";
    return `<p class="route"><span class="key"></span>Next hops${to}: ${loop}.</p>`;
  }
  if (!subscriber) return "";
  const home = net.at[subscriber];
  const failing = data.order.filter((b) => hops(net, b).length).map((b) => followRoute(net, b)).filter((w) => w.problem).sort((a, b) => a.route.length - b.route.length)[0];
  const misrouting = data.order.filter((b) => correctHop(net, b) && hops(net, b).some((z) => (data.order.includes(z) || z === subscriber) && !isCorrectHop(net, b, z)));
  const options = data.subscribers.map((s) => `<option${s === subscriber ? " selected" : ""}>${esc(s)}</option>`).join("");
  const selector = data.subscribers.length > 1 ? `<select id="selector" aria-label="next hops for">${options}</select>` : `<b>${esc(subscriber)}</b>`;
  const route = failing ? `<span class="bad">${failing.route.map(esc).join(" → ")} ✗ ${esc(failing.problem)}</span>` : home ? "all routes reach it" : "unreachable";
  const who = misrouting.length > 3 ? `${misrouting.length} of ${data.order.length} brokers` : misrouting.map(esc).join(", ");
  const blame = misrouting.length ? ` <b class="bad">${who}</b> ${misrouting.length > 1 ? "have" : "has"} a wrong next hop.` : "";
  return `<p class="route"><span class="key"></span>Next hops for ${selector}, who is ${home ? `at ${esc(home)}` : "away"}: ${route}.${blame}</p>`;
}

function drawNetwork() {
  const net = data.steps[current].net, before = data.steps[Math.max(current - 1, 0)].net, geometry = layout(net);
  const drawn = [...drawLinks(net, before, geometry), ...drawNodes(net, geometry), ...drawMessages(geometry), ...drawHops(net, geometry)].join("");
  const tree = data.order.map((b) => (net.follows[b] ? `${b} below ${net.follows[b]}` : b in net.follows ? `${b} at the top` : `${b}${net.down.includes(b) ? " is down" : ""}`));
  const clients = Object.entries(net.at).map(([c, b]) => (b ? `${c} at ${b}` : `${c} away`));
  const height = geometry.bottom + (Object.values(net.at).some((b) => !b) ? 16 : -20);
  $("net").innerHTML = `<svg viewBox="0 0 ${WIDTH} ${height}" role="img" aria-label="${esc([...tree, ...clients].join(", "))}">${drawn}</svg>${describeFaults(net)}${describeRoutes(net)}`;
  if ($("selector")) $("selector").onchange = (event) => { subscriber = event.target.value; show(); };
}

// ---- step details -----------------------------------------------------------------------------------------------------------

const button = (m) => `<button data-m="${m.id}">${esc(m.full)}</button>`;
const stepButton = (n) => (n > last ? "an enabled step" : n ? `<button data-step="${n}">step ${data.numbers[n]}</button>` : "the initial state");
const MAX_ROWS = 25; // a larger node folds away what the step left unchanged
const table = (rows) => `<table${rows.some(([name]) => name.length > 24) ? ' class="paths"' : ""}>${rows.map(([name, cell]) => `<tr><th>${esc(name).replaceAll(".", "<wbr>.")}<td>${cell}`).join("")}</table>`;

function codeLine(key, i, keys) { // "TR19 Alg. 6:13": line 13 of that algorithm
  const [algorithm, line] = key.split(":"), first = !i || keys[i - 1].split(":")[0] !== algorithm;
  return `${first ? `${esc(algorithm)}\n` : ""}${line.padStart(4)}  ${esc(data.code[key])}`;
}

function describeStep() {
  const step = data.steps[current], items = step.changes.map(esc);
  for (const m of messages.filter((each) => current || each.isUnsent)) {
    if (m.ended === current && m.fate !== "arrived") items.push(`${button(m)} from ${esc(m.from)} to ${esc(m.to)} <span class="bad">${esc(m.fate)}</span>`);
    if (m.sent === current && !m.isUnsent) items.push(`${esc(m.from)} sends ${button(m)} to ${esc(m.to)}`);
  }
  const remarks = step.remarks.map((markup) => `<p class="remark"><b>Clue:</b> ${markup}</p>`).join(""); // escaped by page.py
  const lines = step.codeKeys.length ? `<details class="lines"><summary>${esc(step.lines)}</summary><pre>${step.codeKeys.map(codeLine).join("\n")}</pre></details>` : "";
  const held = (m) => (step.net.connections.length && isBlocked(step.net, m.from, m.to) ? ' <span class="bad">is held by the partition</span>' : "");
  const pending = inFlight().map((m) => `<li>${esc(m.from)} → ${esc(m.to)}: ${button(m)}${held(m)}</li>`).join("");
  $("in-flight").innerHTML = pending && `<h2>In flight</h2><ul>${pending}</ul>`;
  $("now").innerHTML = `<h2>${current && data.numbers[current] !== data.numbers[current - 1] ? `${data.numbers[current]}. ` : ""}${esc(step.headline)}</h2><ul>${items.map((i) => `<li>${i}</li>`).join("")}</ul>${remarks}${lines}`;
}

function describeSource([place, effects, number, first, lines]) { // the user's line that has acted, among its neighbours
  const row = (text, i) => { const line = `${String(first + i).padStart(4)}  ${esc(text)}`; return first + i === number ? `<mark>${line}</mark>` : line; };
  return `<h2>${esc(place)}</h2><p class="over">${effects.map(esc).join("<br>")}</p><pre>${lines.map(row).join("\n")}</pre>`;
}

function describeMessage(m) {
  const life = m.isUnsent ? `In ${stepButton(m.sent)}, it ${esc(m.fate)}.` : `Sent in ${stepButton(m.sent)}, ${esc(m.fate)}${m.ended ? ` in ${stepButton(m.ended)}` : ""}.`;
  return `<h2>${esc(m.full)} from ${esc(m.from)} to ${esc(m.to)}</h2><p class="life-of">${life}</p>${table(m.fields.map(([name, value]) => [name, esc(value)]))}`;
}

function describeNode(name) { // marks the items that this step removed and added
  const old = data.steps[Math.max(current - 1, 0)].tables[name];
  const fields = data.steps[current].tables[name], removed = old.filter(([field]) => !fields.some(([same]) => same === field));
  const rows = [...fields, ...removed.map(([field]) => [field, []])].map(([field, items]) => {
    const previous = (old.find(([same]) => same === field) || ["", []])[1], gone = previous.filter((item) => !items.includes(item));
    const cells = [...gone.map((item) => `<del>${esc(item)}</del>`), ...items.map((item) => (previous.includes(item) ? esc(item) : `<ins>${esc(item)}</ins>`))];
    return [field, cells.join([...items, ...gone].every((item) => item.length < 5) ? ", " : "<br>") || "–", String(previous) !== String(items)];
  });
  const isFolded = ([field, , isChanged]) => rows.length > MAX_ROWS && !isChanged && /[.[]/.test(field), folded = rows.filter(isFolded);
  const rest = folded.length ? `<details${$("more").querySelector("details[open]") ? " open" : ""}><summary>${folded.length} unchanged nested values</summary>${table(folded)}</details>` : "";
  return `<h2>${esc(name)} after step ${data.numbers[current]}</h2>${table(rows.filter((row) => !isFolded(row)))}${rest}`;
}

// ---- navigation -------------------------------------------------------------------------------------------------------------

function show(scroll) {
  const step = data.steps[current];
  drawNetwork();
  describeStep();
  $("source").innerHTML = step.sources.map(describeSource).join("");
  $("more").innerHTML = selection === null ? "" : typeof selection === "number" ? describeMessage(messages[selection]) : describeNode(selection);
  $("at").value = current;
  $("at").setAttribute("aria-valuetext", step.headline);
  $("where").textContent = `${data.numbers[current]} of ${data.numbers[last]}${step.time && ` · t = ${step.time}`}`;
  $("headline").textContent = step.headline;
  const rows = all("ol button[data-step]");
  if (rows[current].closest(".unfolded")) $("unfold").checked = true; // a selected step is never hidden
  const visible = all("ol button").filter((row) => !row.closest($("unfold")?.checked ? ".folded" : ".unfolded"));
  $("band").style.top = `calc(var(--row) * ${visible.indexOf(rows[current])})`;
  rows.forEach((row, n) => (n === current ? row.setAttribute("aria-current", "step") : row.removeAttribute("aria-current")));
  all(".chart .m").forEach((m) => m.classList.toggle("on", +m.dataset.m === selection));
  all(".heads button").forEach((b) => b.classList.toggle("picked", b.dataset.node === selection));
  if (scroll) rows[current].scrollIntoView({ block: "nearest" });
  history.replaceState(null, "", `#${data.numbers[current]}`); // page.html#5 opens at step 5
}

function revealSelection() { // the diagram and the step's changes may push it out of sight
  if (selection !== null) $("more").scrollIntoView({ block: "nearest" });
}

function go(step, scroll = true) {
  current = step > last ? (data.loop === null ? last : data.loop + 1) : Math.max(step, 0); // a lasso wraps around to its cycle
  show(scroll);
}

document.addEventListener("click", ({ target }) => {
  const hit = target.closest("[data-step], [data-fold], [data-node], [data-m]");
  if (!hit) return;
  const { step, fold, node, m } = hit.dataset;
  if (fold) return go(+fold);
  if (step) return go(+step, !hit.closest("ol"));
  const clicked = node ?? +m;
  selection = selection === clicked ? null : clicked;
  show();
  revealSelection();
});
document.addEventListener("keydown", (event) => {
  if (event.target.matches("input:not(#unfold), select") || event.ctrlKey || event.metaKey || event.altKey) return;
  const to = { ArrowLeft: current - 1, ArrowUp: current - 1, ArrowRight: current + 1, ArrowDown: current + 1, Home: 0, End: last }[event.key];
  if (to !== undefined) { event.preventDefault(); go(to); }
  if (event.key === "Escape") { selection = null; show(); }
});
$("at").oninput = (event) => go(+event.target.value);
if ($("unfold")) $("unfold").onchange = () => go(all("ol button[data-step]").findIndex((row, n) => n >= current && !row.closest(".unfolded")), false);
$("back").onclick = () => go(current - 1);
$("forward").onclick = () => go(current + 1);

function followAddress(scroll) { // a number that is no step leaves the selection as it is
  const row = data.numbers.findIndex((number) => number >= parseInt(location.hash.slice(1), 10));
  go(row < 0 ? current : row, scroll);
}
addEventListener("hashchange", () => followAddress(true));
followAddress(false);
