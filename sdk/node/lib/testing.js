"use strict";
// A private stepd and the test kit, for an application's tests. types/testing.d.ts documents them.

const { spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const os = require("node:os");
const { setTimeout: sleep } = require("node:timers/promises");

const { Client } = require("./client.js");
const { NotFound, StepdError, Unreachable } = require("./errors.js");
const { WorkflowKit } = require("./kit/index.js");
const { TaskKit } = require("./kit/tasks.js");
const { checkOptions } = require("./options.js");
const { HANDLE } = require("./registry.js");
const { WorkflowBug, WorkflowChanged } = require("./workflow/errors.js");

const START_MILLISECONDS_MAX = 60_000;

/**
 * A step server may serve the types that begin with its name, so each prefix gets one.
 * @param {http.Server} server
 * @param {string[]} types
 * @param {string | undefined} token
 */
function serverTables(server, types, token) {
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  const fields = `url = "http://127.0.0.1:${port}/"\n`
    + (token ? `token = ${JSON.stringify(token)}\n` : "");
  const prefixes = new Set(types.map((type) => type.split(".")[0]));
  return [...prefixes].map((prefix) => `\n[plugin.remote.servers.${prefix}]\n${fields}`).join("");
}

/**
 * @param {string} server
 * @param {string[]} types
 * @param {() => boolean} hasEnded
 */
async function becomesReady(server, types, hasEnded) {
  const probe = new Client({ server, timeout: 1000 });
  const deadline = performance.now() + START_MILLISECONDS_MAX;
  try {
    for (; !hasEnded() && performance.now() < deadline; await sleep(20)) {
      try {
        await probe.request("GET", "/v1/health");
        for (const type of types) await probe.request("GET", `/v1/step-types/${type}`);
        return true;
      } catch (error) {
        if (!(error instanceof Unreachable || error instanceof NotFound)) throw error;
      }
    }
    return false;
  } finally {
    probe.close();
  }
}

/**
 * @param {string} folder
 * @param {string[]} flags
 */
async function launch(folder, flags) {
  const log = fs.openSync(`${folder}/stepd.log`, "w");
  const child = spawn(process.env.STEPD_PROGRAM || "stepd",
    ["--state-dir", `${folder}/state`, "--config", `${folder}/stepd.toml`, ...flags],
    { stdio: ["ignore", log, log] });
  fs.closeSync(log);
  await once(child, "spawn").catch((cause) => Promise.reject(new StepdError(
    "the program stepd is not found: install it, or set STEPD_PROGRAM to its path", "no_program",
    { cause })));
  const kill = () => child.kill("SIGKILL");
  process.once("exit", kill); // A test that forgets `close` leaves no daemon behind.
  const ended = once(child, "exit").then(() => process.off("exit", kill));
  return {
    hasEnded: () => child.exitCode !== null || child.signalCode !== null,
    end: () => (kill(), ended),
  };
}

/** @type {typeof import("../types/testing.js").startDaemon} */
async function startDaemon(options = {}) {
  checkOptions("startDaemon", options, ["config", "worker", "steps", "token", "plugins"]);
  const { worker, steps, token, plugins } = options;
  if (token && !steps) throw new TypeError("startDaemon takes a token only for steps: remove it");
  // The path of a Unix socket has at most 107 bytes, which $TMPDIR may use up.
  const folder = fs.mkdtempSync(`${fs.existsSync("/tmp") ? "/tmp" : os.tmpdir()}/stepd-test-`);
  const server = `unix:${folder}/state/stepd.sock`;
  const client = /** @type {any} */ (new Client({ server }));
  const log = () => fs.readFileSync(`${folder}/stepd.log`, "utf8");
  /** @type {(() => unknown)[]} */
  const cleanups = [() => fs.rmSync(folder, { recursive: true }), () => client.close()];
  const close = async () => {
    while (cleanups.length > 0) await cleanups.pop()?.();
  };
  try {
    let config = options.config ?? "";
    if (steps) {
      const handler = /** @type {any} */ (steps)[HANDLE];
      const listener = http.createServer(handler).listen(0, "127.0.0.1");
      cleanups.push(() => listener.close().closeAllConnections());
      await once(listener, "listening");
      config += serverTables(listener, steps.types, token);
    }
    fs.writeFileSync(`${folder}/stepd.toml`, config);
    const daemon = await launch(folder,
      ["--listen", server, ...plugins ? ["--plugins", plugins] : []]);
    cleanups.push(daemon.end);
    let isReady = await becomesReady(server, steps?.types ?? [], daemon.hasEnded);
    if (isReady && worker) {
      worker.start({ server, exits: false });
      // The worker logs its own failure, which must not keep the daemon alive.
      cleanups.push(() => worker.stop({ graceMs: 0 }).catch(() => {}));
      await worker.connected();
      isReady = await becomesReady(server, worker.types, daemon.hasEnded);
    }
    if (isReady) return { client, server, log, close };
    const fact = daemon.hasEnded() ? "has ended" : "is not ready, or lacks a step";
    throw new StepdError(`stepd ${fact}; its log:\n${log()}`, "not_started");
  } catch (error) {
    await close();
    throw error;
  }
}

module.exports = { startDaemon, TaskKit, WorkflowKit, WorkflowBug, WorkflowChanged };
