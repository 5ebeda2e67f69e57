"use strict";
// On Linux, `now` stands still while the machine is suspended, but stepd's leases run on.

const os = require("node:os");
const { now } = require("./cells.js");

// Some systems report their uptime in whole seconds.
const SUSPENDED_MS_MIN = 2000;

/** Returns how far `now` is behind the uptime, which includes suspensions. */
function lagMs() {
  try {
    return 1000 * os.uptime() - now();
  } catch {
    return NaN; // A sandbox may hide the uptime, and no suspension is then detected.
  }
}

class SuspensionDetector {
  #lagMs = lagMs();

  /** Returns for how long the machine was suspended since the last such report, or 0. */
  takeMs() {
    const growth = lagMs() - this.#lagMs;
    if (!(growth >= SUSPENDED_MS_MIN)) return 0;
    this.#lagMs += growth;
    return growth;
  }
}

module.exports = { SuspensionDetector };
