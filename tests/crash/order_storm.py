#!/usr/bin/env python3
"""Orders with their mails, while the application, stepd and the database are killed in turn.

Four processes of order_placer place the orders of their carts, each in a transaction that a job
belongs to, and take up again what they were at when SIGKILL came. That job writes the mail into the
same database, by a step that happens once. Afterwards `order_audit.py` asks the database alone, and
then stepd: each cart has one order, each order one mail, and no job is left without its order.
--seed or STEPD_SEED selects other random choices.
"""

import sys

sys.dont_write_bytecode = True

import argparse
import base64
import json
import os
import random
import re
import shutil
import subprocess
import tempfile
import threading
import time
from collections import Counter
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tools"))
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import SKIPPED, Skip  # noqa: E402
from daemon import Daemon, Trouble, Unreachable, wait_for  # noqa: E402
from order_audit import Shop, judge  # noqa: E402
from order_databases import DATABASES, end_with_the_storm, running  # noqa: E402

PLACERS = 4                  # as order_placer.cpp has it
LIFE_SECONDS = (0.01, 0.4)   # before a kill
AWAY_SECONDS = (0.0, 0.2)    # before what was killed starts again
FORGOTTEN = 3                # carts that an application places again after it was killed
PATIENCE = 120               # seconds without a cart that gets through
SETTLED = {"succeeded", "discarded", "compensated", "failed", "cancelled"}


class Placer:
    """One process of the application, which goes on where it was killed."""

    def __init__(self, command, place, number):
        self.command = command
        self.through = place / f"placer-{number}.through"
        self.complaints = place / f"placer-{number}.log"
        self.through.touch()
        self.process = None

    def done(self):
        """Numbers of carts; one that was placed again stands there again."""
        return list(dict.fromkeys(self.through.read_text(encoding="utf-8").split()))

    def launch(self):
        done = max(0, len(self.done()) - FORGOTTEN)
        with self.through.open("ab") as through, self.complaints.open("ab") as complaints:
            self.process = subprocess.Popen([*self.command, str(done)], stdin=subprocess.DEVNULL,
                                            stdout=through, stderr=complaints,
                                            preexec_fn=end_with_the_storm)

    def is_through(self):
        code = self.process.poll()
        if code:
            raise Trouble(f"an application ended with {code}: " + self.last_words())
        return code == 0

    def last_words(self):
        return "\n".join(self.complaints.read_text(encoding="utf-8").splitlines()[-5:])

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()


class Storm:
    def __init__(self, arguments, name):
        self.chance = random.Random(f"{arguments.seed} {name}")
        self.carts = arguments.orders
        self.folder = Path(tempfile.mkdtemp(prefix="stepd-order-storm-"))
        self.folder.chmod(0o755)  # a server that runs as nobody passes through it
        self.program = arguments.placer or arguments.build / "bin/order_placer"
        self.daemon = self.database = None
        self.placers = []
        self.kills = Counter()
        self.over = threading.Event()  # nobody sets it
        self.build, self.name, self.driver = arguments.build, name, None

    # What is killed ------------------------------------------------------------------------------

    def start(self, database):
        self.database, self.driver = database, database.driver
        plugins = self.folder / "plugins"
        plugins.mkdir()
        shutil.copy(self.build / f"plugins/{self.driver}.so", plugins)
        config = self.folder / "stepd.toml"
        # A server that starts slowly fails so many check-backs that their backoff reaches minutes.
        config.write_text('[retry.plain]\nmax = "2s"\n'
                          f'[database.shop]\ndriver = "{self.driver}"\n{self.database.config}\n'
                          'tenants = ["default"]\nsql_steps = true\n', encoding="utf-8")
        self.daemon = Daemon(self.build, self.folder, ["--config", config, "--log-level", "warn"],
                             plugins)
        self.daemon.start()
        self.make_tables()
        for number in range(PLACERS):
            self.placers.append(Placer(
                [self.program, "place", self.driver, self.database.address, self.daemon.server,
                 str(number), str(self.carts)], self.folder, number))
            self.placers[-1].launch()

    def make_tables(self):
        once = self.daemon.stepctl("database", "table", "shop").stdout
        if self.driver == "mongodb":
            self.database.run_script("shop", once)
            for collection in ("orders", "mails"):
                self.database.command("shop", {"create": collection})
            return
        statements = [part for part in once.split(";\n") if part.strip()]
        self.wait_for_database()
        self.sql(f"CREATE TABLE orders (id {self.database.number}, cart INTEGER)",
                 "CREATE TABLE mails (order_id INTEGER, cart INTEGER)", *statements)

    def wait_for_database(self):
        wait_for("the database answers", lambda: self.sql("SELECT 1", check=False) is not None,
                 interval=0.2)

    def sql(self, *statements, check=True):
        """The rows, of texts; None where the database cannot be asked and need not be."""
        ran = subprocess.run([self.program, "sql", self.driver, self.database.address, *statements],
                             capture_output=True, text=True, check=False, timeout=60)
        if ran.returncode == 0:
            return [json.loads(line) for line in ran.stdout.splitlines()]
        if check:
            raise Trouble(f"{statements[0]}: {ran.stderr}")
        return None

    def victims(self):
        """In turn, and now and then all at once, as when the machine stops."""
        others = {"stepd": self.daemon}
        if self.database.has_server:
            others["database"] = self.database
        while True:
            yield {"application": self.chance.choice(self.placers)}
            for kind, victim in others.items():
                yield {kind: victim}
            if self.chance.random() < 0.2:
                yield others | {f"application {at}": one for at, one in enumerate(self.placers)}

    # The storm -----------------------------------------------------------------------------------

    def through(self):
        return sum(len(placer.done()) for placer in self.placers)

    def all_through(self):
        return all([placer.is_through() for placer in self.placers])

    def rage(self):
        for victims in self.victims():
            before = self.through()
            self.over.wait(self.chance.uniform(*LIFE_SECONDS))
            if self.chance.random() < 0.7:  # else what has started may be killed while it does
                wait_for("a cart gets through",
                         lambda: self.through() > before or self.all_through(), PATIENCE)
            if self.all_through():
                return
            for kind, victim in victims.items():
                self.kill(kind.split()[0], victim)
            self.over.wait(self.chance.uniform(*AWAY_SECONDS))
            for victim in victims.values():
                victim.launch()

    def kill(self, kind, victim):
        victim.kill()
        self.kills[kind] += 1

    def settle(self):
        def all_settled():
            try:
                states = set(self.daemon.get("/v1/status")["jobs"])
            except Unreachable:
                return False
            if "parked" in states:  # lost with their hosts ten times in a row: an operator's turn
                self.daemon.stepctl("job", "retry", "--state", "parked", "--yes", check=False)
            return states <= SETTLED

        wait_for("every job settles", all_settled, PATIENCE)

    # The judge -----------------------------------------------------------------------------------

    def jobs(self):
        found, page = {}, "/v1/jobs?name=mail&limit=200"
        while page:
            answer = self.daemon.get(page)
            found |= {job["id"]: (job["key"], job["state"]) for job in answer["jobs"]}
            page = answer["next"] and f"/v1/jobs?name=mail&limit=200&before={answer['next']}"
        return found

    def shop_on_mongodb(self):
        self.database.wait_until(self.database.is_ready)
        orders, mails, once = (self.database.find("shop", name)
                               for name in ("orders", "mails", "stepd_once"))
        return Shop(self.carts, [(order["_id"], order["cart"]) for order in orders],
                    [(mail["order_id"], mail["cart"]) for mail in mails],
                    [(row["job"], row["state"], json.loads(row["output"] or "{}").get("order"))
                     for row in once if "/transaction/" in row["_id"]], self.jobs())

    def shop(self):
        def numbers(sql):
            return [tuple(map(int, row)) for row in self.sql(sql)]

        def order_in(output):
            return json.loads(base64.b64decode(output))["order"] if output else None

        self.wait_for_database()  # The last kill may have come after the last order.
        rows = self.sql("SELECT job, state, output FROM stepd_once "
                        "WHERE execute_key LIKE '%/transaction/%'")
        return Shop(self.carts, numbers("SELECT id, cart FROM orders"),
                    numbers("SELECT order_id, cart FROM mails"),
                    [(job, state, order_in(output)) for job, state, output in rows], self.jobs())

    def complaints(self):
        """How often each type of error reached the applications."""
        text = "".join(placer.complaints.read_text(encoding="utf-8") for placer in self.placers)
        return dict(Counter(re.findall(r"^cart \d+: (\w+ \w*)", text, re.MULTILINE)))

    def run(self):
        begin = time.monotonic()
        with running(self.name, self.folder, self.build) as database:
            self.start(database)
            self.rage()
            self.settle()
            shop = self.shop_on_mongodb() if self.driver == "mongodb" else self.shop()
            faults = judge(shop)
            if faults:
                raise Trouble("\n".join([f"{len(faults)} faults", *faults[:20]]))
        ends = Counter(state for _, state in shop.jobs.values())
        print(f"{self.name}: {len(shop.orders)} orders, each with its mail, over kills of "
              f"{dict(self.kills)} in {time.monotonic() - begin:.0f} s; jobs {dict(ends)}; "
              f"errors {self.complaints()}", flush=True)

    def end(self):
        for one in (*self.placers, self.daemon):
            if one:
                one.kill()


def weather(arguments, driver):
    """The exit code of the storm over one database."""
    storm = Storm(arguments, driver)
    code = 0
    try:
        storm.run()
    except (Trouble, Unreachable) as trouble:
        print(f"FAILED on {driver} after kills of {dict(storm.kills)}: {trouble}\n"
              f"all is kept in {storm.folder}")
        return 1
    except Skip as why:
        print(f"SKIPPED on {driver}: {why}")
        code = SKIPPED
    finally:
        storm.end()
    shutil.rmtree(storm.folder)
    return code


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=Path, help="a build folder, with bin/ and plugins/")
    parser.add_argument("--orders", type=int, default=500, help="on each database")
    parser.add_argument("--databases", default=",".join(DATABASES),
                        help="also mysql and mongodb")
    parser.add_argument("--placer", type=Path, help="order_placer, where it is not in bin/")
    parser.add_argument("--seed", type=int, default=os.environ.get("STEPD_SEED", "1"))
    arguments = parser.parse_args()
    print(f"order storm: --orders {arguments.orders} --seed {arguments.seed}", flush=True)
    os.environ["MONGOC_DISABLE_SHM"] = "1"  # or each killed application leaves a file in /dev/shm
    codes = {weather(arguments, driver) for driver in arguments.databases.split(",")}
    return next((code for code in (1, SKIPPED) if code in codes), 0)


if __name__ == "__main__":
    sys.exit(main())
