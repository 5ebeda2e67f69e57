"use strict";
// The step processes that have one description, with their link to stepd. The pool gives each
// process its role, distributes the calls, and kills a process whose call does not end in time.

const { shareContents } = require("../job_files.js");
const { now } = require("../worker/cells.js");
const { Link } = require("../worker/link.js");
const { SLOT_WAIT_MS, notStarted } = require("../worker/session.js");
const { outcomeOf, resultOfDeath, resultOfSuspect } = require("./blame.js");

/** @typedef {import("../worker/link.js").Executor} Executor */
/** @typedef {import("../worker/session.js").OpenCall} OpenCall */
/** @typedef {import("../worker/session.js").Kind} Kind */
/** @typedef {import("./step_process.js").StepProcess} StepProcess */

const ISOLATED_MAX = 8;
// After a minute, stepd would start the timeout of a call that still waits for its process.
const ISOLATED_WAIT_MS = 50_000;
const STOP_IGNORED_MS = 1000;
const REPLACE_BLOCKED_MS = 5000;
const LEFT_PROGRAM_MS = 5000;
const SPARE_MS = 10_000;
const KILL_AFTER_GRACE_MS = 3000;
// A watcher acts this part of the lease later than the supervisor, and so only if that has not.
const WATCHER_DELAY = 0.05;

/** @param {string} text */
function hashOf(text) {
  let hash = 0;
  for (let at = 0; at < text.length; at += 1) hash = (31 * hash + text.charCodeAt(at)) >>> 0;
  return hash;
}

/** @implements {Executor} */
class Pool {
  /** @type {StepProcess[]} The oldest comes first. */
  #children = [];
  /** @type {Map<OpenCall, string>} The calls that have no process yet, with their lines. */
  #waiting = new Map();
  /** @type {import("../worker/link.js").Limits | undefined} */
  #limits;
  /** @type {import("./pipes.js").Lease} */
  #lease = { startsUntil: 0, killAt: null };
  #watcherDelayMs = 0;
  /** When it first had all its processes. */
  #completeAt = Infinity;
  #policy;
  #total;

  /**
   * @param {import("../worker/link.js").Settings} settings Those of one process.
   * @param {import("./supervisor.js").Policy} policy
   */
  constructor(settings, policy) {
    const { hello } = settings;
    this.settings = settings;
    this.#policy = policy;
    this.#total = { slots: hello.slots * policy.processes,
      turn_slots: hello.turn_slots * policy.processes };
    this.link = new Link({ ...settings, hello: { ...hello, ...this.#total,
      isolated_slots: Math.min(this.#total.slots, ISOLATED_MAX) } }, this);
  }

  get takesCalls() {
    return this.#children.some(this.#takes);
  }

  /**
   * Whether a new process takes the place of a shared one.
   * @param {StepProcess} child
   */
  isReplacement({ startedAt }) {
    const others = this.#children.filter(({ role }) => role === "shared" || role === "spare");
    return others.length < (startedAt > this.#completeAt ? this.#policy.processes : 1);
  }

  /** @param {StepProcess} child */
  add(child) {
    child.pool = this;
    child.role = "spare";
    child.neededAt = now();
    this.#children.push(child);
    if (this.#children.length >= this.#policy.processes) {
      this.#completeAt = Math.min(this.#completeAt, now());
    }
    child.tellWatcher({ type: "lease", ...this.#lease });
    this.#welcome(child);
  }

  /**
   * Returns how many of its calls stepd will repeat in isolation.
   * @param {StepProcess} child Its process group is gone.
   * @param {import("./step_process.js").Exit} exit
   */
  remove(child, exit) {
    this.#children = this.#children.filter((each) => each !== child);
    for (const call of child.feeder.calls.values()) {
      const { session, sharedFolder } = call;
      if (sharedFolder) shareContents(sharedFolder); // The process could not do it (J22).
      session.sendBeat(call); // It may hold the last checkpoint.
      session.end(call, resultOfDeath(call, child, exit));
    }
    this.link.advanceSoon();
    return [...child.feeder.calls.values()]
      .filter((call) => outcomeOf(call, child, exit) === "suspect").length;
  }

  /**
   * @param {StepProcess} child
   * @param {string} result
   */
  end(child, result) {
    const call = child.feeder.remove(result);
    if (!call) return;
    call.session.end(call, call.isSuspect ? resultOfSuspect(result) : result);
    if (child.role === "isolated") child.role = "spare";
  }

  /** The results of several processes share a frame, and those of a single one need not wait. */
  sendResults() {
    if (this.#children.length === 1) this.link.advance();
    else this.link.advanceSoon();
  }

  /**
   * Gives the processes their roles, and returns how many more are needed.
   * @param {boolean} canGrow
   */
  assignRoles(canGrow) {
    const isolated = () => [...this.#waiting].filter(([call]) => call.isIsolated);
    let missing = this.#policy.processes;
    const usable = this.#children.filter(({ role }) => role === "shared" || role === "spare");
    for (const child of usable) {
      child.role = missing > 0 && !this.#needsStandIn(child) ? "shared" : "spare";
      if (child.role === "shared") missing -= 1;
    }
    // If no further process can start, an isolated call waits for a shared one to become idle.
    const last = usable.at(-1);
    const isolates = this.#children.some(({ role }) => role === "isolated");
    if (last && !canGrow && !isolates && isolated().length > 0) last.role = "spare";
    for (const [call, line] of this.#waiting) {
      const child = call.isIsolated ? usable.find(({ role, isIdle, feeder }) =>
        role === "spare" && isIdle && !feeder.isBlocked) : this.#choose(call);
      if (!child) continue;
      this.#waiting.delete(call);
      if (call.isIsolated) {
        child.role = "isolated";
        call.withdrawAt = Infinity;
        call.session.started(call);
      }
      this.#give(child, call, line);
    }
    this.flush();
    return missing + isolated().length;
  }

  /** @type {Executor["welcomed"]} */
  welcomed(limits) {
    this.#limits = limits;
    for (const child of this.#children) this.#welcome(child);
  }

  /** @type {Executor["renew"]} */
  renew(start, leaseMs) {
    this.#watcherDelayMs = WATCHER_DELAY * leaseMs;
    this.#lease = { startsUntil: start + leaseMs / 2,
      killAt: this.settings.exits ? start + leaseMs - leaseMs / 4 + this.#watcherDelayMs : null };
    for (const child of this.#children) this.#armWatchers(child, this.#killAt(child));
  }

  /**
   * Once no further call can start in a process, only the leases of its calls count.
   * @param {StepProcess} child
   */
  #killAt(child) {
    const { startsUntil, killAt } = this.#lease;
    if (killAt === null) return null;
    let time = child.isIdle || now() < startsUntil ? killAt : Infinity;
    for (const call of child.feeder.calls.values()) {
      time = Math.min(time, call.session.killAt(call) + this.#watcherDelayMs);
    }
    return time;
  }

  /**
   * @param {StepProcess} child
   * @param {number | null} killAt
   */
  #armWatchers(child, killAt) {
    child.tellWatcher({ type: "lease", ...this.#lease, killAt });
    child.deadline = child.isIdle ? null : killAt;
  }

  /** @type {Executor["admit"]} */
  admit(call, line) {
    const child = call.isIsolated ? undefined : this.#choose(call);
    if (child) return this.#give(child, call, line);
    call.withdrawAt = call.receivedAt + (call.isIsolated ? ISOLATED_WAIT_MS : SLOT_WAIT_MS);
    this.#waiting.set(call, line);
  }

  flush() {
    for (const child of this.#children) child.feeder.flush();
  }

  /** @type {Executor["withdraw"]} */
  withdraw(call, reason) {
    if (this.#waiting.delete(call)) call.session.end(call, notStarted(call.number));
    else this.#childOf(call)?.withdraw(call, reason);
  }

  /**
   * The answer takes the way of a stop, so that it cannot overtake one.
   * @type {Executor["answer"]}
   */
  answer(call, ask, line) {
    this.#childOf(call)?.tellWatcher({ type: "answer", ask, line });
  }

  /** @type {Executor["forget"]} */
  forget(key) {
    for (const child of this.#children) child.tellMain({ type: "forget", key });
  }

  /** The concurrency holds while processes overlap. Only calls that ignore a stop are beyond it. */
  capacity() {
    /** @param {Kind} kind */
    const of = (kind) => {
      const { working, stuck } = this.#heldAside(kind);
      const offered = this.#children.filter(this.#takes).length * this.settings.hello[kind];
      return Math.min(offered + working, this.#total[kind]) + stuck;
    };
    return { slots: of("slots"), turn_slots: of("turn_slots") };
  }

  /** @param {number} time */
  tick(time) {
    for (const child of this.#children) {
      if (child.isIdle) child.deadline = null;
      if (child.role === "ending") continue;
      if (!child.isIdle) {
        // A retired session renews the leases of its calls without a call of `renew`.
        const killAt = this.#killAt(child);
        if (killAt !== child.deadline) this.#armWatchers(child, killAt);
      }
      if (child.feeder.tick(time)) child.withdrawAll();
      if (!child.isIdle || child.role === "shared") child.neededAt = time;
      this.#watchFailures(child, time);
      if (!child.isIdle) this.#watchCalls(child, time);
      else if (child.role === "retired" || time - child.neededAt >= SPARE_MS) {
        child.dismiss(this.link.failure);
      }
    }
  }

  /** @type {Executor["leaseEnded"]} */
  leaseEnded(call, message) {
    this.#childOf(call)?.kill(message);
  }

  close() {
    for (const child of this.#children) {
      if (child.isIdle) child.deadline = null;
      if (child.isIdle) child.dismiss(this.link.failure);
      else child.kill("the worker is leaving");
    }
  }

  /**
   * @param {StepProcess} child
   * @param {number} time
   */
  #watchCalls(child, time) {
    const { calls, isBlocked } = child.feeder;
    const stopped = [...calls.values()].filter((call) => call.stoppedAt < Infinity);
    for (const call of stopped) {
      const hasTimedOut = call.stopReason === "timed_out" || call.stopReason === "silent";
      call.isSuspect ||= hasTimedOut && isBlocked && calls.size > 1;
      if (time - call.stoppedAt < STOP_IGNORED_MS + (call.excusedMs ?? 0)) continue;
      child.retire(`a call of ${call.stepType} (job ${call.job}) has not stopped`);
    }
    const limit = this.settings.hello.stop_limit_ms;
    const stuck = stopped.filter((call) => time - call.stoppedAt >= limit);
    if (stuck.length > 0) {
      child.kill(`a call of ${stuck[0].stepType} ignored its stop for ${limit / 1000} s`, stuck);
    } else if (time >= this.link.graceEnd + KILL_AFTER_GRACE_MS) {
      child.kill("the worker is leaving, and a call has outlasted the grace period");
    }
  }

  /**
   * Ends the programs that failed calls have left behind, and sooner if no other call suffers.
   * @param {StepProcess} child
   * @param {number} time
   */
  #watchFailures(child, time) {
    const calls = [...child.feeder.calls.values()];
    const limit = Math.min(this.settings.hello.stop_limit_ms,
      calls.every(({ failure }) => failure) ? LEFT_PROGRAM_MS : Infinity);
    for (const call of calls) {
      const { failure, stepType } = call;
      if (!failure) continue;
      const why = `a failed call of ${stepType} has left a program running`;
      if (time - failure.at >= limit) child.kill(why, [call]);
      else if (time - failure.at >= STOP_IGNORED_MS) child.retire(why);
    }
  }

  /** @param {StepProcess} child */
  #takes = ({ role, feeder }) => role === "shared" && !feeder.isBlocked && feeder.hasFreeCell;

  /**
   * A process that computes in its only slot keeps nothing waiting, unless there are turns.
   * @param {StepProcess} child
   */
  #needsStandIn({ feeder }) {
    const { slots, turn_slots: turns } = this.settings.hello;
    return feeder.silentMs >= REPLACE_BLOCKED_MS && (turns > 0 || feeder.load.slots < slots);
  }

  /**
   * Counts the calls in processes that take no more.
   * @param {Kind} kind
   */
  #heldAside(kind) {
    const count = { working: 0, stuck: 0 };
    for (const child of this.#children) {
      if (this.#takes(child)) continue;
      const time = now();
      for (const call of child.feeder.calls.values()) {
        if (call.kind !== kind) continue;
        count[time - call.stoppedAt >= STOP_IGNORED_MS ? "stuck" : "working"] += 1;
      }
    }
    return count;
  }

  /**
   * A turn prefers the process that has its function in memory. Otherwise the least busy one wins.
   * @param {OpenCall} call
   */
  #choose({ kind, job }) {
    const takers = this.#children.filter(this.#takes);
    if (takers.length === 0) return undefined;
    if (kind === "turn_slots") {
      if (takers.length === 1) return takers[0];
      const home = takers[hashOf(job) % takers.length];
      if (home.feeder.silentMs < SLOT_WAIT_MS) return home;
    }
    const cost = (/** @type {StepProcess} */ { feeder }) => feeder.load[kind]
      + (feeder.silentMs < SLOT_WAIT_MS ? 0 : 0.5);
    const best = takers.reduce((one, other) => (cost(other) < cost(one) ? other : one));
    // A call that was sent ahead must not start while processes that take none use all slots.
    const isFull = best.isIdle && this.#heldAside(kind).working >= this.#total.slots;
    return isFull ? undefined : best;
  }

  /**
   * @param {StepProcess} child
   * @param {OpenCall} call
   * @param {string} line
   */
  #give(child, call, line) {
    if (child.isIdle) {
      child.stderr.clear(); // Earlier lines may be another tenant's.
      child.deadline = this.#lease.killAt;
    }
    child.feeder.add(call, line, this.settings.hello.slots);
    if (++child.callsTaken >= this.#policy.callsMax) child.retire();
  }

  /** @param {OpenCall} call */
  #childOf(call) {
    return this.#children.find(({ feeder }) => feeder.calls.get(call.number) === call);
  }

  /**
   * The main thread gets the lease too, because a call could overtake the watcher's copy.
   * @param {StepProcess} child
   */
  #welcome(child) {
    if (!this.#limits) return;
    child.tellMain({ type: "lease", ...this.#lease });
    child.tellMain({ type: "welcome", limits: this.#limits });
  }
}

module.exports = { ISOLATED_MAX, Pool };
