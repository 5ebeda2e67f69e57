"""Workflow functions in Node.js: in the test kit, and on a real worker."""

import re
import shutil
import sys

sys.dont_write_bytecode = True
from applications import NODE_MODULES, PYTHON, TREE, require_node_modules  # noqa: E402
from case import case, main  # noqa: E402
from node_test import run_script  # noqa: E402

CONFIG = '[database.shop]\ndriver = "sqlite"\nfile = "PLACE/shop.db"\noutbox = true\n'


@case("H6: the Node test kit runs and replays workflow functions", ())
def _(daemon):
    run_script(daemon, "node_kit.mjs")

    page = (TREE / "docs/reference/node-functions.md").read_text("utf-8")
    *shop, test = re.findall(r"```js\n(.*?)```", page, re.DOTALL)
    shutil.copytree(TREE / "sdk/node", daemon.place / "node_modules/stepd")
    (daemon.place / "shop.mjs").write_text("".join(shop), "utf-8")
    (daemon.place / "test.mjs").write_text(test, "utf-8")
    run_script(daemon, daemon.place / "test.mjs")


@case("H6: a Node function cleans up and forgets no step and loses no event", ())
def _(daemon):
    require_node_modules()
    run_script(daemon, "node_plain_kit.mjs")


@case("I11: the Node test kit runs classes, and no state is lost in silence", ())
def _(daemon):
    require_node_modules()
    run_script(daemon, "node_instances.mjs")


@case("H1: a Node function runs and rolls back and survives deploys and bugs",
      ("wait", "message", "sqlite"), CONFIG)
def _(daemon):
    require_node_modules()
    (daemon.place / "shop.db").touch()
    daemon.start()
    run_script(daemon, "node_functions.mjs", NODE_PATH=str(NODE_MODULES), PYTHON=PYTHON,
               STEPCTL=str(daemon.build / "bin/stepctl"), SHOP_DB=str(daemon.place / "shop.db"))


@case("H1: a Node function can be asked, continued, bounded, redeployed and rerun", ("wait",))
def _(daemon):
    require_node_modules()
    daemon.start()
    run_script(daemon, "node_running_functions.mjs", STEPCTL=str(daemon.build / "bin/stepctl"),
               NODE_PATH=str(NODE_MODULES))


if __name__ == "__main__":
    sys.exit(main())
