"use strict";
// Keeps track of the events that one run of a function has been given (rule E12).

const { isRead, whenRead } = require("./reading.js");

/** @typedef {import("./operations.js").Operation} Operation */

/** @param {Operation} wait */
function isUnread({ over, promise }) {
  return !over && !isRead(promise);
}

class Waits {
  /** @type {number[]} The function has read these operations, and then discarded them. */
  readLosers = [];
  /** @type {Operation[]} These waits have events that the function may not have read. */
  #withEvents = [];
  #warnOnce;

  /** @param {(subject: unknown, message: string) => void} warnOnce */
  constructor(warnOnce) {
    this.#warnOnce = warnOnce;
  }

  /** Returns the numbers of the waits whose events the function has been given, but not read. */
  unread() {
    this.#withEvents = this.#withEvents.filter(isUnread);
    return this.#withEvents.map(({ number }) => number);
  }

  /** @param {Operation} wait It has just ended with an event. */
  noteEvent(wait) {
    this.#withEvents.push(wait);
  }

  /**
   * @param {Operation} loser It has succeeded. Its event returns, unless that has been read.
   * @param {boolean} isReplaying
   */
  noteLoser(loser, isReplaying) {
    if (isRead(loser.promise)) {
      if (!isReplaying) this.readLosers.push(loser.number);
    } else if (!loser.isTimer) {
      whenRead(loser.promise, () => this.#warnOnce(loser, `the function reads ${loser.name} after `
        + "it lost flow.first, so another wait can get any event that it took: use only the "
        + "result of flow.first"));
    }
  }

  /**
   * Warns if an older wait has taken the event of a new one, or will take it.
   * @param {Operation} wait
   * @param {Iterable<Operation>} open
   */
  reportStale({ name, eventKey, startedAfter }, open) {
    /** @type {(older: Operation, rest: string) => void} */
    const warn = (older, rest) => this.#warnOnce(eventKey,
      `${name} waits for the event "${eventKey}", but ${older.name} ${rest}`);
    const remedy = "use flow.first, which ends the waits that lose";
    const holder = this.#withEvents.find((older) => older.eventKey === eventKey && isUnread(older));
    if (holder) warn(holder, `holds one that is unread: ${remedy}, or await the older wait`);
    for (const older of open) {
      if (older.startedAfter === startedAfter) break;
      if (older.eventKey !== eventKey || older.over) continue;
      warn(older, `is still open and gets it first: ${remedy}, instead of Promise.race`);
    }
  }
}

module.exports = { Waits };
