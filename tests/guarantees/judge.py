"""The properties of README.md. They read only what the sender and the partner have recorded."""

from collections import Counter

# On PostgreSQL, a host's time is an estimate of the server's (N11).
CLOCK_ERROR = 0.1
ROLLBACKS = ("fail", "siblings", "cancel")


def executions(body, suffix="", stands=True, is_parallel=False):
    """Yields (node, suffix, whether no rollback covers it, whether it is in a parallel loop)."""
    stands = stands and body[-1]["do"] not in ROLLBACKS
    for node in body:
        if node["do"] == "loop":
            for index in range(node["times"]):
                yield from executions(node["body"], f"{suffix}-{index}", stands,
                                      is_parallel or node["form"] == "parallel")
        elif node["do"] == "scope":
            yield from executions(node["body"], suffix, stands, is_parallel)
        else:
            yield node, suffix, stands, is_parallel


def winner_of(choice, report):
    timeout = {"do": "sleep", "name": "timeout", "periods": choice["periods"]}
    return next(racer for racer in [*choice["racers"], timeout] if racer["name"] == report.winner)


def lost_events(run):
    sent = Counter(event.id for event in run.sent)
    found = Counter(report.event for report in run.reports.values() if report.event)
    found.update(run.available)
    if sent != found:
        yield f"events: {list(sent - found)} are lost, and {list(found - sent)} came twice"
    in_order = [event.id for event in sorted(run.sent, key=lambda event: event.key)]
    if sent == found and run.available != [each for each in in_order if each in run.available]:
        yield f"events: those that are left have changed their order: {run.available}"


def wrong_effects(run):
    expected = set()
    for node, suffix, stands, _ in executions(run.story.body):
        if node["do"] == "choice":
            winner = winner_of(node, run.reports[node["name"] + suffix])
            node = winner.get("booking", winner)
        if stands and node["do"] in ("book", "slow_book"):
            expected.add(node["name"] + suffix)
    standing = run.standing()
    if set(standing) != expected:
        yield f"effects: {sorted(standing)} stand, and not {sorted(expected)}"
    # A kill repeats the calls that it has cut off.
    if run.delay != "restart" and set(standing.values()) - {1}:
        yield f"effects: a booking was repeated: {dict(standing)}"


def earlier_rivals(run, choice, report, unseen, began):
    """Names what certainly happened before the winner. The choice started after `began`."""
    winner = winner_of(choice, report)
    keys = [racer["key"] for racer in choice["racers"] if racer["do"] == "event"]
    rivals = [event for event in unseen if event.key in keys]
    taken = next((event for event in unseen if event.id == report.event), None)
    if winner["do"] == "event" and taken:
        won_after = taken.after
        yield from (event.id for event in rivals if unseen.index(event) < unseen.index(taken))
    else:
        if winner["do"] == "instant":
            won_after = run.instants[winner["number"]]
        elif winner["do"] == "nested":
            return
        else:
            won_after = began + winner.get("periods", 0) * run.period
        yield from (event.id for event in rivals if event.before + CLOCK_ERROR < won_after)
    yield from (racer["name"] for racer in choice["racers"] if racer["do"] == "instant"
                and run.instants[racer["number"]] + CLOCK_ERROR < won_after)


def wrong_winners(run):
    unseen, began = list(run.sent), run.submitted_after
    for node, suffix, _, is_parallel in executions(run.story.body):
        if node["do"] != "choice":
            continue
        report = run.reports[node["name"] + suffix]
        if not is_parallel and (rivals := list(earlier_rivals(run, node, report, unseen, began))):
            yield f"winners: {report} won {node['name']}{suffix}, but {rivals} happened first"
            return
        unseen = [event for event in unseen if event.id != report.event]
        began = max(began, report.at)


def faults_of(run):
    yield from run.faults
    ends = {"fail": ("failed", "compensated"), "cancel": ("cancelled",)}
    choices = {node["name"] + suffix for node, suffix, *_ in executions(run.story.body)
               if node["do"] == "choice"}
    if run.state not in ends.get(run.story.body[-1]["do"], ("succeeded",)):
        yield f"end: the job is {run.state}"
    elif choices != set(run.reports):
        yield f"end: the reports differ in {sorted(choices ^ set(run.reports))}"
    else:
        yield from (*lost_events(run), *wrong_effects(run), *wrong_winners(run))


def periods_of_events(run):
    """The period in which each event was stored; None if a stall has left one of them open."""
    def period(time):
        return sum(instant < time for instant in run.instants[1:])

    earliest = [period(event.after - CLOCK_ERROR) for event in run.sent]
    latest = [period(event.before + CLOCK_ERROR) for event in run.sent]
    return earliest if earliest == latest else None


def have_same_story(plain, delayed):
    periods = periods_of_events(plain)
    return periods is not None and periods == periods_of_events(delayed)


def changed_winners(plain, delayed):
    for name, report in plain.reports.items():
        if delayed.reports.get(name) != report:
            yield f"delay: {delayed.reports.get(name)} won {name}, but {report} without the delay"
            return
