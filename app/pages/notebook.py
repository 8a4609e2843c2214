"""The headline and chart of a trace's page, as a notebook's output. It needs no script."""

import re
from uuid import uuid4

from roamcheck.checker.core.traces.trace import Trace
from roamcheck.checker.support.html import NO_MATH, escape

from . import page
from .chart import MARKERS
from .export import view_of

# A notebook has rules of its own for these elements, which would move the steps off their rows.
RESET = ":where(header, p, pre, ol, ul, li, button, em) { all: revert }"
LAYOUT = """
& { padding: 8px 12px; background: var(--paper); color: var(--ink); contain: inline-size }
& { font: 14px/1.45 system-ui, sans-serif }
header { display: block; margin: 0; padding: 0 }
.headline { font-size: 20px; font-weight: 700 }
.deviations button { color: inherit; cursor: default }
svg { max-width: none }
"""


def trace_html(trace: Trace) -> str:
    view = view_of(trace)
    # The headline is no <h1>, which would enter the notebook's table of contents.
    colour = "bad" if view.is_failure else ""
    header = (
        f'<header><p class="over">{escape(view.title)}</p>'
        f'<p class="headline {colour}">{escape(view.sentence or view.title)}</p>'
        f"{page.deviation_list(view)}{page.detail_markup(view)}"
        f"{page.settings_markup(view.setting, '')}</header>"
    )
    markers = f'<svg width="0" height="0" style="position:absolute"><defs>{MARKERS}</defs></svg>'
    # All outputs share one document. So the rules are nested under an id, and each chart has its
    # own arrowheads: those of another would vanish when its cell is hidden. The user's quotes are
    # escaped, so the pattern finds only tags.
    scope = f"roamcheck-{uuid4().hex}"
    chart = markers + page.static_chart(view)
    chart = re.sub(r'<marker id="|marker-end="url\(#', rf"\g<0>{scope}", chart)
    rules = RESET + page.stylesheet().replace(":root", "&") + LAYOUT
    style = f"<style>#{scope} {{ {rules} }}</style>"
    return f'<div id="{scope}" class="{NO_MATH}">{style}{header}{chart}</div>'
