"use strict";
// The memory that a worker's two threads share, so that neither waits for the other's event loop.
//
// Each call has a cell. While the call waits, the cell holds its ticket, a positive number. The
// main thread begins the call or the connection's thread withdraws it, whichever replaces the
// ticket first:
//
//     ticket --begin--> RUNNING --stop--> a reason --end--> IDLE
//     ticket --withdraw--> IDLE           RUNNING --end--> IDLE

/** @typedef {{ cell: number, ticket: number }} Place */

const IDLE = 0;
const RUNNING = -1;
const STOPPED = -2;
/** @type {import("../../types/steps.js").StopReason[]} */
const REASONS = ["cancel", "timed_out", "silent", "abandon", "turned_back", "shutdown",
  "interrupted"];
const CLOCK_OFFSET = -performance.now() + Number(process.hrtime.bigint()) / 1e6;

/** Milliseconds on a steady clock that is the same in both threads. */
function now() {
  return performance.now() + CLOCK_OFFSET;
}

class Cells {
  #lease;
  #cells;

  /** @param {number} count */
  static allocate(count) {
    return new SharedArrayBuffer(8 + 4 * count);
  }

  /** @param {SharedArrayBuffer} memory */
  constructor(memory) {
    this.#lease = new BigInt64Array(memory, 0, 1);
    this.#cells = new Int32Array(memory, 8);
    this.count = this.#cells.length;
  }

  /** The time until which the lease lets calls start. */
  get startsUntil() {
    return Number(Atomics.load(this.#lease, 0));
  }

  set startsUntil(time) {
    Atomics.store(this.#lease, 0, BigInt(Math.floor(time)));
  }

  /** @param {Place} place */
  offer({ cell, ticket }) {
    Atomics.store(this.#cells, cell, ticket);
  }

  /** @param {Place} place */
  waits({ cell, ticket }) {
    return Atomics.load(this.#cells, cell) === ticket;
  }

  /** @param {Place} place */
  begin({ cell, ticket }) {
    return Atomics.compareExchange(this.#cells, cell, ticket, RUNNING) === ticket;
  }

  /** @param {Place} place */
  withdraw({ cell, ticket }) {
    return Atomics.compareExchange(this.#cells, cell, ticket, IDLE) === ticket;
  }

  /**
   * Returns false unless the call runs and was not stopped before. An unknown reason is "cancel".
   * @param {Place} place
   * @param {(typeof REASONS)[number]} reason
   */
  stop({ cell }, reason) {
    const stopped = STOPPED - Math.max(REASONS.indexOf(reason), 0);
    return Atomics.compareExchange(this.#cells, cell, RUNNING, stopped) === RUNNING;
  }

  /** @param {Place} place */
  stopReason({ cell }) {
    const state = Atomics.load(this.#cells, cell);
    return state <= STOPPED ? REASONS[STOPPED - state] : undefined;
  }

  /** @param {Place} place */
  runs({ cell }) {
    return Atomics.load(this.#cells, cell) < IDLE;
  }

  /** @param {Place} place */
  end({ cell }) {
    Atomics.store(this.#cells, cell, IDLE);
  }
}

module.exports = { Cells, now };
