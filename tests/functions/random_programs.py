#!/usr/bin/env python3
"""Runs the scenarios and random programs on each SDK, and compares each with a plain run.

With --kills, workers and hosts are killed in turn, each time with a new share of the programs under
way. With two hosts, the other one has to take over. --seed or STEPD_SEED selects the programs.
"""

import random
import sys

sys.dont_write_bytecode = True
from programs import SCENARIOS, Generator  # noqa: E402
from rig import parser_of, rig_of, wait_for  # noqa: E402


def kill_under_way(rig, runs, victim, chance):
    """Kills when a random share of the jobs has called a step."""
    wanted = chance.uniform(0.3, 0.9) * len(runs)
    waiting = list(runs)

    def are_under_way():
        rig.tend()
        waiting[:] = [run for run in waiting if not any("name" in line for line in run.lines())]
        return len(runs) - len(waiting) >= wanted

    wait_for("the jobs are under way", are_under_way, patience=300)
    if victim == "workers":
        rig.kill_workers()
        return
    host, *others = rig.hosts
    # Threads with pending requests read this list, so it is never empty.
    rig.hosts[:] = others or [host]
    host.kill()
    if others:
        rig.finish()
    host.start()
    rig.hosts[:] = [*others, host]


def main():
    parser = parser_of(__doc__)
    parser.add_argument("--programs", type=int, default=20)
    parser.add_argument("--depth", type=int, default=2)
    parser.add_argument("--kills", type=int, default=0)
    parser.add_argument("--hosts", type=int, choices=(1, 2), default=1)
    options = parser.parse_args()
    if options.hosts > 1 and options.store != "postgres":
        parser.error("two hosts need --store postgres")
    print(f"seed {options.seed}", flush=True)
    chance, rounds = random.Random(options.seed), max(options.kills, 1)
    seeds = range(options.seed, options.seed + options.programs)
    programs = [*SCENARIOS.items(),
                *((f"seed{seed}", Generator(seed).program(options.depth)) for seed in seeds)]
    with rig_of(options, options.hosts) as rig:
        rig.start()
        for number in range(rounds):
            runs = rig.submit([(name, variant, body) for name, body in programs[number::rounds]
                               for variant in rig.variants])
            if options.kills:
                kill_under_way(rig, runs, ("workers", "host")[number % 2], chance)
            rig.finish()
        print(f"{rig.judged} jobs agree with their plain runs, over {options.kills} kills")


if __name__ == "__main__":
    main()
