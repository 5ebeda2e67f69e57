#!/usr/bin/env python3
"""Runs the benchmarks and writes their figures into the performance page and the READMEs.

A page marks each place as <!-- bench:NAME -->...<!-- /bench -->. No page changes unless every
measurement succeeds.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
import cluster  # noqa: E402
import workers  # noqa: E402
import workloads  # noqa: E402
from cluster import Bench, run  # noqa: E402
from daemon import Trouble  # noqa: E402
from figures import Figure, Summary, summarise  # noqa: E402
from tables import TABLES, number_text, table_text  # noqa: E402

TREE = Path(__file__).resolve().parents[2]
PAGE = "docs/reference/performance.md"
READMES = ("README.md", "docs/zh-CN/README.md")
MARKED = re.compile(r"(<!-- bench:([\w-]+) -->)(?:(?!<!-- bench:).)*?(<!-- /bench -->)", re.DOTALL)
HEADLINES = {"drain-rate": "drain", "node-rate": "worker, node", "python-rate": "worker, python",
             "function-rate": "function, node"}
PLACES = {PAGE: {"run", "workload-sizes", *TABLES},
          **{readme: {"cores", "processor", *HEADLINES} for readme in READMES}}

# Each option of stepd-bench has its default here, and the least size at which it still measures.
SIZES = {"jobs": (24_000, 5000), "alone": (200, 3), "calls": (10_000, 200),
         "subtasks": (20_000, 500), "letters": (20_000, 500), "backlog": (100_000, 2000),
         "sagas": (100_000, 2000), "orders": (2000, 80), "prepared": (20_000, 800),
         "schedules": (5000, 50)}
REPEATED = ("drain", "submit", "connections", "alone", "calls", "conditions", "subtasks",
            "messages")
# These take long to set up, and most of them alternate with their baselines within one run.
RUN_ONCE = ("search", "sagas", "transactions", "prepared", "blocked", "limit", "schedules",
            "fairness")
CLUSTER_SCALES = {"drain": 0.5, "waits": 0.5, "failover": 1, "claims": 0.2}


def say(text: str) -> None:
    print(f"{time.strftime('%H:%M:%S')} {text}", file=sys.stderr, flush=True)


def cluster_bench(bench: Bench, scenario: str) -> Bench:
    return replace(bench, scale=bench.scale * CLUSTER_SCALES[scenario],
                   rounds=bench.rounds if scenario == "drain" else 1)


def sizes_of(bench: Bench) -> dict[str, int]:
    claims = cluster_bench(bench, "claims")
    return {**{name: max(bench.scaled(size), least) for name, (size, least) in SIZES.items()},
            **workers.sizes_of(bench),
            "host_jobs": cluster_bench(bench, "drain").scaled(cluster.DRAIN_JOBS),
            "queued": claims.scaled(cluster.CLAIM_BACKLOG),
            "claimed": 64 * claims.scaled(cluster.CLAIM_ROUNDS), "lease": cluster.LEASE}


def stepd_bench(bench: Bench, scenarios: Iterable[str]) -> Iterator[Figure]:
    sizes = sizes_of(bench)
    # Only `prepared` and `transactions` need the database plugin.
    plugins = ("demo", "sqlite") if "prepared" in scenarios else ("demo",)
    with cluster.folder_with_plugins(bench.build, *plugins) as folder:
        output = run([bench.build / "bin/stepd-bench", "--json", "--plugins", folder / "plugins",
                      *(f"--{name}={sizes[name]}" for name in SIZES), "--only", *scenarios])
    for figure in json.loads(output)["figures"]:
        yield Figure(figure["name"], figure["value"], figure["unit"], figure["floor"])


def measure(bench: Bench, skipped: Collection[str]) -> Iterator[Figure]:
    for scenarios in [REPEATED] * bench.rounds + [RUN_ONCE]:
        say(f"stepd-bench: {' '.join(scenarios)}")
        yield from stepd_bench(bench, scenarios)
    say("workloads.py")
    yield from workloads.measure(bench, workloads.JOBS)
    say("workers.py")
    yield from workers.measure(bench, workers.SCENARIOS)
    for name, scenario in cluster.SCENARIOS.items():
        if name not in skipped:
            say(f"cluster.py: {name}")
            yield from scenario(cluster_bench(bench, name))


def first_match(pattern: str, file: Path, otherwise: str) -> str:
    found = file.exists() and re.search(pattern, file.read_text(encoding="utf-8"), re.MULTILINE)
    return " ".join(found[1].split()) if found else otherwise


def machine() -> dict[str, str]:
    processor = first_match(r"^model name\s*: (.*)", Path("/proc/cpuinfo"), os.uname().machine)
    return {"cores": str(len(os.sched_getaffinity(0))),
            "processor": re.sub(r"\((R|TM)\)", "", processor)}


def run_text(bench: Bench) -> str:
    """Describes the machine and the build. The load average is that before the run."""
    cache = bench.build / "CMakeCache.txt"
    kind = first_match(r"^CMAKE_BUILD_TYPE:\w+=(.+)", cache, "unknown")
    lto = first_match(r"^CMAKE_INTERPROCEDURAL_OPTIMIZATION:\w+=(.+)", cache, "OFF")
    commit = subprocess.run(["git", "-C", TREE, "describe", "--always", "--dirty", "--exclude=*"],
                            capture_output=True, text=True, check=False).stdout.strip()
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    files = run(["findmnt", "--noheadings", "--output", "FSTYPE", "--target", bench.folder])
    postgres = run(cluster.psql(bench.url), "SHOW server_version").split()[0]
    facts = {
        "Hardware": "{cores} cores of {processor}".format_map(machine())
                    + f", {memory:.0f} GiB, files on {files.split()[-1]}",
        "Load average before": f"{os.getloadavg()[0]:.2f}",
        "Daemon": f"{run([bench.build / 'bin/stepd', '--version']).strip()}, {kind} build, "
                  f"link-time optimisation {lto.lower()}",
        "Source tree": commit or "unknown",
        "Other software": f"PostgreSQL {postgres}, Node.js {run(['node', '-v']).strip()}, "
                          f"Python {sys.version.split()[0]}",
        "Date and options": f"{time.strftime('%Y-%m-%d')}, "
                            f"`--scale {bench.scale:g} --rounds {bench.rounds}`"}
    return "\n\n" + "".join(f"- {name}: {fact}\n" for name, fact in facts.items()) + "\n"


def figure_texts(bench: Bench, summaries: Mapping[str, Summary],
                 skipped: Collection[str]) -> dict[str, str]:
    counts = "; ".join(
        f"`{name}` " + ", ".join(f"{bench.scaled(jobs):,} {shape}" for shape, jobs in sizes.items())
        for name, sizes in workloads.JOBS.items())
    return {"workload-sizes": counts,
            **{name: table_text(rows, summaries, sizes_of(bench), skipped)
               for name, rows in TABLES.items()},
            **{name: number_text(summaries[figure].value) for name, figure in HEADLINES.items()}}


def read_pages(root: Path) -> dict[Path, str]:
    """Returns the text of each page, or raises Trouble if its markers are not the known ones."""
    pages = {}
    for name, places in PLACES.items():
        pages[root / name] = text = (root / name).read_text(encoding="utf-8")
        wrong = places ^ {found[2] for found in MARKED.finditer(text)}
        if wrong:
            raise Trouble(f"{root / name} has missing or unknown markers: {sorted(wrong)}")
    return pages


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="a build folder, such as build/release")
    parser.add_argument("--pages", type=Path, default=TREE, metavar="FOLDER",
                        help="rewrite copies of the pages, at the same paths below this folder")
    parser.add_argument("--scale", type=float, default=1, help="multiplies the sizes")
    parser.add_argument("--rounds", type=int, default=3, help="runs of the repeated scenarios")
    parser.add_argument("--skip", nargs="+", choices=("waits", "failover", "claims"), default=[],
                        help="slow scenarios whose rows are left out of the page")
    asked = parser.parse_args()
    if asked.scale <= 0 or asked.rounds < 1:
        parser.error("--scale and --rounds must be above 0")
    cluster.require_built(asked.build, "bin/stepctl", "bin/stepd-bench", "bin/stepd-bench-claims",
                          *(f"plugins/{name}.so" for name in ("http", "remote", "sqlite", "wait")))
    read_pages(asked.pages)
    with (cluster.folder_with_plugins(asked.build, "demo") as folder,
          cluster.private_server() as url):
        bench = Bench(asked.build.resolve(), folder, url, asked.scale, asked.rounds)
        texts = machine() | {"run": run_text(bench)}
        texts |= figure_texts(bench, summarise(measure(bench, asked.skip)), asked.skip)
    # The pages are read again, because they may have been edited during the run.
    for page, text in read_pages(asked.pages).items():
        page.write_text(MARKED.sub(lambda found: found[1] + texts[found[2]] + found[3], text),
                        encoding="utf-8")
        say(f"wrote {page}")


if __name__ == "__main__":
    try:
        main()
    except (Trouble, OSError) as trouble:
        sys.exit(f"report.py: {trouble}")
