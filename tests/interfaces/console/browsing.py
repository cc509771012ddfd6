"""What a visitor does on a page."""

import io
import os
import re

from harness import ROOT
from PIL import Image
from playwright.sync_api import expect

SCREENSHOTS = ROOT / "docs/console"
AXE = ROOT / "target/console-tools/node_modules/axe-core/axe.min.js"

# What a finger cannot use: a link or a field beside the screen or behind a scroll bar, and a button of less than 44 px.
OUT_OF_REACH = """() => [...document.querySelectorAll("a:not(.skip), button, summary, input, select, textarea")]
    .filter((it) => it.checkVisibility() && !it.closest(".unseen, [aria-hidden]"))
    .filter((it) => {
        const { left, right, width, height } = it.getBoundingClientRect();
        const isSmall = it.matches("button, .button, summary, header nav a") && Math.min(width, height) < 43.5;
        return isSmall || left < 0 || right > innerWidth;
    })
    .map((it) => it.outerHTML)"""


def card(page, title):
    return page.locator("section").filter(has=page.get_by_role("heading", name=title, exact=True, level=2))


def row(place, key):
    return place.locator(f'tr[data-key="{key}"]')


def follow(place, name):
    place.get_by_role("link", name=name, exact=True).first.click()


def press(place, name):
    """Sends a form, and waits for the next page."""
    button = place.get_by_role("button", name=name, exact=True).first
    with button.page.expect_navigation():
        button.click()


def succeeded(page):
    assert page.locator("#done").is_visible(), page.locator("main").inner_text()


def confirm(place, name):
    page = getattr(place, "page", place)
    press(place, name)
    expect(page.locator("h1")).to_have_text("Please confirm")
    press(page, name)
    succeeded(page)


def fill(place, values):
    for label, value in values.items():
        field = place.get_by_label(re.compile(rf"^\s*{label}\b")).and_(place.locator("input, select, textarea"))
        if field.evaluate("field => field.tagName") == "SELECT":
            field.select_option(str(value))
        else:
            field.fill(str(value))


def unfold(page, name, values):
    panel = page.locator(f'details[data-key="{name}"]')
    panel.locator("summary").click()
    fill(panel, values)


def send(page, name, values):
    unfold(page, name, values)
    press(page, name)


def create(place, values):
    fill(place, values)
    press(place, "Create")
    succeeded(getattr(place, "page", place))


def sign_in(page, token):
    fill(page, {"Token": token})
    press(page, "Sign in")


def inspect(page, name):
    """Checks the page with axe-core in both themes and for its use on a phone. `make screenshots` renews its picture."""
    page.evaluate(AXE.read_text())
    size = page.viewport_size
    page.set_viewport_size(size | {"height": min(page.evaluate("document.body.scrollHeight"), 1400)})
    # The themes differ only in their colours.
    for theme, rules in [("dark", {"runOnly": ["color-contrast", "link-in-text-block"]}), ("light", {})]:
        page.emulate_media(color_scheme=theme)
        file = SCREENSHOTS / f"{name}-{theme}.webp"
        if os.environ.get("PORTOLAN_SCREENSHOTS") and file.exists():
            picture = Image.open(io.BytesIO(page.screenshot(caret="initial")))
            picture.save(file, quality=50, method=2)
        options = rules | {"resultTypes": ["violations"], "preload": False}
        violations = page.evaluate("async options => (await axe.run(options)).violations", options)
        assert [(rule["id"], node["html"], node["failureSummary"]) for rule in violations for node in rule["nodes"]] == []
    page.set_viewport_size({"width": 360, "height": 740})
    assert page.evaluate("document.documentElement.scrollWidth") <= 360
    clipped = "cards => cards.filter(card => card.scrollWidth > card.clientWidth).map(card => card.innerText)"
    assert page.locator(".card, .verdict, .scroll").evaluate_all(clipped) == []
    assert page.evaluate(OUT_OF_REACH) == []
    page.set_viewport_size(size)
