"use strict";
// Observes Promise.race and the other combinators while turns run. ECMAScript has each of them make
// its promise, read `Promise.resolve`, and call that for each value, however it was called itself.

const { extended, latest } = require("./order.js");
const { isReading, resolvePart } = require("./reading.js");
const { newestPromise, runningHandler, traceOf } = require("./rejections.js");

/** @typedef {import("./rejections.js").Trace} Trace */
/** @typedef {{ racer: Trace, handler: Trace }} Part */

const WRAPS = Symbol("wraps");

/** @type {PropertyDescriptor} `Promise.resolve` is this between turns. */
let usual = {};

/**
 * Call this when a combinator's promise settles. The parts whose handlers have not run lose.
 * @param {Trace} race
 * @param {Part[]} parts
 */
function judgeRace(race, parts) {
  const winner = parts.find(({ handler }) => handler === runningHandler())?.racer;
  if (!winner) return;
  const losers = parts.filter(({ racer, handler }) => racer !== winner && !handler.isSettled);
  race.parts = parts.filter(({ handler }) => handler.isSettled).map(({ racer }) => racer);
  race.parts.push(winner);
  if (losers.length === 0) { // Promise.all ends with its latest part.
    const last = latest([race.cause, ...parts.map(({ racer }) => racer.cause)]);
    if (last !== race.cause) race.settledOn = extended(race.settledOn, last);
    race.cause = last;
    return;
  }
  const onLoser = winner.cause?.onWin();
  for (const { racer, handler } of losers) {
    racer.losses = (racer.losses ?? 0) + 1;
    const report = () => {
      if (racer.cause) (racer.cause.losers ??= new Set()).add(racer);
      onLoser?.(racer.cause);
    };
    if (racer.isSettled) report();
    else handler.onSettled = report;
  }
}

/** @type {(parts: Part[], promise: unknown, combined: unknown) => void} */
function addPart(parts, promise, combined) {
  const [racer, race] = [traceOf(promise), traceOf(combined)];
  if (!racer || !race) return;
  racer.onHandler = (handler) => {
    parts.push({ racer, handler });
    // A program's own call of Promise.resolve reads that property anew, and so has one part.
    if (parts.length > 1) parts[0].handler.isBuiltIn = handler.isBuiltIn = true;
  };
  if (isReading()) race.onSettled ??= () => judgeRace(race, parts.splice(0));
}

/** Returns false if the application has frozen or redefined `Promise.resolve`. */
function seesCombinators() {
  return Object.getOwnPropertyDescriptor(Promise, "resolve")?.get === OBSERVED.get;
}

/** @type {PropertyDescriptor} */
const OBSERVED = {
  configurable: true,
  get() {
    const [original, combined] = [usual.value, newestPromise()];
    /** @type {Part[]} */
    const parts = [];
    /** @type {(this: unknown, value: unknown) => unknown} */
    function resolve(value) {
      const call = () => original.call(this, value);
      if (!seesCombinators()) return call();
      const promise = value instanceof Promise ? resolvePart(value, call, combined) : call();
      addPart(parts, promise, combined);
      return promise;
    }
    return Object.assign(resolve, { [WRAPS]: original });
  },
  set(value) {
    const changed = { ...usual, value: value?.[WRAPS] ?? value };
    if (this === Promise) usual = changed;
    else Object.defineProperty(this, "resolve", changed);
  },
};

/** @param {boolean} isOn */
function watchCombinators(isOn) {
  const current = Object.getOwnPropertyDescriptor(Promise, "resolve");
  if (isOn && current?.value) {
    usual = current;
    Reflect.defineProperty(Promise, "resolve", OBSERVED);
  } else if (!isOn && seesCombinators()) {
    Reflect.defineProperty(Promise, "resolve", usual);
  }
}

module.exports = { seesCombinators, watchCombinators };
