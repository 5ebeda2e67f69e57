"use strict";
// Observes Promise.race and the other combinators while turns run. ECMAScript has each of them make
// its promise, read `Promise.resolve`, and call that for each value, however it was called itself.

const { announce } = require("./reading.js");
const { newestPromise, traceOf } = require("./rejections.js");

const RESOLVE = { ...Object.getOwnPropertyDescriptor(Promise, "resolve") };

/** This is true from the call of a race until it reads `Promise.resolve`. */
let isRaceStarting = false;
let hasLateLoser = false;

/** @type {(racer: Promise<unknown>, race: Promise<unknown>) => void} */
function noteRacer(racer, race) {
  const [trace, ofRace] = [traceOf(racer), traceOf(race)];
  if (!trace || !ofRace || trace.isSettled) return;
  const races = (trace.races ??= []);
  races.push(ofRace);
  trace.onSettled ??= () => {
    hasLateLoser ||= trace.handlers === races.length && races.every((each) => each.isSettled);
  };
}

/** Returns whether, since the last call, a promise has settled that only finished races await. */
function takeLateLoser() {
  const result = hasLateLoser;
  hasLateLoser = false;
  return result;
}

/** @type {PropertyDescriptor} */
const OBSERVED = {
  configurable: true,
  get() {
    const [combined, isRace] = [newestPromise(), isRaceStarting];
    isRaceStarting = false;
    /** @type {(this: unknown, value: unknown) => unknown} */
    return function resolve(value) {
      if (this === Promise && announce(value, combined)) return value;
      const promise = RESOLVE.value.call(this, value);
      if (isRace && combined) noteRacer(promise, combined);
      return promise;
    };
  },
  set(value) {
    Object.defineProperty(this, "resolve", { ...RESOLVE, value });
  },
};

const RACES = /** @type {const} */ (["any", "race"]).map((name) => {
  const original = Promise[name];
  /** @type {(this: unknown, values: unknown) => Promise<unknown>} */
  function watching(values) {
    isRaceStarting = this === Promise;
    return Reflect.apply(original, this, [values]);
  }
  return { name, original, watching };
});

/**
 * Replaces `resolve`, `race` and `any`, unless the application has replaced or frozen them.
 * @param {boolean} isOn
 */
function watchCombinators(isOn) {
  const { get, value } = Object.getOwnPropertyDescriptor(Promise, "resolve") ?? {};
  if (isOn ? value && value === RESOLVE.value : get === OBSERVED.get) {
    Reflect.defineProperty(Promise, "resolve", isOn ? OBSERVED : RESOLVE);
  }
  for (const { name, original, watching } of RACES) {
    if (Promise[name] !== (isOn ? original : watching)) continue;
    Reflect.set(Promise, name, isOn ? watching : original);
  }
}

module.exports = { takeLateLoser, watchCombinators };
