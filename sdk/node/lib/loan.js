"use strict";
// The connection of one call of `Client.transaction`: the caller's own, or one from its pool.

const { acquirerOf, driverOf, translating } = require("./databases.js");
const { DatabaseFailed } = require("./errors.js");
const { messageOf } = require("./transport.js");

/** @typedef {import("./databases.js").Driver} Driver */

/** The callers' own connections that are in use. Two calls on one would share a transaction. */
const busy = new WeakSet();

function alreadyOpen() {
  return new DatabaseFailed("the connection is already in a transaction: pass a pool, end that "
    + "transaction first, or use prepare(), writeRow() and submit()", "transaction_open");
}

class Loan {
  #source;
  #name;
  #acquire;
  /** @type {Driver | undefined} */
  #database;
  /** Whether the connection is lost, or may still be inside the transaction. */
  #broken = false;

  /**
   * @param {unknown} source a connection or a pool
   * @param {string} name the database's name in stepd's configuration
   */
  constructor(source, name) {
    this.#source = source;
    this.#name = name;
    this.#acquire = acquirerOf(source);
  }

  get isPooled() {
    return this.#acquire !== undefined;
  }

  get isUsable() {
    return this.#database !== undefined && !this.#broken;
  }

  get database() {
    if (!this.#database) throw new Error("stepd: the connection is used after it was given back");
    return this.#database;
  }

  markBroken = () => {
    this.#broken = true;
  };

  /** Takes the connection, unless it is already held. It must not be in a transaction. */
  async take() {
    if (this.#database) return;
    const database = this.#acquire ? await this.#borrow(this.#acquire) : this.#reserve();
    this.#database = database;
    if (!await translating(database, this.#name, () => database.inTransaction())) return;
    this.end();
    throw alreadyOpen();
  }

  /** Returns a pool's connection. The caller's own stays reserved until `end`. */
  giveBack() {
    if (this.isPooled) this.end();
  }

  end() {
    if (!this.#database) return;
    const { connection } = this.#database;
    this.#database = undefined;
    if (!this.isPooled) {
      busy.delete(connection);
    } else if (!this.#broken) {
      connection.off("error", this.markBroken);
      connection.release();
    } else {
      // The late errors of this connection must neither end the process nor count for the next.
      connection.off("error", this.markBroken).on("error", () => {});
      if (connection.destroy) connection.destroy(); // mysql2
      else connection.release(true); // pg
    }
    this.#broken = false;
  }

  #reserve() {
    const database = driverOf(this.#source);
    if (busy.has(database.connection)) throw alreadyOpen();
    busy.add(database.connection);
    return database;
  }

  /** @param {() => Promise<any>} acquire */
  async #borrow(acquire) {
    const connection = await acquire().catch((cause) => Promise.reject(new DatabaseFailed(
      `cannot connect to the database: ${messageOf(cause)}`, "cannot_connect", { cause })));
    // Without a listener, a lost connection of pg's pool would end the process.
    connection.on("error", this.markBroken);
    return driverOf(connection);
  }
}

module.exports = { Loan };
