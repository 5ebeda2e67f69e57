"use strict";
// Finds concurrent handlers that get ended operations out of order (guarantee 3). Any race that a
// program writes by hand consists of such handlers, however it picks its winner.

/** @typedef {import("./waits.js").Arrival} Arrival */
/**
 * @typedef {object} Path The ended operations that code has awaited since the function was blocked.
 * @property {Arrival} last
 * @property {Path | undefined} rest
 * @property {number} length
 */

/** Once a round has compared this many entries, it counts as out of order. */
const COMPARISONS_MAX = 200_000;

/** @type {(rest: Path | undefined, last: Arrival | undefined) => Path | undefined} */
function extended(rest, last) {
  return last ? { last, rest, length: (rest?.length ?? 0) + 1 } : rest;
}

/**
 * Returns what each path has awaited since the two parted.
 * @type {(left: Path | undefined, right: Path | undefined) => [Set<Arrival>, Set<Arrival>]}
 */
function branches(left, right) {
  const [ofLeft, ofRight] = [new Set(), new Set()];
  while (left !== right) {
    if (left && left.length >= (right?.length ?? 0)) {
      ofLeft.add(left.last);
      left = left.rest;
    } else if (right) {
      ofRight.add(right.last);
      right = right.rest;
    }
  }
  return [ofLeft, ofRight];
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
  /** @type {Path | undefined} */
  #previous;
  /** @type {[earlier: Arrival, later: Arrival] | undefined} */
  #inversion;
  #hasWait = false;
  #comparisons = 0;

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
    return start === this.path ? undefined : latest(branches(start, this.path)[1]);
  }

  /** Call this before a handler that the program has written. */
  noteHandler() {
    const { path } = this;
    if (!path || path === this.#previous || this.inversion) return;
    if (this.#comparisons > COMPARISONS_MAX && this.#previous) {
      const [one, other] = [path.last, this.#previous.last];
      if (one !== other) this.#inversion ??= one.order < other.order ? [one, other] : [other, one];
      this.#hasWait ||= one.mayWait;
      return;
    }
    const [before, now] = branches(this.#previous, path);
    this.#comparisons += before.size + now.size;
    const [first, own] = [latest(before, now), latest(now, before)];
    if (own || !first) this.#previous = path;
    if (!first || now.size === 0) return;
    // The other handler may have awaited everything that this one has.
    const second = own ?? [...now].reduce((one, other) => (one.order < other.order ? one : other));
    if (second.order < first.order) this.#inversion = [second, first];
    this.#hasWait ||= first.mayWait || second.mayWait;
  }
}

module.exports = { Round, extended, latest };
