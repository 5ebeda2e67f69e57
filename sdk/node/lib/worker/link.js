"use strict";
// A worker's link to stepd. It follows docs/reference/worker-protocol.md of stepd's source: it
// keeps one session for new calls beside those that drain, and leaves. No step can block it,
// because it runs on a thread of its own (thread.js) or in the supervisor.

const { now } = require("./cells.js");
const { log } = require("./log.js");
const { SessionClient } = require("./session_client.js");
const { SuspensionDetector } = require("./suspension.js");

/**
 * @typedef {object} Settings
 * @property {ReturnType<typeof import("../transport.js").endpointOf>} endpoint
 * @property {{ name: string, build: string, labels: readonly string[], slots: number,
 *   turn_slots: number, stop_limit_ms: number, isolated_slots?: number,
 *   keeps_stuck_calls?: boolean }} hello
 * @property {string} steps The description, as JSON.
 * @property {number} graceMs
 * @property {boolean} delaysHandlers
 * @property {boolean} exits
 * @property {number} workflowCache
 * @property {string} wsPath
 */
/** @typedef {{ code: string, message: string }} Failure */
/** @typedef {{ message: number, output: number, checkpoint: number }} Limits */
/** @typedef {import("./session.js").OpenCall} OpenCall */
/** @typedef {Record<import("./session.js").Kind, number>} Slots */
/**
 * @typedef {object} Executor It gets a link's calls run, and gives each result to `call.session`.
 * @property {(limits: Limits) => void} welcomed
 * @property {(start: number, leaseMs: number) => void} renew This is the lease of new calls.
 * @property {(call: OpenCall, line: string) => void} admit
 * @property {() => void} flush All calls of a frame have been admitted.
 * @property {(call: OpenCall, reason?: import("./session.js").StopReason) => void} withdraw
 *   Answers `not_started` if the call has not begun. Otherwise it stops it, if there is a reason.
 * @property {(call: OpenCall) => void} [interrupt] A stopped call may no longer wait for
 *   the answers to its requests. A supervisor kills the process instead.
 * @property {(call: OpenCall, ask: number, line: string) => void} answer
 * @property {(key: string) => void} forget The function with this idempotency key has ended.
 * @property {(time: number) => void} tick
 * @property {() => Slots} capacity It includes the calls of all sessions.
 * @property {(call: OpenCall, message: string) => void} leaseEnded The call must end now.
 * @property {() => void} close The link has ended.
 */

const TICK_MS = 25;
// This stays within the five seconds that a worker has after its grace period.
const WIND_UP_MS = 3800;

class Link {
  startedAt = now();
  /** The lease in the last `welcome`. */
  leaseMs = 20_000;
  /** This is finite once the worker is leaving. */
  graceEnd = Infinity;
  /** @type {Failure | undefined} */
  failure;
  hasEnded = false;
  /** @type {SessionClient[]} The last one takes new calls, and the others are retired. */
  #clients;
  #suspension = new SuspensionDetector();
  #willAdvance = false;
  #timer = setInterval(() => this.#tick(), TICK_MS);

  /**
   * @param {Settings} settings
   * @param {Executor} executor
   */
  constructor(settings, executor) {
    this.settings = settings;
    this.executor = executor;
    this.#clients = [new SessionClient(this)];
    this.advanceSoon();
  }

  get #current() {
    return this.#clients[this.#clients.length - 1];
  }

  /** The session that gets new calls. */
  get session() {
    return this.#current.session;
  }

  get takesCalls() {
    return this.#current.takesCalls;
  }

  get isLeaving() {
    return this.graceEnd < Infinity;
  }

  get owesResults() {
    return this.#clients.some(({ session }) => session?.owesResults);
  }

  /** A new session numbers its calls after this, because the executor knows them by number. */
  get lastCall() {
    return Math.max(...this.#clients.map(({ session }) => session?.lastCall ?? 0));
  }

  /** @param {number} call */
  sessionOf(call) {
    return this.#clients.find(({ session }) => session?.calls.has(call))?.session;
  }

  /**
   * Returns the slots that the calls of retired sessions do not use.
   * @returns {Slots}
   */
  capacity() {
    const left = this.executor.capacity();
    for (const { isRetired, session } of this.#clients) {
      if (isRetired) session?.calls.forEach(({ kind }) => left[kind] > 0 && (left[kind] -= 1));
    }
    return left;
  }

  /** @param {import("./session.js").Session} session Other hosts hold the jobs of its calls. */
  keep(session) {
    const client = new SessionClient(this, session);
    this.#clients.unshift(client);
    client.retire();
  }

  /** @param {import("./runner.js").AboutCall} message */
  relay(message) {
    if (message.type === "beat") this.sessionOf(message.call)?.beat(message);
    else if (message.type === "ask") this.sessionOf(message.call)?.ask(message);
    else if (message.type === "log") this.sessionOf(message.call)?.log(message);
    else if (message.type === "chunk") this.sessionOf(message.call)?.stream(message);
    else for (const { session } of this.#clients) session?.write(JSON.stringify(message));
    this.advanceSoon();
  }

  /** @param {Failure} failure */
  report(failure) {
    log(failure.message);
    this.failure ??= failure;
  }

  /** @param {number} graceMs */
  leave(graceMs) {
    this.graceEnd = Math.min(this.graceEnd, now() + graceMs);
    for (const { session } of this.#clients) session?.leave();
    this.advanceSoon();
  }

  #tick() {
    const suspendedMs = this.#suspension.takeMs();
    const time = now();
    for (const client of this.#clients) {
      if (suspendedMs > 0) client.chargeLease(suspendedMs);
      client.tick(time);
    }
    this.executor.tick(time);
    for (const client of this.#clients) client.watchLease(time);
    if (time >= this.graceEnd + WIND_UP_MS) this.end();
    this.advance();
  }

  /** All that happens in one turn of the event loop goes into one frame. */
  advanceSoon() {
    if (this.#willAdvance) return;
    this.#willAdvance = true;
    setImmediate(() => {
      this.#willAdvance = false;
      this.advance();
    });
  }

  advance() {
    if (this.hasEnded) return;
    if (this.#current.isRetired) this.#clients.push(new SessionClient(this));
    for (const client of this.#clients) client.advance();
    if (this.isLeaving && this.#clients.every(({ isDone }) => isDone)) this.end();
    else if (this.#clients.length > 1) {
      this.#clients = this.#clients.filter(({ isRetired, isDone }) => !isRetired || !isDone);
    }
  }

  end() {
    if (this.hasEnded) return;
    this.hasEnded = true;
    clearInterval(this.#timer);
    if (this.owesResults) log("stepd may lack some results, and repeat their calls");
    for (const client of this.#clients) client.abandonSession();
    this.executor.close();
  }
}

module.exports = { Link };
