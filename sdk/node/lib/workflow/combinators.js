"use strict";
// Keeps Promise.race and the other combinators from counting as readers of an event. ECMAScript has
// each of them make its promise, read `Promise.resolve`, and call that for each value.

const { replaced } = require("./awaiting.js");
const { resolvePart } = require("./reading.js");
const { expectFollower, newestPromise } = require("./rejections.js");

const WRAPS = Symbol("wraps");

/** @type {PropertyDescriptor} `Promise.resolve` is this between turns. */
let usual = {};

/** Returns false if the application has frozen or redefined `Promise.resolve`. */
function seesCombinators() {
  return Object.getOwnPropertyDescriptor(Promise, "resolve")?.get === OBSERVED.get;
}

/** @type {PropertyDescriptor} */
const OBSERVED = {
  configurable: true,
  get() {
    const [original, combined] = [usual.value, newestPromise()];
    /** @type {(this: unknown, value: unknown) => unknown} */
    function resolve(given) {
      const value = replaced(given);
      const call = () => original.call(this, value);
      if (!seesCombinators() || !(value instanceof Promise)) return call();
      const part = resolvePart(value, call, combined);
      expectFollower(combined);
      return part;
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

module.exports = { watchCombinators };
