"use strict";
// Keeps one session at a time in touch with stepd: it connects, resumes, renews the lease and says
// `bye`. When a session ends, the client begins the next one, unless it is retired.

const fs = require("node:fs");
const { stringify } = require("../json.js");
const { parseWithoutData } = require("./call_line.js");
const { now } = require("./cells.js");
const { Connection } = require("./connection.js");
const { log } = require("./log.js");
const { FRAGMENT, Session } = require("./session.js");

/** @typedef {import("./link.js").Failure} Failure */

const RETRY_MS_MIN = 100;
const RETRY_MS_MAX = 2000;
// Both sides keep each message until a ping covers it, so a busy worker pings more often.
const TRAFFIC_PER_PING = 1 << 19;

/** Lets a stepd on this machine see the end of this process. Only Linux has these files. */
function ownProcess() {
  try {
    return { pid: process.pid, pid_namespace: fs.readlinkSync("/proc/self/ns/pid"),
      boot_id: fs.readFileSync("/proc/sys/kernel/random/boot_id", "ascii").trim() };
  } catch {
    return undefined;
  }
}

class SessionClient {
  /** Its session only finishes its calls, and another client offers the free slots. */
  isRetired = false;
  #link;
  #settings;
  #executor;
  /** @type {import("./link.js").Slots} What stepd believes that the session can hold. */
  #capacity;
  /** @type {Connection | undefined} */
  #connection;
  #connectAt = 0;
  #retryMs = RETRY_MS_MIN;
  #lastProblem = "";
  /** The number of messages that the last ping before `bye` was sent after. */
  #farewellAfter = -1;

  /**
   * @param {import("./link.js").Link} link
   * @param {Session} [session]
   */
  constructor(link, session) {
    this.#link = link;
    this.#settings = link.settings;
    this.#executor = link.executor;
    this.#capacity = link.settings.hello;
    this.session = session;
  }

  get takesCalls() {
    return this.#connection?.state === "welcomed" && this.session?.state === "open";
  }

  /** Whether it will not connect again. */
  get isDone() {
    if (this.#connection) return false;
    return this.#link.isLeaving ? !this.session?.hasWork : this.isRetired && !this.session;
  }

  get #leaseMs() {
    return (this.session ?? this.#link).leaseMs;
  }

  retire() {
    this.isRetired = true;
    this.session?.drain();
  }

  #connect() {
    this.#connection = new Connection(this.#settings, {
      hello: () => stringify({
        type: "hello", protocol: 1, keeps_calls: true, call_leases: true, fragments: true,
        ...this.#settings.hello,
        age_ms: Math.round(now() - this.#link.startedAt), draining: this.isRetired || undefined,
        session: this.session?.id, received: this.session?.received, process: ownProcess(),
        ...this.session?.claims() ?? { last_call: this.#link.lastCall || undefined },
      }).slice(0, -1) + `,"steps":${this.#settings.steps}}`,
      received: (frame) => this.#receive(frame),
      closed: (why, refusal) => {
        if (refusal === undefined) this.#disconnect(why);
        else this.#refused({ code: refusal, message: why });
        this.#link.advanceSoon();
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
    const lines = frame.split("\n");
    if (frame.startsWith(FRAGMENT)) return this.#receiveFragment(this.#parse(lines[0]), lines[1]);
    const time = now();
    for (let index = 0; index < lines.length && this.#connection; index += 1) {
      const message = this.#parse(lines[index]);
      if (message) this.#dispatch(this.#connection, message, lines[index], time);
    }
    this.#executor.flush();
    this.#link.advanceSoon();
  }

  /** @type {(head: { from: number, bytes: number }, text: string) => void} */
  #receiveFragment(head, text) {
    if (this.#connection?.state !== "welcomed" || !this.session) return;
    const line = this.session.assemble(head, text);
    if (line === undefined) return this.#connection.send('{"type":"fetch"}');
    this.#connection.traffic = Infinity; // stepd keeps the message until a ping acknowledges it.
    this.#receive(line);
  }

  /** @param {string} line */
  #parse(line) {
    try {
      return line.trim() ? parseWithoutData(line) : undefined;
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
    else if (!session) return;
    else if (message.type === "fetch") connection.send(session.fragment(message));
    else if (message.type === "pong") {
      connection.pong(message.ping);
      session.acknowledge(message.received);
      this.#renew(session, connection.confirmedAt);
    } else {
      session.received += 1;
      if (message.type === "call") session.admit(message, line, time);
      else if (message.type === "stop") session.stop(message.call, message.reason);
      else if (message.type === "answer") session.answer(message, line);
      else if (message.type === "forget") this.#executor.forget(message.key);
      else if (message.type === "drain") this.retire();
    }
  }

  /**
   * @param {Connection} connection
   * @param {any} welcome
   */
  #welcomed(connection, welcome) {
    if (!welcome.features?.includes("1.5")) {
      return this.#refused({ code: "bad_hello",
        message: "the Node.js package needs stepd 1.5: upgrade the daemon" });
    }
    const earlier = this.session;
    if (earlier && !welcome.resumed && !welcome.adopted) return this.abandonSession();
    const { endpoint, hello } = this.#settings;
    log(`connected to stepd at ${endpoint.server} as ${hello.name}`
      + (welcome.resumed ? ", and resumed the session" : ""));
    for (const warning of welcome.warnings ?? []) log(warning);
    connection.state = "welcomed";
    const session = earlier && welcome.resumed ? earlier : this.#beginSession(welcome);
    session.resumeAt(welcome.received ?? 0);
    session.leaseMs = this.#link.leaseMs = welcome.lease_ms;
    this.#renew(session, connection.confirmedAt);
    this.#retryMs = RETRY_MS_MIN;
    this.#lastProblem = "";
    this.#farewellAfter = -1;
    if (this.#link.isLeaving) session.leave();
    if (this.isRetired) return session.drain();
    this.#executor.welcomed({ message: welcome.message_bytes_max,
      output: welcome.output_bytes_max, checkpoint: welcome.checkpoint_bytes_max });
  }

  /** @param {any} welcome */
  #beginSession(welcome) {
    const earlier = this.session;
    this.session = new Session(welcome, (earlier ?? this.#link).lastCall, this.#executor);
    this.#capacity = this.#settings.hello;
    earlier?.handOver(this.session, new Set(welcome.adopted), new Set(welcome.elsewhere));
    if (earlier && welcome.elsewhere?.length) this.#link.keep(earlier);
    return this.session;
  }

  /**
   * @param {Session} session
   * @param {number} start
   */
  #renew(session, start) {
    session.leaseStart = start;
    if (!this.isRetired) this.#executor.renew(start, session.leaseMs);
  }

  /** @param {Failure} error */
  #errorReceived({ code, message }) {
    const session = this.session;
    if (code === "unavailable") {
      this.#disconnect(message);
    } else if (code === "unknown_session" && session?.hasWork) {
      this.#disconnect(message);
      if (now() - session.leaseStart >= session.leaseMs) this.retire();
    } else if (code === "unknown_session" || code === "session_ended") {
      log(`the session is over: ${message}`);
      this.abandonSession();
      if (session) this.#connectAt = 0;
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
    this.#link.report(failure);
    this.abandonSession();
    this.#link.leave(0);
  }

  /** Drops the session's results. The next session begins once its calls have ended. */
  abandonSession() {
    this.#disconnect();
    if (!this.session) return;
    this.session.state = "over";
    this.session.cutOff();
  }

  /**
   * Counts time that `now` has missed. The connection goes, because its pings are older than they
   * seem, and would renew the lease too far.
   * @param {number} missedMs
   */
  chargeLease(missedMs) {
    this.#disconnect();
    if (!this.session) return;
    for (const call of this.session.disowned) call.disownedUntil -= missedMs;
    this.#renew(this.session, this.session.leaseStart - missedMs);
  }

  /** @param {number} time */
  tick(time) {
    if (this.#connection && time - this.#connection.confirmedAt >= this.#leaseMs / 4) {
      this.#disconnect("it does not answer");
    }
    this.session?.tick(time);
    if (time >= this.#link.graceEnd) this.session?.interrupt();
  }

  /** @param {number} time */
  watchLease(time) {
    const session = this.session;
    if (!session) return;
    const { leaseStart, leaseMs } = session;
    const isSilent = time - leaseStart >= leaseMs / 2;
    if (session.state === "over") session.cutOff();
    else if (isSilent) session.cutOff((call) => time >= session.killAt(call) - leaseMs / 4);
    if (!isSilent && session.disowned.size === 0) return;
    const message = `the lease has ended, because stepd has ${isSilent
      ? `not answered for ${Math.round(time - leaseStart)} ms` : "ended a call's session"}`;
    for (const call of this.#settings.exits ? session.calls.values() : []) {
      if (time >= session.killAt(call)) this.#executor.leaseEnded(call, message);
    }
  }

  /** Sends what is due, or connects. */
  advance() {
    if (this.session?.state === "over" && this.session.calls.size === 0) {
      this.session = undefined;
    }
    const [connection, session] = [this.#connection, this.session];
    if (connection) {
      if (connection.state === "welcomed" && session) this.#send(connection, session);
    } else if (!this.isDone && session?.state !== "over" && now() >= this.#connectAt) {
      this.#connect();
    }
  }

  /**
   * @param {Connection} connection
   * @param {Session} session
   */
  #send(connection, session) {
    const pingIfDue = () => {
      const isDue = now() - connection.pingedAt >= session.leaseMs / 20;
      if (isDue || connection.traffic >= TRAFFIC_PER_PING) connection.ping(session.received);
    };
    pingIfDue();
    if (session.state === "open") this.#announceCapacity(session);
    for (let frame; (frame = session.nextFrame()); pingIfDue()) connection.send(frame);
    if (session.state !== "draining" || session.calls.size > 0) return;
    if (this.#farewellAfter !== session.written) {
      this.#farewellAfter = session.written;
      connection.ping(session.received);
    } else if (!session.owesResults) {
      this.session = undefined;
      connection.sayBye();
    }
  }

  /** @param {Session} session */
  #announceCapacity(session) {
    const { slots, turn_slots: turns } = this.#link.capacity();
    if (slots === this.#capacity.slots && turns === this.#capacity.turn_slots) return;
    this.#capacity = { slots, turn_slots: turns };
    session.write(JSON.stringify({ type: "capacity", ...this.#capacity }));
  }
}

module.exports = { SessionClient };
