"use strict";
// The call to which the running code belongs.

const { AsyncLocalStorage } = require("node:async_hooks");

/** @typedef {{ call?: import("../types/steps.js").ActiveCall }} Holder */

/**
 * The command and the application may use different copies of this package.
 * @type {{ storage: AsyncLocalStorage<Holder> }}
 */
const calls = (/** @type {any} */ (process)[Symbol.for("stepd.calls")]
  ??= { storage: new AsyncLocalStorage() });

function currentCall() {
  return calls.storage.getStore()?.call;
}

/** @type {(call: Holder["call"], step: () => unknown) => Promise<unknown>} */
async function runAsCall(call, step) {
  const holder = { call };
  try {
    return await calls.storage.run(holder, step);
  } finally {
    holder.call = undefined; // A timer that outlives its call then finds none.
  }
}

module.exports = { calls, currentCall, runAsCall };
