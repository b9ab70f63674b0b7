"""Headless Chromium on the page of one daemon."""
import atexit
import functools
import os
import pathlib
import shutil

from secured import harness, url_of

FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync", "--disable-dev-shm-usage", "--no-proxy-server", "--disable-lcd-text",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
WIDTHS = {"wide": 1280, "narrow": 375}


@functools.cache
def _browser():
    """All cases share one, because its start takes seconds."""
    chromium, driver = shutil.which("chromium"), shutil.which("chromedriver")
    try:
        from selenium import webdriver
        from selenium.webdriver.chrome.service import Service
    except ImportError as error:
        raise harness.Missing("python3-selenium is not installed") from error
    if not chromium or not driver:
        raise harness.Missing("chromium or chromium-driver is not installed")
    options = webdriver.ChromeOptions()
    options.binary_location = chromium
    options.accept_insecure_certs = True  # the tests sign their own
    options.set_capability("goog:loggingPrefs", {"browser": "WARNING"})
    for flag in FLAGS + (["--no-sandbox"] if os.geteuid() == 0 else []):
        options.add_argument(flag)
    browser = webdriver.Chrome(service=Service(driver), options=options)
    atexit.register(browser.quit)
    return browser


class Page:
    """Use `with`. At the end, the browser must have logged no error, except for those that contain a text of `expected`."""

    def __init__(self, daemon_or_url, expected=()):
        self.url = daemon_or_url if isinstance(daemon_or_url, str) else url_of(daemon_or_url) + "/"
        self.expected = expected
        self.driver = _browser()

    def __enter__(self):
        self.resize(WIDTHS["wide"])
        self.driver.get(self.url)
        return self

    def __exit__(self, kind, *_):
        self.driver.get("about:blank")
        errors = [entry["message"] for entry in self.driver.get_log("browser")
                  if not any(text in entry["message"] for text in self.expected)]
        harness.equal(errors, [], "the browser's console")

    def run(self, script, *arguments):
        return self.driver.execute_script(script, *arguments)

    def refresh(self) -> None:
        """Makes the page ask the daemon now, unless it is doing so."""
        self.run("dispatchEvent(new Event('hashchange'))")

    def press(self, keys: str) -> None:
        for key in keys:
            self.driver.switch_to.active_element.send_keys(key)

    def focused(self) -> str:
        return str(self.run("return document.activeElement.textContent"))

    def find(self, selector):
        return self.driver.find_element("css selector", selector)

    def text(self, selector):
        """What a person sees of the element; "" if it is hidden or missing."""
        return self.run("const e = document.querySelector(arguments[0]); return e?.checkVisibility() ? e.innerText : ''",
                        selector)

    def wait_text(self, selector, wanted):
        harness.wait_until(lambda: wanted in self.text(selector), what=lambda: f"{wanted!r} in {self.text(selector)!r}")

    def column(self, table, index=0):
        return self.run("return [...document.querySelectorAll(arguments[0])].map(row => row.cells[arguments[1]].textContent)",
                        f"{table} tbody tr", index)

    def wait_column(self, table, wanted, index=0):
        harness.wait_until(lambda: self.column(table, index) == wanted, what=lambda: f"{wanted}, not {self.column(table, index)}")

    def wait_row(self, table: str, name: str, *titles: str) -> list[str]:
        """Waits until the row that begins with `name` has a value in each of these columns, and returns the values."""
        def values() -> list[str]:
            head, *rows = self.run("return [...document.querySelectorAll(arguments[0])].map(row => [...row.cells]"
                                   ".filter(cell => !cell.hidden).map(cell => cell.textContent))", f"{table} tr") or [[]]
            row = next((dict(zip(head, cells)) for cells in rows if cells[0] == name), {})
            found = [row.get(title, "–") for title in titles]
            return [] if "–" in found else found
        return list(harness.wait_until(values, what=lambda: f"{titles} of {name} in {self.text(table)!r}"))

    def sort(self, table, title):
        self.driver.find_element("xpath", f"//*[@id='{table[1:]}']//th/button[.='{title}']").click()

    def resize(self, width, height=900):
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride",
                                    {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False})

    def set_scheme(self, scheme):
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia",
                                    {"features": [{"name": "prefers-color-scheme", "value": scheme}]})

    def check_looks(self, name):
        """The page must fit each width and follow the colour scheme. With HARBINGER_SCREENSHOTS, pictures are saved there."""
        folder, backgrounds = os.environ.get("HARBINGER_SCREENSHOTS"), set()
        for size, width in WIDTHS.items():
            for scheme in "light", "dark":
                self.resize(width)
                self.set_scheme(scheme)
                harness.wait_until(lambda: self.run("return document.documentElement.scrollWidth") <= width,
                                   what=f"a page that fits {width} pixels")
                backgrounds.add(self.find("body").value_of_css_property("background-color"))
                if folder:
                    self.resize(width, self.run("return document.documentElement.scrollHeight"))
                    self.driver.save_screenshot(str(pathlib.Path(folder, f"{name}-{size}-{scheme}.png")))
        harness.equal(len(backgrounds), 2, "background colours")
        self.resize(WIDTHS["wide"])
