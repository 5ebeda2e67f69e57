#!/usr/bin/env node
"use strict";
// The command that runs a module's worker.

const fs = require("node:fs");
const path = require("node:path");
const { pathToFileURL } = require("node:url");
const { parseArgs } = require("node:util");
const { Registry } = require("../lib/registry.js");
const { messageOf } = require("../lib/transport.js");
const { Worker } = require("../lib/worker.js");
const { runReloading } = require("../lib/worker/reload.js");

const USAGE = `usage: stepd-node worker FILE[:EXPORT] [OPTIONS]

Runs the Worker or Steps that FILE exports as default, worker or steps, until SIGTERM or Ctrl-C.
The options replace those in the module.

  --server ADDRESS      unix:PATH, tcp:HOST:PORT, tls:HOST:PORT or a URL (default: $STEPD_SERVER)
  --token-file FILE     a token of the role work (default: $STEPD_TOKEN_FILE)
  --ca-file FILE        trusted certificates (default: $STEPD_CA_FILE)
  --concurrency N       calls at a time (default: 8)
  --name NAME           shown to operators (default: HOST:PID)
  --build LABEL         the version of the code (default: $STEPD_BUILD)
  --grace SECONDS       how long calls may go on after SIGTERM (default: 20; 2 with --reload)
  --stop-limit SECONDS  how long a call may ignore a stop (default: 60)
  --workflow-cache N    blocked workflow functions kept in memory (default: 10000)
  --reload              restart when a source file changes, for development`;
const RELOAD_GRACE_MS = 2000;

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
      "reload": { type: "boolean" }, "help": { type: "boolean", short: "h" },
    } });
  } catch (error) {
    return fail(`${messageOf(error).split(". ")[0]}\n${USAGE}`);
  }
}

/** @param {ReturnType<typeof readArguments>["values"]} flags */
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
    name: flags.name, build: flags.build, concurrency: number("concurrency", 1),
    graceMs: number("grace", 1000), stopLimitMs: number("stop-limit", 1000),
    workflowCache: number("workflow-cache", 1),
  };
}

/**
 * @param {string} file
 * @param {string | undefined} name
 * @returns {Promise<Worker>}
 */
async function load(file, name) {
  const loaded = await import(pathToFileURL(file).href);
  // The exports of a CommonJS module are the fields of its default export.
  for (const each of name ? [name] : ["default", "worker", "steps"]) {
    for (const found of [loaded[each], loaded.default?.[each]]) {
      // This worker may come from another copy of the package than the command does.
      if (typeof found?.run === "function" && Array.isArray(found.types)) return found;
      if (found instanceof Registry) return new Worker().include(found);
    }
  }
  return fail(`${file} exports no Worker or Steps as ${name ?? "default, worker or steps"}: add `
    + `\`export const ${name ?? "worker"} = new Worker()\``);
}

async function main() {
  const { values: flags, positionals: [command, target, ...extra] } = readArguments();
  if (flags.help) return console.log(USAGE);
  if (command !== "worker" || !target || extra.length > 0) fail(USAGE);
  const [file, name] = target.split(/:(?=[\w$]+$)/);
  if (!fs.existsSync(file)) fail(`there is no file ${file}; give the path of the worker's module`);
  const options = optionsOf(flags);
  if (flags.reload) {
    const graceMs = options.graceMs ?? RELOAD_GRACE_MS;
    const words = process.argv.slice(2).filter((word) => word !== "--reload");
    process.exit(await runReloading([__filename, `--grace=${graceMs / 1000}`, ...words],
      [process.cwd(), path.resolve(file, "..")], graceMs));
  }
  // The child of a reloader leaves when the reloader is killed.
  process.on("disconnect", () => process.kill(process.pid, "SIGTERM"));
  const worker = await load(file, name);
  await worker.run(options).catch((error) => fail(messageOf(error), 1));
  process.exit(0);
}

// Node.js itself reports a module that fails to load, with the place of a syntax error.
main();
