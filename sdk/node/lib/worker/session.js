"use strict";
// What outlives a broken connection: a session's calls, and the messages that stepd may lack.
// It belongs to the connection's thread.

const { now } = require("./cells.js");

/**
 * @typedef {object} OpenCall A call whose result has not reached this thread.
 * @property {number} number
 * @property {number} cell
 * @property {number} ticket
 * @property {string} stepType
 * @property {boolean} isAhead
 * @property {number} receivedAt
 * @property {number} stoppedAt
 * @property {number} beatEvery
 * @property {number} beatAt When the next beat may be sent.
 * @property {Record<string, string> | undefined} beat The unsent fields, each as JSON.
 * @property {HeldLog} [held]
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
const TICKET_MAX = 2 ** 30;

class Session {
  // Tickets go on across sessions, because the main thread may still hold those of an earlier one.
  static #lastTicket = 0;
  /** @type {"open" | "draining" | "over"} One that is over only waits for its calls to end. */
  state = "open";
  received = 0;
  /** @type {Map<number, OpenCall>} */
  calls = new Map();
  /** @type {string[]} */
  #unacknowledged = [];
  #backlogLength = 0;
  #acknowledged = 0;
  #sent = 0;
  #lastResult = 0;
  /** @type {Set<number>} */
  #asks = new Set();
  #cells;
  #freeCells;
  #post;

  /**
   * @param {string} id
   * @param {import("./cells.js").Cells} cells
   * @param {(message: import("./thread.js").FromThread) => void} post
   */
  constructor(id, cells, post) {
    this.id = id;
    this.#cells = cells;
    this.#freeCells = Array.from({ length: cells.count }, (_, cell) => cell);
    this.#post = post;
  }

  /** The number of messages to stepd so far, sent or not. */
  get written() {
    return this.#acknowledged + this.#unacknowledged.length;
  }

  get owesResults() {
    return this.state !== "over" && this.#lastResult > this.#acknowledged;
  }

  /** @param {string} line */
  write(line) {
    if (this.state === "over") return;
    this.#unacknowledged.push(line);
    this.#backlogLength += line.length;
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
    for (const line of lines) this.write(line);
  }

  /** @param {number} count */
  acknowledge(count) {
    for (const line of this.#unacknowledged.splice(0, count - this.#acknowledged)) {
      this.#backlogLength -= line.length;
      this.#acknowledged += 1;
    }
  }

  /** @param {number} count What stepd has received. The rest is sent again. */
  resumeAt(count) {
    this.acknowledge(count);
    this.#sent = this.#acknowledged;
  }

  /** Takes the next unsent messages, or returns "". A long message gets a frame of its own. */
  nextFrame() {
    let frame = "";
    for (; this.#sent < this.written; this.#sent += 1) {
      const line = this.#unacknowledged[this.#sent - this.#acknowledged];
      if (frame && frame.length + line.length > FRAME_LENGTH) break;
      frame += frame ? `\n${line}` : line;
    }
    return frame;
  }

  /**
   * Returns the call if the main thread is to get it.
   * @param {any} request
   * @param {number} time
   */
  admit(request, time) {
    const cell = this.state === "open" ? this.#freeCells.pop() : undefined;
    if (cell === undefined) return void this.#notStarted(request.call);
    Session.#lastTicket = Session.#lastTicket % TICKET_MAX + 1;
    /** @type {OpenCall} */
    const call = {
      number: request.call, cell, ticket: Session.#lastTicket, stepType: request.step_type,
      isAhead: request.ahead === true, receivedAt: time, stoppedAt: Infinity,
      beatEvery: Math.min((request.heartbeat_ms || Infinity) / 4, 1000), beatAt: 0, beat: undefined,
    };
    this.#cells.offer(call);
    this.calls.set(call.number, call);
    return call;
  }

  /**
   * @param {number} number
   * @param {string} result
   */
  end(number, result) {
    const call = this.calls.get(number);
    if (call) {
      this.#freeCells.push(call.cell);
      this.#writeHeldLog(call);
    }
    this.calls.delete(number);
    this.write(result);
    this.#lastResult = this.written;
  }

  /**
   * @param {number} number
   * @param {import("../../types/steps.js").StopReason} reason
   */
  stop(number, reason) {
    const call = this.calls.get(number);
    if (!call || this.#withdraw(call) || !this.#cells.stop(call, reason)) return;
    call.stoppedAt = now();
    this.#writeHeldLog(call);
    this.#post({ type: "stop", call: number });
  }

  interrupt() {
    for (const number of this.calls.keys()) this.stop(number, "interrupted");
  }

  /** Interrupts the calls when stepd is out of reach, also those that wait for its answer. */
  cutOff() {
    this.interrupt();
    for (const ask of this.#asks) this.answer(ask, "{}");
  }

  drain() {
    if (this.state === "open") this.state = "draining";
    for (const call of this.calls.values()) this.#withdraw(call);
  }

  running() {
    return [...this.calls.values()].filter((call) => this.#cells.runs(call));
  }

  /** @param {{ call: number, fields: Record<string, string> }} beat */
  beat({ call: number, fields }) {
    const call = this.calls.get(number);
    if (!call) return;
    call.beat = Object.assign(call.beat ?? {}, fields);
    this.#beatIfDue(call, now());
  }

  /** @param {{ call: number, ask: number, checkpoint?: string }} ask */
  ask({ call, ask, checkpoint }) {
    delete this.calls.get(call)?.beat?.checkpoint; // The older one must not overwrite this one.
    this.#asks.add(ask);
    const subject = checkpoint === undefined ? '"history":true' : `"checkpoint":${checkpoint}`;
    this.write(`{"type":"ask","call":${call},"ask":${ask},${subject}}`);
  }

  /**
   * @param {number} ask
   * @param {string} line The main thread parses it, and keeps large integers exact.
   */
  answer(ask, line) {
    if (this.#asks.delete(ask)) this.#post({ type: "answer", ask, line });
  }

  /**
   * Sends the beats that are due, and returns to stepd the calls that have found no slot. A call
   * that has a slot waits for a blocked event loop, because stepd would only send it again.
   * @param {number} time
   * @param {boolean} isFull
   */
  tick(time, isFull) {
    for (const call of this.calls.values()) {
      this.#beatIfDue(call, time);
      if ((call.isAhead || isFull) && time - call.receivedAt >= SLOT_WAIT_MS) this.#withdraw(call);
    }
  }

  /**
   * @param {OpenCall} call
   * @param {number} time
   */
  #beatIfDue(call, time) {
    if (!call.beat || time < call.beatAt) return;
    const fields = Object.entries(call.beat).map(([name, json]) => `,"${name}":${json}`);
    this.write(`{"type":"beat","call":${call.number}${fields.join("")}}`);
    call.beat = undefined;
    call.beatAt = time + call.beatEvery;
  }

  /** @param {OpenCall} call */
  #withdraw(call) {
    if (!this.#cells.withdraw(call)) return false;
    this.#notStarted(call.number);
    return true;
  }

  /** @param {number} number */
  #notStarted(number) {
    this.end(number, `{"type":"result","call":${number},"outcome":"not_started"}`);
  }
}

module.exports = { Session };
