"use strict";
// `--reload`: notices when a source file changes.
// It polls, because a network folder, or one that a container has mounted, may report no changes.

const fs = require("node:fs");
const path = require("node:path");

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
 * @param {string[]} folders
 * @param {() => void} changed
 */
function watchSources(folders, changed) {
  const read = () => [...new Set(folders)].map(fingerprint).join("");
  let known = read();
  const timer = setTimeout(() => {
    const found = read();
    if (found !== known) changed();
    known = found;
    timer.refresh();
  }, POLL_MS);
}

module.exports = { watchSources };
