// Checks that are too slow or too costly to poll.

import { Refused } from "./access.js";
import { make } from "./dom.js";
import { say } from "./language.js";
import { folded } from "./texts.js";
import { clock } from "./times.js";

export const CHECK_PATIENCE = 600_000; // milliseconds

/** A check that runs when its button is pressed, and its last result. */
export class Check {
  isRunning = false;

  /** @type {any} */
  result = null;

  error = "";

  at = "";

  /** @param {() => Promise<any>} ask @param {() => void} redraw */
  async run(ask, redraw) {
    if (this.isRunning) return;
    Object.assign(this, { isRunning: true, result: null, error: "" });
    redraw();
    try {
      this.result = await ask();
    } catch (fault) {
      if (!(fault instanceof Refused)) throw fault;
      this.error = fault.message;
    }
    Object.assign(this, { isRunning: false, at: clock(new Date()) });
    redraw();
  }

  /** @param {(result: any) => any} show */
  outcome(show) {
    if (this.isRunning) return make("span", { class: "quiet" }, say("check.running"));
    if (this.error) return make("span", { class: "error" }, folded(this.error));
    return this.result && show(this.result);
  }
}
