"use strict";
// The results of calls whose process has died or was blocked. The table is in the section "Step
// processes" of docs/reference/worker-protocol.md in stepd's source.

const { parse, stringify } = require("../json.js");

/** @typedef {import("../worker/session.js").OpenCall} OpenCall */
/** @typedef {import("./step_process.js").Exit} Exit */
/** @typedef {import("./step_process.js").StepProcess} StepProcess */

const FROM_OUTSIDE = ["SIGKILL", "SIGTERM", "SIGINT", "SIGHUP"];
const CHARGED = ["cancelled", "retry", "effect_unknown"];

/**
 * @param {OpenCall} call
 * @param {StepProcess} child
 * @param {Exit} exit
 */
function outcomeOf(call, { killed, feeder }, exit) {
  const isAlone = feeder.calls.size === 1;
  if (!killed) {
    // After the grace period, the application's handler of SIGTERM may end the process.
    if (call.stopReason === "interrupted") return "interrupted";
    if (exit.signal === "SIGKILL" && !isAlone) return "suspect"; // One may have used up the memory.
    if (exit.signal && FROM_OUTSIDE.includes(exit.signal)) return "lost";
    return isAlone ? "crashed" : "suspect";
  }
  if (call.isSuspect || (killed.wasBlocked && killed.stuck.length > 0 && !isAlone)) {
    return "suspect";
  }
  if (killed.stuck.length > 0 && !call.stopReason && !call.failure) return "suspect";
  return killed.stuck.includes(call) && call.stopReason !== "interrupted" ? "killed"
    : "interrupted";
}

/**
 * @param {OpenCall} call
 * @param {StepProcess} child
 * @param {Exit} exit
 */
function resultOfDeath(call, child, exit) {
  if (call.failure) return call.failure.result;
  const outcome = outcomeOf(call, child, exit);
  const cause = child.killed
    ? { message: `the step process was killed because ${child.killed.because}` }
    : { message: `the step process ${exit.text}`, signal: exit.signal, exit_status: exit.status };
  return JSON.stringify({ type: "result", call: call.number, outcome, ...cause,
    stderr: child.stderr.text() || undefined });
}

/**
 * Spares the attempt of a call that may have timed out only because another one blocked it.
 * @param {string} line The call's own result.
 */
function resultOfSuspect(line) {
  const { type, call, outcome, checkpoint, pending } = parse(line);
  if (!CHARGED.includes(outcome)) return line;
  return stringify({ type, call, outcome: "suspect", checkpoint, pending,
    message: "the call timed out while its step process was blocked with several calls" });
}

/**
 * A signal to all processes also ends a call's programs, so its exception uses no attempt.
 * @param {string} line The call's own result.
 */
function sparedAtShutdown(line) {
  const { type, call, outcome, code, checkpoint, pending } = parse(line);
  if (outcome !== "retry" || code !== "exception") return line;
  return stringify({ type, call, outcome: "interrupted", checkpoint, pending,
    message: "the worker was shut down" });
}

module.exports = { outcomeOf, resultOfDeath, resultOfSuspect, sparedAtShutdown };
