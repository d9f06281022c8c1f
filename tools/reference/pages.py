"""The pages of the manual that are generated from the code. They are committed, because the wheel ships `docs/`."""

from pathlib import Path
from typing import Final

from tools.reference import api_pages, cli_page, events_page, metrics_page, settings_page

DOCS: Final = Path(__file__).parents[2] / "docs"


def render_all_pages() -> dict[str, str]:
    """Return the text of each generated page, by its file name in `docs/`."""
    return {
        **api_pages.render_pages(),
        "settings.md": settings_page.render_page(),
        "cli.md": cli_page.render_page(),
        "metrics.md": metrics_page.render_page(),
        "events.md": events_page.render_page(),
    }
