"use strict";
// Runs the functions of `worker.lifespan` before a process's first call and after its last.

const { StepdError } = require("../errors.js");
const { messageOf } = require("../transport.js");

/** @typedef {import("../../types/worker.js").Lifespan} Lifespan */
/**
 * @typedef {{ post: (message: any) => void, connected: Promise<void>, ended: Promise<void> }}
 *   Launched
 */

/** @type {(lifespans: Lifespan[], work: () => Promise<void>) => Promise<void>} */
async function within([lifespan, ...inner], work) {
  if (!lifespan) return work();
  const close = await Promise.resolve().then(lifespan).catch((cause) => {
    console.error("stepd: the worker's lifespan has failed:", cause);
    throw new StepdError(`the worker cannot start, because its lifespan threw: ${messageOf(cause)}`,
      "lifespan_failed", { cause });
  });
  try {
    await within(inner, work);
  } finally {
    try {
      if (typeof close === "function") await close();
    } catch (error) { // The calls are over, and the other lifespans must still end.
      console.error("stepd: the end of the worker's lifespan has failed:", error);
    }
  }
}

/** @type {(lifespans: Lifespan[], launch: () => Launched) => Launched} */
function launchWithin(lifespans, launch) {
  if (lifespans.length === 0) return launch();
  /** @type {PromiseWithResolvers<Launched>} */
  const { promise: begun, resolve: began } = Promise.withResolvers();
  const ended = within(lifespans, () => {
    const launched = launch();
    began(launched);
    return launched.ended;
  });
  const connected = Promise.race([begun, ended]).then((launched) => launched?.connected);
  connected.catch(() => {}); // The failure is logged, so nobody has to await it.
  return { post: (message) => void begun.then(({ post }) => post(message)), connected, ended };
}

module.exports = { launchWithin };
