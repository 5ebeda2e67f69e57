"use strict";
// A wait for events is lost if it has only been in races that are over, and its event is unread.
// It gives way to another wait that shares a key with it, and starts again if the code wants it.

const {
  chainOf, hasAwait, hasHandler, isPending, replace, whenHandled,
} = require("./awaiting.js");
const { hasReached, isRead, watchReading } = require("./reading.js");

/** @typedef {import("./operations.js").Operation} Operation */

/** @param {Operation} wait */
function isOpen({ state, over }) {
  return !over && (state === "queued" || state === "open");
}

/** @param {Operation} wait It is open, or has an event that can still go to another wait. */
function isLive(wait) {
  if (wait.state !== "succeeded") return isOpen(wait);
  return !wait.over && !wait.isTimer && !isRead(wait.promise);
}

/** @param {Operation} wait Whether an await or a handler is waiting for its result. */
function isAwaited({ promise, openRaces }) {
  const chain = chainOf(promise, (each) => isPending(each) || hasReached(promise, each));
  return Boolean(openRaces)
    || chain.some((each) => hasAwait(each) || (each !== promise && !hasHandler(each)));
}

/** @param {Operation} wait It is live. */
function isLost(wait) {
  return (wait.openRaces === 0 || hasHandler(wait.promise)) && !isAwaited(wait);
}

class LostWaits {
  /** @type {Set<Operation>} These stand in for discarded waits, and have not been requested. */
  successors = new Set();
  #count = 0;
  /** @type {Map<string, Set<Operation>>} */
  #byKey = new Map();
  /** @type {Set<Set<Operation>>} The waits of the keys that may have several live ones. */
  #rivals = new Set();
  #enqueue;

  /** @param {(wait: Operation) => void} enqueue */
  constructor(enqueue) {
    this.#enqueue = enqueue;
  }

  /** @param {Operation} wait */
  add(wait) {
    for (const key of wait.keys ?? []) {
      const waits = this.#byKey.get(key) ?? new Set();
      this.#byKey.set(key, waits.add(wait));
      if (waits.size > 1) this.#rivals.add(waits);
    }
  }

  /** Returns the lost waits that stand in the way of one that the code awaits. */
  find() {
    /** @type {Set<Operation>} */
    const lost = new Set();
    for (const waits of this.#rivals) {
      for (const wait of waits) if (!isLive(wait)) waits.delete(wait);
      if (waits.size < 2) this.#rivals.delete(waits);
      else if (waits.values().some((wait) => isOpen(wait) && isAwaited(wait))) {
        for (const wait of waits) if (isLost(wait)) lost.add(wait);
      }
    }
    return lost;
  }

  /** @param {Operation} wait It is lost. Its promise passes to a wait that does not start yet. */
  giveSuccessor(wait) {
    const next = wait.repeatAs(`${wait.type} again#${++this.#count}`);
    if (wait.state === "succeeded") {
      watchReading(next.promise);
      replace(wait.promise, next.promise);
    } else {
      Object.assign(next, { promise: wait.promise, resolve: wait.resolve, reject: wait.reject });
    }
    this.successors.add(next);
    for (const each of chainOf(next.promise, isPending)) whenHandled(each, () => this.renew(next));
  }

  /** @param {Operation} wait The code wants its result, so it starts if it is a successor. */
  renew(wait) {
    if (this.successors.delete(wait)) this.#enqueue(wait);
  }
}

module.exports = { LostWaits, isAwaited };
