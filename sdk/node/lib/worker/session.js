"use strict";
// What outlives a broken connection: a session's calls, its lease, and the messages that stepd may
// lack.

const { now } = require("./cells.js");

/** @typedef {import("../../types/steps.js").StopReason} StopReason */
/** @typedef {"slots" | "turn_slots"} Kind The slots that a call uses. */
/** @typedef {{ call: number, ticket: string | undefined, elapsed_ms: number }} Claim */
/**
 * @typedef {object} OpenCall A call that has no result yet.
 * @property {number} number
 * @property {Session} session It changes when another host adopts the call.
 * @property {number} cell
 * @property {number} ticket
 * @property {string} stepType
 * @property {string} job
 * @property {string | undefined} sharedFolder This is `call.files`, if it is open to a group.
 * @property {Kind} kind
 * @property {boolean} isIsolated
 * @property {boolean} isSuspect It has timed out in a process that was blocked with several calls.
 * @property {string | undefined} hostTicket A restarted stepd recognizes the call by this.
 * @property {number} leaseMs It is 0 if the call has only the lease of its session.
 * @property {number} receivedAt
 * @property {number} withdrawAt When it goes back to stepd, unless it has begun.
 * @property {number} stoppedAt
 * @property {number} [excusedMs] It may wait this long after its stop for the answer to a request.
 * @property {StopReason | undefined} stopReason
 * @property {number} disownedUntil It is finite if a restarted stepd has not adopted the call.
 * @property {number} beatEvery
 * @property {number} beatAt When the next beat may be sent.
 * @property {Record<string, string> | undefined} beat The unsent fields, each as JSON.
 * @property {{ result: string, at: number }} [failure] It waits for the call's programs to end.
 * @property {HeldLog} [held]
 * @property {string} [heldChunk] This is its last chunk, if the backlog has had no room for that.
 */

/**
 * @typedef {object} HeldLog The last lines of a call, for which the backlog has had no room.
 * @property {string[]} lines
 * @property {number} length
 * @property {number} dropped So many lines before them are lost.
 */

const SLOT_WAIT_MS = 100;
const FRAME_LENGTH = 1 << 20;
const BACKLOG_LENGTH_MAX = 16 << 20;
const HELD_LOG_LENGTH_MAX = 64 << 10;
const CLAIMS_MAX = 50_000;
const CALL_OF_LINE = /^\{"type":"\w+","call":(\d+)/;
const FRAGMENT = '{"type":"fragment",';

/**
 * Such a line is only announced, and stepd fetches it in fragments. No other line waits for it.
 * @param {string} line
 */
function isLargeResult(line) {
  return line.length > FRAME_LENGTH && line.startsWith('{"type":"result",');
}

/**
 * @param {OpenCall} call
 * @returns {Claim}
 */
function claimOf({ number, hostTicket, receivedAt }) {
  return { call: number, ticket: hostTicket, elapsed_ms: Math.round(now() - receivedAt) };
}

/** @param {number} call */
function notStarted(call) {
  return `{"type":"result","call":${call},"outcome":"not_started"}`;
}

class Session {
  /** @type {"open" | "draining" | "over"} One that is over only waits for its calls to end. */
  state = "open";
  received = 0;
  /** When the last answered ping or `hello` was sent. */
  leaseStart = 0;
  /** @type {Map<number, OpenCall>} */
  calls = new Map();
  /** @type {Set<OpenCall>} These of `calls` belong to an earlier session. */
  disowned = new Set();
  /** @type {string[]} */
  #unacknowledged = [];
  #backlogLength = 0;
  #acknowledged = 0;
  #sent = 0;
  #lastResult = 0;
  #hasSentDrain = false;
  /** @type {{ written: number, claim: Claim }[]} The calls whose results stepd may lack. */
  #ended = [];
  /** @type {Map<string, { call: OpenCall, ask: number, line: string }>} */
  #asks = new Map();
  /** @type {{ from: number, text: string }[]} The fragments of stepd's next message so far. */
  #fragments = [];
  /** @type {{ call: number, bytes: Buffer } | undefined} The result that stepd is fetching. */
  #fetched;
  #executor;

  /**
   * @param {{ session: string, lease_ms: number }} welcome
   * @param {number} lastCall The highest call number so far.
   * @param {import("./link.js").Executor} executor
   */
  constructor(welcome, lastCall, executor) {
    this.id = welcome.session;
    this.leaseMs = welcome.lease_ms;
    this.lastCall = lastCall;
    this.#executor = executor;
  }

  /** The number of messages to stepd so far, sent or not. */
  get written() {
    return this.#acknowledged + this.#unacknowledged.length;
  }

  get owesResults() {
    return this.state !== "over" && this.#lastResult > this.#acknowledged;
  }

  get hasWork() {
    return this.calls.size > 0 || this.owesResults;
  }

  /** @param {OpenCall} call Returns when it must be gone. */
  killAt(call) {
    return Math.min(call.disownedUntil,
      this.leaseStart + Math.max(call.leaseMs, this.leaseMs) - this.leaseMs / 4);
  }

  /** @param {string} line */
  write(line) {
    if (this.state === "over") return;
    this.#unacknowledged.push(line);
    if (!isLargeResult(line)) this.#backlogLength += line.length;
  }

  /**
   * @param {OpenCall} call
   * @param {string} line
   */
  #writeAbout(call, line) {
    if (call.disownedUntil === Infinity) this.write(line);
  }

  /** @param {{ call: number, line: string }} log */
  log({ call: number, line }) {
    const call = this.calls.get(number);
    if (!call) return;
    const held = (call.held ??= { lines: [], length: 0, dropped: 0 });
    held.lines.push(line);
    held.length += line.length;
    while (held.length > HELD_LOG_LENGTH_MAX && held.lines.length > 1) {
      held.length -= held.lines.shift()?.length ?? 0;
      held.dropped += 1;
    }
    if (this.#backlogLength < BACKLOG_LENGTH_MAX) this.#writeHeldLog(call);
  }

  /**
   * A call that ends or is stopped sends its last lines in any case.
   * @param {OpenCall} call
   */
  #writeHeldLog(call) {
    if (!call.held) return;
    const { lines, dropped } = call.held;
    call.held = undefined;
    if (dropped > 0) lines[0] = `${lines[0].slice(0, -1)},"dropped":${dropped}}`;
    for (const line of lines) this.#writeAbout(call, line);
  }

  /** @param {{ call: number, line: string }} chunk */
  stream({ call: number, line }) {
    const call = this.calls.get(number);
    if (!call) return;
    call.heldChunk = this.#backlogLength < BACKLOG_LENGTH_MAX / 2 ? undefined : line;
    if (!call.heldChunk) this.#writeAbout(call, line);
  }

  /** @param {number} count */
  acknowledge(count) {
    for (const line of this.#unacknowledged.splice(0, count - this.#acknowledged)) {
      if (!isLargeResult(line)) this.#backlogLength -= line.length;
      this.#acknowledged += 1;
    }
    this.#ended = this.#ended.filter(({ written }) => written > this.#acknowledged);
  }

  /** @param {number} count What stepd has received. The rest is sent again. */
  resumeAt(count) {
    this.acknowledge(count);
    this.#sent = this.#acknowledged;
  }

  /** Returns the fields of `hello` that ask a restarted stepd to adopt the calls. */
  claims() {
    const open = [...this.calls.values()].filter((call) => call.disownedUntil === Infinity);
    const calls = [...this.#ended.map(({ claim }) => claim), ...open.map(claimOf)];
    return { calls: calls.filter(({ ticket }) => ticket).slice(-CLAIMS_MAX),
      last_call: this.lastCall };
  }

  /**
   * Moves the calls to the session of another or a restarted stepd, and stops those that it has not
   * adopted. This session keeps its numbered messages, because its own host may still resume it.
   * @param {Session} next
   * @param {Set<number>} adopted
   * @param {Set<number>} elsewhere These calls stay in this session.
   */
  handOver(next, adopted, elsewhere) {
    const unanswered = [...this.#asks.values()].map(({ line }) => line)
      .filter((line) => !this.#unacknowledged.includes(line));
    for (const line of [...unanswered, ...this.#unacknowledged]) {
      if (adopted.has(Number(CALL_OF_LINE.exec(line)?.[1]))) next.write(line);
    }
    next.#ended = this.#ended.filter(({ claim }) => adopted.has(claim.call))
      .map(({ claim }) => ({ claim, written: next.written }));
    next.#lastResult = next.#ended.length > 0 ? next.written : 0;
    this.#ended = this.#ended.filter(({ claim }) => elsewhere.has(claim.call));
    this.disowned.clear();
    for (const call of this.calls.values()) {
      if (elsewhere.has(call.number)) continue;
      this.calls.delete(call.number);
      next.calls.set(call.number, call);
      call.session = next;
      if (adopted.has(call.number)) continue;
      call.disownedUntil = this.killAt(call);
      next.disowned.add(call);
      next.stop(call.number, "interrupted");
    }
    for (const [key, asked] of this.#asks) {
      if (elsewhere.has(asked.call.number)) continue;
      this.#asks.delete(key);
      if (adopted.has(asked.call.number)) next.#asks.set(key, asked);
      else this.#executor.answer(asked.call, asked.ask, "{}");
    }
  }

  /** Takes the next unsent messages, or returns "". A long message gets a frame of its own. */
  nextFrame() {
    let frame = "";
    for (; this.#sent < this.written; this.#sent += 1) {
      let line = this.#unacknowledged[this.#sent - this.#acknowledged];
      if (isLargeResult(line)) {
        line = `{"type":"large_result","call":${CALL_OF_LINE.exec(line)?.[1]},`
          + `"bytes":${Buffer.byteLength(line)}}`;
      }
      if (frame && frame.length + line.length > FRAME_LENGTH) break;
      frame += frame ? `\n${line}` : line;
    }
    return frame;
  }

  /**
   * Returns the frame with these bytes of a result, and the rest of the last character.
   * @param {{ call: number, from: number, to: number }} fetch
   */
  fragment({ call, from, to }) {
    const head = `{"type":"result","call":${call},`;
    const bytes = this.#fetched?.call === call ? this.#fetched.bytes
      : Buffer.from(this.#unacknowledged.find((line) => line.startsWith(head)) ?? "");
    while ((bytes[to] & 0xc0) === 0x80) to += 1;
    this.#fetched = to < bytes.length ? { call, bytes } : undefined;
    const text = bytes.toString("utf8", from, to);
    return `${FRAGMENT}"from":${from},"bytes":${bytes.length}}\n${text}`;
  }

  /**
   * Returns the message once it is complete. After a broken connection, a fragment may repeat.
   * @param {{ from: number, bytes: number }} head
   * @param {string} text
   */
  assemble({ from, bytes }, text) {
    while ((this.#fragments.at(-1)?.from ?? -1) >= from) this.#fragments.pop();
    this.#fragments.push({ from, text });
    if (from + Buffer.byteLength(text) < bytes) return undefined;
    return this.#fragments.splice(0).map((each) => each.text).join("");
  }

  /**
   * @param {any} request
   * @param {string} line
   * @param {number} time
   */
  admit(request, line, time) {
    /** @type {OpenCall} */
    const call = {
      number: request.call, session: this, cell: 0, ticket: 0,
      stepType: request.step_type, job: request.job,
      sharedFolder: request.files_user === undefined ? request.files : undefined,
      kind: request.workflow ? "turn_slots" : "slots", isIsolated: request.isolated === true,
      isSuspect: false, hostTicket: request.ticket, leaseMs: request.lease_ms ?? 0,
      receivedAt: time, withdrawAt: request.ahead ? time + SLOT_WAIT_MS : Infinity,
      stoppedAt: Infinity, stopReason: undefined, disownedUntil: Infinity,
      beatEvery: Math.min((request.heartbeat_ms || Infinity) / 4, 1000), beatAt: 0, beat: undefined,
    };
    this.lastCall = Math.max(this.lastCall, call.number);
    this.calls.set(call.number, call);
    if (this.state === "open") this.#executor.admit(call, line);
    else this.end(call, notStarted(call.number));
  }

  /** @param {OpenCall} call An isolated call, whose timeout counts from now. */
  started(call) {
    call.receivedAt = now();
    this.#writeAbout(call, `{"type":"started","call":${call.number}}`);
  }

  /**
   * @param {OpenCall} call
   * @param {string} result
   */
  end(call, result) {
    this.#writeHeldLog(call);
    if (call.heldChunk) this.#writeAbout(call, call.heldChunk);
    this.calls.delete(call.number);
    if (call.disownedUntil < Infinity) return void this.disowned.delete(call);
    this.write(result);
    this.#lastResult = this.written;
    if (call.hostTicket) this.#ended.push({ written: this.written, claim: claimOf(call) });
  }

  /**
   * @param {number} number
   * @param {StopReason} reason
   */
  stop(number, reason) {
    const call = this.calls.get(number);
    if (call?.stopReason && reason === "interrupted") this.#executor.interrupt?.(call);
    if (!call || call.stoppedAt < Infinity) return;
    call.stoppedAt = now();
    call.stopReason = reason;
    this.#writeHeldLog(call);
    this.#executor.withdraw(call, reason);
  }

  interrupt() {
    for (const number of this.calls.keys()) this.stop(number, "interrupted");
  }

  /**
   * Interrupts calls when stepd is out of reach, also those that wait for its answer.
   * @param {(call: OpenCall) => boolean} isDue
   */
  cutOff(isDue = () => true) {
    for (const call of this.calls.values()) if (isDue(call)) this.stop(call.number, "interrupted");
    for (const { call, ask } of this.#asks.values()) {
      if (isDue(call)) this.answer({ call: call.number, ask }, "{}");
    }
  }

  drain() {
    if (this.state === "open") this.state = "draining";
    for (const call of this.calls.values()) this.#executor.withdraw(call);
  }

  /** Drains the session and says so, which stepd takes to mean that the worker is leaving. */
  leave() {
    if (!this.#hasSentDrain) this.write('{"type":"drain"}');
    this.#hasSentDrain = true;
    this.drain();
  }

  /** @param {{ call: number, fields: Record<string, string> }} beat */
  beat({ call: number, fields }) {
    const call = this.calls.get(number);
    if (!call) return;
    call.beat = Object.assign(call.beat ?? {}, fields);
    if (now() >= call.beatAt) this.sendBeat(call);
  }

  /** @param {{ call: number, ask: number } & import("./runner.js").Subject} ask */
  ask({ call: number, ask, checkpoint, more, operations }) {
    const call = this.calls.get(number);
    if (!call) return;
    if (call.disownedUntil < Infinity) return this.#executor.answer(call, ask, "{}");
    delete call.beat?.checkpoint; // The older one must not overwrite this one.
    const subject = checkpoint !== undefined
      ? `"checkpoint":${checkpoint}${more}`
      : JSON.stringify({ history: true, arguments: operations }).slice(1, -1);
    const line = `{"type":"ask","call":${number},"ask":${ask},${subject}}`;
    this.#asks.set(`${number} ${ask}`, { call, ask, line });
    this.write(line);
  }

  /**
   * @param {{ call: number, ask: number }} answer
   * @param {string} line The runner parses it, and keeps large integers exact.
   */
  answer({ call, ask }, line) {
    const asked = this.#asks.get(`${call} ${ask}`);
    this.#asks.delete(`${call} ${ask}`);
    if (asked) this.#executor.answer(asked.call, ask, line);
  }

  /**
   * Sends the beats that are due, and returns to stepd the calls that have found no slot.
   * @param {number} time
   */
  tick(time) {
    for (const call of this.calls.values()) {
      if (time >= call.beatAt) this.sendBeat(call);
      if (time < call.withdrawAt) continue;
      call.withdrawAt = Infinity;
      this.#executor.withdraw(call);
    }
  }

  /** @param {OpenCall} call */
  sendBeat(call) {
    if (!call.beat) return;
    const fields = Object.entries(call.beat).map(([name, json]) => `,"${name}":${json}`);
    this.#writeAbout(call, `{"type":"beat","call":${call.number}${fields.join("")}}`);
    call.beat = undefined;
    call.beatAt = now() + call.beatEvery;
  }
}

module.exports = { FRAGMENT, SLOT_WAIT_MS, Session, notStarted };
