"use strict";
// The supervisor runs none of the application's code. It starts the step processes that its pool
// needs, begins a new pool when their description changes, and decides when the command ends.

const { now } = require("../worker/cells.js");
const { log } = require("../worker/log.js");
const { onSignals } = require("../worker/signals.js");
const { sparedAtShutdown } = require("./blame.js");
const { ISOLATED_MAX, Pool } = require("./pool.js");
const { Reaper } = require("./reaper.js");
const { StepProcess } = require("./step_process.js");

/**
 * @typedef {object} Policy The flags that concern the supervisor.
 * @property {number} processes
 * @property {number} callsMax
 * @property {number} memoryMax In bytes.
 * @property {boolean} reloads
 */
/** @typedef {import("../worker/link.js").Settings} Settings */
/** @typedef {import("./step_process.js").Exit} Exit */

const TICK_MS = 25;
const SLOTS_MAX = 10_000;
const OVERLAP_MAX = 4;
const FAILURES_MAX = 5;
const BACKOFF_MS = 200;
/** A process that dies without calls within this time has failed to start. */
const PROVEN_MS = 5000;
const RETRY_BESIDE_MS = 60_000;
const SLOW_START_MS = 60_000;
// A module that calls `run()` itself never finishes loading, and needs its default grace period.
const UNLOADED_EXIT_MS = 25_000;
const USAGE_STATUS = 2;
const MAIL_MAX = 1000;

/** @param {Settings} settings */
function descriptionOf({ steps, hello: { build, slots } }) {
  return `${slots} ${build} ${steps}`;
}

class Supervisor {
  /** @type {Set<StepProcess>} */
  #children = new Set();
  /** @type {Pool | undefined} It is unset until a process has loaded the module. */
  #pool;
  /** @type {Pool[]} Earlier pools, which finish their calls. */
  #draining = [];
  #failures = 0;
  #startAt = 0;
  /** A process has failed to start beside others, which may hold a port that it needs. */
  #crowdedUntil = 0;
  /** So many processes are yet to start for the calls of one that has died. */
  #startsAhead = 0;
  /** @type {[unknown, unknown][]} The parent's messages and handles that wait for a process. */
  #mail = [];
  #reaper = new Reaper();
  /** @type {number | undefined} It is set once the command is ending. */
  #status;
  #policy;

  /** @param {Policy} policy */
  constructor(policy) {
    this.#policy = policy;
  }

  /** @returns {Promise<number>} The exit status, once all step processes are gone. */
  run() {
    process.stderr.on("error", () => {}); // A closed log must not cost the session.
    /** @type {Parameters<typeof onSignals>[0]} */
    const leave = (graceMs, signal) => {
      for (const child of this.#children) child.tellMain({ type: "signal", signal, graceMs });
      this.#leave(0, graceMs);
    };
    onSignals(leave);
    process.on("SIGHUP", () => {
      // Another listener means that the application handles it.
      if (process.listenerCount("SIGHUP") === 1) leave(undefined, "SIGTERM");
    });
    process.on("message", (message, handle) => {
      if (this.#mail.length < MAIL_MAX) this.#mail.push([message, handle]);
      this.#deliverMail();
    });
    this.#adjust();
    return new Promise((resolve) => setInterval(() => {
      this.#adjust();
      const isDone = this.#children.size === 0 && this.#draining.length === 0;
      if (isDone && this.#status !== undefined) resolve(this.#status);
    }, TICK_MS));
  }

  reload() {
    if (this.#status !== undefined) return;
    log("a source file has changed; reloading");
    this.#drain();
    this.#failures = this.#startAt = this.#crowdedUntil = 0;
  }

  whyNotReady() {
    if (this.#status !== undefined) return "the worker is leaving";
    if (!this.#pool?.takesCalls) return "no step process takes calls";
    return this.#pool.link.takesCalls ? undefined : "the worker is not connected to stepd";
  }

  #adjust() {
    const time = now();
    if (this.#pool?.link.failure) this.#giveUp(1);
    this.#draining = this.#draining.filter(({ link }) => !link.hasEnded);
    const room = time < this.#crowdedUntil ? 0
      : OVERLAP_MAX * this.#policy.processes + ISOLATED_MAX - this.#children.size;
    const roles = [...this.#children].map(({ role }) => role);
    const starting = roles.filter((role) => role === "starting").length;
    const needed = this.#pool ? this.#pool.assignRoles(room > 0 || starting > 0) - starting
      : 1 - this.#children.size;
    if (room <= 0 || !this.#pool || this.#failures > 0) this.#startsAhead = 0;
    if (this.#status !== undefined || time < this.#startAt || room <= 0) return;
    if (Math.max(needed, this.#startsAhead) <= 0 || (this.#failures > 0 && starting > 0)) return;
    this.#startsAhead = Math.max(this.#startsAhead - 1, 0);
    this.#start();
    // A start takes a few milliseconds, so the link gets a turn before the next one.
    setImmediate(() => this.#adjust());
  }

  /** Each process gets a message, but only one can have a socket that comes with it. */
  #deliverMail() {
    const living = [...this.#children].filter(({ role }) => role !== "ending");
    if (living.length === 0) return;
    for (const [message, handle] of this.#mail.splice(0)) {
      for (const child of handle ? [living[0]] : living) child.tellApplication(message, handle);
    }
  }

  /** @param {NodeJS.Signals} signal */
  #relaySignal = (signal) => this.#children.forEach((child) => child.relaySignal(signal));

  #instructReaper() {
    this.#reaper.watch([...this.#children].flatMap(({ pid, deadline }) =>
      (pid ? [[pid, deadline]] : [])));
  }

  #start() {
    const taken = new Set([...this.#children].map(({ number }) => number));
    let number = 0;
    while (taken.has(number)) number += 1;
    /** @type {StepProcess} */
    const child = new StepProcess(number, {
      message: (message) => this.#receive(child, message),
      line: (result) => child.pool?.end(child,
        child.wasSignalled && this.#status !== undefined ? sparedAtShutdown(result) : result),
      caughtUp: () => child.pool?.sendResults(),
      deadlineChanged: () => this.#instructReaper(),
      gone: (exit) => this.#gone(child, exit),
    });
    this.#children.add(child);
    this.#instructReaper();
    this.#deliverMail();
    setTimeout(() => {
      if (child.role !== "starting") return;
      log(`the step process ${child.pid} has not loaded the module after a minute: the module `
        + "must export its worker, and must not await run()");
    }, SLOW_START_MS);
  }

  /**
   * @param {StepProcess} child
   * @param {import("./pipes.js").FromMain} message
   */
  #receive(child, message) {
    if (message.type === "ready") this.#ready(child, message);
    else if (message.type === "pulse") child.feeder.pulse();
    else if (message.type === "leave") {
      // A handler of SIGTERM that calls `worker.stop()` must not turn a replacement into an exit.
      if (!child.wasEnded) this.#leave(0, message.graceMs);
    } else if (message.type === "excuse") {
      const call = child.feeder.calls.get(message.call);
      if (call) call.excusedMs = message.milliseconds;
    } else if (message.type === "hold") {
      const call = child.feeder.calls.get(message.call);
      if (call) call.failure = { result: message.result, at: now() };
    } else if (message.type === "signalled") {
      child.wasSignalled = true;
      child.retire();
    } else if (message.type === "retire") {
      child.retire(message.why);
      child.withdrawAll();
    } else child.pool?.link.relay(message);
  }

  /**
   * @param {StepProcess} child
   * @param {{ settings: Settings, signals: NodeJS.Signals[] }} ready
   */
  #ready(child, { settings, signals }) {
    if (child.role !== "starting") return;
    child.readyAt = now();
    child.signals = signals;
    for (const name of signals) {
      if (!process.listeners(name).includes(this.#relaySignal)) process.on(name, this.#relaySignal);
    }
    const slots = settings.hello.slots * this.#policy.processes;
    if (slots > SLOTS_MAX) {
      log(`--processes times the concurrency is ${slots}, and the limit is ${SLOTS_MAX}`);
      return this.#giveUp(1);
    }
    // A description may differ at each start, as with a timestamp in it. So only a replacement can
    // begin a new session; the processes would otherwise replace each other for ever.
    if (this.#pool?.isReplacement(child)
      && descriptionOf(this.#pool.settings) !== descriptionOf(settings)) {
      log("the steps have changed, so the worker begins a new session");
      this.#retirePool();
    }
    (this.#pool ??= new Pool(settings, this.#policy)).add(child);
    setTimeout(() => child.role !== "ending" && (this.#failures = 0), PROVEN_MS);
    this.#adjust();
  }

  /**
   * @param {StepProcess} child
   * @param {Exit} exit
   */
  #gone(child, exit) {
    this.#children.delete(child);
    this.#instructReaper();
    if (this.#status === 0 && child.killed && !child.isIdle) this.#status = 1;
    // stepd sends no suspect until the replacement is ready, so their processes start beside it.
    const suspects = child.pool?.remove(child, exit);
    if (suspects) this.#startsAhead = 1 + Math.min(suspects, ISOLATED_MAX);
    const isExpected = child.wasEnded || child.wasSignalled || this.#status !== undefined;
    if (!isExpected && child.callsTaken === 0 && now() - child.readyAt < PROVEN_MS) {
      this.#failedToStart(child, exit);
    } else {
      if (!isExpected) log(`the step process ${child.pid} ${exit.text}`);
      this.#failures = this.#crowdedUntil = 0;
      for (const other of this.#children) other.hasOverlapped = true;
    }
    this.#adjust();
  }

  /**
   * @param {StepProcess} child
   * @param {Exit} exit
   */
  #failedToStart(child, exit) {
    if (!this.#pool) {
      log(`the step process could not start: it ${exit.text}`);
      this.#giveUp(exit.status === USAGE_STATUS ? USAGE_STATUS : 1);
    } else if (this.#children.size > 0) {
      if (child.hasOverlapped || (child.pool && exit.signal === "SIGKILL")) {
        this.#startAt = now() + BACKOFF_MS;
        return log(`the step process ${child.pid} ${exit.text}`);
      }
      if (this.#crowdedUntil === 0) {
        log(`another step process could not start: it ${exit.text}; trying again when one exits. `
          + "If the module listens on a port, add $STEPD_PROCESS_NUMBER to that port");
      }
      this.#crowdedUntil = now() + RETRY_BESIDE_MS;
    } else if (++this.#failures >= FAILURES_MAX) {
      log(`the step process could not start ${FAILURES_MAX} times in a row: it ${exit.text}`);
      this.#giveUp(1);
    } else {
      log(`the step process ${child.pid} ${exit.text}`);
      this.#crowdedUntil = 0;
      this.#startAt = now() + BACKOFF_MS * 2 ** (this.#failures - 1);
    }
  }

  /** @param {number} status */
  #giveUp(status) {
    if (!this.#policy.reloads) return this.#leave(status);
    log("the worker has ended; waiting for a change");
    this.#drain();
    this.#startAt = Infinity;
  }

  /**
   * @param {number} status
   * @param {number} [graceMs]
   */
  #leave(status, graceMs) {
    this.#status ??= status;
    this.#drain(graceMs);
  }

  /**
   * Ends all pools and processes.
   * @param {number} [graceMs]
   */
  #drain(graceMs) {
    this.#retirePool();
    for (const { link, settings } of this.#draining) link.leave(graceMs ?? settings.graceMs);
    for (const child of this.#children) {
      if (child.pool) continue;
      if (graceMs === 0) child.kill("the worker is leaving");
      else child.dismiss(undefined, UNLOADED_EXIT_MS);
    }
  }

  /** The pool takes no more calls, and those that it has may take their time. */
  #retirePool() {
    if (!this.#pool) return;
    this.#pool.link.leave(Number.MAX_SAFE_INTEGER);
    this.#draining.push(this.#pool);
    for (const child of this.#children) if (child.pool) child.retire();
    this.#pool = undefined;
  }
}

module.exports = { Supervisor };
