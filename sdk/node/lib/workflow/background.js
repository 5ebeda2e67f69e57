"use strict";
// Finds results that handlers have got while other code was busy (guarantee 3). They may have
// stored those results anywhere, so this tracks who has got a result, and not where it went.

/** @typedef {import("./waits.js").Arrival} Arrival */
/** @typedef {import("./rejections.js").Trace} Trace */
/**
 * @typedef {object} Holder One call of a handler that the program has written.
 * @property {Arrival | undefined} time This result had arrived last when it ran.
 * @property {Arrival | undefined} result The latest result that it has got or passed on.
 * @property {boolean} isOpen No handler has continued it or has awaited its outcome.
 * @property {boolean} hasEnded It has added no further handler.
 * @property {Trace | undefined} source During its round, this is the promise that it has handled,
 *   or the one that it has settled for a combinator.
 * @property {Holder | undefined} origin During its round, it acts for this one of an earlier round.
 */

/**
 * Returns the latest holder that is open and that `accepts` takes, and drops closed ones.
 * @type {(stack: Holder[], accepts: (holder: Holder) => boolean) => Holder | undefined}
 */
function latestOpen(stack, accepts) {
  for (let index = stack.length - 1; index >= 0; index--) {
    if (!stack[index].isOpen) stack.splice(index, 1);
    else if (accepts(stack[index])) return stack[index];
  }
  return undefined;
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
  /** @type {Holder[]} */
  #holders = [];
  /** @type {Holder[]} */
  #withEvents = [];
  /** @type {Holder[]} */
  #endedWithTimers = [];
  /** @type {Holder[]} These have ended while nothing awaited them. */
  #detached = [];
  /** @type {Holder[]} */
  #detachedWithWaits = [];
  #latestWait = 0;

  /** @type {(handler: Trace | undefined, time: Arrival | undefined) => void} It is about to run. */
  enter(handler, time) {
    const source = handler?.parent;
    const result = source?.cause;
    this.running = undefined;
    if (!handler || handler.isBuiltIn) {
      if (source) source.isCollected = true;
      if (source?.settler) source.settler.source = source;
      return;
    }
    // A promise that was resolved with a thenable runs a second job, which calls `then`.
    let origin = handler.isSettled ? handler.settler : handler.maker;
    if (origin && origin.time === time) {
      origin.isOpen = false;
      ({ origin } = origin);
    }
    this.running = { time, result, isOpen: true, hasEnded: true, origin, source };
    this.#ofRound.push(this.running);
    if (source) this.#join(source);
    if (this.#endedWithTimers.length > 0) this.#compare(this.#endedWithTimers, this.#withEvents);
    if (!result) return;
    if (result !== time) this.#checkLate(result);
    result.isHandled = true;
    if (result.mayWait) this.#latestWait = Math.max(this.#latestWait, result.order);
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
    if (this.#detachedWithWaits.length > 0) this.#compare(this.#detachedWithWaits, this.#detached);
  }

  /** Call this from the handler that gets the function's own outcome. */
  closeMain() {
    if (this.running) this.running.isOpen = false;
  }

  endFunction() {
    for (const each of this.arrivals) {
      if (!each.isHandled) this.#checkLate(each);
    }
  }

  /** @param {Trace} promise Closes the holders whose results it has. */
  #join(promise) {
    const pending = [promise];
    for (const each of pending) {
      const { settler, cause, parts } = each;
      if (settler) settler.isOpen = false;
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
    if (!result.wait) return;
    this.#detachedWithWaits.push(holder);
    result.isHandled = false; // The holder may only have passed it on.
  }

  /** @param {Arrival} result The program was not waiting for it when it arrived. */
  #checkLate(result) {
    if (result.isInFirst) return;
    if (!result.isHandled && (result.mayWait || result.order < this.#latestWait)) {
      const later = latestOpen(this.#holders, (each) => each !== this.running?.origin)?.time;
      if (later && result.order < later.order) this.#report(result, later);
    }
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
    const own = this.running?.origin;
    return latestOpen(stack, (each) => each !== own && each.result !== but)?.result;
  }
}

module.exports = { Background };
