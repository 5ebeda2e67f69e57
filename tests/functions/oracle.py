"""Runs a program as a plain function, and compares a job and its ledger with that run."""

import json
import re
from dataclasses import dataclass, field


class Stop(Exception):
    """Ends a part of a program. `kind` is "failed", "in_doubt", or "blocked" by an endless wait."""

    def __init__(self, kind, code=""):
        super().__init__(kind)
        self.kind, self.code = kind, code


@dataclass
class Effect:
    """What the ledger must have of one step. An event is (name, "execute" or "undo")."""

    node: dict
    seen: str
    after: set  # the events before its execution
    is_optional: bool = False  # It may have been cancelled before it was called.
    undone_after: set | None = None  # the events before its compensation, if it must have one


@dataclass
class Function:
    past: set  # the events that have happened for certain
    kept: list = field(default_factory=list)  # the effects that a rollback would undo
    patches: dict = field(default_factory=dict)
    has_doubt: bool = False  # It has caught StepInDoubt.


class PlainRun:
    """Runs one operation after the other. `winners` has the winner of each race by its name."""

    def __init__(self, body, winners):
        self.effects, self.winners, self.is_deployed = {}, winners, False
        self.output = self.stop = None
        try:
            self.output = self.do_workflow({"body": body}, "", Function(set()))
        except Stop as stop:
            self.stop = stop

    def block(self, body, seen, function):
        result = ""
        for node in body:
            result += getattr(self, f"do_{node['do']}")(node, seen + result, function)
        return result

    def undo(self, effects, function):
        """Each effect is undone after those that came later, and before the function goes on."""
        for effect in effects:
            event = (effect.node["name"], "execute")
            effect.undone_after = {event} | {(later.node["name"], "undo") for later in effects
                                             if event in later.after}
        function.past |= {(effect.node["name"], "undo") for effect in effects}

    def do_step(self, node, seen, function):
        name, outcome = node["name"], node["outcome"]
        effect = self.effects[name] = Effect(node, seen, set(function.past))
        function.past.add((name, "execute"))
        self.is_deployed |= outcome == "deploy"
        if outcome == "failed":
            self.undo([effect], function)
        if outcome in ("refused", "failed", "unknown"):
            raise Stop("in_doubt" if outcome == "unknown" else "failed", outcome)
        function.kept.append(effect)
        return f"{name}."

    def do_sleep(self, node, seen, function):
        if node["time"] == "1h":
            raise Stop("blocked")
        return ""

    def do_workflow(self, node, seen, function):
        inner = Function(function.past)
        try:
            result = self.block(node["body"], seen, inner)
        except Stop as stop:
            self.undo(inner.kept, inner)
            if inner.has_doubt and stop.kind == "failed":
                stop.kind = "in_doubt"
            raise
        function.kept += inner.kept
        return result

    def branches(self, node, seen, function):
        """Returns each operation's output or Stop, the effects that it keeps, and all of them."""
        before, found = set(function.past), []
        for operation in node["of"]:
            branch = Function(set(function.past if node.get("in_turn") else before))
            count = len(self.effects)
            try:
                result = self.block([operation], seen, branch)
            except Stop as stop:
                result = stop
            function.past |= branch.past
            found.append((result, branch.kept, list(self.effects.values())[count:]))
        return found

    def do_all(self, node, seen, function):
        branches = self.branches(node, seen, function)
        stop = next((result for result, _, _ in branches if isinstance(result, Stop)), None)
        for result, kept, effects in branches:
            function.kept += kept
            for effect in effects:
                effect.is_optional |= bool(stop) and result is not stop and not node["drain"]
        if stop:
            raise stop
        return f"[{''.join(result for result, _, _ in branches)}]"

    def do_first(self, node, seen, function):
        branches = self.branches(node, seen, function)
        successes = [index for index, branch in enumerate(branches) if isinstance(branch[0], str)]
        if not successes:
            raise branches[-1][0]
        shown = self.winners.get(node["name"])
        winner = shown if shown in successes and not node["in_turn"] else successes[0]
        for index, (_, kept, effects) in enumerate(branches):
            # No step shows the winner if the function was cancelled first. Then nothing is kept.
            if index == winner and (shown is not None or node["in_turn"]):
                function.kept += kept
                continue
            self.undo(kept, function)
            for effect in effects:
                effect.is_optional |= not node["in_turn"]
        return f"<{node['name']}={winner}:{branches[winner][0]}>"

    def do_try(self, node, seen, function):
        try:
            return self.block(node["body"], seen, function)
        except Stop as stop:
            if stop.kind != node["catch"]:
                raise
            function.has_doubt |= stop.kind == "in_doubt"
            return f"{'!' if stop.kind == 'failed' else '?'}{stop.code}."

    def do_fail(self, node, seen, function):
        raise Stop("failed", "gave_up")

    def do_patch(self, node, seen, function):
        is_new = function.patches.setdefault(node["name"], self.is_deployed)
        return self.block(node["new" if is_new else "old"], seen, function)


def faults_of_ending(plain, job):
    if plain.stop is None:
        expected, found = ("succeeded", plain.output), (job["state"], job.get("output"))
    elif plain.stop.kind == "blocked":
        expected, found = "cancelled", job["state"]
    else:
        # A function with nothing to compensate fails (H4). The ledger shows whether that is right.
        had_no_effect = job["steps"][0]["effect"] == "none" and not job["left"]
        expected = ("failed" if had_no_effect else "compensated", [plain.stop.code])
        found = (job["state"], re.findall(r"abandoned: (\w+)", job["reason"] or "")[:1])
    if found != expected:
        yield f"the job has ended with {found}, and the plain run with {expected}"


def faults_of_effect(name, effect, calls, places):
    node = effect.node
    for phase in ("execute", "compensate", "revert"):
        if len({call["key"] for call in calls if call["phase"] == phase}) > 1:
            yield f"{name}: {phase} was called with several idempotency keys"
    for call in calls:
        if call["seen"] != effect.seen:
            yield f"{name} got {call['seen']!r}, and in the plain run {effect.seen!r}"
        if call["phase"] not in ("execute", node["undo"]):
            yield f"{name} was undone by {call['phase']}"
    is_executed, is_undone = (name, "execute") in places, (name, "undo") in places
    if not is_executed and not effect.is_optional:
        yield f"{name} has not run"
    if is_executed and not is_undone and effect.undone_after:
        yield f"{name} was not undone"
    # A refusal is compensated if an earlier call of the step was lost.
    if is_undone and not effect.undone_after and node["outcome"] != "refused":
        yield f"{name} was undone"
    for event, earlier in (((name, "execute"), effect.after),
                           ((name, "undo"), effect.undone_after or {(name, "execute")})):
        for other in earlier:
            if event in places and other in places and places[other][-1] > places[event][0]:
                yield f"{event} came before {other}"


def faults_of(body, job, ledger):
    """Returns how a settled job and the lines of its ledger differ from a plain run of `body`."""
    calls = [line for line in ledger if line["phase"] != "begin"]
    winners = {name: int(index) for name, index in re.findall(r"<(\w+)=(\d)", json.dumps(calls))}
    plain = PlainRun(body, winners)
    places = {}
    for place, call in enumerate(calls):
        event = (call["name"], "execute" if call["phase"] == "execute" else "undo")
        places.setdefault(event, []).append(place)
    faults = list(faults_of_ending(plain, job))
    faults += [f"{name} has run" for name in {call["name"] for call in calls} - set(plain.effects)]
    executions = {(call["key"], call["name"]) for call in calls if call["phase"] == "execute"}
    if len(dict(executions)) < len(executions):
        faults.append("two steps have the same idempotency key")
    for name, effect in plain.effects.items():
        faults += faults_of_effect(name, effect, [call for call in calls if call["name"] == name],
                                   places)
    return faults
