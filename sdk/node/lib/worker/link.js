"use strict";
// A worker's link to stepd. It follows docs/reference/worker-protocol.md of stepd's source: it
// connects, resumes, keeps the lease and leaves. No step can block it, because it runs on a thread
// of its own (thread.js) or in the supervisor.

const { stringify } = require("../json.js");
const { now } = require("./cells.js");
const { Connection } = require("./connection.js");
const { log } = require("./log.js");
const { Session } = require("./session.js");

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
/** @typedef {{ frame: number, output: number, checkpoint: number, jobs: number }} Limits */
/** @typedef {import("./session.js").OpenCall} OpenCall */
/** @typedef {Record<import("./session.js").Kind, number>} Slots */
/**
 * @typedef {object} Executor It gets a link's calls run, and passes their results to the session.
 * @property {(limits: Limits) => void} welcomed
 * @property {(start: number, leaseMs: number) => void} renew
 * @property {(call: OpenCall, line: string) => void} admit
 * @property {() => void} flush All calls of a frame have been admitted.
 * @property {(call: OpenCall, reason?: import("./session.js").StopReason) => void} withdraw
 *   Answers `not_started` if the call has not begun. Otherwise it stops it, if there is a reason.
 * @property {(call: OpenCall) => void} [interrupt] A stopped call may no longer wait for
 *   the answers to its requests. A supervisor kills the process instead.
 * @property {(call: OpenCall, ask: number, line: string) => void} answer
 * @property {(key: string) => void} forget The function with this idempotency key has ended.
 * @property {(time: number) => void} tick
 * @property {() => Slots} capacity
 * @property {(call: OpenCall, message: string) => void} leaseEnded The call must end now.
 * @property {() => void} close The link has ended.
 */

const TICK_MS = 25;
const REFUSALS_MAX = 3;
const RETRY_MS_MIN = 100;
const RETRY_MS_MAX = 2000;
// This stays within the five seconds that a worker has after its grace period.
const WIND_UP_MS = 3800;
// Both sides keep each message until a ping covers it, so a busy worker pings more often.
const TRAFFIC_PER_PING = 1 << 19;

class Link {
  #settings;
  #executor;
  /** Whether stepd knows about capacity, step processes and adoption, which 1.0 does not. */
  hasSupervision = false;
  /** Whether stepd decides when a session is over, and lets one go on beside a stuck call. */
  hasCallLeases = false;
  /** So many hosts in a row have not known the session. */
  #refusals = 0;
  /** @type {Slots} What stepd believes that the worker can hold. */
  #capacity;
  #startedAt = now();
  /** @type {Connection | undefined} */
  #connection;
  #connectAt = 0;
  #retryMs = RETRY_MS_MIN;
  #lastProblem = "";
  /** @type {Session | undefined} */
  session;
  #leaseMs = 20_000;
  #leaseStart = 0;
  /** The number of messages that the last ping before `bye` was sent after. */
  #farewellAfter = -1;
  /** This is finite once the worker is leaving. */
  graceEnd = Infinity;
  /** @type {Failure | undefined} */
  failure;
  hasEnded = false;
  #willAdvance = false;
  #timer = setInterval(() => this.#tick(), TICK_MS);

  /**
   * @param {Settings} settings
   * @param {Executor} executor
   */
  constructor(settings, executor) {
    this.#settings = settings;
    this.#executor = executor;
    this.#capacity = settings.hello;
    this.advanceSoon();
  }

  /** @param {import("./runner.js").AboutCall} message */
  relay(message) {
    if (message.type === "beat") this.session?.beat(message);
    else if (message.type === "ask") this.session?.ask(message);
    else if (message.type === "wake") this.session?.write(JSON.stringify(message));
    else this.session?.log(message);
    this.advanceSoon();
  }

  get takesCalls() {
    return this.#connection?.state === "welcomed" && this.session?.state === "open";
  }

  /**
   * When a call must be gone. Without a call, this is the earliest time for a new one.
   * @param {OpenCall} [call]
   */
  killAt = (call) => Math.min(call?.disownedUntil ?? Infinity,
    this.#leaseStart + Math.max(call?.leaseMs ?? 0, this.#leaseMs) - this.#leaseMs / 4);

  get #isLeaving() {
    return this.graceEnd < Infinity;
  }

  #connect() {
    this.#connection = new Connection(this.#settings, {
      hello: () => stringify({
        type: "hello", protocol: 1, keeps_calls: true, call_leases: true, ...this.#settings.hello,
        age_ms: Math.round(now() - this.#startedAt),
        session: this.session?.id, received: this.session?.received,
        ...this.session?.claims(),
      }).slice(0, -1) + `,"steps":${this.#settings.steps}}`,
      received: (frame) => this.#receive(frame),
      closed: (why, refusal) => {
        if (refusal === undefined) this.#disconnect(why);
        else this.#refused({ code: refusal, message: why });
        this.advanceSoon();
      },
    });
  }

  /** @param {string} [problem] It is logged, unless it only repeats. */
  #disconnect(problem) {
    if (problem && problem !== this.#lastProblem && this.#connection?.state !== "closing") {
      this.#lastProblem = problem;
      log(`cannot reach stepd at ${this.#settings.endpoint.server}: ${problem}; trying again`);
    }
    this.#connection?.drop();
    this.#connection = undefined;
    this.#connectAt = now() + this.#retryMs * (0.5 + Math.random() / 2);
    // A session gets several attempts before its calls stop, however short the lease is.
    this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS_MAX,
      this.session ? this.#leaseMs / 10 : Infinity);
  }

  /** @param {string} frame */
  #receive(frame) {
    const time = now();
    const lines = frame.split("\n");
    for (let index = 0; index < lines.length && this.#connection; index += 1) {
      const message = this.#parse(lines[index]);
      if (message) this.#dispatch(this.#connection, message, lines[index], time);
    }
    this.#executor.flush();
    this.advanceSoon();
  }

  /** @param {string} line */
  #parse(line) {
    try {
      return line.trim() ? JSON.parse(line) : undefined;
    } catch {
      return this.#fail({ code: "protocol_error", message: `${this.#settings.endpoint.server} has `
        + "sent a line that is not JSON: check that this is the address of stepd" });
    }
  }

  /**
   * @param {Connection} connection
   * @param {any} message
   * @param {string} line
   * @param {number} time
   */
  #dispatch(connection, message, line, time) {
    const session = this.session;
    if (message.type === "welcome") this.#welcomed(connection, message);
    else if (message.type === "error") this.#errorReceived(message);
    else if (message.type === "pong") {
      connection.pong(message.ping);
      session?.acknowledge(message.received);
      this.#renew(connection);
    } else if (session) {
      session.received += 1;
      if (message.type === "call") session.admit(message, line, time);
      else if (message.type === "stop") session.stop(message.call, message.reason);
      else if (message.type === "answer") session.answer(message, line);
      else if (message.type === "forget") this.#executor.forget(message.key);
      else if (message.type === "drain") session.drain();
    }
  }

  /**
   * @param {Connection} connection
   * @param {any} welcome
   */
  #welcomed(connection, welcome) {
    if (this.session && !welcome.resumed && !welcome.adopted) return this.#abandonSession();
    const { endpoint, hello } = this.#settings;
    if (hello.labels.length > 0 && !welcome.labels?.length) {
      return this.#refused({ code: "bad_hello",
        message: "it does not confirm the worker's labels: upgrade it to stepd 1.2" });
    }
    log(`connected to stepd at ${endpoint.server} as ${hello.name}`
      + (welcome.resumed ? ", and resumed the session" : ""));
    for (const warning of welcome.warnings ?? []) log(warning);
    connection.state = "welcomed";
    this.hasSupervision = welcome.supervision === true;
    this.hasCallLeases = welcome.call_leases === true;
    this.#refusals = 0;
    if (!welcome.resumed) {
      this.#capacity = hello;
      this.session?.restartAs(welcome.session, new Set(welcome.adopted), this.killAt);
    }
    this.session ??= new Session(welcome.session, this.#executor);
    this.session.resumeAt(welcome.received ?? 0);
    this.#leaseMs = welcome.lease_ms;
    this.#renew(connection);
    this.#retryMs = RETRY_MS_MIN;
    this.#lastProblem = "";
    this.#farewellAfter = -1;
    if (this.#isLeaving) this.#drain();
    this.#executor.welcomed({
      frame: welcome.frame_bytes_max ?? Number.MAX_SAFE_INTEGER,
      output: welcome.output_bytes_max ?? Number.MAX_SAFE_INTEGER,
      checkpoint: welcome.checkpoint_bytes_max ?? Number.MAX_SAFE_INTEGER,
      jobs: welcome.jobs_max ?? 0,
    });
  }

  /** @param {Connection} connection */
  #renew({ confirmedAt }) {
    this.#leaseStart = confirmedAt;
    this.#executor.renew(confirmedAt, this.#leaseMs);
  }

  /** @param {Failure} error */
  #errorReceived({ code, message }) {
    if (code === "unknown_session") this.#refusals += 1;
    const isHopeless = this.#refusals >= REFUSALS_MAX && now() >= this.killAt();
    const hasWork = this.session?.calls.size || (this.session?.owesResults && !isHopeless);
    if (code === "unavailable" || (code === "unknown_session" && hasWork)) {
      this.#disconnect(message);
    } else if (code === "unknown_session" || code === "session_ended") {
      log(`the session is over: ${message}`);
      this.#abandonSession();
      if (this.session) this.#connectAt = 0;
    } else {
      this.#refused({ code, message });
    }
  }

  /** @param {Failure} refusal */
  #refused({ code, message }) {
    const isAboutToken = code === "revoked" || code === "unauthorized";
    if (isAboutToken && this.#connection?.hasStaleToken()) return this.#disconnect();
    const { server } = this.#settings.endpoint;
    this.#fail({ code, message: `stepd at ${server} refuses this worker (${code}): ${message}` });
  }

  /** @param {Failure} failure */
  #fail(failure) {
    this.report(failure);
    this.#abandonSession();
    this.leave(0);
  }

  /** @param {Failure} failure */
  report(failure) {
    log(failure.message);
    this.failure ??= failure;
  }

  /** Drops the session's results. The next session begins once its calls have ended. */
  #abandonSession() {
    this.#disconnect();
    if (!this.session) return;
    this.session.state = "over";
    this.session.cutOff();
  }

  /** @param {number} graceMs */
  leave(graceMs) {
    this.graceEnd = Math.min(this.graceEnd, now() + graceMs);
    this.#drain();
    this.advanceSoon();
  }

  #drain() {
    if (this.session?.state === "open") this.session.write('{"type":"drain"}');
    this.session?.drain();
  }

  #tick() {
    const time = now();
    if (this.#connection && time - this.#connection.confirmedAt >= this.#leaseMs / 4) {
      this.#disconnect("it does not answer");
    }
    this.session?.tick(time);
    if (this.session?.mustLapse && this.session.state === "open") this.#drain();
    if (time >= this.graceEnd || this.session?.mustLapse) this.session?.interrupt();
    this.#executor.tick(time);
    if (this.session) this.#watchLease(this.session, time);
    if (time >= this.graceEnd + WIND_UP_MS) this.end();
    this.#advance();
  }

  /**
   * @param {Session} session
   * @param {number} time
   */
  #watchLease(session, time) {
    const isSilent = time - this.#leaseStart >= this.#leaseMs / 2;
    if (session.state === "over") session.cutOff();
    else if (isSilent) session.cutOff((call) => time >= this.killAt(call) - this.#leaseMs / 4);
    if (!isSilent && session.disowned.size === 0) return;
    const message = `the lease has ended, because stepd has ${isSilent
      ? `not answered for ${Math.round(time - this.#leaseStart)} ms` : "ended a call's session"}`;
    for (const call of this.#settings.exits ? session.calls.values() : []) {
      if (time >= this.killAt(call)) this.#executor.leaseEnded(call, message);
    }
    if (time >= this.killAt() && session.state !== "over" && !this.hasCallLeases) {
      log(message);
      this.#abandonSession();
    }
  }

  /** All that happens in one turn of the event loop goes into one frame. */
  advanceSoon() {
    if (this.#willAdvance) return;
    this.#willAdvance = true;
    setImmediate(() => {
      this.#willAdvance = false;
      this.#advance();
    });
  }

  #advance() {
    if (this.hasEnded) return;
    if (this.session?.state === "over" && this.session.calls.size === 0) {
      this.session = undefined;
    }
    const [connection, session] = [this.#connection, this.session];
    if (connection) {
      if (connection.state === "welcomed" && session) this.#send(connection, session);
    } else if (this.#isLeaving && !session?.calls.size && !session?.owesResults) {
      this.end();
    } else if (session?.state !== "over" && now() >= this.#connectAt) {
      this.#connect();
    }
  }

  /**
   * @param {Connection} connection
   * @param {Session} session
   */
  #send(connection, session) {
    const pingIfDue = () => {
      const isDue = now() - connection.pingedAt >= this.#leaseMs / 20;
      if (isDue || connection.traffic >= TRAFFIC_PER_PING) connection.ping(session.received);
    };
    pingIfDue();
    if (this.hasSupervision && session.state === "open") this.#announceCapacity(session);
    for (let frame; (frame = session.nextFrame()); pingIfDue()) connection.send(frame);
    if (session.state !== "draining" || session.calls.size > 0) return;
    if (this.#farewellAfter !== session.written) {
      this.#farewellAfter = session.written;
      connection.ping(session.received);
    } else if (!session.owesResults) {
      this.session = undefined;
      if (session.mustLapse) this.#disconnect();
      else connection.sayBye();
    }
  }

  /** @param {Session} session */
  #announceCapacity(session) {
    const { slots, turn_slots: turns } = this.#executor.capacity();
    if (slots === this.#capacity.slots && turns === this.#capacity.turn_slots) return;
    this.#capacity = { slots, turn_slots: turns };
    session.write(JSON.stringify({ type: "capacity", ...this.#capacity }));
  }

  end() {
    if (this.hasEnded) return;
    this.hasEnded = true;
    clearInterval(this.#timer);
    if (this.session?.owesResults) log("stepd may lack some results, and repeat their calls");
    this.#abandonSession();
    this.#executor.close();
  }
}

module.exports = { Link };
