"""A small C plugin that the tests of deploys compile in many variants."""

import json
import subprocess
from pathlib import Path

from case import require, step, submit, wait_for_state

TREE = Path(__file__).resolve().parents[2]
SOURCE = r"""
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include "tests/plugin/modules/module.h"

int vendor(void);
static const char bug[] = "std::out_of_range: map::at";
static stepd_outcome fail(stepd_context* call, const char* code, const char* message) {
  const stepd_error error = {.struct_size = sizeof error, .code = {code, strlen(code)},
                             .message = {message, strlen(message)}, .retry_after_ms = -1};
  call->host->set_error(call, &error);
  return STEPD_RETRY;
}
static stepd_outcome work(void* self, stepd_context* call) {
  const stepd_str args = call->host->args_json(call);
  if (is_text(args, "{\"do\":\"crash\"}")) abort();
  if (is_text(args, "{\"do\":\"block\"}")) {
    call->host->log(call, STEPD_LOG_INFO, (stepd_str)TEXT("a call blocks"), (stepd_str)TEXT("{}"));
    for (;;) pause();
  }
  if (is_text(args, "{\"do\":\"throw\"}")) return fail(call, "exception", bug);
  if (is_text(args, "{\"do\":\"outage\"}")) return fail(call, "partner_down", bug);
  if (is_text(args, "{\"do\":\"escape\"}"))
    return fail(call, "exception", "std::runtime_error: the partner says std::logic_error: down");
  char text[40];
  call->host->set_output(call, (stepd_str){text, sprintf(text, "{\"number\":%d}", NUMBER)});
  return STEPD_SUCCEEDED;
}
static stepd_outcome undo(void* self, stepd_context* call) {
  return NUMBER < 0 ? fail(call, "exception", bug) : STEPD_SUCCEEDED;
}
static const stepd_step saga = {.struct_size = sizeof saga, .kind = STEPD_KIND_SAGA,
    .type = TEXT(ID ".work"), .version = 1, .accepts_from = 1, .execute = work, .compensate = undo};
static const stepd_step* const steps[] = {&saga};
static const stepd_plugin plugin = PLUGIN(ID, VERSION, steps);
STEPD_NOTE(ID, VERSION, 0);
const stepd_plugin* stepd_plugin_v1(void) { return &plugin; }
"""


def compile_library(file, source, *flags):
    file.parent.mkdir(parents=True, exist_ok=True)
    subprocess.run(["gcc", "-shared", "-fPIC", "-o", file, "-xc", "-", "-xnone", *flags],
                   input=source, text=True, check=True)
    return file


def build_vendor(daemon, number):
    return compile_library(daemon.place / "build/lib/libvendor.so",
                           f"int vendor(void) {{ return {number}; }}")


def build(daemon, version, number=None, name="tiny", vendor=None):
    """Its step returns `number`, a C expression, or what the library `vendor` returns."""
    flags = []
    if vendor is not None:
        number = "vendor()"
        flags = [f"-L{build_vendor(daemon, vendor).parent}", "-lvendor",
                 "-Wl,-rpath,$ORIGIN/../lib"]
    return compile_library(
        daemon.place / f"build/out/{name}.so", SOURCE, f"-I{TREE}", f"-I{TREE}/sdk/include",
        f'-DID="{name}"', f'-DVERSION="{version}.0.0"', f"-DNUMBER={number or version}", *flags)


def number_from(daemon, name="tiny"):
    """Submits over HTTP, as any client does, and returns the result."""
    job = {"steps": [step("it", f"{name}.work")]}
    answer = json.loads(daemon.ask("POST", "/v1/jobs", json.dumps(job))[1])
    return wait_for_state(daemon, answer["id"], "succeeded")["output"]["number"]


def require_number(daemon, expected, name="tiny"):
    number = number_from(daemon, name)
    require(number == expected, f"{name}.work returned {number} and not {expected}")


def failing_step(how, attempts=1):
    return step("bad", "tiny.work", {"do": how}, retry={"attempts_max": attempts, "initial": "1ms"})


def fail_jobs(daemon, *ways):
    for how in ways:
        wait_for_state(daemon, submit(daemon, {"steps": [failing_step(how)]}), "compensated")
