"use strict";
// Lets the test kits refuse the arguments and outputs that are too large for stepd.

const { Refused } = require("../errors.js");
const { checkOptions } = require("../options.js");
const { encode } = require("../transport.js");
const { WorkflowBug } = require("../workflow/errors.js");

const DAEMON_LIMITS = { args_bytes_max: 64 << 20, output_bytes_max: 64 << 20 };
const HISTORY_BYTES_MAX = 256 << 20;

class Limits {
  #bytes;

  /** @param {import("../../types/testing.js").KitLimits | undefined} stated */
  constructor(stated) {
    checkOptions("limits", stated, Object.keys(DAEMON_LIMITS));
    for (const [name, value] of Object.entries(stated ?? {})) {
      if (!(value >= 1)) throw new TypeError(`limits.${name} must be a positive number of bytes`);
    }
    this.#bytes = { ...DAEMON_LIMITS, ...stated };
  }

  /** @type {(args: unknown, owner: string) => void} */
  checkArguments(args, owner) {
    const excess = this.#excess(args, "args_bytes_max");
    if (excess) throw new WorkflowBug(`the arguments of ${owner} have ${excess}`);
  }

  /** @type {(output: unknown, owner: string) => void} */
  checkOutput(output, owner) {
    const excess = this.#excess(output, "output_bytes_max");
    if (excess) throw new WorkflowBug(`the output of ${owner} has ${excess}`);
  }

  /**
   * Returns the size of a function's results with these new ones, if stepd allows it.
   * @type {(before: number, results: unknown[], owner: string) => number}
   */
  historyBytes(before, results, owner) {
    const size = before + Buffer.byteLength(encode(results));
    if (size <= HISTORY_BYTES_MAX) return size;
    throw new WorkflowBug(`the results of the operations of ${owner} have more than 256 MiB: `
      + "divide the work among sub-workflows");
  }

  /** @param {any} job It throws the error that a client gets from stepd. */
  checkJob(job) {
    for (const { args, step, workflow = "the job" } of [job, ...job.steps ?? []]) {
      const excess = this.#excess(args, "args_bytes_max");
      if (!excess) continue;
      throw new Refused(`the arguments of ${step ?? workflow} have ${excess}`, "too_large");
    }
  }

  /** @type {(value: unknown, setting: keyof typeof DAEMON_LIMITS) => string | undefined} */
  #excess(value, setting) {
    const [size, limit] = [Buffer.byteLength(encode(value ?? null)), this.#bytes[setting]];
    if (size <= limit) return undefined;
    return `${size} bytes, but stepd's ${setting} is ${limit}: put large data into job.files and `
      + "pass its path, or raise the setting in [limits] and in the kit's limits";
  }
}

module.exports = { Limits };
