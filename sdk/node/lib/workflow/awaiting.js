"use strict";
// Finds out whether a function's code awaits an operation. A call of `then`, also by Promise.race
// and the other combinators, only passes the result on to another promise: a follower. Every other
// handler that the promise hooks count is an `await`.

const { isProxy } = require("node:util").types;
const { expectFollower, expectedFollower, traceOf } = require("./rejections.js");

/** @param {unknown} handler A bound function has a name, and these built-in ones have none. */
function isResolver(handler) {
  return typeof handler === "function" && !isProxy(handler) && handler.name === ""
    && handler.length === 1
    && Function.prototype.toString.call(handler) === "function () { [native code] }";
}

const FOLLOWED = Object.setPrototypeOf({
  /** @type {(this: Promise<unknown>, onValue: any, onError: any) => Promise<unknown>} */
  then(onValue, onError) {
    return followed(this, onValue, onError, Promise.prototype.then);
  },
  /** @type {(this: Promise<unknown>, handler: any) => Promise<unknown>} */
  finally(handler) {
    expectFollower(undefined); // The handlers that `finally` makes look like resolvers.
    const next = Promise.prototype.finally.call(this, handler);
    if (typeof handler === "function") addFollower(this, next);
    return next;
  },
}, Promise.prototype);

/** @param {Promise<unknown>} promise The handlers that it has already count as awaits. */
function follow(promise) {
  if (Object.getPrototypeOf(promise) !== Promise.prototype) return;
  Reflect.setPrototypeOf(promise, FOLLOWED);
}

/** @type {(promise: Promise<unknown>, follower: Promise<unknown> | undefined) => void} */
function addFollower(promise, follower) {
  const trace = traceOf(promise);
  if (!trace || !follower || !traceOf(follower)) return;
  (trace.followers ??= []).push(follower);
  follow(follower);
}

/**
 * Calls `then`, and notes its follower. A resolver of an unknown promise counts as an await.
 * @type {(promise: Promise<unknown>, onValue: any, onError: any, then: Function) => Promise<any>}
 */
function followed(promise, onValue, onError, then) {
  const expected = onError && expectedFollower();
  const next = then.call(promise, onValue, onError);
  // A handler that the hooks have not counted, such as one of this package, has no trace.
  if (traceOf(next)) addFollower(promise, isResolver(onValue) ? expected : next);
  return next;
}

/**
 * Returns the promise, and all to which its result passes.
 * @param {Promise<unknown>} promise
 * @param {(follower: Promise<unknown>) => boolean} [counts]
 */
function chainOf(promise, counts = () => true) {
  const chain = new Set([promise]);
  for (const each of chain) {
    for (const follower of traceOf(each)?.followers ?? []) {
      if (counts(follower)) chain.add(follower);
    }
  }
  return [...chain];
}

/** @param {Promise<unknown>} promise */
function isPending(promise) {
  return !traceOf(promise)?.isSettled;
}

/** @param {Promise<unknown>} promise */
function hasHandler(promise) {
  return traceOf(promise)?.handlers !== 0;
}

/** @param {Promise<unknown>} promise */
function hasAwait(promise) {
  const trace = traceOf(promise);
  return !trace || trace.handlers > (trace.followers?.length ?? 0);
}

/** @type {(promise: Promise<unknown>, onHandler: () => void) => void} It must make no promise. */
function whenHandled(promise, onHandler) {
  const trace = traceOf(promise);
  if (!trace) return;
  const earlier = trace.onHandler;
  trace.onHandler = earlier ? () => (earlier(), onHandler()) : onHandler;
}

/** @type {WeakMap<object, Promise<unknown>>} */
const replacements = new WeakMap();

/**
 * Gives the later handlers of a settled promise to another. `await` calls `then` only if the
 * promise's constructor is not Promise.
 * @type {(promise: Promise<unknown>, replacement: Promise<unknown>) => void}
 */
function replace(promise, replacement) {
  replacements.set(promise, replacement);
  /** @type {Promise<unknown>["then"]} */
  const then = (onValue, onError) => replaced(promise).then(onValue, onError);
  Object.defineProperties(promise, { constructor: { value: undefined }, then: { value: then } });
}

/** @param {any} value Returns the last replacement of this promise, or else the value itself. */
function replaced(value) {
  while (replacements.has(value)) value = replacements.get(value);
  return value;
}

module.exports = {
  FOLLOWED, chainOf, follow, followed, hasAwait, hasHandler, isPending, isResolver, replace,
  replaced, whenHandled,
};
