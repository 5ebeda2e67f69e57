"use strict";
// The connection's thread of a worker without a supervisor. Its link's calls run on the main
// thread, so the only way to end one by force is to end the whole process.

const { parentPort, workerData } = require("node:worker_threads");
const { Cells } = require("./cells.js");
const { Feeder } = require("./feeder.js");
const { killDescendants } = require("./groups.js");
const { Link } = require("./link.js");
const { log } = require("./log.js");
const { notStarted } = require("./session.js");

/** @typedef {import("./link.js").Executor} Executor */
/**
 * @typedef {import("./runner.js").ToRunner
 *   | { type: "ended", failure?: import("./link.js").Failure, mustExit: boolean }} FromThread
 */

// With the link's wind-up, this stays within the five seconds after the grace period.
const KILL_MS_MAX = 1000;

/** @param {FromThread} message */
function post(message) {
  parentPort?.postMessage(message);
}

/** @implements {Executor} */
class MainThread {
  #settings;
  #cells;
  #link;
  #feeder = new Feeder(post);
  #killMs = KILL_MS_MAX;

  /** @param {{ settings: import("./link.js").Settings, memory: SharedArrayBuffer }} data */
  constructor({ settings, memory }) {
    this.#settings = settings;
    this.#cells = new Cells(memory);
    this.#link = new Link(
      { ...settings, hello: { ...settings.hello, keeps_stuck_calls: !settings.exits } }, this);
  }

  /** @param {import("./runner.js").FromRunner} message */
  receive(message) {
    if (message.type === "results") {
      for (const line of message.lines.slice(0, -1).split("\n")) this.#end(line);
    } else if (message.type === "pulse") this.#feeder.pulse();
    else if (message.type === "leave") this.#link.leave(message.graceMs ?? this.#settings.graceMs);
    else this.#link.relay(message);
    this.#link.advanceSoon();
  }

  /** @type {Executor["welcomed"]} */
  welcomed(limits) {
    post({ type: "welcome", limits });
  }

  /** @type {Executor["renew"]} */
  renew(start, leaseMs) {
    this.#cells.startsUntil = start + leaseMs / 2;
    this.#killMs = Math.min(leaseMs / 8, KILL_MS_MAX);
  }

  /** @type {Executor["admit"]} */
  admit(call, line) {
    if (this.#feeder.hasFreeCell) this.#feeder.add(call, line, this.#settings.hello.slots);
    else call.session.end(call, notStarted(call.number));
  }

  flush() {
    this.#feeder.flush();
  }

  /** @type {Executor["withdraw"]} */
  withdraw(call, reason) {
    if (this.#cells.withdraw(call)) this.#end(notStarted(call.number));
    else if (reason && this.#cells.stop(call, reason)) post({ type: "stop", call: call.number });
  }

  /** @param {{ number: number }} call */
  interrupt(call) {
    post({ type: "interrupt", call: call.number });
  }

  /** @type {Executor["answer"]} */
  answer(_, ask, line) {
    post({ type: "answer", ask, line });
  }

  /** @type {Executor["forget"]} */
  forget(key) {
    post({ type: "forget", key });
  }

  /** stepd does not count the calls of an earlier session, which still have their slots. */
  capacity() {
    const all = this.#feeder.isBlocked ? this.#feeder.load : this.#settings.hello;
    const left = { slots: all.slots, turn_slots: all.turn_slots };
    this.#link.session?.disowned.forEach(({ kind }) => (left[kind] = Math.max(left[kind] - 1, 0)));
    return left;
  }

  /** @param {number} time */
  tick(time) {
    const [link, feeder] = [this.#link, this.#feeder];
    feeder.tick(time);
    for (const call of feeder.isBlocked ? feeder.calls.values() : []) this.withdraw(call);
    const limit = this.#settings.hello.stop_limit_ms;
    const stuck = this.#running().filter((call) => time - call.stoppedAt >= limit);
    const goesOn = !this.#settings.exits && !link.isLeaving;
    if (stuck.length === 0 || goesOn) return;
    if (!link.failure) {
      link.report({ code: "stop_ignored", message: `a call of ${stuck[0].stepType} has ignored `
        + `its stop for ${limit} ms, so the worker leaves: use call.signal or call.heartbeat()` });
      link.leave(this.#settings.graceMs);
    } else if (stuck.length === feeder.calls.size && !link.owesResults) {
      link.end();
    }
  }

  /** @type {Executor["leaseEnded"]} */
  leaseEnded(call, message) {
    if (!this.#cells.runs(call) || this.#link.hasEnded) return;
    this.#link.report({ code: "lease_ended", message });
    this.#link.end();
  }

  close() {
    const [call] = this.#running();
    if (call) {
      this.#link.report({ code: "stop_ignored",
        message: `the worker ends while a call of ${call.stepType} still runs` });
    }
    const { failure } = this.#link;
    const needsRestart = ["stop_ignored", "lease_ended"].includes(failure?.code ?? "");
    const mustExit = this.#settings.exits && (call !== undefined || needsRestart);
    post({ type: "ended", failure, mustExit });
    if (!mustExit) return;
    // Only the main thread can exit with a status.
    setTimeout(() => {
      log("the event loop is blocked, so the worker kills its process");
      killDescendants();
      process.kill(process.pid, "SIGKILL");
    }, this.#killMs);
  }

  #running() {
    return [...this.#feeder.calls.values()].filter((call) => this.#cells.runs(call));
  }

  /** @param {string} result */
  #end(result) {
    const call = this.#feeder.remove(result);
    call?.session.end(call, result);
  }
}

const mainThread = new MainThread(workerData);
parentPort?.on("message", (message) => mainThread.receive(message));
