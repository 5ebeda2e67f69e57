"use strict";
// Finds concurrent handlers that get ended operations out of order (guarantee 3). Any race that a
// program writes by hand consists of such handlers, however it picks its winner.

/** @typedef {import("./waits.js").Arrival} Arrival */
/**
 * @typedef {object} Path The ended operations that code has awaited since the function was blocked.
 * @property {Arrival} last
 * @property {Path | undefined} rest
 * @property {number} length
 * @property {boolean} hasWait
 * @property {Path | undefined} jump This skew-binary jump pointer makes searches logarithmic.
 * @property {Arrival | undefined} peak The latest operation that `jump` skips.
 */

/** A round that compares more entries than these two allow counts as out of order. */
const COMPARISONS_PER_ROUND = 200_000;
const COMPARISONS_PER_HANDLER = 32;

/** @param {Path | undefined} path */
function lengthOf(path) {
  return path?.length ?? 0;
}

/** @type {(rest: Path | undefined, last: Arrival | undefined) => Path | undefined} */
function extended(rest, last) {
  if (!last) return rest;
  const [length, far] = [lengthOf(rest) + 1, rest?.jump];
  const hasWait = last.mayWait || Boolean(rest?.hasWait);
  return rest && far && rest.length - far.length === far.length - lengthOf(far.jump)
    ? { last, rest, length, hasWait, jump: far.jump, peak: latest([last, rest.peak, far.peak]) }
    : { last, rest, length, hasWait, jump: rest, peak: last };
}

/**
 * Returns the longest path with which both begin.
 * @type {(left: Path | undefined, right: Path | undefined) => Path | undefined}
 */
function forkOf(left, right) {
  while (left && right && left !== right) {
    if (left.length < right.length) [left, right] = [right, left];
    if (left.length > right.length) {
      left = lengthOf(left.jump) < right.length ? left.rest : left.jump;
    } else {
      [left, right] = left.jump === right.jump ? [left.rest, right.rest] : [left.jump, right.jump];
    }
  }
  return left && right;
}

/** @type {(fork: Path | undefined, path: Path | undefined) => Set<Arrival>} */
function awaitedSince(fork, path) {
  const arrivals = new Set();
  for (; path && path !== fork; path = path.rest) arrivals.add(path.last);
  return arrivals;
}

/**
 * @param {Iterable<Arrival | undefined>} arrivals
 * @param {Set<Arrival>} [except]
 */
function latest(arrivals, except) {
  let found;
  for (const each of arrivals) {
    if (each && each.order > (found?.order ?? 0) && !except?.has(each)) found = each;
  }
  return found;
}

/** The function runs for one round after each result, until it is blocked again. */
class Round {
  /** @type {Path | undefined} This path has led to the code that is running. */
  path;
  /** The program has written the last handler that has run. */
  endsInProgram = false;
  /** @type {Path | undefined} */
  #previous;
  /** @type {[earlier: Arrival, later: Arrival] | undefined} */
  #inversion;
  #hasWait = false;
  #budget = COMPARISONS_PER_ROUND;

  /** @param {Arrival} [arrival] This result has started the round. */
  constructor(arrival) {
    this.arrival = arrival;
  }

  /** Returns two operations that were handled out of order, unless only steps were involved. */
  get inversion() {
    return this.#hasWait ? this.#inversion : undefined;
  }

  /** @param {Path | undefined} start Returns the latest operation that was awaited after it. */
  latestSince(start) {
    const fork = forkOf(start, this.path);
    let found;
    for (let { path } = this; path && path !== fork;) {
      const mayJump = lengthOf(path.jump) >= lengthOf(fork);
      found = latest([found, mayJump ? path.peak : path.last]);
      path = mayJump ? path.jump : path.rest;
    }
    return found;
  }

  /** Call this before a handler that the program has written. */
  noteHandler() {
    const { path } = this;
    if (!path || path === this.#previous || this.inversion) return;
    if (this.#budget < 0 && this.#previous) {
      this.#hasWait ||= path.hasWait || this.#previous.hasWait;
      return;
    }
    const fork = forkOf(this.#previous, path);
    if (fork === this.#previous) this.#previous = path;
    if (path === this.#previous || path === fork) return; // One continues the other.
    const [before, now] = [awaitedSince(fork, this.#previous), awaitedSince(fork, path)];
    const comparisons = lengthOf(this.#previous) + path.length - 2 * lengthOf(fork);
    this.#budget += COMPARISONS_PER_HANDLER - comparisons;
    if (this.#budget < 0) {
      const all = [...before, ...now].sort((one, other) => one.order - other.order);
      this.#inversion ??= [all[0], all[all.length - 1]];
    }
    const [first, own] = [latest(before, now), latest(now, before)];
    if (own || !first) this.#previous = path;
    if (!first) return;
    // The other handler may have awaited everything that this one has.
    const second = own ?? [...now].reduce((one, other) => (one.order < other.order ? one : other));
    if (second.order < first.order) this.#inversion = [second, first];
    this.#hasWait ||= first.mayWait || second.mayWait;
  }
}

module.exports = { Round, extended, latest };
