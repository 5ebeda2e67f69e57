"use strict";
// The application's connection behind one interface. No driver is loaded here.

const { DatabaseFailed, Refused, RowTaken, StepdError } = require("./errors.js");
const { messageOf } = require("./transport.js");

/**
 * Methods throw the driver's own errors; `translating` converts them.
 * @typedef {Postgres | Mysql | Mongo} Database
 */

/**
 * SQL that reads the same in every database and setting.
 * @param {string | null} value
 */
function literal(value) {
  if (value === null) return "NULL";
  if ([...value].some((letter) => letter < " " || "'\\\x7f".includes(letter))) {
    throw new Refused(`${JSON.stringify(value)} has a quote, a backslash or a control character: `
      + "choose a name without", "bad_name");
  }
  return `'${value}'`;
}

/** @param {string | null} json */
function base64Literal(json) {
  return json === null ? "NULL" : `'${Buffer.from(json).toString("base64")}'`;
}

/** The statements are those of <stepd/once.hpp> and <stepd/outbox.hpp>. */
class Sql {
  /**
   * @param {any} connection
   * @param {(result: any) => number} countRows the rows that a query has found or changed
   */
  constructor(connection, countRows) {
    this.connection = connection;
    /** @param {string} sql */
    this.run = async (sql) => countRows(await connection.query(sql));
  }

  async rollback() {
    await this.run("ROLLBACK");
  }

  /** @param {string} sql */
  insertOwnRow(sql) {
    return this.run(sql);
  }

  /** @param {string} sql */
  runOnOwnRow(sql) {
    return this.run(sql);
  }

  /**
   * Resolves to false if the database does not have this name.
   * @param {string} name
   * @param {{key: string, job: string, output: string | null}} row
   */
  async insertBarrier(name, { key, job, output }) {
    return 1 === await this.insertOwnRow(
      `INSERT INTO stepd_once SELECT ${literal(key)}, '', 'done', ${base64Literal(output)}, `
      + `${literal(job)}, 0, ${Date.now()} FROM stepd_once WHERE execute_key = 'database' `
      + `AND part = ${literal(name)} AND call_number = 1`);
  }

  /**
   * Resolves to false if the transaction does not hold the row. A null output only checks that.
   * @param {string} key
   * @param {string | null} output
   */
  async setOutput(key, output) {
    const action = output === null
      ? "SELECT 1 FROM stepd_once" : `UPDATE stepd_once SET output = ${base64Literal(output)}`;
    return 1 === await this.runOnOwnRow(
      `${action} WHERE execute_key = ${literal(key)} AND part = '' AND state = 'done'`);
  }

  /**
   * @param {string} id
   * @param {Record<string, string | null>} fields
   * @param {string} content
   */
  async insertOutbox(id, fields, content) {
    const values = [id, ...Object.values(fields)].map(literal);
    return 1 === await this.run(`INSERT INTO stepd_outbox (id, ${Object.keys(fields)}, content) `
      + `VALUES (${values}, ${base64Literal(content)})`);
  }
}

/** A client of `pg`. */
class Postgres extends Sql {
  /** @param {any} connection */
  constructor(connection) {
    super(connection, (result) => result.rowCount);
  }

  /** Older versions of `pg` do not tell. The two times are equal only in a first statement. */
  async inTransaction() {
    return 1 === await this.run("SELECT 1 WHERE transaction_timestamp() <> statement_timestamp()");
  }

  async commitsEach() {
    return !await this.inTransaction();
  }

  /** The commit has to survive a power failure. */
  async begin() {
    await this.run("BEGIN; SELECT set_config('synchronous_commit', 'on', true) "
      + "WHERE current_setting('synchronous_commit') = 'off'");
  }

  async commit() {
    if ((await this.connection.query("COMMIT")).command === "COMMIT") return;
    throw new Error("PostgreSQL rolled back, because a statement had failed");
  }

  /** @param {string} sql */
  insertOwnRow(sql) {
    return this.run(`WITH written AS (${sql} RETURNING ctid) `
      + "SELECT set_config('stepd.row', ctid::text, true) FROM written");
  }

  /**
   * By its address: under SERIALIZABLE, a search by key conflicts with other inserts.
   * @param {string} sql
   */
  async runOnOwnRow(sql) {
    return await this.run(`${sql} AND ctid = nullif(current_setting('stepd.row', true), '')::tid`)
      || this.run(sql);
  }

  /** @param {any} error */
  classify(error) {
    const code = String(error.code ?? "");
    const conflict = ["23505", "40001", "40P01"].includes(code);
    return { code, conflict, provesRollback: conflict || /^(23|P0)/.test(code) };
  }
}

/** A connection of `mysql2/promise`, to MySQL or MariaDB. */
class Mysql extends Sql {
  /** @param {any} connection */
  constructor(connection) {
    super(connection, ([result]) => result.affectedRows ?? result.length);
  }

  /** Bit 0: in a transaction. Bit 1: autocommit. */
  async #status() {
    return (await this.connection.query("DO 0"))[0].serverStatus & 3;
  }

  async inTransaction() {
    return (await this.#status() & 1) === 1;
  }

  async commitsEach() {
    return await this.#status() === 2;
  }

  async begin() {
    await this.run("START TRANSACTION");
  }

  async commit() {
    await this.run("COMMIT");
  }

  /** @param {any} error */
  classify(error) {
    const conflict = [1062, 1213].includes(error.errno);
    return { code: String(error.errno ?? ""), conflict, provesRollback: conflict };
  }
}

/** A session of `mongodb`, and the database that has stepd's collections. */
class Mongo {
  #db;
  #options;

  /** @param {{session: any, db: any}} pair */
  constructor({ session, db }) {
    this.connection = session;
    this.#db = db;
    this.#options = { session };
  }

  async inTransaction() {
    return this.connection.inTransaction();
  }

  async commitsEach() {
    return !this.connection.inTransaction();
  }

  async begin() {
    this.connection.startTransaction({
      readConcern: { level: "snapshot" },
      writeConcern: { w: "majority", wtimeoutMS: 30_000 },
      readPreference: "primary",
    });
  }

  async commit() {
    await this.connection.commitTransaction();
  }

  async rollback() {
    if (this.connection.inTransaction()) await this.connection.abortTransaction();
  }

  /**
   * Checks that the transaction is durable, and that the collection exists: MongoDB would silently
   * create it.
   * @param {string} collection
   * @param {string} name
   * @param {object} [fields]
   */
  async #nameDocument(collection, name, fields) {
    if ((this.connection.transaction?.options?.writeConcern?.w ?? "majority") !== "majority") {
      throw new DatabaseFailed("a failover may undo this transaction: start it with the write "
        + 'concern "majority"', "not_majority");
    }
    const found = await this.#once.findOne({ _id: "database", ...fields }, this.#options);
    if (found) return found;
    throw new DatabaseFailed(`the database "${this.#db.databaseName}" has no collection `
      + `${collection} (to create it, see: stepctl database table ${name})`, "table_missing");
  }

  get #once() {
    return this.#db.collection("stepd_once");
  }

  /** @type {Sql["insertBarrier"]} */
  async insertBarrier(name, { key, job, output }) {
    const found = await this.#nameDocument("stepd_once", name);
    if (found.name !== name || Number(found.version) !== 1) return false;
    await this.#once.insertOne(
      { _id: key, state: "done", output, job, call_number: 0, at_unix_ms: Date.now() },
      this.#options);
    return true;
  }

  /** @type {Sql["setOutput"]} */
  async setOutput(key, output) {
    const row = { _id: key, state: "done" };
    if (output === null) return await this.#once.findOne(row, this.#options) !== null;
    return (await this.#once.updateOne(row, { $set: { output } }, this.#options)).matchedCount > 0;
  }

  /** @type {Sql["insertOutbox"]} */
  async insertOutbox(id, fields, content) {
    await this.#nameDocument("stepd_outbox", "NAME", { outbox: true });
    await this.#db.collection("stepd_outbox").updateOne({ _id: id },
      { $setOnInsert: { ...fields, content }, $currentDate: { number: { $type: "timestamp" } } },
      { ...this.#options, upsert: true });
    return true;
  }

  /** @param {any} error */
  classify(error) {
    const labels = error.errorLabels ?? [];
    return {
      code: String(error.code ?? ""),
      conflict: [11000, 112].includes(error.code), // DuplicateKey, WriteConflict
      provesRollback: labels.includes("TransientTransactionError")
        && !labels.includes("UnknownTransactionCommitResult"),
    };
  }
}

/**
 * The client's error for one of the driver.
 * @param {Database} database
 * @param {unknown} cause
 * @param {string} name
 */
function failureOf(database, cause, name) {
  if (cause instanceof StepdError) return cause;
  const { code, conflict } = database.classify(cause);
  let message = messageOf(cause);
  if (conflict) return new RowTaken(message, code, { cause });
  if (/Transaction numbers are only allowed|does not support retryable writes/.test(message)) {
    return new DatabaseFailed("this MongoDB is a standalone server, which has no transactions: "
      + "run it as a replica set (one member is enough)", "no_transactions", { cause });
  }
  if (/stepd_(once|outbox)/.test(message)) {
    message += ` (to create stepd's tables, see: stepctl database table ${name})`;
  }
  return new DatabaseFailed(message, code, { cause });
}

/**
 * @template T
 * @param {Database} database
 * @param {string} name
 * @param {() => Promise<T>} action
 */
function translating(database, name, action) {
  return action().catch((cause) => Promise.reject(failureOf(database, cause, name)));
}

/** @param {Database} database */
async function requireTransaction(database) {
  if (!await database.commitsEach()) return;
  throw new DatabaseFailed("the connection is in autocommit mode or has no open transaction, so "
    + "stepd's row would be committed alone: begin a transaction", "no_transaction");
}

/**
 * If this is a pool, returns the function that takes a connection from it.
 * @param {any} pool
 * @returns {(() => Promise<any>) | undefined}
 */
function acquirerOf(pool) {
  if (pool?.getConnection && !pool.promise) return () => pool.getConnection();
  return pool?.totalCount === undefined ? undefined : () => pool.connect();
}

/**
 * @param {any} connection
 * @returns {Database}
 */
function databaseOf(connection) {
  if (acquirerOf(connection)) {
    throw new DatabaseFailed("a pool has no transaction: pass the connection on which yours is "
      + "open", "no_transaction");
  }
  if (connection?.escapeLiteral && connection.query) return new Postgres(connection);
  if (connection?.beginTransaction && !connection.promise) return new Mysql(connection);
  if (connection?.session?.startTransaction && connection.db?.collection) {
    return new Mongo(connection);
  }
  throw new Refused("this connection is not supported: pass one of pg or mysql2/promise, or "
    + "{ session, db } of mongodb", "unsupported_connection");
}

module.exports = { acquirerOf, databaseOf, failureOf, requireTransaction, translating };
