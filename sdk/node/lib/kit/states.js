"use strict";
// The stored states of instances in the test kit (I11).

const { revived } = require("../instances/state.js");
const { stringify } = require("../json.js");
const { Failed } = require("../outcomes.js");

/** @typedef {{ function: string, instance: string }} Address */

const STATE_BYTES_MAX = 256 << 10;
const REPLY_BYTES_MAX = 1 << 20;

class States {
  /** @type {Map<string, Address & { state: object }>} */
  #stored;

  /** @param {States} [other] This begins as a copy of it. */
  constructor(other) {
    this.#stored = new Map(other && other.#stored);
  }

  /** @param {Address} address */
  read({ function: name, instance }) {
    return this.#stored.get(`${name} ${instance}`)?.state ?? null;
  }

  /** @type {(address: Address, state: object | null) => void} */
  write({ function: name, instance }, state) {
    if (state) this.#stored.set(`${name} ${instance}`, { function: name, instance, state });
    else this.#stored.delete(`${name} ${instance}`);
  }

  /**
   * Stores the state of a method that has returned, or else returns why its request fails.
   * @type {(address: Address, state: object | null, reply: string) => Failed | undefined}
   */
  commit(address, state, reply) {
    if (Buffer.byteLength(stringify(state)) > STATE_BYTES_MAX) {
      return new Failed("state_too_large", "the state has more than 256 KiB");
    }
    if (Buffer.byteLength(reply) > REPLY_BYTES_MAX) {
      return new Failed("reply_too_large", "the reply has more than 1 MiB");
    }
    this.write(address, state);
    return undefined;
  }

  /** Returns the fields of all instances, by class and name. */
  report() {
    /** @type {Record<string, Record<string, any>>} */
    const all = {};
    for (const { function: name, instance, state } of this.#stored.values()) {
      (all[name] ??= {})[instance] = revived(state);
    }
    return all;
  }
}

module.exports = { States };
