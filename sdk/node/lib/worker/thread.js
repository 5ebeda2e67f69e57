"use strict";
// The connection's thread. It follows docs/reference/worker-protocol.md of stepd's source: it
// connects, resumes, keeps the lease and leaves, whether or not the main event loop is blocked.

const fs = require("node:fs");
const { parentPort, workerData } = require("node:worker_threads");
const { stringify } = require("../json.js");
const { Cells, now } = require("./cells.js");
const { Connection } = require("./connection.js");
const { Session } = require("./session.js");

/**
 * @typedef {object} Settings
 * @property {ReturnType<typeof import("../transport.js").endpointOf>} endpoint
 * @property {{ name: string, build: string, slots: number, stop_limit_ms: number }} hello
 * @property {string} steps The description, as JSON.
 * @property {number} graceMs
 * @property {boolean} exits
 * @property {number} workflowCache
 * @property {string} wsPath
 * @property {SharedArrayBuffer} memory
 */
/** @typedef {{ code: string, message: string }} Failure */
/**
 * @typedef {{ type: "results", calls: number[], lines: string }
 *   | { type: "beat", call: number, fields: Record<string, string> }
 *   | { type: "ask", call: number, ask: number, checkpoint?: string }
 *   | { type: "log", call: number, line: string }
 *   | { type: "leave", graceMs?: number }} ToThread
 */
/**
 * @typedef {{ type: "welcome", limits: { frame: number, output: number, checkpoint: number } }
 *   | { type: "calls", frame: string, places: number[] }
 *   | { type: "stop", call: number }
 *   | { type: "answer", ask: number, line: string }
 *   | { type: "ended", failure: Failure | undefined, mustExit: boolean }} FromThread
 */

const TICK_MS = 25;
const RETRY_MS_MIN = 100;
const RETRY_MS_MAX = 2000;
// These two stay within the five seconds that a worker has after its grace period.
const WIND_UP_MS = 3800;
const KILL_MS_MAX = 1000;
// Both sides keep each message until a ping covers it, so a busy worker pings more often.
const TRAFFIC_PER_PING = 1 << 19;

/** @param {FromThread} message */
function post(message) {
  parentPort?.postMessage(message);
}

/**
 * Writes directly, because a thread's console goes through the main event loop.
 * @param {string} text
 */
function log(text) {
  try {
    fs.writeSync(2, `stepd: ${text}\n`);
  } catch {
    // A full or closed pipe must not cost the session.
  }
}

class Link {
  #settings;
  #cells;
  #startedAt = now();
  /** @type {Connection | undefined} */
  #connection;
  #connectAt = 0;
  #retryMs = RETRY_MS_MIN;
  #lastProblem = "";
  /** @type {Session | undefined} */
  #session;
  #leaseMs = 20_000;
  #leaseStart = 0;
  /** The number of messages that the last ping before `bye` was sent after. */
  #farewellAfter = -1;
  /** This is finite once the worker is leaving. */
  #graceEnd = Infinity;
  /** @type {Failure | undefined} */
  #failure;
  #hasEnded = false;
  #willAdvance = false;
  #timer = setInterval(() => this.#tick(), TICK_MS);

  /** @param {Settings} settings */
  constructor(settings) {
    this.#settings = settings;
    this.#cells = new Cells(settings.memory);
    this.#advanceSoon();
  }

  /** @param {ToThread} message */
  handle(message) {
    const session = this.#session;
    if (message.type === "results") {
      const lines = message.lines.split("\n");
      message.calls.forEach((call, index) => session?.end(call, lines[index]));
    } else if (message.type === "beat") session?.beat(message);
    else if (message.type === "ask") session?.ask(message);
    else if (message.type === "log") session?.log(message);
    else this.#leave(message.graceMs ?? this.#settings.graceMs);
    this.#advanceSoon();
  }

  get #isLeaving() {
    return this.#graceEnd < Infinity;
  }

  #connect() {
    this.#connection = new Connection(this.#settings, {
      hello: () => stringify({
        type: "hello", protocol: 1, ...this.#settings.hello,
        age_ms: Math.round(now() - this.#startedAt),
        session: this.#session?.id, received: this.#session?.received,
      }).slice(0, -1) + `,"steps":${this.#settings.steps}}`,
      received: (frame) => this.#receive(frame),
      closed: (why, refusal) => {
        if (refusal === undefined) this.#disconnect(why);
        else this.#refused({ code: refusal, message: why });
        this.#advanceSoon();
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
      this.#session ? this.#leaseMs / 10 : Infinity);
  }

  /** @param {string} frame */
  #receive(frame) {
    const time = now();
    const lines = frame.split("\n");
    const places = [];
    for (let index = 0; index < lines.length && this.#connection; index += 1) {
      const message = this.#parse(lines[index]);
      const call = message && this.#dispatch(this.#connection, message, lines[index], time);
      if (call) places.push(index, call.cell, call.ticket);
    }
    if (places.length > 0) post({ type: "calls", frame, places });
    this.#advanceSoon();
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
   * Returns the call, if the message is one for the main thread.
   * @param {Connection} connection
   * @param {any} message
   * @param {string} line
   * @param {number} time
   */
  #dispatch(connection, message, line, time) {
    const session = this.#session;
    if (message.type === "welcome") this.#welcomed(connection, message);
    else if (message.type === "error") this.#errorReceived(message);
    else if (message.type === "pong") {
      connection.pong(message.ping);
      session?.acknowledge(message.received);
      this.#renew(connection);
    } else if (session) {
      session.received += 1;
      if (message.type === "call") return session.admit(message, time);
      if (message.type === "stop") session.stop(message.call, message.reason);
      else if (message.type === "answer") session.answer(message.ask, line);
      else if (message.type === "drain") session.drain();
    }
    return undefined;
  }

  /**
   * @param {Connection} connection
   * @param {any} welcome
   */
  #welcomed(connection, welcome) {
    if (this.#session && !welcome.resumed) return this.#abandonSession();
    const { endpoint, hello } = this.#settings;
    log(`connected to stepd at ${endpoint.server} as ${hello.name}`
      + (welcome.resumed ? ", and resumed the session" : ""));
    for (const warning of welcome.warnings ?? []) log(warning);
    connection.state = "welcomed";
    this.#session ??= new Session(welcome.session, this.#cells, post);
    this.#session.resumeAt(welcome.received ?? 0);
    this.#leaseMs = welcome.lease_ms;
    this.#renew(connection);
    this.#retryMs = RETRY_MS_MIN;
    this.#lastProblem = "";
    this.#farewellAfter = -1;
    if (this.#isLeaving) this.#drain();
    post({ type: "welcome", limits: {
      frame: welcome.frame_bytes_max ?? Infinity,
      output: welcome.output_bytes_max ?? Infinity,
      checkpoint: welcome.checkpoint_bytes_max ?? Infinity,
    } });
  }

  /** @param {Connection} connection */
  #renew({ confirmedAt }) {
    this.#leaseStart = confirmedAt;
    this.#cells.startsUntil = confirmedAt + this.#leaseMs / 2;
  }

  /** @param {Failure} error */
  #errorReceived({ code, message }) {
    const hasWork = this.#session?.calls.size || this.#session?.owesResults;
    if (code === "unavailable" || (code === "unknown_session" && hasWork)) {
      this.#disconnect(message);
    } else if (code === "unknown_session" || code === "session_ended") {
      log(`the session is over: ${message}`);
      this.#abandonSession();
      if (this.#session) this.#connectAt = 0;
    } else {
      this.#refused({ code, message });
    }
  }

  /** @param {Failure} refusal */
  #refused({ code, message }) {
    const { server } = this.#settings.endpoint;
    this.#fail({ code, message: `stepd at ${server} refuses this worker (${code}): ${message}` });
  }

  /** @param {Failure} failure */
  #fail(failure) {
    this.#report(failure);
    this.#abandonSession();
    this.#leave(0);
  }

  /** @param {Failure} failure */
  #report(failure) {
    log(failure.message);
    this.#failure ??= failure;
  }

  /** Drops the session's results. The next session begins once its calls have ended. */
  #abandonSession() {
    this.#disconnect();
    if (!this.#session) return;
    this.#session.state = "over";
    this.#session.cutOff();
  }

  /** @param {number} graceMs */
  #leave(graceMs) {
    this.#graceEnd = Math.min(this.#graceEnd, now() + graceMs);
    this.#drain();
  }

  #drain() {
    if (this.#session?.state === "open") this.#session.write('{"type":"drain"}');
    this.#session?.drain();
  }

  #tick() {
    const time = now();
    if (this.#connection && time - this.#connection.confirmedAt >= this.#leaseMs / 4) {
      this.#disconnect("it does not answer");
    }
    if (this.#session) this.#watchCalls(this.#session, time);
    if (this.#session) this.#watchLease(this.#session, time);
    if (time >= this.#graceEnd + WIND_UP_MS) this.#end();
    this.#advance();
  }

  /**
   * @param {Session} session
   * @param {number} time
   */
  #watchCalls(session, time) {
    const { slots, stop_limit_ms: limit } = this.#settings.hello;
    const running = session.running();
    session.tick(time, running.length >= slots);
    if (time >= this.#graceEnd) session.interrupt();
    const stuck = running.filter((call) => time - call.stoppedAt >= limit);
    if (stuck.length === 0) return;
    if (!this.#failure) {
      this.#report({ code: "stop_ignored", message: `a call of ${stuck[0].stepType} has ignored `
        + `its stop for ${limit} ms, so the worker leaves: use call.signal or call.heartbeat()` });
      this.#leave(this.#settings.graceMs);
    } else if (stuck.length === session.calls.size && !session.owesResults) {
      this.#end();
    }
  }

  /**
   * @param {Session} session
   * @param {number} time
   */
  #watchLease(session, time) {
    const used = (time - this.#leaseStart) / this.#leaseMs;
    if (used >= 0.5 || session.state === "over") session.cutOff();
    if (used < 0.75) return;
    const message = "the lease has ended, because stepd has not answered for "
      + `${Math.round(time - this.#leaseStart)} ms`;
    if (this.#settings.exits && session.running().length > 0) {
      this.#report({ code: "lease_ended", message });
      this.#end();
    } else if (session.state !== "over") {
      log(message);
      this.#abandonSession();
    }
  }

  /** All that happens in one turn of the event loop goes into one frame. */
  #advanceSoon() {
    if (this.#willAdvance) return;
    this.#willAdvance = true;
    setImmediate(() => {
      this.#willAdvance = false;
      this.#advance();
    });
  }

  #advance() {
    if (this.#hasEnded) return;
    if (this.#session?.state === "over" && this.#session.calls.size === 0) {
      this.#session = undefined;
    }
    const [connection, session] = [this.#connection, this.#session];
    if (connection) {
      if (connection.state === "welcomed" && session) this.#send(connection, session);
    } else if (this.#isLeaving && !session?.calls.size && !session?.owesResults) {
      this.#end();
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
    for (let frame; (frame = session.nextFrame()); pingIfDue()) connection.send(frame);
    if (session.state !== "draining" || session.calls.size > 0) return;
    if (this.#farewellAfter !== session.written) {
      this.#farewellAfter = session.written;
      connection.ping(session.received);
    } else if (!session.owesResults) {
      this.#session = undefined;
      connection.sayBye();
    }
  }

  #end() {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    clearInterval(this.#timer);
    if (this.#session?.owesResults) log("stepd may lack some results, and repeat their calls");
    this.#abandonSession();
    const [call] = this.#session?.running() ?? [];
    if (call) {
      this.#report({ code: "stop_ignored",
        message: `the worker ends while a call of ${call.stepType} still runs` });
    }
    const needsRestart = ["stop_ignored", "lease_ended"].includes(this.#failure?.code ?? "");
    const mustExit = this.#settings.exits && (call !== undefined || needsRestart);
    post({ type: "ended", failure: this.#failure, mustExit });
    if (!mustExit) return;
    // Only the main thread can exit with a status.
    setTimeout(() => {
      log("the event loop is blocked, so the worker kills its process");
      process.kill(process.pid, "SIGKILL");
    }, Math.min(this.#leaseMs / 8, KILL_MS_MAX));
  }
}

const link = new Link(workerData);
parentPort?.on("message", (message) => link.handle(message));
