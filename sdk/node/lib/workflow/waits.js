"use strict";
// Keeps track of the events that one run of a function has been given (rule E12).

const { Background } = require("./background.js");
const { seesCombinators } = require("./combinators.js");
const { isRead, whenRead } = require("./reading.js");
const { beginRound, isDeadEnd, traceOf } = require("./rejections.js");

/** @typedef {import("./operations.js").Operation} Operation */
/** @typedef {import("./rejections.js").Trace} Trace */
/**
 * @typedef {object} Arrival The end of an operation. It does not keep the result in memory.
 * @property {string} name
 * @property {boolean} mayWait
 * @property {string} wait The step type of an event wait or a timer, and otherwise empty.
 * @property {number} order Where it stands among the function's results, from 1.
 * @property {boolean} hasWon A promise that it has settled has won a race.
 * @property {boolean} isHandled The program's code has got it.
 * @property {boolean} isAwaited Code that has got it has gone on to await something else.
 * @property {boolean} [isInFirst] flow.first has got it after it had arrived.
 * @property {boolean} [isOvertaken] Background code may have let a later result win over it.
 * @property {Set<Trace>} [losers] These have lost one.
 * @property {() => (loser: Arrival | undefined) => void} onWin
 */

const USE_FIRST = "may win if they race: use flow.first, which returns the earliest";

/** @param {Operation} wait */
function isUnread({ over, promise }) {
  return !over && !isRead(promise);
}

class Waits {
  /** @type {number[]} The function has read these operations, and then discarded them. */
  readLosers = [];
  /** @type {Operation[]} These waits have events that the function may not have read. */
  #withEvents = [];
  /** @type {Operation | undefined} The function is being given the event of this wait. */
  #latest;
  /** @type {[Operation, Arrival][]} The function has started no operation on these events. */
  #withoutReaction = [];
  /** @type {[Trace, Arrival][]} These operations had no handler when they ended. */
  #unattended = [];
  /** @type {import("./order.js").Round | undefined} */
  #round;
  /** @type {Background | undefined} It exists from the first wait or sub-workflow on. */
  background;
  /** @type {Arrival | undefined} A detached handler has got this result before the first wait. */
  #storedStep;
  #hasReportedBackground = false;
  /** This is the subject of all warnings about a race with a plain value. */
  #readyValue = Symbol();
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

  /** @param {Operation} operation */
  noteStart({ mayWait }) {
    if (mayWait) this.background ??= new Background(this.#storedStep);
  }

  /** @param {Operation[]} racers flow.first keeps their order. */
  noteFirst(racers) {
    for (const { promise } of racers) {
      const arrival = traceOf(promise)?.cause;
      if (arrival) arrival.isInFirst = true;
    }
  }

  /** @type {(operation: Operation, order: number) => void} Its promise is about to settle. */
  noteEnd({ name, type, isWait, mayWait, over, promise }, order) {
    /** @type {Arrival} */
    const arrival = { name, mayWait, wait: isWait && !over ? type : "", order, hasWon: false,
      isHandled: Boolean(over), isAwaited: false, onWin: () => this.#win(arrival) };
    this.#round = beginRound(arrival, this.background);
    this.background?.arrivals.push(arrival);
    const trace = traceOf(promise);
    if (trace?.handlers === 0) this.#unattended.push([trace, arrival]);
  }

  /** @param {Operation} wait It has just ended with an event. */
  noteEvent(wait) {
    this.#withEvents.push(wait);
    this.#latest = wait;
  }

  /**
   * Among settled promises, a race takes the first in its list. Recorded histories depend on that,
   * so the returned function only warns of a loser that was ready and older.
   * @param {Arrival} winner
   */
  #win(winner) {
    winner.hasWon = true;
    const { name, mayWait } = winner;
    return (/** @type {Arrival | undefined} */ loser) => {
      if (!loser && mayWait) {
        this.#warnOnce(this.#readyValue, `a race of ${name} with a value that is ready cannot tell `
          + `which operation ended earlier, so a later one ${USE_FIRST}`);
      }
      if (!loser || winner.order <= loser.order || !(mayWait || loser.mayWait)) return;
      this.#warnOnce(loser, `${name} has won a race of promises, although ${loser.name} `
        + "ended earlier: use flow.first, in which what happened first wins");
    };
  }

  /** @param {boolean} hasReacted Since the last result, it has ended or requested an operation. */
  noteBlocked(hasReacted) {
    const [wait, arrival] = [this.#latest, this.#round?.arrival];
    this.#latest = undefined;
    this.#warnOfOrder("concurrent code", this.#round?.inversion);
    if (this.background) {
      this.background.endRound();
      this.#reportBackground();
    } else if (!hasReacted && isDeadEnd()) {
      this.#storedStep = arrival;
    }
    if (!wait || !arrival || hasReacted) return;
    this.#withoutReaction.push([wait, arrival]);
    if (seesCombinators()) return;
    this.#warnOnce(wait, `Promise.resolve is frozen, so the event of ${wait.name} `
      + "is used up even if it loses Promise.race: use flow.first");
  }

  /** Call this after a replay, because another job or an older SDK may have made the history. */
  allowWarnings() {
    this.#hasReportedBackground = false;
    this.#readyValue = Symbol();
  }

  #reportBackground() {
    for (const pair of this.background?.rivals.splice(0) ?? []) {
      if (pair[0].isOvertaken) continue;
      if (!this.#hasReportedBackground) this.#warnOfOrder("background code", pair);
      pair[0].isOvertaken = this.#hasReportedBackground = true;
    }
  }

  /** @type {(code: string, pair: [earlier: Arrival, later: Arrival] | undefined) => void} */
  #warnOfOrder(code, pair) {
    if (!pair) return;
    const [earlier, later] = pair;
    this.#warnOnce(earlier, `${earlier.name} ended before ${later.name}, but ${code} does not keep `
      + `that order, so the later one ${USE_FIRST}`);
  }

  /** Call this at the function's end, because it may await a loser until then. */
  reportLosers() {
    let ignored;
    for (const [{ handlers }, arrival] of this.#unattended.splice(0)) {
      if (handlers === 0) this.background?.arrivals.push(arrival); // It may precede all waits.
      if (handlers === 0 && arrival.mayWait) ignored ??= arrival;
      if (handlers === 0 || !ignored) continue;
      this.#warnOfOrder("code that never awaits it", [ignored, arrival]);
    }
    this.background?.endFunction();
    this.#reportBackground();
    const later = this.background?.latestWait;
    if (ignored && later && ignored.order < later.order) {
      this.#warnOfOrder("code that never awaits it", [ignored, later]);
    }
    for (const [wait, { hasWon, losers }] of this.#withoutReaction.splice(0)) {
      if (wait.over || isUnread(wait) || hasWon || !losers) continue;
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
