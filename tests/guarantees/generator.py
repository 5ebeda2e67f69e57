"""Seeded programs, the events that they get, and schedules. README.md describes the nodes."""

import itertools
import random
from dataclasses import dataclass

KEYS = "abc"
INSTANTS = 3
# The functions' seeds go to the languages in turn, so that each gets exact and inexact stories.
LANGUAGES = tuple(each for first, second in (("python", "node"), ("go", "python"), ("node", "go"))
                  for each in ("yaml", first, "yaml", "yaml", second))
# A timer's length is given in periods. The long one ends while a delay holds its job.
SHORT, LONG = 0.02, 1.8


@dataclass(eq=False)
class Story:
    seed: int
    language: str
    is_exact: bool  # Only events and fixed instants race, so all runs must have the same winners.
    body: list
    events: list  # For each period, these are the keys in sending order.
    paused_at: int  # This is the instant at which the delay `pause` begins.


class Generator:
    def __init__(self, seed):
        self._seed = seed
        self._chance = random.Random(seed)
        self._language = LANGUAGES[seed % len(LANGUAGES)]
        self._is_yaml = self._language == "yaml"
        self._is_exact = seed % 2 == 0
        self._numbers = itertools.count()

    def story(self):
        chance = self._chance
        body = [self._choice(LONG), *self._body(depth=2)]
        body += [self._node(do) for do in chance.choice([[], [], [], ["fail"], ["cancel"]])]
        counts = [chance.choice([0, 0, 2, 3]), *(chance.randint(1, 3) for _ in range(INSTANTS))]
        events = [chance.choices(KEYS, k=count) for count in counts]
        return Story(self._seed, self._language, self._is_exact, body, events,
                     chance.choice([1, 1, 2]))

    def _node(self, do, **fields):
        return {"do": do, "name": f"{do}{next(self._numbers)}", **fields}

    def _body(self, depth):
        return [self._statement(depth) for _ in range(2 if depth else 1)]

    def _statement(self, depth):
        chance = self._chance
        do = chance.choice(["choice", "choice", "book", *["loop", "loop", "scope"] * bool(depth)])
        if do == "choice":
            return self._choice(LONG if depth == 2 else SHORT)
        if do == "book":
            return self._node(do)
        inner = chance.randrange(depth)
        body = self._body(inner)
        if do == "scope":
            ending = chance.choice([[], ["fail"], ["siblings"]])
            return self._node(do, body=body + [self._node(each) for each in ending])
        forms = ["for_each"]
        if self._is_yaml:
            forms += ["until"] * (not inner) + ["parallel"] * (not self._is_exact)
        return self._node(do, body=body, form=chance.choice(forms), times=2 if inner else 3)

    def _instant(self):
        return self._node("instant", number=self._chance.choice([1, 2, 2, 3, 3, 3]))

    def _choice(self, periods):
        """Each choice has a racer or a timeout that ends it without an event."""
        chance = self._chance
        events = [self._node("event", key=key) for key in chance.sample(KEYS, chance.randint(1, 3))]
        if self._is_exact:
            return self._race([*events, self._instant()])
        form = chance.choice(["race", "race", "wait", *["block", "timed_race"] * self._is_yaml])
        if form == "wait":
            return self._node("choice", form=form, racers=events[:1], periods=periods)
        if self._is_yaml and chance.random() < 0.5:
            events[0] = chance.choice([
                self._node("booked_wait", booking=self._node("book"), wait=events[0]),
                self._node("nested", racers=[events[0], self._instant()])])
        if form == "block":
            return self._node("choice", form=form, racers=events[:1], periods=periods)
        last = chance.choice([self._instant(), self._node("sleep", periods=periods),
                              self._node("slow_book")])
        return self._race([*events, last], periods if form == "timed_race" else None)

    def _race(self, racers, periods=None):
        self._chance.shuffle(racers)
        return self._node("choice", form="race", racers=racers, periods=periods)


def schedule_settings(seed):
    """Returns a schedule's fields, its queue's `overlap` or None, and its job's seconds."""
    chance = random.Random(seed)
    fields = {"overlap": chance.choice(["skip", "queue_one", "queue_all", "allow", "allow"]),
              "catch_up": chance.choice(["latest", "all", "none"]),
              "catch_up_window": chance.choice(["1d", "1d", "1s"]),
              **chance.choice([{}, {}, {"jitter": "1s"}])}
    if (fields["catch_up"], fields["catch_up_window"]) in (("none", "1d"), ("all", "1s")):
        # stepd refuses a window without effect.
        del fields["catch_up_window"]
    return fields, chance.choice([None, "skip", "queue_one"]), chance.choice([0, 1.6, 1.6])
