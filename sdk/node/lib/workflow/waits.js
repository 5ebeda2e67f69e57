"use strict";
// Keeps track of the events that one run of a function has been given (rule E12).

const { seesCombinators } = require("./combinators.js");
const { isRead, whenRead } = require("./reading.js");
const { setCause } = require("./rejections.js");

/** @typedef {import("./operations.js").Operation} Operation */
/** @typedef {import("./rejections.js").Trace} Trace */
/**
 * @typedef {object} Arrival The end of a wait, by an event or by time.
 * @property {Operation} wait
 * @property {boolean} hasWon A promise that it has settled has won a race.
 * @property {Set<Trace>} losers These have lost one.
 * @property {() => (loser: Arrival) => void} onWin
 */

/** @param {Operation} wait */
function isUnread({ over, promise }) {
  return !over && !isRead(promise);
}

class Waits {
  /** @type {number[]} The function has read these operations, and then discarded them. */
  readLosers = [];
  /** @type {Operation[]} These waits have events that the function may not have read. */
  #withEvents = [];
  /** @type {Arrival | undefined} The function is being given this event. */
  #latest;
  /** @type {Arrival[]} The function has started no operation when it was given these events. */
  #withoutReaction = [];
  /** This counts how often the function has run until it was blocked. */
  #round = 0;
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

  /** @param {Operation} wait It has succeeded, and its promise is about to be resolved. */
  noteEnd(wait) {
    /** @type {Arrival} */
    const arrival = { wait, hasWon: false, losers: new Set(), onWin: () => this.#win(arrival) };
    setCause(arrival);
    if (wait.isTimer) return;
    this.#withEvents.push(wait);
    this.#latest = arrival;
  }

  /**
   * Among settled promises, a race takes the first in its list. Recorded histories depend on that,
   * so the returned function only warns of a loser that was ready and older.
   * @param {Arrival} winner
   */
  #win(winner) {
    winner.hasWon = true;
    const [{ name, order }, round] = [winner.wait, this.#round];
    return (/** @type {Arrival} */ loser) => {
      if (round !== this.#round || order <= loser.wait.order) return;
      this.#warnOnce(loser, `${name} has won a race of promises, although ${loser.wait.name} `
        + "ended earlier: use flow.first, in which what happened first wins");
    };
  }

  /** @param {boolean} hasReacted Since the last result, it has ended or requested an operation. */
  noteBlocked(hasReacted) {
    const arrival = this.#latest;
    this.#latest = undefined;
    this.#round += 1;
    setCause(undefined);
    if (!arrival || hasReacted) return;
    this.#withoutReaction.push(arrival);
    if (seesCombinators()) return;
    this.#warnOnce(arrival.wait, `Promise.resolve is frozen, so the event of ${arrival.wait.name} `
      + "is used up even if it loses Promise.race: use flow.first");
  }

  /** Call this at the function's end, because it may await a loser until then. */
  reportLosers() {
    for (const { wait, hasWon, losers } of this.#withoutReaction.splice(0)) {
      if (wait.over || isUnread(wait) || hasWon || losers.size === 0) continue;
      if ([...losers].some(({ handlers, losses }) => handlers !== losses)) continue;
      this.#warnOnce(wait, `a callback or helper function has used up the event of ${wait.name} `
        + "although it lost a race of promises: use flow.first, which ends the waits that lose");
    }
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
