"use strict";
// The folder of `call.files`, in a worker and in a test (J22).

const fs = require("node:fs");
const { tmpdir } = require("node:os");
const { dirname, join } = require("node:path");
const { Retry } = require("./outcomes.js");

const CODE = "no_files_folder";

/**
 * It never creates the configured folder itself, which may not be mounted.
 * @param {{ tenant: string, files?: string, files_user?: number }} request
 */
function createJobFolder({ tenant, files, files_user: user }) {
  if (!files) {
    throw new Retry(CODE, "no folder is configured for files: set files at the top of the "
      + "configuration of stepd");
  }
  if (user !== undefined && user !== process.geteuid?.()) {
    throw new Retry(CODE, "the worker does not run as stepd's user, so stepd could not delete its "
      + `files: name its group for the tenant ${tenant} in files_groups, in stepd's configuration`);
  }
  for (const each of [dirname(dirname(files)), dirname(files), files]) {
    try {
      fs.mkdirSync(each, 0o770);
    } catch (/** @type {any} */ error) {
      if (error.code === "EEXIST") continue;
      throw new Retry(CODE, `cannot create ${each}: ${error.code}; mount stepd's files folder `
        + "there, and let this user enter it");
    }
  }
  return files;
}

/**
 * An explicit mode, as of `mkdtemp`, masks the inherited rights of stepd and the group.
 * @param {string} path
 */
function shareContents(path) {
  try {
    const facts = fs.lstatSync(path);
    const wanted = facts.isDirectory() ? 0o070 : 0o040;
    const isMasked = (facts.mode & wanted) !== wanted && !facts.isSymbolicLink();
    if (isMasked && facts.uid === process.geteuid?.()) fs.chmodSync(path, facts.mode | wanted);
    if (!facts.isDirectory()) return;
    for (const name of fs.readdirSync(path)) shareContents(join(path, name));
  } catch {
    // Another call has removed it, or it is closed to this user.
  }
}

/** @type {string | undefined} It holds the folders of all kits, until the process exits. */
let temporaryRoot;

/** Returns a function that creates a temporary folder at its first call, and returns that. */
function temporaryFiles() {
  /** @type {string | undefined} */
  let folder;
  return () => {
    if (!temporaryRoot) {
      const root = temporaryRoot = fs.mkdtempSync(join(tmpdir(), "stepd-files-"));
      process.once("exit", () => fs.rmSync(root, { recursive: true, force: true }));
    }
    return folder ??= fs.mkdtempSync(join(temporaryRoot, "job-"));
  };
}

module.exports = { createJobFolder, shareContents, temporaryFiles };
