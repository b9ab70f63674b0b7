"""Runs at the start of every Python process under harbinger-worker, which puts this folder on PYTHONPATH."""
import importlib.machinery
import importlib.util
import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
MIN_PYTHON = 3, 9


def load(name: str, folders: "list[str]") -> None:
    spec = importlib.machinery.PathFinder.find_spec(name, folders)
    if spec and spec.loader:
        module = sys.modules[name] = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(module)


def instrument() -> None:
    # The command may run in another virtual environment, which must not see the other packages of this one.
    if "harbinger_worker" not in sys.modules:
        load("harbinger_worker", [os.path.dirname(os.path.dirname(HERE))])
    try:
        sys.modules["harbinger_worker"].instrument()
    except ValueError as error:
        print("harbinger-worker:", error, file=sys.stderr, flush=True)
        os._exit(2)  # Python would carry on after an exception here, and report SystemExit as a crash


sys.path[:] = [folder for folder in sys.path if os.path.abspath(folder) != HERE]
try:
    if sys.version_info >= MIN_PYTHON:
        instrument()
finally:
    load("sitecustomize", sys.path)  # the one that this file hides
