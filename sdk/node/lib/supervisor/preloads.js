"use strict";
// Node.js runs the modules of `--require` and `--import` before the command, so they have also run
// in the process that is to become the supervisor.

const net = require("node:net");
const { setTimeout: sleep } = require("node:timers/promises");
const { RELAYED_SIGNALS } = require("./pipes.js");

const PRELOAD = /(^|[\s"])(-r|--require|--import)\b/;
const LOOKUP_POLLS_MAX = 200;
const LOOKUP_POLL_MS = 10;

/** Says why a child process could not have the ports that the application has in this one. */
async function whyTiedToProcess() {
  if (process.send && Reflect.get(require("node:cluster"), "isWorker")) {
    return "it is a worker of a Node.js cluster: start it on its own, as pm2's fork mode does";
  }
  if (!PRELOAD.test([...process.execArgv, process.env.NODE_OPTIONS].join(" "))) return undefined;
  // A server binds its port only after it has looked up its host name.
  let polls = 0;
  do await sleep(LOOKUP_POLL_MS);
  while (process.getActiveResourcesInfo().includes("GetAddrInfoReqWrap")
    && ++polls < LOOKUP_POLLS_MAX);
  // Only the report lists a server after `unref`, which exporters of metrics call.
  /** @type {{ type: string, localEndpoint?: any, writable?: boolean, is_active: boolean }[]} */
  const handles = Object(process.report.getReport()).libuv ?? [];
  const address = handles.find((each) => ["tcp", "pipe"].includes(each.type) && each.is_active
    && each.localEndpoint && !each.writable)?.localEndpoint;
  return address && `a preloaded module listens on ${address.port ?? address}: import that module `
    + "from the worker's module instead";
}

/** Leaves signals and further ports to the copies of those modules in the step processes. */
function disarmPreloads() {
  for (const event of ["SIGTERM", "SIGINT", ...RELAYED_SIGNALS, "uncaughtException"]) {
    process.removeAllListeners(event);
  }
  Reflect.set(net.Server.prototype, "listen", /** @this {net.Server} */ function () {
    return this;
  });
}

module.exports = { disarmPreloads, whyTiedToProcess };
