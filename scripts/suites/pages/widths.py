"""Checks that a page suits a phone and a laptop."""

import os
from pathlib import Path

from playwright.sync_api import Page

PHONE, LAPTOP = 390, 1280

# Returns how far the page sticks out of the window, and for each table that is cut off, whether a shadow says so.
MEASURE = """() => {
  const root = document.documentElement;
  const boxes = [...document.querySelectorAll("main table")].map((table) => table.closest(".scrolls") ?? table);
  const cut = boxes.filter((box) => box.scrollWidth > box.clientWidth + 1).map((box) => getComputedStyle(box));
  return [root.scrollWidth - root.clientWidth, cut.map((style) => style.overflowX === "auto" && style.backgroundImage !== "none")];
}"""


def expect_to_fit(page: Page, name: str) -> None:
    """The page never scrolls sideways. Its tables fit on a laptop, and may scroll visibly on a phone."""
    before = page.viewport_size
    assert before
    for width in (PHONE, LAPTOP):
        page.set_viewport_size({"width": width, "height": 800})
        page.evaluate("new Promise(requestAnimationFrame)")
        if folder := os.environ.get("SPLAY_SCREENSHOTS"):
            page.screenshot(path=Path(folder, f"{name}-{width}.png"), full_page=True)
        excess, shadows = page.evaluate(MEASURE)
        assert excess == 0, f"{name} is {excess} pixels too wide for {width}"
        assert all(shadows) if width == PHONE else not shadows, f"{name} has a table that is cut off at {width} pixels"
    page.set_viewport_size(before)
