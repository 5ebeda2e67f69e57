"use strict";
// The application's connection behind one interface. No driver is loaded here.

const { randomUUID } = require("node:crypto");

const { DatabaseFailed, Refused, RowTaken, StepdError } = require("./errors.js");
const { messageOf } = require("./transport.js");

/**
 * Methods throw the driver's own errors; `translating` converts them.
 * @typedef {Postgres | Mysql | Mongo} Driver
 * @typedef {Driver | SqlFunction} Database
 */

/** The state of a row while the transaction's callback runs (rule P17). */
const PENDING = "undone";
/** Errors for a duplicate key, a serialization failure and a deadlock. */
const POSTGRES_CONFLICTS = ["23505", "40001", "40P01"];
const MYSQL_CONFLICTS = [1062, 1213];
/** Errors for a missing privilege on a table or a column. */
const MYSQL_DENIED = [1142, 1143];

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

/**
 * Like `literal`, for any text without NUL. MySQL may read a backslash as an escape.
 * @param {string | null} value
 */
function textLiteral(value) {
  if (value === null) return "NULL";
  const mark = `<${randomUUID()}>`;
  const quoted = `'${value.replaceAll("'", "''").replaceAll("\\", mark)}'`;
  // Two backslashes are one character or two, and either way the first is a backslash.
  return value.includes("\\") ? `replace(${quoted}, '${mark}', substr('\\\\', 1, 1))` : quoted;
}

/** @param {string | null} json */
function base64Literal(json) {
  return json === null ? "NULL" : `'${Buffer.from(json).toString("base64")}'`;
}

/** The statements are those of <stepd/once.hpp> and <stepd/outbox.hpp>. */
class Sql {
  /** @param {(sql: string) => Promise<number>} run resolves to the rows found or changed */
  constructor(run) {
    this.run = run;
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
   * @param {{key: string, job: string, state: string, output: string | null}} row
   */
  async insertBarrier(name, { key, job, state, output }) {
    return 1 === await this.insertOwnRow(
      `INSERT INTO stepd_once SELECT ${literal(key)}, '', '${state}', ${base64Literal(output)}, `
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
   * Resolves to false if there is no pending row that has `token` as its output.
   * @param {{key: string, token: string, state: "done" | "void", output: string | null}} decision
   */
  async decideRow({ key, token, state, output }) {
    return 1 === await this.runOnOwnRow(
      `UPDATE stepd_once SET state = '${state}', output = ${base64Literal(output)} `
      + `WHERE execute_key = ${literal(key)} AND part = '' AND state = '${PENDING}' `
      + `AND output = ${base64Literal(token)}`);
  }

  /**
   * @param {string} id
   * @param {Record<string, string | null>} fields
   * @param {string} content
   */
  async insertOutbox(id, fields, content) {
    const values = [literal(id), ...Object.entries(fields).map(
      ([name, value]) => (name === "correlation" ? textLiteral : literal)(value))];
    return 1 === await this.run(`INSERT INTO stepd_outbox (id, ${Object.keys(fields)}, content) `
      + `VALUES (${values}, ${base64Literal(content)})`);
  }

  /** @param {string} id Resolves to whether the row has existed. Only the test kit needs this. */
  async deleteOutbox(id) {
    return 1 === await this.run(`DELETE FROM stepd_outbox WHERE id = ${literal(id)}`);
  }
}

/** A client of `pg`. */
class Postgres extends Sql {
  /** Whether a commit that throws nothing has committed what the last statement saw. */
  provesCommit = true;

  /** @param {any} connection */
  constructor(connection) {
    super(async (sql) => (await connection.query(sql)).rowCount);
    this.connection = connection;
  }

  /** A role that may only select and insert cannot decide a pending row. */
  async mayUpdate() {
    return 1 === await this.run(
      "SELECT 1 WHERE has_column_privilege('stepd_once', 'state', 'UPDATE')");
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
    const conflict = POSTGRES_CONFLICTS.includes(code);
    return { code, conflict, provesRollback: conflict || /^(23|P0)/.test(code) };
  }
}

/** A connection of `mysql2/promise`, to MySQL or MariaDB. */
class Mysql extends Sql {
  /** COMMIT also succeeds after a query that nobody awaited has lost a deadlock. */
  provesCommit = false;

  /** @param {any} connection */
  constructor(connection) {
    super(async (sql) => {
      const [result] = await connection.query(sql);
      return result.affectedRows ?? result.length;
    });
    this.connection = connection;
  }

  async mayUpdate() {
    try {
      await this.run("UPDATE stepd_once SET state = state WHERE 1 = 0");
      return true;
    } catch (error) {
      if (MYSQL_DENIED.includes(Object(error).errno)) return false;
      throw error;
    }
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
    const conflict = MYSQL_CONFLICTS.includes(error.errno);
    return { code: String(error.errno ?? ""), conflict, provesRollback: conflict };
  }
}

/** The application's function that runs SQL in a transaction of any driver and SQL database. */
class SqlFunction extends Sql {
  /** @param {(sql: string) => unknown} run */
  constructor(run) {
    super(async (sql) => {
      const rows = await run(sql);
      if (typeof rows === "number" || typeof rows === "bigint") return Number(rows);
      throw new DatabaseFailed("the function that runs SQL must return the number of changed rows, "
        + `such as result.rowCount, but it returned a value of type ${typeof rows}`,
      "no_row_count");
    });
  }

  /** No statement tells this in every dialect, so the application is trusted. */
  async commitsEach() {
    return false;
  }

  /**
   * The function counts only changed rows, so it cannot look for the row; stepd does on submit.
   * @type {Sql["setOutput"]}
   */
  async setOutput(key, output) {
    return output === null || super.setOutput(key, output);
  }

  /** @param {any} error */
  classify(error) {
    const original = Object(error?.cause ?? error); // Drizzle wraps the driver's error
    const code = String(original.sqlState ? original.errno : original.code ?? "");
    const conflict = POSTGRES_CONFLICTS.includes(code) || MYSQL_CONFLICTS.includes(Number(code))
      || /UNIQUE constraint failed/.test(original.message); // SQLite
    // Knex puts the statement, which may have a large payload, before the driver's message.
    const message = messageOf(error?.cause ?? error).replace(/^(INSERT|UPDATE) .*? - /s, "");
    return { code, conflict, message };
  }
}

/** A session of `mongodb`, and the database that has stepd's collections. */
class Mongo {
  provesCommit = true;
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

  async mayUpdate() {
    return true;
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
  async insertBarrier(name, { key, job, state, output }) {
    const found = await this.#nameDocument("stepd_once", name);
    if (found.name !== name || Number(found.version) !== 1) return false;
    await this.#once.insertOne(
      { _id: key, state, output, job, call_number: 0, at_unix_ms: Date.now() },
      this.#options);
    return true;
  }

  /** @type {Sql["setOutput"]} */
  async setOutput(key, output) {
    const row = { _id: key, state: "done" };
    if (output === null) return await this.#once.findOne(row, this.#options) !== null;
    return (await this.#once.updateOne(row, { $set: { output } }, this.#options)).matchedCount > 0;
  }

  /** @type {Sql["decideRow"]} */
  async decideRow({ key, token, state, output }) {
    const { matchedCount } = await this.#once.updateOne({ _id: key, state: PENDING, output: token },
      { $set: { state, output } }, this.#options);
    return matchedCount > 0;
  }

  /** @type {Sql["insertOutbox"]} */
  async insertOutbox(id, fields, content) {
    await this.#nameDocument("stepd_outbox", "NAME", { outbox: true });
    await this.#db.collection("stepd_outbox").updateOne({ _id: id },
      { $setOnInsert: { ...fields, content }, $currentDate: { number: { $type: "timestamp" } } },
      { ...this.#options, upsert: true });
    return true;
  }

  /** @type {Sql["deleteOutbox"]} */
  async deleteOutbox(id) {
    return (await this.#db.collection("stepd_outbox").deleteOne({ _id: id })).deletedCount === 1;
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
  const { code, conflict, ...more } = database.classify(cause);
  let message = "message" in more ? more.message : messageOf(cause);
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
 * @returns {Driver}
 */
function driverOf(connection) {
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
    + "{ session, db } of mongodb; with another library, call prepare(), and give writeRow() or "
    + "Outbox a function that runs SQL", "unsupported_connection");
}

/**
 * @param {any} connection a driver's connection, or a function that runs SQL
 * @returns {Database}
 */
function databaseOf(connection) {
  // The handles of Knex and Postgres.js are functions too, but they do not run a string of SQL.
  const runsSql = typeof connection === "function" && !connection.raw && !connection.unsafe;
  return runsSql ? new SqlFunction(connection) : driverOf(connection);
}

module.exports = {
  PENDING, acquirerOf, databaseOf, driverOf, failureOf, literal, requireTransaction, translating,
};
