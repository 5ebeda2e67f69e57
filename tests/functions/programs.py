"""The scenarios, and random programs. README.md describes their language."""

import itertools
import random

FOREVER = {"do": "sleep", "time": "1h"}
FAIL = {"do": "fail"}


def step(name, outcome="ok", undo="compensate"):
    return {"do": "step", "name": name, "outcome": outcome, "undo": undo}


def workflow(*body):
    return {"do": "workflow", "body": body}


def together(*operations, drain=False):
    return {"do": "all", "of": operations, "drain": drain}


def first(name, *operations, in_turn=False):
    return {"do": "first", "name": name, "of": operations, "in_turn": in_turn}


def attempt(*body, catch="failed"):
    return {"do": "try", "body": body, "catch": catch}


def patch(name, old, new):
    return {"do": "patch", "name": name, "old": old, "new": new}


def doubt(name):
    return step(name, "unknown", undo="")


def deploy():
    return step("deploy", "deploy")


def wait_for_cancel():
    """The test cancels a job whose ledger has this step."""
    return [step("waiting"), FOREVER]


SCENARIOS = {
    "sequence": [step("a"), step("b", undo="revert"), step("c")],
    "rollback": [step("a"), step("b", undo="revert"), step("c", "failed")],
    "parallel": [together(step("a"), step("b")), step("c")],
    "parallel_failure": [together(step("a"), step("b", "refused"))],
    "first": [first("f", step("a"), step("b", undo="revert"), in_turn=True), step("c")],
    "race": [first("f", step("a"), FOREVER), step("b")],
    "caught_failure": [step("a"), attempt(step("b", "failed", undo="revert")), step("c")],
    "in_doubt": [step("a"), attempt(attempt(doubt("b")), catch="in_doubt"), doubt("c")],
    "caught_doubt": [attempt(attempt(workflow(attempt(doubt("a"), catch="in_doubt"), FAIL)),
                             catch="in_doubt"), step("b")],
    "cancel": [step("a", undo="revert"), *wait_for_cancel()],
    "sub_workflow": [workflow(step("a"), step("b")), FAIL],
    "patch": [patch("p", [step("old")], [step("never")]), deploy(),
              patch("q", [step("never")], [step("new")]), patch("p", [], [step("never")])],
}


class Generator:
    """Makes programs whose result depends on nothing but the winners of their races.

    `fails` says whether a part is to raise StepFailed. `caught` says that its function may go on
    after that, and `alone` that nothing runs beside it and may cancel it.
    """

    def __init__(self, seed):
        self.chance = random.Random(seed)
        self.names = (f"n{number}" for number in itertools.count())

    def program(self, depth):
        body = self.block(depth, fails=False, caught=False, alone=True)
        if self.chance.random() < 0.4:
            body.append(deploy())
        ending = self.chance.choice(["return", "return", "fail", "doubt", "cancel"])
        body += self.block(depth, ending == "fail", caught=False, alone=True)
        return body + {"doubt": [doubt("doubt")], "cancel": wait_for_cancel()}.get(ending, [])

    def block(self, depth, fails, caught, alone):
        count = self.chance.randint(1, 3 if depth > 1 else 2)
        return [node for number in range(1, count + 1)
                for node in self.statements(depth, fails and number == count, caught, alone)]

    def statements(self, depth, fails, caught, alone):
        kinds = ["operation", "all", "first", "patch", *(["fail"] if fails else ["try", "doubt"])]
        kind = self.chance.choice(kinds) if depth > 0 else "operation"
        if kind == "all":
            operations = [self.operation(depth, fails and number == 0)
                          for number in range(self.chance.randint(2, 3))]
            self.chance.shuffle(operations)
            return [together(*operations, drain=caught)]
        if kind == "first":
            return [self.first(depth, fails), self.step(fails=False)]  # The step shows the winner.
        if kind == "patch":
            old, new = (self.block(depth - 1, fails, caught, alone) for _ in range(2))
            return [patch(self.chance.choice("pq"), old, new)]
        if kind == "try":
            return [attempt(*self.block(depth - 1, self.chance.random() < 0.8, True, alone))]
        if kind == "doubt" and alone:
            return [attempt(attempt(doubt(next(self.names))), catch="in_doubt")]
        if kind == "fail" and not caught:
            return [FAIL]
        return [self.operation(depth, fails, alone)]

    def first(self, depth, fails):
        in_turn = self.chance.random() < 0.4
        if fails and not in_turn:
            operations = [step(next(self.names), "refused") for _ in range(2)]
        else:
            operations = [self.operation(depth, fails or (number > 0 and self.chance.random() < .3))
                          for number in range(self.chance.randint(2, 3))]
        if not fails and not in_turn and self.chance.random() < 0.5:
            operations.append(self.chance.choice([FOREVER, workflow(self.step(False), FOREVER)]))
        self.chance.shuffle(operations)
        return first(next(self.names), *operations, in_turn=in_turn)

    def operation(self, depth, fails, alone=False):
        draw = self.chance.random()
        if depth > 0 and draw < 0.3:
            return workflow(*self.block(depth - 1, fails, caught=False, alone=alone))
        if not fails and draw > 0.9:
            return {"do": "sleep", "time": "1ms"}
        return self.step(fails)

    def step(self, fails):
        return step(next(self.names), self.chance.choice(["refused", "failed"]) if fails else "ok",
                    self.chance.choice(["compensate", "compensate", "revert"]))
