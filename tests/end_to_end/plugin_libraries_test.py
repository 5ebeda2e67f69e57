#!/usr/bin/env python3
"""Plugins that bring shared libraries by $ORIGIN."""

import hashlib
import json
import shutil
import subprocess
import sys
from pathlib import Path

from case import (
    Daemon,
    case,
    main,
    on_postgres,
    require,
    require_in,
    run_stepd,
    step,
    submit,
    wait_for,
    wait_for_state,
    wait_for_step,
)
from postgres import Cluster

TREE = Path(__file__).resolve().parents[2]
SOURCE = TREE / "tests/end_to_end/modules/rates.c"
INDIRECT = "int base_number(void); int vendor_number(void) { return base_number(); }"


def run(*command, given=None):
    ended = subprocess.run([*map(str, command)], input=given, text=True, capture_output=True,
                           check=False, timeout=120)
    require(ended.returncode == 0, f"{command}: {ended.stdout}{ended.stderr}")
    return ended.stdout


def link(file, source, *flags):
    file.parent.mkdir(parents=True, exist_ok=True)
    unfinished = file.with_name(".next")
    run("gcc", "-shared", "-fPIC", "-o", unfinished, "-xc", "-", "-xnone", *flags, given=source)
    return unfinished.rename(file)


def returning(number, function="vendor_number"):
    return f"int {function}(void) {{ return {number}; }}"


def library(file, source, *flags):
    return link(file, source, f"-Wl,-soname,{file.name}", *flags)


def macros(daemon, name, version):
    return [f'-DID="{name}"', f'-DVERSION="{version}"', f'-DUNDONE="{daemon.place}/undone"']


def plugin(daemon, *flags, name="rates", version="1.0.0"):
    return link(daemon.place / f"plugins/{name}.so", SOURCE.read_text("utf-8"),
                f"-I{TREE}/sdk/include", *macros(daemon, name, version), *flags)


def with_vendor(daemon, number, version="1.0.0"):
    vendor = library(daemon.place / "plugins/own/lib/libvendor.so.1", returning(number))
    return plugin(daemon, vendor, "-Wl,-rpath,$ORIGIN/own/lib", version=version), vendor


def builds(daemon, state):
    return [each for each in daemon.get("/v1/plugins")["plugins"] if each["state"] == state]


def wait_for_refusal(daemon, *words):
    return wait_for(f"a refusal says {words}", lambda: next(
        (each["refused"] for each in builds(daemon, "refused")
         if all(word in each["refused"] for word in words)), None))


def wait_for_load(daemon, version="1.0.0"):
    wait_for(f"rates {version} is loaded", lambda: not builds(daemon, "refused") and any(
        (each["id"], each["version"]) == ("rates", version) for each in builds(daemon, "loaded")))


def require_number(daemon, number, name="rates"):
    job = wait_for_state(daemon, submit(daemon, (f"{name}.get", {})), "succeeded")
    require(job["steps"][0]["output"] == {"number": number}, f"not {number}: {job}")


def open_saga(daemon):
    job = submit(daemon, {"steps": [step("get", "rates.get"),
                                    step("ask", "wait.event", {"key": "never"})]})
    wait_for_step(daemon, job, "get", "succeeded")
    return job


def cancel(daemon, job):
    daemon.stepctl("job", "cancel", job)
    wait_for_state(daemon, job, "cancelled")


def require_undone(daemon, number):
    file = daemon.place / "undone"
    require(file.read_text("utf-8") == str(number), "another library has compensated")
    file.unlink()


@case("X80: each plugin runs with its own libraries wherever its run path leads", plugins=(),
      config='in_process = ["rates", "above"]\n')
def _(daemon):
    folder = daemon.place / "plugins"
    real = link(folder / "libvendor.so.1.2", returning(1), "-Wl,-soname,libvendor.so.1")
    for name in ("libvendor.so.1", "libvendor.so"):
        (folder / name).symlink_to(real.name)
    plugin(daemon, real, "-Wl,-rpath,$ORIGIN")
    base = library(daemon.place / "lib/deep/libbase.so", returning(2, "base_number"))
    vendor = library(daemon.place / "lib/libvendor.so.1", INDIRECT, base, "-Wl,-rpath,$ORIGIN/deep")
    plugin(daemon, vendor, "-Wl,-rpath,/absent:${ORIGIN}/../lib", name="above")
    base = library(folder / "old/libbase.so", returning(3, "base_number"))
    link(folder / "nameless.so", INDIRECT, base)
    plugin(daemon, f"-L{folder}", "-l:nameless.so",
           "-Wl,--disable-new-dtags,-rpath,$ORIGIN/old:$ORIGIN", name="inherits")
    # The daemon links the system's version of this one.
    expat = Path(run("gcc", "-print-file-name=libexpat.so.1").strip()).read_bytes()
    (folder / "libexpat.so.1").write_bytes(expat.replace(b"expat_2.", b"expat_4."))
    source = "char* XML_ExpatVersion(void);" + returning("XML_ExpatVersion()[6] - '0'")
    vendor = library(folder / "libmajor.so", source, folder / "libexpat.so.1", "-Wl,-rpath,$ORIGIN")
    plugin(daemon, vendor, "-Wl,-rpath,$ORIGIN", name="common")
    library(folder / "libunused.so", returning(0))
    daemon.start()

    require(not builds(daemon, "refused"), builds(daemon, "refused"))
    for number, name in enumerate(("rates", "above", "inherits", "common"), 1):
        require_number(daemon, number, name)
        tried = daemon.stepctl("step", "run", folder / f"{name}.so", f"{name}.get")
        require_in(f'"number":{number}', tried.stdout.replace(" ", ""))
    require_in(["../lib/deep/libbase.so", "brings libraries, so it runs in a process of its own"],
               daemon.stepctl("plugin", "show", "above").stdout)


@case("X80: a compensation has its step's libraries after a restart and a restore",
      plugins=("wait",))
def _(daemon):
    with_vendor(daemon, 1)
    daemon.start()
    first, second = open_saga(daemon), open_saga(daemon)
    with_vendor(daemon, 2, "1.1.0")
    wait_for_load(daemon, "1.1.0")
    require_number(daemon, 2)
    daemon.stop()
    daemon.start()

    cancel(daemon, first)
    require_undone(daemon, 1)
    if not on_postgres():
        daemon.stepctl("backup", daemon.place / "backup")
        (daemon.place / "copy").mkdir()
        copy = Daemon(daemon.build, daemon.place / "copy", [], daemon.place / "plugins")
        for flags in (["--restore", daemon.place / "backup"], ["--moved"]):
            require(run_stepd(copy, *flags).returncode == 0, f"{flags} fails")
        try:
            copy.start()
            cancel(copy, second)
        finally:
            copy.kill()
        require_undone(daemon, 1)

    cancel(daemon, second)
    daemon.stop()
    (daemon.place / "plugins/rates.so").unlink()
    daemon.start()
    left = [file for file in daemon.state.glob("modules/*") if file.suffix in (".d", ".lib")]
    require(not left, f"unused copies stay: {left}")


@case("X80 N8: a compensation goes to the host that has its step's libraries", plugins=("wait",))
def _(daemon):
    file, _ = with_vendor(daemon, 1)
    with Cluster(daemon, 0) as cluster:
        hosts = [cluster.add(plugins=("wait", "demo")), cluster.add(plugins=("wait",))]
        for number, host in enumerate(hosts):
            shutil.copy(file, host.place / "plugins")
            library(host.place / "plugins/own/lib/libvendor.so.1", returning(number))
        hosts[0].start()
        job = open_saga(hosts[0])
        hosts[0].stop()
        hosts[1].start()
        hosts[0].start()
        wait_for("the second host knows the first one's builds",
                 lambda: "demo.noop" in hosts[1].ask("GET", "/v1/step-types")[1])

        cancel(hosts[1], job)
        require_undone(daemon, 0)


@case("X80: under dev a changed library is a new build", plugins=())
def _(daemon):
    _, vendor = with_vendor(daemon, 1)
    daemon.command.append("--dev")
    daemon.start()
    before = builds(daemon, "loaded")[0]["module"]

    library(vendor, returning(2))

    wait_for("it is replaced", lambda: builds(daemon, "loaded")[0]["module"] != before)
    require_number(daemon, 2)


@case("X80: a bad library is refused by name and the running build stays", plugins=())
def _(daemon):
    file, vendor = with_vendor(daemon, 1)
    whole = vendor.read_bytes()
    daemon.start()

    def refused_everywhere(*words):
        wait_for_refusal(daemon, *words)
        require_in(words, daemon.stepctl("step", "run", file, "rates.get", check=False).stderr)
        require_number(daemon, 1)

    vendor.write_bytes(whole[:5000])
    refused_everywhere("libvendor.so.1 is cut short", "the complete library")
    vendor.write_bytes(whole[:5000].ljust(len(whole), b"\0"))
    refused_everywhere("libvendor.so.1 is only partly written", "the complete library")
    vendor.unlink()
    wait_for_refusal(daemon, "own/lib/libvendor.so.1 is missing; put it back")
    library(vendor, returning(2, "other_number"))
    wait_for_refusal(daemon, "libvendor.so.1 is new or has changed; give the plugin a new version")
    plugin(daemon, "-Wl,--no-as-needed", vendor, "-Wl,-rpath,$ORIGIN/own/lib", version="1.1.0")
    refused_everywhere("undefined symbol: vendor_number", "deploy the version of that library")
    for exposed, name in ((vendor, "libvendor.so.1"), (vendor.parents[1], "own, which")):
        exposed.chmod(0o777)
        refused_everywhere(f"{name} may be written to by everybody", "chmod go-w")
        exposed.chmod(0o755)
    shutil.rmtree(vendor.parent)
    daemon.stop()
    daemon.start()
    refused_everywhere("put the library beside the plugin as own/lib/libvendor.so.1")

    library(vendor, returning(2))
    wait_for_load(daemon, "1.1.0")
    require_number(daemon, 2)


@case("X80: a library that stepd links is used in place of the plugin's if it fits", plugins=())
def _(daemon):
    vendor = library(daemon.place / "plugins/libseccomp.so.2", returning(1))
    file = plugin(daemon, vendor, "-Wl,-rpath,$ORIGIN")
    daemon.start()

    words = ["brings the library libseccomp.so.2", "link that library statically"]
    wait_for_refusal(daemon, *words)
    require_in(words, daemon.stepctl("step", "run", file, "rates.get", check=False).stderr)

    own = library(daemon.place / "plugins/libvendor.so.1", returning(2))
    plugin(daemon, "-Wl,--no-as-needed", own, vendor, "-Wl,-rpath,$ORIGIN")
    wait_for_load(daemon)
    require_in(words, builds(daemon, "loaded")[0]["warning"])
    require_number(daemon, 2)
    daemon.stepctl("step", "run", file, "rates.get")


@case("X80: a plugin may bring its own libelf because only the daemon links that", plugins=())
def _(daemon):
    vendor = library(daemon.place / "plugins/libelf.so.1", returning(1))
    plugin(daemon, vendor, "-Wl,-rpath,$ORIGIN")
    daemon.start()

    require_number(daemon, 1)


@case("X80: a plugin that brings libz loads even where libcrypto needs that", plugins=())
def _(daemon):
    brought = [library(daemon.place / "plugins" / name, returning(1))
               for name in ("libvendor.so.1", "libz.so.1")]
    plugin(daemon, "-Wl,--no-as-needed", *brought, "-Wl,-rpath,$ORIGIN")
    daemon.start()

    require_number(daemon, 1)


@case("X80: a plugin without its libraries warns and may gain them as after 1.0", plugins=("wait",))
def _(daemon):
    vendor = library(daemon.place / "build/libvendor.so.1", returning(1))
    plugin(daemon, vendor, f"-Wl,-rpath,$ORIGIN/rates.libs:{vendor.parent}")
    daemon.start()

    require_number(daemon, 1)
    require_in(["came without rates.libs/libvendor.so.1", str(vendor)],
               builds(daemon, "loaded")[0]["warning"])

    job = open_saga(daemon)
    daemon.stop()
    library(daemon.place / "plugins/rates.libs/libvendor.so.1", returning(2))
    daemon.start()
    require(not builds(daemon, "refused"), builds(daemon, "refused"))
    require_number(daemon, 2)
    cancel(daemon, job)
    require_undone(daemon, 1)


@case("X80: signatures and the lock file cover libraries", plugins=(),
      config='plugins_lock = "lock"\n[signatures]\npolicy = "require"\nkeys = ["key.pub"]\n')
def _(daemon):
    file, vendor = with_vendor(daemon, 1)
    key, lock = daemon.place / "key", daemon.place / "lock"
    lines = [f"rates sha256:{hashlib.sha256(each.read_bytes()).hexdigest()}"
             for each in (file, vendor)]
    daemon.stepctl("plugin", "keygen", key)
    daemon.stepctl("plugin", "sign", file, "--key", key)
    Path(f"{vendor}.sig").unlink()
    lock.write_text(lines[0], "utf-8")
    daemon.start()

    wait_for_refusal(daemon, "libvendor.so.1 is locked out", lines[1])
    lock.write_text("\n".join(lines), "utf-8")
    wait_for_refusal(daemon, "libvendor.so.1 is not signed", f"stepctl plugin sign {file}")
    require(not list(daemon.state.glob("modules/*")), "untrusted code was copied")
    daemon.stepctl("plugin", "sign", file, "--key", key)
    wait_for_load(daemon)
    require_in(lines, daemon.stepctl("plugin", "lock").stdout)

    daemon.stop()
    lock.write_text(lines[0], "utf-8")
    daemon.start()
    require(not builds(daemon, "loaded"), "the kept copy of a library that is locked out runs")


@case("X80: an extra file is left out until it passes the checks", plugins=(),
      config='[signatures]\npolicy = "require"\nkeys = ["key.pub"]\n')
def _(daemon):
    file, _ = with_vendor(daemon, 1)
    daemon.stepctl("plugin", "keygen", daemon.place / "key")
    daemon.stepctl("plugin", "sign", file, "--key", daemon.place / "key")
    extra = library(daemon.place / "plugins/rates.libs/libextra.so", returning(2))
    extra.chmod(0o777)
    daemon.start()

    require_number(daemon, 1)
    require_in(["left out", "chmod go-w"], builds(daemon, "loaded")[0]["warning"])
    extra.chmod(0o755)
    wait_for("it lacks a signature", lambda: "is not signed" in str(builds(daemon, "loaded")))
    daemon.stepctl("plugin", "sign", file, "--key", daemon.place / "key")
    wait_for("it joins the build", lambda: len(builds(daemon, "loaded")[0]["libraries"]) == 2)


@case("X80: a build that ran without its extra files keeps its hash as after 1.1", plugins=())
def _(daemon):
    with_vendor(daemon, 1)
    daemon.start()
    before = builds(daemon, "loaded")[0]["module"]
    daemon.stop()
    # An extra file may have the name of a library that the process has loaded.
    library(daemon.place / "plugins/rates.libs/libvendor.so.1", returning(2))
    daemon.start()

    require(builds(daemon, "loaded")[0]["module"] == before, "the build has changed")
    with_vendor(daemon, 1, "1.1.0")
    wait_for_load(daemon, "1.1.0")
    require_in("rates.libs/libvendor.so.1", daemon.stepctl("plugin", "show", "rates").stdout)
    require_number(daemon, 1)


@case("X80: the guide's CMake project deploys with its libraries", plugins=())
def _(daemon):
    guide = (TREE / "docs/guides/plugin-libraries.md").read_text("utf-8")
    example = guide.split("```cmake\n")[1].split("```")[0].replace("rates.cpp", f'"{SOURCE}"')
    project, build = daemon.place / "my project", daemon.place / "my project/build"
    project.mkdir()
    (project / "vendor.c").write_text(INDIRECT, "utf-8")
    (project / "job.json").write_text(json.dumps({"steps": [step("a", "rates.get")]}), "utf-8")
    (project / "CMakeLists.txt").write_text(f"""cmake_minimum_required(VERSION 4.4)
project(rates C)
add_subdirectory("{TREE}/sdk" sdk)
add_library(base SHARED base.c)
add_library(vendor SHARED vendor.c)
set_target_properties(vendor PROPERTIES VERSION 1.2 SOVERSION 1)
target_link_libraries(vendor PRIVATE base)
{example}
target_compile_definitions(rates PRIVATE {" ".join(macros(daemon, "rates", "1.0.0"))})
""", "utf-8")
    for number in (1, 2):
        (project / "base.c").write_text(returning(number, "base_number"), "utf-8")
        run("cmake", "-G", "Ninja", "-S", project, "-B", build)
        run("cmake", "--build", build)
    for original in build.glob("lib*"):
        original.unlink()
    daemon.start()

    checked = daemon.stepctl("plugin", "validate", build / "rates.so", "--no-calls", "--output",
                             "json")
    require_in("brings: rates.libs/libvendor.so.1 rates.libs/libbase.so", checked.stdout)
    run(TREE / "sdk/cmake/job_test.sh", daemon.build / "bin/stepd", daemon.build / "bin/stepctl",
        project / "job.json", "--real", build / "rates.so")
    daemon.stepctl("plugin", "deploy", build / "rates.so")
    shutil.rmtree(build)
    require_number(daemon, 2)


if __name__ == "__main__":
    sys.exit(main())
