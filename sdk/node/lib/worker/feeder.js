"use strict";
// Feeds one runner from another thread or process: it assigns cells, sends calls in batches, and
// notices when the runner's event loop is blocked.

const { CELLS, now } = require("./cells.js");
const { SLOT_WAIT_MS } = require("./session.js");

/** @typedef {import("./session.js").OpenCall} OpenCall */

const PROBE_MS = 200;
const BLOCKED_MS = 1000;
// A longer gap between ticks means that the observer has stalled, and may have missed the answer.
const TICK_MS_MAX = 100;
// A busy runner receives and parses a call at least this fast, which does not count as silence.
const LENGTH_PER_MS = 4000;
const NUMBER_AT = '{"type":"result","call":'.length;

class Feeder {
  /** @type {Map<number, OpenCall>} */
  calls = new Map();
  /** @type {import("./link.js").Slots} The number of calls of each kind. */
  load = { slots: 0, turn_slots: 0 };
  /** For how long the event loop has not answered a probe. */
  silentMs = 0;
  #probeAt = 0;
  #tickedAt = now();
  #parsedAt = 0;
  /** @type {number[]} The last ticket of each cell that has been used. */
  #tickets = [];
  /** @type {number[]} */
  #freeCells = [];
  /** @type {string[]} */
  #lines = [];
  /** @type {number[]} */
  #places = [];
  #post;

  /** @param {(message: import("./runner.js").ToRunner) => void} post */
  constructor(post) {
    this.#post = post;
  }

  get isBlocked() {
    return this.silentMs >= BLOCKED_MS;
  }

  get hasFreeCell() {
    return this.calls.size < CELLS;
  }

  /**
   * @param {OpenCall} call
   * @param {string} line
   * @param {number} slots The runner's slots for this kind of call.
   */
  add(call, line, slots) {
    if (!this.hasFreeCell) throw new Error("a call is given only to a runner with a free cell");
    call.cell = this.#freeCells.pop() ?? this.#tickets.push(0) - 1;
    call.ticket = ++this.#tickets[call.cell];
    if (++this.load[call.kind] > slots) call.withdrawAt = call.receivedAt + SLOT_WAIT_MS;
    this.calls.set(call.number, call);
    this.#parsedAt = Math.max(this.#parsedAt, call.receivedAt + line.length / LENGTH_PER_MS);
    this.#lines.push(line);
    this.#places.push(call.cell, call.ticket);
  }

  flush() {
    if (this.#lines.length === 0) return;
    this.#post({ type: "calls", lines: this.#lines.splice(0), places: this.#places.splice(0) });
  }

  /**
   * Removes and returns the call of a result, without parsing its output.
   * @param {string} result
   */
  remove(result) {
    const call = this.calls.get(parseInt(result.slice(NUMBER_AT, NUMBER_AT + 16), 10));
    if (!call) return undefined;
    this.calls.delete(call.number);
    this.load[call.kind] -= 1;
    this.#freeCells.push(call.cell);
    return call;
  }

  /**
   * Returns true at the moment when the event loop begins to count as blocked.
   * @param {number} time
   */
  tick(time) {
    const wasBlocked = this.isBlocked;
    if (this.#probeAt === Infinity) {
      if (time >= this.#parsedAt) this.silentMs += Math.min(time - this.#tickedAt, TICK_MS_MAX);
    } else if (time >= this.#probeAt) {
      this.#probeAt = Infinity;
      this.#post({ type: "probe" });
    }
    this.#tickedAt = time;
    return this.isBlocked && !wasBlocked;
  }

  /** The event loop has answered the probe. */
  pulse() {
    this.silentMs = 0;
    this.#probeAt = now() + PROBE_MS;
  }
}

module.exports = { Feeder };
