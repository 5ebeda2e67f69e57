#!/usr/bin/env python3
"""Stack traces, sanitizers, core dumps and `job debug`, as in docs/guides/debugging-plugins.md."""

import json
import os
import resource
import shutil
import subprocess
import sys
from pathlib import Path

from case import Skip, case, main, require, require_in, step, submit, wait_for, wait_for_state

TREE = Path(__file__).resolve().parents[2]
SOURCE = TREE / "tests/end_to_end/modules/buggy.c"
COMPILERS = ["gcc", *sorted(file.name for file in Path("/usr/bin").glob("clang-[0-9][0-9]"))[-1:]]
ONCE = {"attempts_max": 1}
VENDOR = """namespace acme { void fail(int code) { throw code; } }
extern "C" void vendor_call() { []() noexcept { acme::fail(1); }(); }
"""


def build(daemon, *flags, compiler="gcc"):
    file = daemon.place / "plugins/buggy.so"
    subprocess.run([compiler, "-shared", "-fPIC", "-I", TREE / "sdk/include", SOURCE, "-o", file,
                    *flags], check=True, umask=0o022)
    return file


def line(mark):
    before = SOURCE.read_text(encoding="utf-8").partition(f"/* {mark} */")[0]
    return f"{SOURCE}:{len(before.splitlines())}"


def run(daemon, file, bug):
    ran = daemon.stepctl("step", "run", file, "buggy.run", "--args", json.dumps({"bug": bug}),
                         check=False)
    return ran.stdout + ran.stderr


def crash(daemon, bug):
    job = submit(daemon, {"steps": [step("it", "buggy.run", {"bug": bug}, retry=ONCE)]})
    wait_for_state(daemon, job, "compensated")
    return job


def logged(daemon, job, text):
    """Returns the job's log once it has the text."""
    def with_text():
        log = daemon.stepctl("job", "logs", job).stdout
        return text in log and log
    return wait_for(f"the log has {text}", with_text)


def require_release(daemon):
    program = (daemon.build / "libexec/stepd/stepd-plugin").read_bytes()
    if b"__asan_init" in program or b"__tsan_init" in program:
        raise Skip("this stepd has a sanitizer of its own")


@case("A7: step run shows the function, file and line of each kind of crash", plugins=())
def _(daemon):
    (daemon.place / "vendor.cpp").write_text(VENDOR, encoding="utf-8")
    vendor = daemon.place / "plugins/libvendor.so"
    for compiler in COMPILERS:
        subprocess.run([compiler, "-g", "-shared", "-fPIC", daemon.place / "vendor.cpp", "-o",
                        vendor, "-Wl,-soname,libvendor.so", "-lstdc++"], check=True, umask=0o022)
        file = build(daemon, "-g", "-O1", "-Wl,--no-as-needed,-rpath,$ORIGIN", vendor,
                     compiler=compiler)
        for bug, expected in {
            "null": f"first):\n  store at {line('null')}\n  execute at {line('caller')}\n",
            "abort": f", in execute at {line('abort')}",
            "pointer": f", in execute at {line('pointer')}",
            "thread": f"store_in_thread at {line('thread')}",
            "recursion": [f"recurse at {line('recursion')} [", " times]"],
            "vendor": ["abort at libc", "vendor.cpp:2", f"execute at {line('vendor')}"],
        }.items():
            require_in(expected, run(daemon, file, bug))


@case("A7: without usable debug information a crash shows symbols and the build id", plugins=())
def _(daemon):
    file = build(daemon, "-g", "-Wl,--build-id=0xc0ffee00")
    subprocess.run(["objcopy", f"--update-section=.debug_info={SOURCE}", file], check=True)
    require_in(["execute at plugin(+0x", "build id c0ffee00"], run(daemon, file, "abort"))
    subprocess.run(["strip", file], check=True)
    require_in([", in plugin(+0x", "build id c0ffee00"], run(daemon, file, "abort"))


@case("A7: a job keeps its stack trace, and job debug repeats the call with its input",
      config='[secret.pin]\nfile = "PLACE/pin"\nsteps = ["buggy.run"]\n')
def _(daemon):
    (daemon.place / "pin").touch(0o600)
    (daemon.place / "pin").write_text("open-sesame", encoding="utf-8")
    build(daemon, "-g")
    daemon.start()
    job = submit(daemon, {"steps": [
        step("each", "buggy.run", {"bug": {"$ref": "/item"}, "pin": {"$secret": "pin"}},
             for_each="['none', 'null']", parallel=1, retry=ONCE)]})
    wait_for_state(daemon, job, "compensated")

    frame = f"execute at {line('caller')}"
    given = next(text for text in logged(daemon, job, frame).splitlines()
                 if '"null"' in text and text.endswith("/execute")).partition("input")[2]
    require_in(["STACK TRACE", frame], daemon.stepctl("job", "show", job).stdout)
    require(not (daemon.state / "cores").exists(), "core dumps are on")

    def debug(*flags):
        ran = daemon.stepctl("job", "debug", job, "--no-debugger", *flags, check=False)
        require(ran.returncode != 0, ran)
        return ran.stdout + ran.stderr

    require_in("add --secret pin=FILE", debug())
    for flags in ((), ("--step", "each[1]")):
        require_in([given.replace("[secret]", "open-sesame"), frame],
                   debug("--secret", f"pin={daemon.place}/pin", *flags))
    require_in("no failed call in step each[0]", debug("--step", "each[0]"))
    require_in("no failed compensate call", debug("--phase", "compensate"))
    require_in('no step "other"', debug("--step", "other"))
    require("has since succeeded" not in debug(), "a failed step is said to have succeeded")

    job = submit(daemon, {"steps": [
        step("call", "demo.flaky", {"failures": 1}, retry={"initial": "1ms"})]})
    wait_for_state(daemon, job, "succeeded")
    require_in("execute of step call has since succeeded",
               daemon.stepctl("job", "debug", job, "--no-debugger", check=False).stderr)


@case("A7: job debug repeats a compensation under gdb with the output and checkpoint")
def _(daemon):
    if not shutil.which("gdb"):
        raise Skip("there is no gdb")
    build(daemon, "-g")
    daemon.start()
    job = submit(daemon, {"steps": [step("book", "buggy.run", {"bug": "undo"}),
                                    step("pay", "demo.refuse", {"message": "no"})]})
    wait_for_state(daemon, job, "parked")
    given = next(text for text in logged(daemon, job, "halfway").splitlines()
                 if text.endswith('/compensate {"booking":7} halfway')).partition("input")[2]

    keyboard, terminal = os.openpty()
    os.write(keyboard, b"set width 0\nset height 0\ncontinue\nbacktrace\ndetach\n")
    ran = subprocess.run([daemon.build / "bin/stepctl", "--server", daemon.server, "job", "debug",
                          job], stdin=terminal, capture_output=True, text=True, check=False,
                         timeout=100, env=os.environ | {"DEBUGINFOD_URLS": ""})

    require_in([given, "in compensate (self=", line("undo")], ran.stdout + ran.stderr)


@case("A7: core dumps can be turned on and the last three are kept", plugins=(),
      config='[process.buggy]\ncore_dumps = true\n')
def _(daemon):
    require_release(daemon)
    pattern = Path("/proc/sys/kernel/core_pattern").read_text(encoding="utf-8")
    if "/" in pattern or resource.getrlimit(resource.RLIMIT_CORE)[1] != resource.RLIM_INFINITY:
        raise Skip("this machine sends core dumps elsewhere, or limits them")
    build(daemon, "-g")
    daemon.start()

    jobs = [crash(daemon, "null") for _ in range(4)]

    cores = list(daemon.state.glob("cores/buggy/*/*"))
    require(len(cores) == 3, cores)
    shown = daemon.stepctl("job", "show", jobs[-1]).stdout
    require(any(f"stepd-plugin {core}\n" in shown for core in cores), shown)


@case("A7: sanitized plugins run in step run and plugin validate", plugins=())
def _(daemon):
    require_release(daemon)
    for compiler in COMPILERS:
        for sanitizer, bug, finding in (("undefined", "overflow", "signed integer overflow"),
                                        ("thread", "race", "ThreadSanitizer: data race"),
                                        ("address,undefined", "freed", "heap-use-after-free")):
            file = build(daemon, "-g", f"-fsanitize={sanitizer}", compiler=compiler)
            healthy = run(daemon, file, "none")
            # GCC 12's thread sanitizer cannot start if the kernel randomizes addresses widely.
            if "unexpected memory mapping" in healthy:
                continue
            require_in("execute succeeded", healthy)
            told = run(daemon, file, bug)
            require_in(["execute crashed", finding, line(bug)], told.splitlines()[0])
            require_in("SUMMARY: ", told)
        checked = daemon.stepctl("plugin", "validate", file, "--reproduce", "buggy.run/valid",
                                 "--args", 'buggy.run={"bug": "freed"}', check=False)
        require_in(["failed", "freed by thread"], checked.stdout)


@case("A7: under --dev a sanitizer's report reaches the job", plugins=())
def _(daemon):
    require_release(daemon)
    build(daemon, "-g", "-fsanitize=address,undefined")
    daemon.may_log_defects = True
    daemon.command.append("--dev")
    daemon.start()

    for bug, report in (("freed", "freed by thread"), ("overflow", "SUMMARY: Undefined")):
        job = crash(daemon, bug)
        require_in(line(bug), logged(daemon, job, report))
        require_in(["SANITIZER REPORT", report], daemon.stepctl("job", "show", job).stdout)


if __name__ == "__main__":
    sys.exit(main())
