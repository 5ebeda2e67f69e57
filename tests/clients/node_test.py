"""What only the Node.js package has. Each case runs a script of this folder, which asserts."""

import re
import shutil
import subprocess
import sys

sys.dont_write_bytecode = True
from applications import (  # noqa: E402
    HERE, NODE_MODULES, TREE, environment_of, require_node_modules,
)
from case import case, main, require  # noqa: E402
from database_servers import Mariadb  # noqa: E402
from postgres import Postgres  # noqa: E402


def run_script(daemon, name, **variables):
    ran = subprocess.run(["node", HERE / name], cwd=daemon.place, stdin=subprocess.DEVNULL,
                         env=environment_of(daemon) | variables, capture_output=True, text=True,
                         check=False, timeout=200)
    require(ran.returncode == 0, ran.stdout + ran.stderr)


def check_frameworks(daemon, dialect, url, sql):
    require_node_modules()
    (daemon.place / "stepd.toml").write_text(
        f'[database.shop]\ndriver = "{dialect}"\nurl = "{url}"\noutbox = true\n', "utf-8")
    daemon.start()
    tables = daemon.stepctl("database", "table", "shop").stdout
    sql("CREATE TABLE orders (cart text);" + tables)

    run_script(daemon, "node_frameworks.mjs", DATABASE_URL=url, DIALECT=dialect, TABLES=tables)

    carts = sql("SELECT cart FROM orders ORDER BY cart").split()
    require(carts == ["drizzle", "knex", "late", "pooled"], carts)


@case("the Node step server has hooks and health and keeps a Map", ("remote",))
def _(daemon):
    run_script(daemon, "node_steps.mjs", STEPD_PROGRAM=str(daemon.build / "bin/stepd"),
               PLUGINS=str(daemon.place / "plugins"))


@case("U7: an embedded Node worker stops and starts and shares steps with a server", ("remote",))
def _(daemon):
    require_node_modules()
    run_script(daemon, "node_worker.mjs", STEPD_PROGRAM=str(daemon.build / "bin/stepd"),
               PLUGINS=str(daemon.place / "plugins"), NODE_PATH=str(NODE_MODULES))


@case("the Node package obeys each option or refuses it", ("remote",))
def _(daemon):
    require_node_modules()
    run_script(daemon, "node_options.mjs", STEPD_PROGRAM=str(daemon.build / "bin/stepd"),
               PLUGINS=str(daemon.place / "plugins"), NODE_PATH=str(NODE_MODULES))


@case("the TypeScript examples that Node.js runs directly also pass tsc", ())
def _(daemon):
    require_node_modules()
    shutil.copytree(TREE / "sdk/node", daemon.place / "node_modules/stepd")
    shutil.copy(TREE / "docs/recipes/order-fulfilment/fulfil.mts", daemon.place)
    guide = (TREE / "docs/guides/functions.md").read_text("utf-8")
    shop, = re.findall(r"```ts\n(.*?)```", guide, re.DOTALL)
    (daemon.place / "shop.mts").write_text(shop, "utf-8")

    ran = subprocess.run([NODE_MODULES / ".bin/tsc", "--noEmit", "--strict", "--module", "nodenext",
                          "shop.mts", "fulfil.mts"], cwd=daemon.place, capture_output=True,
                         text=True, check=False)

    require(ran.returncode == 0, ran.stdout + ran.stderr)


@case("P3: Knex and Drizzle own the transaction on PostgreSQL", ("demo", "postgres"))
def _(daemon):
    with Postgres(daemon.build, fsync="off") as server:
        check_frameworks(daemon, "postgres", server.new_database("shop"),
                         lambda text: server.sql(text, "shop", role="stepd"))


@case("P3: Knex and Drizzle own the transaction on MariaDB", ("demo", "mariadb"))
def _(daemon):
    with Mariadb() as server:
        check_frameworks(daemon, "mariadb", server.new_database("shop"),
                         lambda text: server.sql(text, "shop"))


if __name__ == "__main__":
    sys.exit(main())
