"use strict";
// Finds results that handlers have got while other code was busy (guarantee 3). They may have
// stored those results anywhere, so this tracks who has got a result, and not where it went.

const { latest } = require("./order.js");

/** @typedef {import("./waits.js").Arrival} Arrival */
/** @typedef {import("./rejections.js").Trace} Trace */
/**
 * @typedef {object} Holder One call of a handler that the program has written.
 * @property {Arrival | undefined} time This result had arrived last when it ran.
 * @property {Arrival | undefined} result The latest result that it has got or passed on.
 * @property {boolean} isOpen No handler has continued it or has awaited its outcome.
 * @property {boolean} hasEnded It has added no further handler.
 * @property {boolean} hasSettled It has settled a promise other than that of its handler.
 * @property {Holder | undefined} maker This one has added the handler.
 * @property {Holder[]} joined It has awaited the outcomes of these.
 * @property {number} since So many results had arrived when it began to await them.
 * @property {Trace | undefined} source During its round, this is the promise that it has handled,
 *   or the one that it has settled for a combinator.
 * @property {Holder | undefined} origin During its round, it acts for this one of an earlier round.
 */

/** Further holders of one result merge into one that never closes, which keeps searches short. */
const SKIPS_MAX = 4;

/**
 * Returns the latest open holder, except `own` and those of the result `but`. It drops closed ones.
 * @type {(stack: Holder[], own: Holder | undefined, but?: Arrival) => Holder | undefined}
 */
function latestOpen(stack, own, but) {
  for (let index = stack.length - 1, skipped = 0; index >= 0; index--) {
    const holder = stack[index];
    if (!holder.isOpen) {
      stack.splice(index, 1);
    } else if (holder !== own) {
      if (!but || holder.result !== but) return holder;
      if (++skipped <= SKIPS_MAX) continue;
      stack.splice(index, stack[index + 1].result === but ? 2 : 1, { ...holder });
    }
  }
  return undefined;
}

/**
 * Adds the code that has led to `last`, without what other code did before it was awaited.
 * @type {(found: Set<Holder>, last: Holder) => void}
 */
function addHistory(found, last) {
  const pending = [{ holder: last, since: 0 }];
  for (let next = pending.pop(); next; next = pending.pop()) {
    const { holder, since } = next;
    if (found.has(holder) || (holder.time?.order ?? 0) < since) continue;
    found.add(holder);
    const later = Math.max(since, holder.since);
    for (const each of holder.joined) pending.push({ holder: each, since: later });
    if (holder.maker) pending.push({ holder: holder.maker, since });
  }
}

/** The holders of one run of a function. */
class Background {
  /** @type {Holder | undefined} */
  running;
  /** @type {[earlier: Arrival, later: Arrival][]} The order of each pair may have been lost. */
  rivals = [];
  /** @type {Arrival[]} */
  arrivals = [];
  /** @type {Holder[]} */
  #ofRound = [];
  /** @type {Holder[]} In this round, these may have returned a promise from an async function. */
  #returned = [];
  /** @type {Arrival[]} In this round, the program has turned to these earlier results. */
  #late = [];
  /** @type {Holder[]} */
  #holders = [];
  /** @type {Holder[]} */
  #withEvents = [];
  /** @type {[Holder, Arrival][]} */
  #withWaits = [];
  /** @type {Holder | undefined} */
  #lastOfMain;
  /** @type {Holder[]} */
  #endedWithTimers = [];
  /** @type {Holder[]} These have ended while nothing awaited them. */
  #detached = [];
  /** @type {Holder[]} */
  #detachedWithWaits = [];
  /** @type {Arrival | undefined} The latest result of those, even if one has been awaited since. */
  #latestDetached;
  /** @type {Arrival | undefined} The latest wait or sub-workflow that a handler has got. */
  latestWait;

  /** @param {Arrival | undefined} result A detached handler has already got it. */
  constructor(result) {
    if (!result) return;
    this.#detached.push({ time: result, result, isOpen: true, hasEnded: true, hasSettled: true,
      maker: undefined, joined: [], since: 0, origin: undefined, source: undefined });
  }

  /** @type {(handler: Trace | undefined, time: Arrival | undefined) => void} It is about to run. */
  enter(handler, time) {
    const source = handler?.parent;
    const result = source?.cause;
    if (this.running?.hasSettled === false) this.#returned.push(this.running);
    this.running = undefined;
    if (!handler || handler.isBuiltIn) {
      if (source) source.isCollected = true;
      if (source?.settler) source.settler.source = source;
      return;
    }
    // A promise that was resolved with a thenable runs a second job, which calls `then`.
    // The hooks do not say which handler has resolved it.
    const resolver = source || handler.round.arrival === time ? undefined : this.#takeReturned();
    let origin = resolver ?? handler.maker;
    const [maker, since] = [origin, handler.round.arrival?.order ?? 0];
    if (origin && origin.time === time) {
      origin.isOpen = false;
      ({ origin } = origin);
    }
    this.running = { time, result: result ?? resolver?.result, isOpen: true, hasEnded: true,
      hasSettled: false, maker, joined: [], since, origin, source };
    handler.maker = this.running; // If the handler returns a promise, the second job continues it.
    this.#ofRound.push(this.running);
    if (source) this.#join(source);
    if (this.#endedWithTimers.length > 0) this.#compare(this.#endedWithTimers, this.#withEvents);
    if (!result) return;
    if (result !== time) this.#checkLate(result);
    result.isHandled = true;
    if (!result.mayWait) return;
    this.latestWait = latest([this.latestWait, result]);
    this.#withWaits.push([this.running, result]);
  }

  #takeReturned() {
    while (this.#returned.at(-1)?.isOpen === false) this.#returned.pop();
    return this.#returned.pop();
  }

  endRound() {
    this.running = undefined;
    for (const holder of this.#ofRound) {
      if (holder.origin) holder.origin.isOpen = false;
      holder.origin = undefined;
      if (holder.result && holder.isOpen && !holder.hasEnded) holder.result.isAwaited = true;
    }
    for (const holder of this.#ofRound) {
      if (holder.isOpen) this.#add(holder);
      holder.source = undefined;
    }
    this.#ofRound = [];
    this.#returned = [];
    for (const each of this.#late.splice(0)) this.#compareWithDetached(each);
    if (this.#detachedWithWaits.length > 0) this.#compare(this.#detachedWithWaits, this.#detached);
  }

  /** Call this from the handler that gets the function's own outcome. */
  closeMain() {
    this.#lastOfMain = this.running;
    if (this.running) this.running.isOpen = false;
  }

  endFunction() {
    for (const each of this.arrivals) {
      if (!each.isHandled) this.#checkLate(each);
    }
    this.#compareBackgroundWaits();
  }

  /** Finds two waits that the main code has not awaited, and whose handlers were concurrent. */
  #compareBackgroundWaits() {
    /** @type {Set<Holder>} */
    const ordered = new Set();
    if (this.#lastOfMain) addHistory(ordered, this.#lastOfMain);
    const isOrdered = (/** @type {[Holder, Arrival]} */ [holder]) => ordered.has(holder);
    const ofMain = new Set(this.#withWaits.filter(isOrdered).map(([, wait]) => wait));
    const others = this.#withWaits.filter(([, wait]) => !ofMain.has(wait));
    const [holder, wait] = others.at(-1) ?? [];
    if (!holder || !wait) return;
    addHistory(ordered, holder);
    const rival = others.find((each) => !isOrdered(each) && each[1] !== wait);
    if (rival) this.#report(rival[1], wait);
  }

  /** @param {Trace} promise Closes the holders whose results it has. */
  #join(promise) {
    const pending = [promise];
    for (const each of pending) {
      const { settler, cause, parts } = each;
      if (settler) {
        settler.isOpen = false;
        this.running?.joined.push(settler);
      }
      if (settler?.origin && settler.origin !== this.running?.origin) settler.origin.isOpen = false;
      if (cause && cause !== promise.cause) cause.isHandled = true;
      for (const part of parts?.splice(0) ?? []) pending.push(part);
    }
  }

  /** @param {Holder} holder */
  #add(holder) {
    const { result, hasEnded } = holder;
    this.#holders.push(holder);
    if (!result) return;
    if (result.wait === "wait.event") this.#withEvents.push(holder);
    else if (result.wait && hasEnded) this.#endedWithTimers.push(holder);
    if (!hasEnded || result.isAwaited || holder.source?.isCollected) return;
    this.#detached.push(holder);
    this.#latestDetached = latest([this.#latestDetached, result]);
    if (result.wait) this.#detachedWithWaits.push(holder);
    result.isHandled = false; // The holder may only have passed it on.
  }

  /** @param {Arrival} result The program was not waiting for it when it arrived. */
  #checkLate(result) {
    if (result.isInFirst) {
      const stored = this.#resultIn(this.#detachedWithWaits);
      if (stored && result.order < stored.order) this.#report(result, stored);
      return;
    }
    if (!result.isHandled && (result.mayWait || result.order < (this.latestWait?.order ?? 0))) {
      const open = latestOpen(this.#holders, this.running?.origin);
      const later = latest([open?.time, this.#latestDetached]);
      if (later && result.order < later.order) this.#report(result, later);
    }
    result.isAwaited = false;
    this.#late.push(result);
    this.#compareWithDetached(result);
  }

  /** @param {Arrival} result */
  #compareWithDetached(result) {
    const other = this.#resultIn(result.wait ? this.#detached : this.#detachedWithWaits, result);
    if (other) this.#report(result, other);
  }

  /** @type {(stack: Holder[], others: Holder[]) => void} */
  #compare(stack, others) {
    const one = this.#resultIn(stack);
    const other = one && this.#resultIn(others, one);
    if (one && other) this.#report(one, other);
  }

  /** @type {(one: Arrival, other: Arrival) => void} */
  #report(one, other) {
    this.rivals.push(one.order < other.order ? [one, other] : [other, one]);
  }

  /** @type {(stack: Holder[], but?: Arrival) => Arrival | undefined} */
  #resultIn(stack, but) {
    return latestOpen(stack, this.running?.origin, but)?.result;
  }
}

module.exports = { Background };
