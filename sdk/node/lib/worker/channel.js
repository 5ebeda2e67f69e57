"use strict";
// How a runner reaches its link: by default through the connection's thread.

const { Worker: Thread } = require("node:worker_threads");
const { StepdError } = require("../errors.js");
const { Cells } = require("./cells.js");
const { killDescendants } = require("./groups.js");

/**
 * The command passes its own `OpenChannel` to `Worker.run` under this key. The worker may come from
 * another copy of the package, so the number changes whenever the runner's messages do.
 */
const CHANNEL = Symbol.for("stepd.channel.2");
/** Under this key, it passes a function that `Worker.run` awaits once the lifespans have ended. */
const AFTER_CALLS = Symbol.for("stepd.afterCalls");

/**
 * Starts a thread without the application's loaders and preloaded modules.
 * @param {string} file
 * @param {unknown} workerData
 */
function startThread(file, workerData) {
  return new Thread(file, { workerData, execArgv: [], env: { ...process.env, NODE_OPTIONS: "" } });
}

/** A program of a call that still runs could otherwise act after the compensation. */
function exitWithPrograms() {
  killDescendants();
  process.exit(1);
}

/** @type {import("./runner.js").OpenChannel} */
function openThread(settings, receive) {
  const memory = Cells.allocate();
  const thread = startThread(require.resolve("./thread.js"), { settings, memory });
  /** @type {Error | undefined} */
  let failure;
  thread.on("message", (/** @type {import("./thread.js").FromThread} */ message) => {
    if (message.type !== "ended") return receive(message);
    if (message.mustExit) exitWithPrograms();
    failure = message.failure && new StepdError(message.failure.message, message.failure.code);
    thread.terminate();
  });
  thread.on("error", (/** @type {Error} */ error) => {
    console.error("stepd: the worker's connection has failed:", error);
    if (settings.exits) exitWithPrograms(); // Nothing guards the lease of its calls any more.
    failure = error;
  });
  const ended = new Promise((resolve) => thread.on("exit", resolve)).then(() => {
    if (failure) throw failure;
  });
  return { cells: new Cells(memory), post: (message) => thread.postMessage(message), ended };
}

module.exports = { AFTER_CALLS, CHANNEL, openThread, startThread };
