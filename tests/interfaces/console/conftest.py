"""One Chromium and one group for all tests. Each test also fails on a script error or a request to another host."""

import shutil
from contextlib import ExitStack

import pytest
from playwright.sync_api import expect, sync_playwright

pytest.register_assert_rewrite("browsing")

from servers import World

PATIENCE_MS = 90_000
expect.set_options(timeout=PATIENCE_MS)


def pytest_collection_modifyitems(items):
    """Screenshots are taken before other tests change the group."""
    items.sort(key=lambda item: item.path.name != "test_pages.py")


@pytest.fixture(scope="session")
def browser():
    chromium = shutil.which("chromium")
    assert chromium, "chromium is not on PATH: `make packages` installs it"
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=chromium, args=["--disable-gpu", "--no-proxy-server"])


@pytest.fixture(scope="session")
def world(tmp_path_factory):
    with ExitStack() as processes:
        yield World(tmp_path_factory.mktemp("world"), processes.enter_context)


@pytest.fixture
def keep():
    with ExitStack() as processes:
        yield processes.enter_context


@pytest.fixture
def visit(browser):
    """Opens a page of a daemon as a new visitor."""
    faults = []

    def open_page(daemon, path, other_origin=None, **options):
        origins = (f"{daemon.url}/", f"{other_origin or daemon.url}/")
        context = browser.new_context(base_url=daemon.url, viewport={"width": 1280, "height": 720}, **options)
        context.set_default_timeout(PATIENCE_MS)
        page = contexts.enter_context(context).new_page()
        page.on("pageerror", faults.append)
        page.on("console", lambda line: "Content Security Policy" in line.text and faults.append(line.text))
        page.on("request", lambda request: request.url.startswith(origins) or faults.append(request.url))
        page.on("response", lambda answer: answer.status == 500 and faults.append(answer.url))
        page.goto(path)
        return page

    with ExitStack() as contexts:
        yield open_page
    assert faults == []
