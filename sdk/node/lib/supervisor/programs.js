"use strict";
// The programs that the calls of a step process have started. A call that was stopped, or has
// failed before a compensation or cleanup, lasts until they end, because they could act after it.

const { subscribe } = require("node:diagnostics_channel");
const { setTimeout: sleep } = require("node:timers/promises");
const { calls } = require("../current_call.js");
const { now } = require("../worker/cells.js");
const { hasHadChildren, membersOf } = require("../worker/groups.js");

/** @typedef {import("node:child_process").ChildProcess} ChildProcess */

const POLL_MS = 100;

class Programs {
  /** @type {Map<ChildProcess, object>} The call of each child that still runs. */
  #children = new Map();
  /** @type {Promise<import("../worker/groups.js").Member[] | undefined> | undefined} */
  #scan;
  #hold;

  /** @param {(call: number, result: string) => void} hold It gets a failure that has to wait. */
  constructor(hold) {
    this.#hold = hold;
    subscribe("tracing:child_process.spawn:end", (message) => {
      const { process: child } = /** @type {{ process: ChildProcess }} */ (message);
      const call = calls.storage.getStore();
      if (call) this.#children.set(child.once("exit", () => this.#children.delete(child)), call);
    });
  }

  /**
   * @param {object} call
   * @param {() => unknown} step
   */
  track(call, step) {
    return calls.storage.run(call, step);
  }

  /**
   * @param {{ number: number }} call
   * @param {number} began
   * @param {string} [failure]
   */
  async ended(call, began, failure) {
    if (this.#children.size === 0 && !hasHadChildren()) return;
    if (!await this.#anyRuns(call, began)) return;
    if (failure) this.#hold(call.number, failure);
    do await sleep(POLL_MS); while (await this.#anyRuns(call, began));
  }

  /**
   * `exec` with a signal kills only its shell. Nothing says whose the orphans of that shell are, so
   * a call waits for all orphans that are younger than itself.
   * @param {object} call
   * @param {number} began
   */
  async #anyRuns(call, began) {
    // Calls that stop together share one reading of /proc.
    const members = await (this.#scan ??= sleep(1).then(() => {
      this.#scan = undefined;
      return membersOf(process.pid);
    }));
    const own = [...this.#children].filter(([, owner]) => owner === call).map(([{ pid }]) => pid);
    const leader = members?.find(({ pid }) => pid === process.pid);
    if (!members || !leader) return own.length > 0;
    const beganMs = leader.startMs + 1000 * process.uptime() - (now() - began) - 10;
    const pids = new Set(members.map(({ pid }) => pid));
    return members.some(({ pid, parent, startMs }) => own.includes(pid)
      || (pid !== process.pid && !pids.has(parent) && startMs >= beganMs));
  }
}

module.exports = { Programs };
