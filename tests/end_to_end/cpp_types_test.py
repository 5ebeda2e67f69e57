#!/usr/bin/env python3
"""Standard and converted types as the arguments and outputs of a C++ plugin."""

import json
import sys

from case import case, main, require, require_in, step, submit, wait_for, wait_for_state

PLUGINS = ("../tests/ordinary_types",)
CONFIG = """[plugin."test.ordinary_types"]
folder = "2024"
since = "2024-03-05T09:00:00Z"
size = "large"
fee = {cents = 3}
"""
ORDER = {"at": "2024-03-05T09:00:00.123456789Z", "due": "9999-12-31T23:59:59Z",
         "payment": {"iban": "DE12", "fee": 1}, "place": [3, 4], "line": ["cup", 2],
         "gift": [True, {"cents": 5}, "large"], "file": "/srv/ä b.pdf",
         "prices": {"-1": {"cents": 1}, "20": {"cents": 2}}, "stock": {"small": 9},
         "refunds": {"FR76": [{"cents": 3}]}, "total": {"cents": 119}}


def ended(daemon, kind, args):
    job = submit(daemon, (kind, args))
    return wait_for_state(daemon, job, "succeeded", "failed", "compensated", "parked")["steps"][0]


def require_equal(found, expected):
    require(json.dumps(found, sort_keys=True) == json.dumps(expected, sort_keys=True),
            f"{found} is not {expected}")


@case("C++ types: each value arrives as its declared type and returns unchanged", PLUGINS,
      config=CONFIG)
def round_trip(daemon):
    daemon.start()

    def echo(**changes):
        return ended(daemon, "types.echo", ORDER | changes)["output"]

    require_equal(echo(), {"order": ORDER, "nanoseconds": 1709629200123456789, "alternative": 2})
    for alternative, payment in ((0, None), (1, {"number": "4242"}), (3, 5.0), (4, 5)):
        seen = echo(payment=payment, due=None, gift=None)
        require_equal([seen["alternative"], seen["order"]["payment"]], [alternative, payment])
    for given, written, nanoseconds in (
            ("1970-01-01 01:00:00+01", "1970-01-01T00:00:00Z", 0),
            ("1969-12-31T23:59:59.5Z", "1969-12-31T23:59:59.500Z", -500_000_000),
            ("2262-04-11T23:47:16.854775807Z", "2262-04-11T23:47:16.854775807Z", 2**63 - 1)):
        seen = echo(at=given)
        require_equal([seen["order"]["at"], seen["nanoseconds"]], [written, nanoseconds])
    bare = {name: value for name, value in ORDER.items() if name != "total"}
    require_equal(ended(daemon, "types.echo", bare)["output"]["order"]["total"], {"cents": 7})
    for saved in ({"iban": "DE12", "fee": 0}, {"iban": "DE12"}, {"iban": "DE12", "fee": 0, "x": 1}):
        require_equal(ended(daemon, "types.recall", saved)["output"], {"iban": "DE12", "fee": 0})
    require_equal(ended(daemon, "types.configured", {})["output"],
                  ["2024", "2024-03-05T09:00:00Z", "large", {"cents": 3}])


@case("C++ types: a value that does not fit is refused by name", PLUGINS)
def refusals(daemon):
    daemon.start()
    for field, value, words in (
            ("at", "2024-03-05T09:00:00", "no time zone"), ("due", "soon", "is not a time"),
            ("payment", "cash", "fits none"), ("place", [1, 2, 3], "at most 2"),
            ("line", [2, "cup"], "a string"), ("file", 7, "a string"),
            ("stock", {"huge": 1}, "not a known field"), ("total", {}, "is missing")):
        job = {"name": "one", "steps": [step("it", "types.echo", ORDER | {field: value})]}
        refused = daemon.stepctl("job", "submit", "-", given=json.dumps(job), check=False)
        require_in([field, words], refused.stderr)
    for field, value, words in (
            ("at", "9999-12-31T00:00:00Z", "/at: is beyond the range"),
            ("due", "2024-03-05T09:00:00.5Z", "/due: is more precise"),
            ("file", "a\0b", "/file: must be a path"),
            ("prices", {"07": {"cents": 1}}, "/prices/07: must have a key"),
            ("refunds", {"X": []}, "/refunds/X: is too short"),
            ("total", {"cents": -1}, "/total: must not be negative")):
        require_in(words, json.dumps(ended(daemon, "types.echo", ORDER | {field: value})))
    for saved in ({"number": 4242}, {"voucher": "A"}, {"number": "4242", "iban": 7}):
        require_in("fits no alternative", json.dumps(ended(daemon, "types.recall", saved)))
    require_in("would be read as alternative 0", json.dumps(ended(daemon, "types.ambiguous", {})))


@case("C++ types: lambdas, expected, nlohmann::json and typed keys work", (*PLUGINS, "wait"),
      config=CONFIG)
def ordinary_functions(daemon):
    def send(key, data):
        daemon.stepctl("instance", "send", "types.tally", "ada", key, "--data", data, "--id", key)

    daemon.start()
    extra = {"list": [1, 0.1, None, "ä"]}
    require_equal(ended(daemon, "types.tour", {"at": {"x": 2}, "extra": extra})["output"],
                  {"shifted": {"x": 3}, "wrapped": [extra], "folder": "2024", "named": "captured",
                   "added": 102})
    require_equal(ended(daemon, "types.settings", {})["output"],
                  {"folder": "2024", "size": "large", "unset": 7})
    refused = ended(daemon, "types.shift", {"at": {"x": -1}, "extra": 1})
    require_equal([refused["state"], refused["error"]["code"]], ["abandoned", "negative"])
    submit(daemon, ("types.tour", {"at": {"x": 2}, "extra": None}))
    wait_for("the compensation's error parks it", lambda: "rusty" in daemon.stepctl(
        "job", "list", "--with-bodies", "--state", "parked", "--output", "json").stdout)

    send("plus", "4")
    require_equal(json.loads(daemon.stepctl("message", "reply", "plus", "--wait", "30s").stdout),
                  106)
    send("mistake", "true")
    wait_for("the wrong struct is reported", lambda: "own shop::Tally" in daemon.stepctl(
        "instance", "show", "types.tally", "ada").stdout)


if __name__ == "__main__":
    sys.exit(main())
