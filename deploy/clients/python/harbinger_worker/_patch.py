"""Routes the methods of a library's channel to a wrapper object."""
from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Iterable
from types import SimpleNamespace
from typing import Any

WRAPPER = "_harbinger_wrapper"


class Unrecognised(Exception):
    """The library is not what its wrapper was written for."""


def require(owner: object, *names: str) -> None:
    for name in names:
        if not hasattr(owner, name):
            raise Unrecognised(f"{name} is missing")


def originals(channel_class: type, wrapper_class: type, names: Iterable[str]) -> SimpleNamespace:
    """Returns the library's methods, after checking that the wrapper's accept the same calls."""
    methods = {name: getattr(channel_class, name) for name in names}
    for name, method in methods.items():
        if not _accepts_calls_of(getattr(wrapper_class, name), method):
            raise Unrecognised(f"{name} has other parameters")
    return SimpleNamespace(**methods)


def _accepts_calls_of(ours: Callable[..., Any], theirs: Callable[..., Any]) -> bool:
    wanted, found = (list(inspect.signature(method).parameters.values())[1:] for method in (ours, theirs))
    names = [each.name for each in found]
    positional = [each.name for each in wanted if each.kind is each.POSITIONAL_OR_KEYWORD]
    keywords = {each.name for each in wanted if each.kind is each.KEYWORD_ONLY}
    is_open_ended = any(each.kind is each.VAR_KEYWORD for each in wanted)
    return names[:len(positional)] == positional and keywords <= set(names) and (is_open_ended or len(found) == len(wanted))


def route(channel_class: Any, plain: SimpleNamespace, wrap: Callable[[Any], object]) -> None:
    """Gives each new channel the wrapper `wrap(channel)`. Older channels keep the `plain` methods."""
    initialise = channel_class.__init__

    @functools.wraps(initialise)
    def __init__(channel: Any, *args: Any, **kwargs: Any) -> None:
        initialise(channel, *args, **kwargs)
        setattr(channel, WRAPPER, wrap(channel))

    channel_class.__init__ = __init__
    for name, method in vars(plain).items():
        setattr(channel_class, name, _routed(name, method))


def _routed(name: str, method: Callable[..., Any]) -> Callable[..., Any]:
    def call(channel: Any, *args: Any, **kwargs: Any) -> Any:
        wrapper = getattr(channel, WRAPPER, None)
        return getattr(wrapper, name)(*args, **kwargs) if wrapper else method(channel, *args, **kwargs)

    return _like(method, call)


def observe(owner: type, name: str, observer: Callable[..., None]) -> None:
    """Calls `observer` before the method, with the same arguments."""
    method = getattr(owner, name)

    def call(*args: Any, **kwargs: Any) -> Any:
        observer(*args, **kwargs)
        return method(*args, **kwargs)

    setattr(owner, name, _like(method, call))


def _like(method: Callable[..., Any], call: Callable[..., Any]) -> Callable[..., Any]:
    async def call_and_await(*args: Any, **kwargs: Any) -> Any:
        return await call(*args, **kwargs)

    return functools.wraps(method)(call_and_await if inspect.iscoroutinefunction(method) else call)


def login_of(connection: object) -> SimpleNamespace:
    """Returns a record that can outlive the connection. Its `secret` is the latest renewed token, or None."""
    return vars(connection).setdefault("_harbinger_login", SimpleNamespace(secret=None))


def remember_secrets(connection_class: type) -> None:
    """Keeps a connection's renewed token, which the libraries forget, for the package's own connections."""
    def remember(connection: Any, new_secret: str, *_args: Any, **_kwargs: Any) -> None:
        login_of(connection).secret = new_secret

    if hasattr(connection_class, "update_secret"):
        observe(connection_class, "update_secret", remember)
