"""Show a trace in a Jupyter notebook, as a headline and a sequence chart without JavaScript."""

import re
from uuid import uuid4

from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.checker.support.html import NO_MATH, escape

from . import page
from .chart import MARKERS
from .export import view_of

# Undo the notebook's own CSS for these elements, which would misalign the steps with the chart.
RESET = ":where(header, p, pre, ol, ul, li, button, em) { all: revert }"
LAYOUT = """
& { padding: 8px 12px; background: var(--paper); color: var(--ink); contain: inline-size }
& { font: 14px/1.45 system-ui, sans-serif }
header { display: block; margin: 0; padding: 0 }
.headline { font-size: 20px; font-weight: 700 }
.deviations button, .clues button { color: inherit; cursor: default }
svg { max-width: none }
"""


def trace_html(trace: Trace) -> str:
    view = view_of(trace)
    # The headline is a <p>, since an <h1> would appear in the notebook's table of contents.
    headline = page.sentence_markup(view, view.sentence or view.title)
    colour = "bad" if view.is_failure else ""
    header = (
        f'<header><p class="over">{escape(view.title)}</p>'
        f'<p class="headline {colour}">{headline}</p>'
        f"{page.deviation_list(view)}{page.detail_markup(view)}"
        f"{page.settings_markup(view.setting, '')}</header>"
    )
    markers = f'<svg width="0" height="0" style="position:absolute"><defs>{MARKERS}</defs></svg>'
    # All cells of a notebook share one document, so this chart's CSS and arrowheads get a unique
    # id. Shared arrowheads would vanish if the cell that defines them were hidden. Replacing the
    # ids cannot alter the user's text, whose quotes are escaped.
    scope = f"roamcheck-{uuid4().hex}"
    chart = markers + page.static_chart(view)
    chart = re.sub(r'<marker id="|marker-end="url\(#', rf"\g<0>{scope}", chart)
    rules = RESET + page.stylesheet().replace(":root", "&") + LAYOUT
    style = f"<style>#{scope} {{ {rules} }}</style>"
    return f'<div id="{scope}" class="{NO_MATH}">{style}{header}{chart}</div>'
