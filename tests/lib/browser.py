"""Drives Debian's Chromium. REPLOG_SCREENSHOTS names a directory for screenshots."""

import base64
import contextlib
import importlib.util
import os
import pathlib
import shutil

from harness import equal, needs, wait

SIZES = {"phone": (360, 740), "desktop": (1280, 800)}
TAB, ENTER, RIGHT = "\ue004", "\ue007", "\ue014"  # key codes of WebDriver


@contextlib.contextmanager
def browser(t, url):
    """Opens `url`, and returns its Page. Checks the console at the end."""
    program = shutil.which("chromedriver")
    needs(program and importlib.util.find_spec("selenium"),
          "no chromium-driver or python3-selenium")
    from selenium import webdriver
    options = webdriver.ChromeOptions()
    # With the pipe, Chromium opens no port and ends with its driver. Its sandbox refuses root.
    for argument in ("--headless", "--no-sandbox", "--remote-debugging-pipe", "--disable-gpu",
                     "--disable-dev-shm-usage", "--hide-scrollbars", "--no-proxy-server",
                     "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
                     "--window-size=1280,1200", f"--user-data-dir={t.dir}/chromium"):
        options.add_argument(argument)
    options.accept_insecure_certs = True
    options.ignore_local_proxy_environment_variables()
    options.set_capability("goog:loggingPrefs", {"browser": "WARNING"})
    with webdriver.Chrome(service=webdriver.chrome.service.Service(program),
                          options=options) as driver:
        driver.get(url)
        page = Page(driver)
        yield page
        equal(page.console(), [], "errors in the console")


class Page:
    def __init__(self, driver):
        self.driver, self.script = driver, driver.execute_script

    def text(self, selector):
        """Returns the visible text of the first element that matches, or ""."""
        return self.script("return document.querySelector(arguments[0])?.innerText ?? ''", selector)

    def shows(self, selector, text):
        wait(lambda: text in self.text(selector), 10, f"{selector} shows {text!r}", interval=0.1)

    def click(self, selector):
        self.driver.find_element("css selector", selector).click()

    def press(self, *keys):
        for key in keys:
            self.driver.switch_to.active_element.send_keys(key)

    def console(self):
        """Returns the warnings and errors since the last call."""
        return [entry["message"] for entry in self.driver.get_log("browser")]

    def emulate(self, command, **arguments):
        self.driver.execute_cdp_cmd(f"Emulation.{command}", arguments)
        self.script("return new Promise(f => requestAnimationFrame(() => setTimeout(f)))")

    def check_layout(self, name):
        """Checks at both sizes that nothing scrolls sideways. Takes screenshots on request."""
        for size, (width, height) in SIZES.items():
            self.emulate("setDeviceMetricsOverride", width=width, height=height,
                         deviceScaleFactor=1, mobile=False)
            equal(self.script("return document.documentElement.scrollWidth"), width,
                  f"width of {name} on a {size}")
            if directory := os.environ.get("REPLOG_SCREENSHOTS"):
                for scheme in ("dark", "light"):
                    self.screenshot(pathlib.Path(directory, f"{name}-{size}-{scheme}.png"), scheme)

    def screenshot(self, path, scheme):
        self.emulate("setEmulatedMedia",
                     features=[{"name": "prefers-color-scheme", "value": scheme}])
        image = self.driver.execute_cdp_cmd("Page.captureScreenshot",
                                            {"captureBeyondViewport": True})
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(base64.b64decode(image["data"]))
