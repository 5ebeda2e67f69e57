"use strict";
// The pipes between the supervisor and a step process. They carry lines: stepd's calls and the
// runner's results as they are, and any other message as JSON after an exclamation mark.

const net = require("node:net");
const { StringDecoder } = require("node:string_decoder");

/** @typedef {import("../worker/runner.js").ToRunner} ToRunner */
/**
 * @typedef {object} Lease
 * @property {number} startsUntil
 * @property {number | null} killAt It is null if calls may outlast the lease.
 */
/**
 * @typedef {ToRunner | { type: "lease" } & Lease
 *   | { type: "signal", signal: NodeJS.Signals, graceMs?: number }
 *   | { type: "exit", failure?: import("../worker/link.js").Failure }} ToMain
 */
/**
 * @typedef {{ type: "lease" } & Lease | Extract<ToRunner, { type: "answer" }>
 *   | { type: "withdraw", call: number, cell: number, ticket: number,
 *       reason?: import("../worker/session.js").StopReason }} ToWatcher
 */
/**
 * @typedef {Exclude<import("../worker/runner.js").FromRunner, { type: "results" }>
 *   | { type: "ready", settings: import("../worker/link.js").Settings, signals: NodeJS.Signals[] }
 *   | { type: "hold", call: number, result: string }
 *   | { type: "excuse", call: number, milliseconds: number }
 *   | { type: "retire", why: string } | { type: "signalled" }} FromMain
 */

/** This environment variable marks a step process. */
const ROLE = "STEPD_STEP_PROCESS";
/** The descriptors in a step process. The watcher's pipe goes both ways. */
const PIPES = /** @type {const} */ ({ toMain: 3, fromMain: 4, watcher: 5 });
/** The supervisor passes these on to the step processes that handle them. */
const RELAYED_SIGNALS = /** @type {const} */ (["SIGHUP", "SIGUSR1", "SIGUSR2"]);

/** @param {ToMain | ToWatcher | FromMain} message */
function lineOf(message) {
  return `!${JSON.stringify(message)}\n`;
}

/**
 * @typedef {object} Listener
 * @property {(message: any) => void} [message]
 * @property {(line: string) => void} [line]
 * @property {() => void} [caughtUp] It has had all lines of one read.
 */

/**
 * An unfinished last line is dropped, because its writer has died.
 * @param {Listener} listener
 * @returns {(text: string) => void}
 */
function splitterFor(listener) {
  let unfinished = "";
  return (text) => {
    let start = 0;
    for (let end; (end = text.indexOf("\n", start)) >= 0; start = end + 1) {
      const line = unfinished + text.slice(start, end);
      unfinished = "";
      if (line[0] === "!") listener.message?.(JSON.parse(line.slice(1)));
      else listener.line?.(line);
    }
    unfinished += text.slice(start);
    listener.caughtUp?.();
  };
}

/**
 * An error means that the other process has gone, which "close" reports too.
 * @param {import("node:stream").Readable} pipe
 * @param {Listener} listener
 */
function readPipe(pipe, listener) {
  return pipe.setEncoding("utf8").on("error", () => {}).on("data", splitterFor(listener));
}

/**
 * Does the same for a descriptor, and saves the cost of a stream by reading into one buffer.
 * @param {number} fd
 * @param {Listener} listener
 */
function openPipe(fd, listener) {
  const buffer = Buffer.alloc(64 << 10);
  const [decoder, split] = [new StringDecoder(), splitterFor(listener)];
  const callback = (/** @type {number} */ length) => {
    split(decoder.write(buffer.subarray(0, length)));
    return true;
  };
  const options = { fd, onread: { buffer, callback } };
  return new net.Socket(options).on("error", () => {}).resume();
}

module.exports = { PIPES, RELAYED_SIGNALS, ROLE, lineOf, openPipe, readPipe };
