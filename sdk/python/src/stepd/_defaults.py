"""The option `defaults`, which is accepted and has no effect."""

from typing import Literal

Defaults = Literal["1.4"]


def require_known_defaults(defaults: object) -> None:
    if defaults not in (None, "1.4"):
        raise ValueError(f"defaults is {defaults!r}, but stepd has one behaviour: remove defaults")
