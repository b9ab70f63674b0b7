#!/usr/bin/python3
"""demo_picture.py FILE: runs `scripts/demo --stay` for about five minutes, and saves a PNG of its web page."""
import re
import subprocess
import sys
import time

from browser import Page
from secured import harness

TRAFFIC_S = 150  # enough for several bursts in the charts
WIDTH = 1200


def wait_for_address(demo):
    for line in demo.stderr:
        print(line, end="", file=sys.stderr)
        if found := re.search(r"the web page is at (\S+)", line):
            return found[1]
    sys.exit("demo_picture.py: the demo ended before it showed its page")


def save(url, path):
    with Page(url) as page:
        page.set_scheme("light")
        page.resize(WIDTH, 1200)
        time.sleep(TRAFFIC_S)
        page.wait_text("#gain", "Mean latency")
        harness.wait_until(lambda: "–" not in page.text("#tiles") and page.column("#running")
                           and len(page.column("#waiting")) > 2, 300, "a backlog and a long job")
        page.run("window.fetch = () => new Promise(() => {})")  # keeps this moment
        bottom = page.run("return document.querySelector('#kinds').parentElement.getBoundingClientRect().bottom")
        page.resize(WIDTH, round(bottom) + 12)
        page.run("document.documentElement.style.overflow = 'hidden'")
        time.sleep(1)  # the charts follow the new width
        page.driver.save_screenshot(path)


def main():
    if len(sys.argv) != 2 or not sys.argv[1].endswith(".png"):
        sys.exit(__doc__)
    with Page("about:blank"):  # Chromium's start takes the processors from the workers, so it comes before the demo
        pass
    with subprocess.Popen([harness.ROOT / "scripts/demo", "--stay"], stderr=subprocess.PIPE, text=True) as demo:
        try:
            save(wait_for_address(demo), sys.argv[1])
        finally:
            demo.terminate()
            demo.communicate()


if __name__ == "__main__":
    main()
