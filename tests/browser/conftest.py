"""A headless Chromium."""

import shutil

import pytest


@pytest.fixture(scope="package")
def browser(tmp_path_factory):
    if not (shutil.which("chromium") and shutil.which("chromedriver")):
        pytest.skip("there is no browser (Debian: chromium, chromium-driver)")
    from selenium import webdriver

    options = webdriver.ChromeOptions()
    options.binary_location = shutil.which("chromium")
    folder = tmp_path_factory.mktemp("browser")
    for option in ("--headless=new", "--no-sandbox", "--disable-dev-shm-usage", f"--user-data-dir={folder}"):
        options.add_argument(option)
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    with webdriver.Chrome(options, webdriver.ChromeService(shutil.which("chromedriver"))) as driver:
        yield driver


@pytest.fixture
def visit(browser):
    """Load a URL afresh, and wait until its page is drawn. No page may log an error."""
    from selenium.webdriver.support.wait import WebDriverWait

    def visit(url):
        browser.get("about:blank")
        browser.get(url)
        WebDriverWait(browser, 60, poll_frequency=0.05).until(
            lambda b: b.find_elements("css selector", "body[data-ready], body:not(:has(script))")
        )
        return browser

    yield visit
    assert [e["message"] for e in browser.get_log("browser") if e["level"] == "SEVERE"] == []


def texts(page, selector):
    """Return the text of each matching element, also of hidden ones."""
    script = "return [...document.querySelectorAll(arguments[0])].map((e) => e.textContent)"
    return page.execute_script(script, selector)
