"""The option `defaults`, with which a program names the release that it was written for."""

from typing import Literal, get_args

Defaults = Literal["1.4"]


def require_known_defaults(defaults: object) -> None:
    if defaults is not None and defaults not in get_args(Defaults):
        known = " or ".join(f'"{each}"' for each in get_args(Defaults))
        raise ValueError(f"defaults is {defaults!r}, which this package does not know: use {known}")
