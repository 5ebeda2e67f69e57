"use strict";
// The call to which the running code belongs.

const { AsyncLocalStorage } = require("node:async_hooks");

/** @typedef {{ call?: import("../types/steps.js").ActiveCall }} Holder */

/**
 * The command and the application may use different copies of this package.
 * @type {{ storage: AsyncLocalStorage<Holder>, users: number }}
 */
const calls = (/** @type {any} */ (process)[Symbol.for("stepd.calls")]
  ??= { storage: new AsyncLocalStorage(), users: 0 });

function currentCall() {
  return calls.storage.getStore()?.call;
}

/** @type {(holder: Holder, call: Holder["call"]) => void} */
function enterCall(holder, call) {
  holder.call = call;
  calls.users += 1;
}

/** @param {Holder} holder A timer that outlives its call then finds none. */
function leaveCall(holder) {
  holder.call = undefined;
  calls.users -= 1;
  if (calls.users === 0) calls.storage.disable(); // It slows down every promise of the process.
}

/** @type {(call: Holder["call"], step: () => unknown) => Promise<unknown>} */
async function runAsCall(call, step) {
  const holder = {};
  enterCall(holder, call);
  try {
    return await calls.storage.run(holder, step);
  } finally {
    leaveCall(holder);
  }
}

module.exports = { calls, currentCall, enterCall, leaveCall, runAsCall };
