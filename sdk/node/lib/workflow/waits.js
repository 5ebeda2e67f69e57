"use strict";
// Keeps track of the events that one run of a function has been given (rule E12).

const { hasHandler } = require("./awaiting.js");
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
  /** @type {number[] | undefined} */
  #unreadAtEnd;
  #warnOnce;

  /** @param {(subject: unknown, message: string) => void} warnOnce */
  constructor(warnOnce) {
    this.#warnOnce = warnOnce;
  }

  /** Returns the numbers of the waits whose events the function has been given, but not read. */
  unread() {
    this.#withEvents = this.#withEvents.filter(isUnread);
    return this.#unreadAtEnd ?? this.#withEvents.map(({ number }) => number);
  }

  /** The function has ended, so what its other tasks read from now on does not count. */
  freeze() {
    this.#unreadAtEnd = this.unread();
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

  /** @param {Operation} wait It is new. This warns if a wait that was never used has its event. */
  reportStale({ name, eventKey }) {
    const holder = this.#withEvents.find((older) => older.eventKey === eventKey && isUnread(older)
      && !hasHandler(older.promise) && older.openRaces === undefined);
    if (!holder) return;
    this.#warnOnce(eventKey, `${name} waits for the event "${eventKey}", but ${holder.name} holds `
      + "one that is unread: await the older wait");
  }
}

module.exports = { Waits };
