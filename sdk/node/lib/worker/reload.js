"use strict";
// `--reload`: runs the worker in a child process, and replaces it when a source file changes.
// It polls, because Node.js 18 cannot watch a tree on Linux.

const { fork } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const path = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");

const POLL_MS = 400;
const SOURCE = /\.[cm]?[jt]sx?$/;

/**
 * Returns a text that changes whenever a source file below the folder does.
 * @param {string} folder
 * @returns {string}
 */
function fingerprint(folder) {
  try {
    return fs.readdirSync(folder, { withFileTypes: true }).map((entry) => {
      const file = path.join(folder, entry.name);
      if (entry.name.startsWith(".") || entry.name === "node_modules") return "";
      if (entry.isDirectory()) return fingerprint(file);
      const status = SOURCE.test(file) && fs.statSync(file, { throwIfNoEntry: false });
      return status ? `${file} ${status.mtimeMs} ${status.size}\n` : "";
    }).join("");
  } catch {
    return ""; // The folder is unreadable, or has just been removed.
  }
}

/**
 * Resolves after SIGTERM or SIGINT, to the exit status of the last child.
 * @param {string[]} command The script and its arguments.
 * @param {string[]} folders
 * @param {number} graceMs
 */
async function runReloading([script, ...words], folders, graceMs) {
  let isLeaving = false;
  for (const signal of ["SIGTERM", "SIGINT"]) process.on(signal, () => (isLeaving = true));
  const sources = () => [...new Set(folders)].map(fingerprint).join("");
  const complain = () => console.error("stepd: the worker has ended; waiting for a change");
  let status = 0;
  while (!isLeaving) {
    const loaded = sources();
    // In a process group of its own, the child does not get Ctrl-C twice.
    const child = fork(script, words, { detached: true }).on("exit", complain);
    const exited = once(child, "exit");
    do await sleep(POLL_MS); while (!isLeaving && sources() === loaded);
    if (!isLeaving) console.error("stepd: a source file has changed; reloading");
    child.off("exit", complain).kill("SIGTERM");
    const killer = setTimeout(() => child.kill("SIGKILL"), graceMs + 5000);
    status = (await exited)[0] ?? 1;
    clearTimeout(killer);
  }
  return status;
}

module.exports = { runReloading };
