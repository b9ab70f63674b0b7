"""The handler of the Python workers. worker.mjs does the same."""
import os
import time


def run(name, seconds):
    """Adds the job's name to the file `started`. A job of the kind "gate" runs for as long as the file `closed` exists."""
    with open("started", "a", encoding="utf-8") as file:
        file.write(f"{name}\n")
    while name.startswith("gate") and os.path.exists("closed"):
        time.sleep(0.02)
    time.sleep(seconds)
