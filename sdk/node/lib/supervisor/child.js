"use strict";
// The main thread of a step process: it connects the worker's runner to the supervisor.

const { writeSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { StepdError } = require("../errors.js");
const { Cells } = require("../worker/cells.js");
const { AFTER_CALLS, CHANNEL, startThread } = require("../worker/channel.js");
const { onSignals, runHandlers, scheduleHandlers } = require("../worker/signals.js");
const { killGroup } = require("../worker/groups.js");
const { PIPES, RELAYED_SIGNALS, ROLE, lineOf, openPipe } = require("./pipes.js");
const { Programs } = require("./programs.js");

// A module that cannot bind its port fails only just after its import. No call is to blame for it.
const SETTLE_MS = 30;

/**
 * Writes synchronously, so that heartbeats leave a busy loop and the last log precedes a crash.
 * @param {string} text
 */
function write(text) {
  for (let done = 0, length = Buffer.byteLength(text), bytes; done < length;) {
    try {
      done += done === 0 ? writeSync(PIPES.fromMain, text)
        : writeSync(PIPES.fromMain, bytes ??= Buffer.from(text), done);
    } catch (error) {
      if (/** @type {NodeJS.ErrnoException} */ (error).code !== "EINTR") killGroup(process.pid);
    }
  }
}

class Child {
  #memory = Cells.allocate();
  #cells = new Cells(this.#memory);
  #watcher = startThread(require.resolve("./watcher.js"), this.#memory);
  #watching = new Promise((resolve) => this.#watcher.once("message", resolve));
  /** @type {NodeJS.Signals} The application gets this signal after its last call. */
  #signal = "SIGTERM";
  /** @type {import("node:net").Socket | undefined} */
  #pipe;
  #hasRunCall = false;
  #isDismissed = false;
  #memoryMax;

  /** @param {number} memoryMax */
  constructor(memoryMax) {
    this.#memoryMax = memoryMax;
    this.#watcher.on("error", (error) => {
      console.error("stepd: the watcher of the step process has failed:", error);
      process.exit(1);
    }).unref(); // An import that can never finish ends the process.
  }

  /** @type {import("../worker/runner.js").OpenChannel} */
  open = (settings, receive) => {
    // systemd signals all processes of a service. The supervisor decides when this one ends.
    onSignals((_, signal) => {
      this.#signal = signal;
      write(lineOf({ type: "signalled" }));
    });
    Promise.all([this.#watching, sleep(SETTLE_MS)]).then(() => {
      this.#watcher.on("message", receive);
      const signals = RELAYED_SIGNALS.filter((signal) => process.listenerCount(signal) > 0);
      write(lineOf({ type: "ready", settings, signals }));
    });
    const programs = new Programs((call, result) => write(lineOf({ type: "hold", call, result })));
    return { cells: this.#cells, post: this.#post, programs, ended: this.#listen(settings, receive),
      excuse: (call, milliseconds) => write(lineOf({ type: "excuse", call, milliseconds })) };
  };

  afterCalls = () => {
    for (const handle of [this.#pipe, this.#watcher]) handle?.unref();
    return runHandlers(this.#signal);
  };

  /**
   * @param {import("../worker/link.js").Settings} settings
   * @param {(message: import("./pipes.js").ToRunner) => void} receive
   * @returns {Promise<void>}
   */
  #listen(settings, receive) {
    /** @type {string[]} */
    const lines = [];
    return new Promise((resolve, reject) => (this.#pipe = openPipe(PIPES.toMain, {
      line: (line) => lines.push(line),
      message: (/** @type {import("./pipes.js").ToMain} */ message) => {
        this.#isDismissed ||= message.type === "exit";
        if (message.type === "calls") receive(Object.assign(message, { lines: lines.splice(0) }));
        else if (message.type === "lease") {
          this.#cells.startsUntil = Math.max(this.#cells.startsUntil, message.startsUntil);
        } else if (message.type === "signal") {
          this.#signal = message.signal;
          const graceMs = message.graceMs ?? settings.graceMs;
          scheduleHandlers(message.signal, { ...settings, graceMs }, () => !this.#isDismissed);
        } else if (message.type !== "exit") receive(message);
        else if (!message.failure) resolve();
        else reject(new StepdError(message.failure.message, message.failure.code));
      },
    })));
  }

  /** @param {import("../worker/runner.js").FromRunner} message */
  #post = (message) => {
    if (message.type === "results") this.#hasRunCall = true;
    if (message.type === "results" || message.type === "pulse") this.#checkMemory();
    write(message.type === "results" ? message.lines : lineOf(message));
  };

  #checkMemory() {
    if (this.#memoryMax === Infinity || !this.#hasRunCall) return;
    const bytes = process.memoryUsage.rss();
    if (bytes <= this.#memoryMax) return;
    this.#memoryMax = Infinity;
    const why = `it uses ${Math.ceil(bytes / 2 ** 20)} MB, which is more than --memory-max`;
    write(lineOf({ type: "retire", why }));
  }
}

/**
 * Starts the watcher, and returns the options that make `Worker.run` serve the supervisor.
 * @param {number} memoryMax
 */
function attach(memoryMax) {
  delete process.env[ROLE];
  const child = new Child(memoryMax);
  return { [CHANNEL]: child.open, [AFTER_CALLS]: child.afterCalls };
}

module.exports = { attach };
