"use strict";
// Observes Promise.race and the other combinators while turns run. ECMAScript has each of them make
// its promise, read `Promise.resolve`, and call that for each value, however it was called itself.

const { isReading, resolvePart } = require("./reading.js");
const { newestPromise, traceOf } = require("./rejections.js");

const WRAPS = Symbol("wraps");

/** @type {PropertyDescriptor} `Promise.resolve` is this between turns. */
let usual = {};
/** This is true from the call of a race until it reads `Promise.resolve`. */
let isRaceStarting = false;

/** @type {(racer: Promise<unknown>, race: Promise<unknown>) => void} */
function noteRacer(racer, race) {
  const [trace, ofRace] = [traceOf(racer), traceOf(race)];
  if (!trace || !ofRace) return;
  const races = (trace.races ??= []);
  races.push(ofRace);
  const finish = (/** @type {typeof races} */ entered) => {
    for (const each of entered) {
      if (!each.isSettled) each.winner ??= trace;
    }
    trace.cause?.add(trace);
  };
  if (trace.isSettled) finish([ofRace]);
  else trace.onSettled ??= () => finish(races);
}

/** Returns false if the application has frozen or redefined `Promise.resolve`. */
function seesCombinators() {
  return Object.getOwnPropertyDescriptor(Promise, "resolve")?.get === OBSERVED.get;
}

/** @type {PropertyDescriptor} */
const OBSERVED = {
  configurable: true,
  get() {
    const [original, combined, isRace] = [usual.value, newestPromise(), isRaceStarting];
    isRaceStarting = false;
    /** @type {(this: unknown, value: unknown) => unknown} */
    function resolve(value) {
      const call = () => original.call(this, value);
      if (!(value instanceof Promise) || !seesCombinators()) return call();
      const promise = resolvePart(value, call, combined);
      if (isRace && combined) noteRacer(promise, combined);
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

const RACES = /** @type {const} */ (["any", "race"]).map((name) => {
  const original = Promise[name];
  /** @type {(this: unknown, values: unknown) => Promise<unknown>} */
  function watching(values) {
    isRaceStarting = this === Promise && isReading();
    return Reflect.apply(original, this, [values]);
  }
  return { name, original, watching };
});

/**
 * Wraps `resolve`, and also `race` and `any` unless the application has replaced those.
 * @param {boolean} isOn
 */
function watchCombinators(isOn) {
  const current = Object.getOwnPropertyDescriptor(Promise, "resolve");
  if (isOn && current?.value) {
    usual = current;
    Reflect.defineProperty(Promise, "resolve", OBSERVED);
  } else if (!isOn && seesCombinators()) {
    Reflect.defineProperty(Promise, "resolve", usual);
  }
  for (const { name, original, watching } of RACES) {
    if (Promise[name] !== (isOn ? original : watching)) continue;
    Reflect.set(Promise, name, isOn ? watching : original);
  }
}

module.exports = { seesCombinators, watchCombinators };
