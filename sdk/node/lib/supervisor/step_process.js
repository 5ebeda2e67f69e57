"use strict";
// One step process as the supervisor sees it, from its start until its process group is gone.

const { spawn } = require("node:child_process");
const fs = require("node:fs");
const net = require("node:net");
const { setImmediate: nextTurn, setTimeout: sleep } = require("node:timers/promises");
const { now } = require("../worker/cells.js");
const { Feeder } = require("../worker/feeder.js");
const { log } = require("../worker/log.js");
const { groupLives, killGroup } = require("../worker/groups.js");
const { PIPES, ROLE, lineOf, readPipe } = require("./pipes.js");
const { StderrTail, realPipe } = require("./stderr.js");
const { tether } = require("./tether.js");

/** @typedef {import("../worker/session.js").OpenCall} OpenCall */
/**
 * @typedef {object} Exit
 * @property {string} text Such as "exited with status 1".
 * @property {number} [status]
 * @property {string} [signal]
 */
/**
 * @typedef {object} Kill Why the supervisor has killed a process.
 * @property {string} because
 * @property {OpenCall[]} stuck The calls that have caused it, unless the whole worker ends.
 * @property {boolean} wasBlocked
 */
/**
 * @typedef {object} Listener
 * @property {(message: import("./pipes.js").FromMain) => void} message
 * @property {(result: string) => void} line
 * @property {() => void} caughtUp
 * @property {() => void} deadlineChanged
 * @property {(exit: Exit) => void} gone
 */

const EXIT_MS = 5000;
const GROUP_POLL_MS_MAX = 500;
// A program that has left the group can keep a pipe open for ever.
const LAST_OUTPUT_MS = 200;

class StepProcess {
  /**
   * A shared process takes ordinary calls, and an isolated one has a single suspected call. A spare
   * can become either. A retired one only finishes its calls.
   * @type {"starting" | "spare" | "shared" | "isolated" | "retired" | "ending"}
   */
  role = "starting";
  /** @type {import("./pool.js").Pool | undefined} */
  pool;
  feeder = new Feeder((message) => this.tellMain(message));
  stderr = new StderrTail();
  startedAt = now();
  readyAt = Infinity;
  /** @type {NodeJS.Signals[]} The relayed signals that its application handles. */
  signals = [];
  /** When it was last seen with a call or in the role "shared". */
  neededAt = now();
  callsTaken = 0;
  /** Whether the supervisor has asked or forced it to end. */
  wasEnded = false;
  /** Whether it has received SIGTERM or SIGINT. */
  wasSignalled = false;
  /** Another process has ended since its start, and may have held a port that it needed. */
  hasOverlapped = false;
  /** @type {Kill | undefined} */
  killed;
  /** @type {import("node:child_process").ChildProcess | undefined} It is unset at the exit. */
  #child;
  /** @type {net.Socket[]} */
  #pipes = [];
  /** @type {Promise<unknown>[]} */
  #closings = [];
  /** @type {number | null} */
  #deadline = null;
  #listener;

  /**
   * @param {number} number No other process of this worker has it at the same time.
   * @param {Listener} listener
   */
  constructor(number, listener) {
    this.number = number;
    this.#listener = listener;
    const exited = this.#spawn(listener).catch((error) => ({ text: `failed: ${error.message}` }));
    this.pid = this.#child?.pid;
    const release = this.pid ? tether(this.pid) : undefined;
    exited.then(async (exit) => {
      await this.#cleanUp();
      release?.();
      listener.gone(exit);
    });
  }

  /** When the reaper kills its group. An idle process has no deadline, and outlasts an outage. */
  get deadline() {
    return this.#deadline;
  }

  set deadline(time) {
    if (time === this.#deadline) return;
    this.#deadline = time;
    this.#listener.deadlineChanged();
  }

  get isIdle() {
    return this.feeder.calls.size === 0;
  }

  /** @param {import("./pipes.js").ToMain} message */
  tellMain(message) {
    this.#pipes[PIPES.toMain]?.write(message.type !== "calls" ? lineOf(message)
      : `${message.lines.join("\n")}\n!{"type":"calls","places":[${message.places}]}\n`);
  }

  /** @param {import("./pipes.js").ToWatcher} message */
  tellWatcher(message) {
    this.#pipes[PIPES.watcher]?.write(lineOf(message));
  }

  /**
   * Passes on a message from the command's parent, such as pm2.
   * @param {any} message
   * @param {any} [handle]
   */
  tellApplication(message, handle) {
    this.#child?.send?.(message, handle, () => {});
  }

  /** @param {NodeJS.Signals} signal */
  relaySignal(signal) {
    if (this.signals.includes(signal)) this.#child?.kill(signal);
  }

  /**
   * @param {OpenCall} call
   * @param {import("../worker/session.js").StopReason} [reason]
   */
  withdraw({ number, cell, ticket }, reason) {
    this.tellWatcher({ type: "withdraw", call: number, cell, ticket, reason });
  }

  /** Takes back the calls that have not begun. */
  withdrawAll() {
    for (const call of this.feeder.calls.values()) this.withdraw(call);
  }

  /** @param {string} [why] */
  retire(why) {
    if (this.role === "retired" || this.role === "ending") return;
    if (why) log(`replacing the step process ${this.pid}: ${why}`);
    if (this.role === "starting") this.dismiss();
    else this.role = "retired";
  }

  /**
   * Lets a process without calls run its exit handlers.
   * @param {import("../worker/link.js").Failure} [failure]
   */
  dismiss(failure, limitMs = EXIT_MS) {
    if (this.role === "ending") return;
    if (this.role === "starting") this.#child?.kill("SIGTERM");
    this.tellMain({ type: "exit", failure });
    this.role = "ending";
    this.wasEnded = true;
    setTimeout(() => this.kill("it did not exit in time"), this.feeder.isBlocked ? 0 : limitMs);
  }

  /**
   * @param {string} because
   * @param {OpenCall[]} stuck
   */
  kill(because, stuck = []) {
    if (this.killed || !this.#child?.pid) return;
    log(`killing the step process ${this.pid} because ${because}`);
    this.killed = { because, stuck, wasBlocked: this.feeder.isBlocked };
    this.role = "ending";
    this.wasEnded = true;
    killGroup(this.#child.pid);
  }

  /**
   * @param {Listener} listener
   * @returns {Promise<Exit>}
   */
  async #spawn(listener) {
    const pipe = realPipe();
    const stderr = pipe && this.stderr.follow(new net.Socket({ fd: pipe.reader, writable: false }));
    try {
      this.#child = spawn(process.execPath, [...process.execArgv, ...process.argv.slice(1)], {
        detached: process.platform !== "win32",
        env: { ...process.env, [ROLE]: "1", STEPD_PROCESS_NUMBER: `${this.number}` },
        stdio: ["inherit", "inherit", pipe?.writer ?? "pipe", "pipe", "pipe", "pipe",
          process.send ? "ipc" : "ignore"],
      }).on("message", (message, handle) => process.send?.(message, handle, {}, () => {}));
    } finally {
      if (pipe) fs.closeSync(pipe.writer);
    }
    const child = this.#child;
    if (child.pid) {
      this.#pipes = /** @type {net.Socket[]} */ ([...child.stdio]);
      this.#closings = [stderr ?? this.stderr.follow(this.#pipes[2]),
        ...Object.values(PIPES).map((descriptor) => readPipe(this.#pipes[descriptor], listener)),
      ].map((stream) => new Promise((resolve) => stream.on("close", resolve)));
    }
    return new Promise((resolve, reject) => child.on("error", reject).on("exit", (status, signal) =>
      resolve(signal ? { text: `was killed by ${signal}`, signal }
        : { text: `exited with status ${status}`, status: status ?? undefined })));
  }

  /** Ends the programs of a process that has exited, and reads its last results and output. */
  async #cleanUp() {
    this.role = "ending";
    this.#child = undefined;
    for (let ms = 2; this.pid && groupLives(this.pid); ms = Math.min(2 * ms, GROUP_POLL_MS_MAX)) {
      killGroup(this.pid);
      await sleep(ms);
    }
    await Promise.race([Promise.all(this.#closings), sleep(LAST_OUTPUT_MS).then(() => nextTurn())]);
    for (const descriptor of Object.values(PIPES)) this.#pipes[descriptor]?.destroy();
  }
}

module.exports = { StepProcess };
