"""New projects outside the source tree, which install a package and follow its guides.

In a guide, a code block is saved under the name in its first line, a shell block is run, and a text
block is the output of the shell block before it.
"""

import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
import sysconfig

sys.dont_write_bytecode = True
from applications import (  # noqa: E402
    HERE, NODE_MODULES, PYTHON, TREE, environment_of, require_node_modules,
)
from case import case, main, require, require_in, wait_for  # noqa: E402
from postgres import Postgres  # noqa: E402


def text_of(page):
    """`PAGE#HEADING` names the text from that heading up to the next of the second level."""
    path, _, heading = page.partition("#")
    text = (TREE / "docs" / path).read_text("utf-8")
    return text.split(f"# {heading}\n")[1].split("\n## ")[0] if heading else text


def blocks_in(pages, replacements, skipped):
    """Omits each block whose language or first word is in `skipped`, together with its output."""
    text = "".join(map(text_of, pages))
    for old, new in replacements.items():
        text = text.replace(old, new)
    is_skipped = False
    for language, block in re.findall(r"(?ms)^```(\w+)\n(.*?)^```", text):
        if language != "text":
            is_skipped = language in skipped or block.split()[0] in skipped
        if not is_skipped:
            yield language, block


class Project:
    """`~/stepd` is a git repository with the packages; the project is in `~/shop`."""

    def __init__(self, daemon, **variables):
        self.daemon = daemon
        self.folder = daemon.place / "shop"
        self.folder.mkdir()
        for package in ("python", "node"):
            shutil.copytree(TREE / "sdk" / package, daemon.place / "stepd/sdk" / package,
                            ignore=shutil.ignore_patterns("build", "*.egg-info", "__pycache__"))
        self.environment = environment_of(daemon) | variables | {
            "HOME": str(daemon.place),
            "PATH": f"{self.folder}/venv/bin:{daemon.build}/bin:{os.environ['PATH']}"}
        self.environment.pop("PYTHONPATH", None)
        self.shell("cd ~/stepd; git init -q; git add .; "
                   "git -c user.name=test -c user.email=test@localhost commit -qm test")

    def shell(self, commands):
        done = subprocess.run(["bash", "-euo", "pipefail", "-c", commands], cwd=self.folder,
                              env=self.environment, stdin=subprocess.DEVNULL, capture_output=True,
                              text=True, check=False, timeout=200)
        require(done.returncode == 0, f"{commands}\n{done.stdout}{done.stderr}")
        return done.stdout

    def follow(self, pages, skipped, installed=lambda: None):
        """`installed` runs after the first shell block."""
        replacements = {"postgresql://stepd@localhost/shop": self.environment["DATABASE_URL"],
                        "~/.local/state/stepd": str(self.daemon.state),
                        ".tgz ws zod": f".tgz {NODE_MODULES}/ws {NODE_MODULES}/zod"}
        blocks = list(blocks_in(pages, replacements, skipped))
        (self.daemon.place / "stepd.toml").write_text(dict(blocks)["toml"], "utf-8")
        self.daemon.start()
        with contextlib.ExitStack() as running:
            for number, (language, block) in enumerate(blocks):
                if language == "sh" and re.search("stepd(-node)? worker", block):
                    self.serve(block, running)
                elif language == "sh":
                    output = self.shell(block)
                elif language == "text":
                    require(output == block, f"the guide has:\n{block}the output is:\n{output}")
                elif language != "toml":
                    (self.folder / block.split()[1]).write_text(block, "utf-8")
                if number == 0:
                    installed()
            wait_for("the job from the outbox has run", lambda: "charged order 4" in self.served())
        require(self.served().splitlines() == [
            "charged order 1", "charged order 2", "refunded order 2", "charged order 4"],
            self.served())
        wait_for("the message from the outbox is published",
                 lambda: self.daemon.get("/v1/messages?type=shop.ordered")["messages"])

    def serve(self, command, running):
        with (self.folder / "served").open("wb") as log:
            server = subprocess.Popen(["bash", "-c", "exec " + command], cwd=self.folder,
                                      env=self.environment, stdout=log)
        running.callback(server.wait)
        running.callback(server.kill)
        step_type = "shop.charge" if "shop_steps" in command else "docs.index"
        wait_for("stepd knows the steps",
                 lambda: self.daemon.ask("GET", f"/v1/step-types/{step_type}")[0] == 200,
                 interval=0.2)

    def served(self):
        return (self.folder / "served").read_text("utf-8")


@case("a new Python project places an order and serves a compensated step", ("postgres",))
def _(daemon):
    def from_git():
        require_in(str(project.folder / "venv"), project.shell(
            "python3 -c 'import stepd.steps; print(stepd.__file__)'"))

    with Postgres(daemon.build, fsync="off") as server:
        # For pip, "0" turns isolation off.
        project = Project(daemon, DATABASE_URL=server.new_database("shop"),
                          PIP_NO_INDEX="1", PIP_NO_BUILD_ISOLATION="0")
        project.shell(f"{PYTHON} -m venv --without-pip venv")
        # The project borrows pip, setuptools and build from the tests, and needs no registry.
        packages, = project.folder.glob("venv/lib/*/site-packages")
        (packages / "borrowed.pth").write_text(sysconfig.get_path("purelib"), "utf-8")
        project.follow(["operating/installing.md#Only the Python package", "guides/steps.md",
                        "guides/transactions.md"], installed=from_git,
                       skipped={"cpp", "js", "node", "node_modules/.bin/stepd-node"})
    record, = project.folder.glob("venv/**/stepd-*.dist-info/RECORD")
    require_in(["stepd/py.typed", "stepd_worker.py", "LICENSE"], record.read_text("utf-8"))
    require_in("start_stepd", project.shell("python3 -m pytest --fixtures"))
    require_in(".whl", record.with_name("direct_url.json").read_text("utf-8"))


def job_fields(schema):
    """TypeScript that compiles only if the package's types have the fields of the job format."""
    return "".join(
        f"export const {name}: Record<keyof import('stepd').{name}, 1> = "
        f"{json.dumps(dict.fromkeys(part['properties'], 1))};\n"
        for name, part in (("JobToSubmit", schema), ("StepToSubmit", schema["$defs"]["step"]),
                           ("RetryPolicy", schema["$defs"]["retry"])))


@case("a new Node project places an order and serves a compensated step and has types",
      ("postgres",))
def _(daemon):
    require_node_modules()
    with Postgres(daemon.build, fsync="off") as server:
        url = server.new_database("shop")
        project = Project(daemon, DATABASE_URL=url, npm_config_offline="true",
                          npm_config_audit="false", npm_config_update_notifier="false")
        (project.folder / "package.json").write_text('{"private": true}', "utf-8")
        # The project finds the drivers and tools in its parent folder.
        (daemon.place / "node_modules").symlink_to(NODE_MODULES)
        project.follow(["guides/node.md#Add the package to your project", "guides/steps.md",
                        "guides/transactions.md", "recipes/knex-and-drizzle.md",
                        "reference/packages.md"], skipped={"cpp", "python", "python3"})

    references = re.findall(r'"\$ref": ?"(.*?)"', (project.folder / "openapi.json").read_text())
    require({one.partition("/")[0] for one in references} == {"#"}, "it is not self-contained")
    shutil.copy(HERE / "typed.mts", project.folder)
    shutil.copytree(TREE / "sdk/node", project.folder / "source")
    (project.folder / "fields.cts").write_text(job_fields(daemon.get("/v1/job.schema.json")))
    tsc = ("../node_modules/.bin/tsc --noEmit --strict --target es2022 --module node16 "
           "--lib es2022 --skipDefaultLibCheck")
    # The declarations alone, without @types/node. The second run skips all declarations.
    project.shell(f"{tsc} node_modules/stepd/types/* stepd-api.d.ts")
    project.shell(f"{tsc} --allowJs --skipLibCheck --types node typed.mts fields.cts")


if __name__ == "__main__":
    sys.exit(main())
