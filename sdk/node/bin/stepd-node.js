#!/usr/bin/env node
"use strict";
// The command that runs a module's worker. It becomes the supervisor, and starts itself again with
// the same arguments for each step process. Each role loads only its own modules, to start sooner.

const fs = require("node:fs");
const path = require("node:path");
const { pathToFileURL } = require("node:url");
const { parseArgs } = require("node:util");
const { ROLE } = require("../lib/supervisor/pipes.js");

const USAGE = `usage: stepd-node worker FILE[:EXPORT] [OPTIONS]

Runs the Worker or Steps that FILE exports as default, worker or steps, until SIGTERM or Ctrl-C.
The export may also be a promise of one, or a function that returns one.
The options replace those in the module.

  --server ADDRESS      unix:PATH, tcp:HOST:PORT, tls:HOST:PORT or a URL (default: $STEPD_SERVER)
  --token-file FILE     a token of the role work (default: $STEPD_TOKEN_FILE)
  --ca-file FILE        trusted certificates (default: $STEPD_CA_FILE)
  --concurrency N       calls at a time in each process (default: 8)
  --processes N         step processes (default: 1)
  --calls-max N         replace a step process after this many calls
  --memory-max SIZE     replace a step process between calls if it uses more, such as 512MB
  --health HOST:PORT    answer GET /live and GET /ready there
  --name NAME           shown to operators (default: HOST:PID)
  --build LABEL         the version of the code (default: $STEPD_BUILD)
  --label NAME          a label that runs_on can name; repeatable
  --grace SECONDS       how long calls may go on after SIGTERM (default: 20; 2 with --reload)
  --stop-limit SECONDS  how long a call may ignore a stop (default: 60)
  --workflow-cache N    blocked workflow functions kept in memory (default: 10000)
  --reload              restart when a source file changes, for development

usage: stepd-node replay FILE[:EXPORT] [--server ADDRESS] [--token-file FILE] [--tenant NAME]

Replays the running jobs against the functions of FILE, and checks pending steps and schedules
against its step types, and stored states against its classes. Lists those that would stop.`;
const RELOAD_GRACE_MS = 2000;
const PROCESSES_MAX = 256;
const REPLAY_FLAGS = ["server", "tenant", "token-file", "ca-file"];

/**
 * @param {string} message
 * @returns {never}
 */
function fail(message, status = 2) {
  console.error(`stepd-node: ${message}`);
  process.exit(status);
}

function readArguments() {
  const text = /** @type {const} */ ({ type: "string" });
  try {
    return parseArgs({ allowPositionals: true, options: {
      "server": text, "token-file": text, "ca-file": text, "concurrency": text, "name": text,
      "build": text, "grace": text, "stop-limit": text, "workflow-cache": text,
      "processes": text, "calls-max": text, "memory-max": text, "health": text,
      "tenant": text,
      "label": { type: "string", multiple: true },
      "reload": { type: "boolean" }, "help": { type: "boolean", short: "h" },
    } });
  } catch (error) {
    return fail(`${/** @type {Error} */ (error).message.split(". ")[0]}\n${USAGE}`);
  }
}

/** @typedef {ReturnType<typeof readArguments>["values"]} Flags */

/** @param {Flags} flags */
function optionsOf(flags) {
  /**
   * @param {"concurrency" | "grace" | "stop-limit" | "workflow-cache"} flag
   * @param {number} unit
   */
  const number = (flag, unit) => {
    const text = flags[flag];
    if (text === undefined) return undefined;
    if (!/^\d+(\.\d+)?$/.test(text)) fail(`--${flag} takes a number, not "${text}"`);
    return Math.round(Number(text) * unit);
  };
  return {
    server: flags.server, tokenFile: flags["token-file"], caFile: flags["ca-file"],
    token: flags["token-file"] && "", // A token in the module would win over the file.
    labels: flags.label,
    name: flags.name, build: flags.build, concurrency: number("concurrency", 1),
    graceMs: number("grace", 1000) ?? (flags.reload ? RELOAD_GRACE_MS : undefined),
    stopLimitMs: number("stop-limit", 1000), workflowCache: number("workflow-cache", 1),
  };
}

/**
 * @param {Flags} flags
 * @returns {import("../lib/supervisor/supervisor.js").Policy}
 */
function policyOf(flags) {
  /**
   * @param {"processes" | "calls-max"} flag
   * @param {number} most
   */
  const count = (flag, most) => {
    const text = flags[flag];
    if (text === undefined) return undefined;
    if (/^[1-9]\d*$/.test(text) && Number(text) <= most) return Number(text);
    const range = most < Infinity ? `from 1 to ${most}` : "of at least 1";
    return fail(`--${flag} takes a whole number ${range}, not "${text}"`, 1);
  };
  return { processes: count("processes", PROCESSES_MAX) ?? 1, reloads: flags.reload ?? false,
    callsMax: count("calls-max", Infinity) ?? Infinity, memoryMax: bytesOf(flags["memory-max"]) };
}

/** @param {string | undefined} size */
function bytesOf(size) {
  if (size === undefined) return Infinity;
  const [, number, unit] = /^(\d+(?:\.\d+)?) ?([KMGT])(?:I?B)?$/.exec(size.toUpperCase()) ?? [];
  if (Number(number) > 0) return Number(number) * 1024 ** ("KMGT".indexOf(unit) + 1);
  return fail(`--memory-max takes a size such as 512MB or 2GB, not "${size}"`, 1);
}

/**
 * @param {string} file
 * @param {string | undefined} name
 * @returns {Promise<import("../lib/worker.js").Worker>}
 */
async function load(file, name) {
  const { Registry } = require("../lib/registry.js");
  const { Worker } = require("../lib/worker.js");
  const loaded = await import(pathToFileURL(file).href);
  // The exports of a CommonJS module are the fields of its default export.
  const exported = (name ? [name] : ["default", "worker", "steps"])
    .flatMap((each) => [loaded[each], loaded.default?.[each]]);
  // A worker may come from another copy of the package than the command does.
  const isWorker = (/** @type {any} */ each) => typeof each?.run === "function"
    && Array.isArray(each.types);
  // The default export is the last choice for a function, because it may be a web application.
  const chosen = exported.find((each) => isWorker(each) || each instanceof Registry)
    ?? exported.reverse().find((each) => typeof (each?.then ?? each) === "function");
  const found = await (typeof chosen === "function" ? chosen() : chosen);
  if (isWorker(found)) return found;
  if (found instanceof Registry) return new Worker().include(found);
  return fail(`${file} exports no Worker or Steps as ${name ?? "default, worker or steps"}: add `
    + `\`export const ${name ?? "worker"} = new Worker()\``);
}

/**
 * An application that cannot work in a child process runs in this one.
 * @param {Flags} flags
 */
async function canSupervise(flags) {
  const why = await require("../lib/supervisor/preloads.js").whyTiedToProcess();
  if (!why || flags.reload) return true;
  const flag = ["processes", "calls-max", "memory-max", "health"].find((name) => name in flags);
  if (flag) fail(`--${flag} needs a supervisor, which this worker cannot have because ${why}`, 1);
  console.error(`stepd: this worker runs without a supervisor, because ${why}`);
  return false;
}

/**
 * Resolves to the exit status.
 * @param {Flags} flags
 * @param {string} file
 */
async function supervise(flags, file) {
  const { serveHealth } = require("../lib/supervisor/health.js");
  const { watchSources } = require("../lib/supervisor/sources.js");
  const { Supervisor } = require("../lib/supervisor/supervisor.js");
  const supervisor = new Supervisor(policyOf(flags));
  if (flags.health !== undefined) await serveHealth(flags.health, () => supervisor.whyNotReady());
  if (flags.reload) {
    watchSources([process.cwd(), path.resolve(file, "..")], () => supervisor.reload());
  }
  // With --inspect, the first step process gets the debugger's port.
  if (process.features.inspector) require("node:inspector").close();
  require("../lib/supervisor/preloads.js").disarmPreloads();
  return supervisor.run();
}

async function main() {
  const { values: flags, positionals: [command, target, ...extra] } = readArguments();
  if (flags.help) return console.log(USAGE);
  if (!["worker", "replay"].includes(command) || !target || extra.length > 0) fail(USAGE);
  const [file, name] = target.split(/:(?=[\w$]+$)/);
  if (!fs.existsSync(file)) fail(`there is no file ${file}; give the path of the worker's module`);
  const options = optionsOf(flags);
  const failed = (/** @type {Error} */ error) => fail(error.message, 1);
  if (command === "replay") {
    const stray = Object.keys(flags).find((flag) => !REPLAY_FLAGS.includes(flag));
    if (stray) fail(`--${stray} is only for worker; remove it`);
    const { replayRunningJobs } = require("../lib/kit/running_jobs.js");
    const { server, tenant, "token-file": tokenFile, "ca-file": caFile } = flags;
    const client = { server, tenant, tokenFile, caFile };
    process.exit(await replayRunningJobs(await load(file, name), client).catch(failed));
  }
  if (flags.tenant) fail("a worker serves all tenants; --tenant is only for replay");
  let supervision = {};
  if (process.env[ROLE]) {
    supervision = require("../lib/supervisor/child.js").attach(policyOf(flags).memoryMax);
  } else {
    process.on("disconnect", () => process.kill(process.pid, "SIGTERM"));
    if (await canSupervise(flags)) process.exit(await supervise(flags, file).catch(failed));
  }
  const worker = await load(file, name);
  await worker.run({ ...options, ...supervision }).catch(failed);
  process.exit(0);
}

// Node.js itself reports a module that fails to load, with the place of a syntax error.
main();
