"use strict";
// Jobs that start if and only if the application's transaction commits (rules P1 to P15).

const { randomUUID } = require("node:crypto");

const {
  acquirerOf, databaseOf, failureOf, requireTransaction, translating,
} = require("./databases.js");
const errors = require("./errors.js");
const { parse } = require("./json.js");
const { encode, jobPath, messageOf } = require("./transport.js");

/**
 * @typedef {import("./databases.js").Database} Database
 * @typedef {import("./transport.js").Transport} Transport
 * @typedef {import("../types/index.js").JobToSubmit} JobToSubmit
 * @typedef {import("../types/index.js").Transacted} Transacted
 * @typedef {(connection: any) => unknown} Callback
 */

const ATTEMPTS_MAX = 3;
const DEPTH_MAX = 90; // stepd's default limit is 100, and it adds levels around the value
const OUTPUT_BYTES_MAX = 64 * 1024;
const OUTBOX_BYTES_MAX = 512 * 1024;
const PREPARED_MILLISECONDS_MAX = 24 * 3600 * 1000;

/** Connections inside `transact`. Two calls on one connection would share a transaction. */
const busy = new WeakSet();

/** @param {unknown} value */
function isObject(value) {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/**
 * The job with a key, so that a repeated request makes no second job.
 * @param {JobToSubmit} job
 */
function withKey(job) {
  if (!isObject(job)) throw new errors.Refused("a job must be an object", "not_a_job");
  return { ...job, key: job.key ?? randomUUID() };
}

/**
 * stepd accepts such a job, and a caller that waits for it would not learn why it hangs.
 * @param {{id: string, warnings?: import("../types/index.js").Remark[]}} answer
 */
function warnOfUnknownTypes({ id, warnings = [] }) {
  for (const { code, message } of warnings) {
    if (code !== "unknown_step_type") continue;
    process.emitWarning(`job ${id}: ${message}; check the spelling, and for a step server: `
      + "stepctl status", { type: "StepdWarning", code });
  }
}

/**
 * Like `encode`, but also finds valid JSON that stepd would refuse only after the commit.
 * @param {unknown} value
 */
function encodeAcceptable(value) {
  const text = encode(value);
  /** @type {(item: unknown, depth: number) => void} */
  const visit = (item, depth) => {
    if (typeof item === "bigint" && (item < -(2n ** 63n) || item >= 2n ** 64n)) {
      throw new errors.Refused(`the integer ${item} exceeds 64 bits: send it as a string`,
        "not_json");
    }
    if (typeof item !== "object" || item === null) return;
    if (depth === DEPTH_MAX) {
      throw new errors.Refused(`the value nests deeper than ${DEPTH_MAX} levels`, "not_json");
    }
    for (const inner of Object.values(item)) visit(inner, depth + 1);
  };
  visit(parse(text), 0);
  return text;
}

/** @param {unknown} output */
function outputText(output) {
  const text = encodeAcceptable(output);
  const bytes = Buffer.byteLength(text);
  if (bytes <= OUTPUT_BYTES_MAX) return text === "null" ? null : text;
  throw new errors.Refused(`the output of the transaction has ${bytes} bytes: at most `
    + `${OUTPUT_BYTES_MAX} are allowed`, "output_too_large");
}

/**
 * @param {Transport} transport
 * @param {string} id
 * @param {number} wait
 * @returns {Promise<import("../types/index.js").Decision>}
 */
async function check(transport, id, wait) {
  const hold = Math.round(Math.min(Math.max(wait, 0), 60_000));
  const { state } = await transport
    .call("POST", `${jobPath(id)}:check`, { wait: `${hold}ms` },
      { key: id, timeout: Math.min(transport.timeout, 2000), hold })
    .catch(() => ({ state: "prepared" }));
  if (state === "prepared") return "open";
  return state === "discarded" ? "discarded" : "committed";
}

class PreparedJob {
  #transport;
  #name;
  #key;
  #written = false;
  /** @type {string | null} */
  #output = null;

  /**
   * @param {Transport} transport
   * @param {string} name
   * @param {{id: string, state: string | null, execute_key: string}} answer
   */
  constructor(transport, name, answer) {
    this.id = answer.id;
    this.committed = answer.state !== "prepared" && answer.state !== "discarded";
    this.#transport = transport;
    this.#name = name;
    this.#key = answer.execute_key;
  }

  /**
   * @param {unknown} connection
   * @param {unknown} [output]
   */
  writeRow(connection, output) {
    return this.#write(connection, (database) => this.insert(database, output));
  }

  /**
   * @param {unknown} connection
   * @param {unknown} output
   */
  writeOutput(connection, output) {
    return this.#write(connection, (database) => this.update(database, output));
  }

  async submit({ confirm = true } = {}) {
    if (!this.#written || this.committed) return this.committed;
    const body = { confirm, output: this.#output === null ? undefined : parse(this.#output) };
    this.committed = await this.#transport
      .call("POST", `${jobPath(this.id)}:submit`, body,
        { key: this.id, timeout: Math.min(this.#transport.timeout, 5000) })
      .then(() => true, () => false);
    return this.committed;
  }

  async check({ wait = 5000 } = {}) {
    const decision = await check(this.#transport, this.id, wait);
    this.committed ||= decision === "committed";
    return decision;
  }

  /**
   * @param {unknown} connection
   * @param {(database: Database) => Promise<void>} action
   */
  async #write(connection, action) {
    try {
      const database = databaseOf(connection);
      await translating(database, this.#name, async () => {
        await requireTransaction(database);
        await action(database);
      });
    } catch (error) {
      this.#written = false;
      // Otherwise the next run would find this job still prepared, until `check_after`.
      await check(this.#transport, this.id, 0);
      if (error instanceof errors.StepdError) error.job = this.id;
      throw error;
    }
  }

  /**
   * @param {Database} database
   * @param {unknown} [output]
   */
  async insert(database, output) {
    if (this.committed) {
      throw new errors.WrongState("an earlier run has committed: write nothing if `committed` is "
        + "true", "committed");
    }
    const created = parseInt(this.id.replace("-", "").slice(0, 12), 16); // RFC 9562, section 5.7
    if (Date.now() - created > PREPARED_MILLISECONDS_MAX) {
      throw new errors.WrongState("the job was prepared more than a day ago: prepare it again",
        "prepared_too_long_ago");
    }
    const text = outputText(output);
    if (!await database.insertBarrier(this.#name, { key: this.#key, job: this.id, output: text })) {
      throw new errors.DatabaseFailed("stepd_once does not say that this database is "
        + `"${this.#name}": connect to that database, or correct the name`, "wrong_database");
    }
    this.#written = true;
    this.#output = text;
  }

  /**
   * @param {Database} database
   * @param {unknown} output
   */
  async update(database, output) {
    const text = outputText(output);
    if (!await database.setOutput(this.#key, text)) {
      throw new errors.DatabaseFailed("the transaction does not hold the job's row: write the row "
        + "first, and do not commit or roll back in between", "no_row");
    }
    this.#output = text ?? this.#output;
  }
}

/**
 * @param {Transport} transport
 * @param {string} name
 * @param {JobToSubmit} job
 */
async function prepare(transport, name, job) {
  const body = { ...withKey(job), transaction: { ...job.transaction, database: name } };
  // A job left by an earlier run may be discarded while stepd answers, which frees its key.
  for (let attempt = 1; ; attempt++) {
    const answer = await transport.call("POST", "/v1/jobs", body, { key: body.key });
    if (answer.state === "prepared") warnOfUnknownTypes(answer);
    if (answer.state !== "discarded" || attempt === ATTEMPTS_MAX) {
      return new PreparedJob(transport, name, answer);
    }
  }
}

/** One call of `Client.transaction`. */
class Transaction {
  #transport;
  #database;
  #name;
  /** Whether the connection may still be inside the transaction. */
  broken = false;

  /**
   * @param {Transport} transport
   * @param {Database} database
   * @param {string} name
   */
  constructor(transport, database, name) {
    this.#transport = transport;
    this.#database = database;
    this.#name = name;
  }

  /**
   * @param {JobToSubmit} job
   * @param {Callback} callback
   * @returns {Promise<Transacted>}
   */
  async run(job, callback) {
    const { connection } = this.#database;
    if (busy.has(connection)) throw alreadyOpen();
    busy.add(connection);
    try {
      if (await this.#translating(() => this.#database.inTransaction())) throw alreadyOpen();
      const start = await this.#begin(withKey(job));
      if (start.committed) return { job: start.id, repeated: true, confirmed: true };
      await this.#rollingBack(start, async () => this.#finish(start, await callback(connection)));
      return { job: start.id, repeated: false, confirmed: await start.submit({ confirm: false }) };
    } finally {
      busy.delete(connection);
    }
  }

  /**
   * Resolves to a job whose row is in an open transaction, or that an earlier run has committed.
   * @param {JobToSubmit} job
   */
  async #begin(job) {
    for (let attempt = 1; ; attempt++) {
      const start = await this.#prepare(job);
      if (start.committed) return start;
      try {
        await this.#rollingBack(start, () => this.#translating(async () => {
          await this.#database.begin();
          await start.insert(this.#database);
        }));
        return start;
      } catch (error) {
        if (!(error instanceof errors.RowTaken)) throw error;
        // Another run or a check-back was faster.
        const decision = await start.check();
        if (decision === "committed") return start;
        if (decision === "open" || attempt === ATTEMPTS_MAX) throw error;
      }
    }
  }

  /**
   * Also takes over the key of a job with other content, if its transaction did not commit.
   * @param {JobToSubmit} job
   */
  async #prepare(job) {
    try {
      return await prepare(this.#transport, this.#name, job);
    } catch (error) {
      if (!(error instanceof errors.KeyTaken) || !error.job) throw error;
      if (await check(this.#transport, error.job, 5000) !== "discarded") throw error;
      return prepare(this.#transport, this.#name, job);
    }
  }

  /**
   * @param {PreparedJob} start
   * @param {unknown} output
   */
  async #finish(start, output) {
    await this.#translating(async () => {
      if (!await this.#database.inTransaction()) {
        throw new errors.DatabaseFailed("the callback has ended the transaction, and the job runs "
          + "if it committed: remove COMMIT, ROLLBACK and statements that commit implicitly",
        "transaction_ended", { job: start.id });
      }
      await start.update(this.#database, output);
    });
    try {
      await this.#database.commit();
    } catch (cause) {
      if (this.#database.classify(cause).provesRollback) {
        throw failureOf(this.#database, cause, this.#name);
      }
      await this.#rollback();
      const decision = await start.check();
      if (decision === "committed") return;
      const details = { job: start.id, cause };
      throw decision === "discarded"
        ? new errors.DatabaseFailed(`COMMIT failed, and nothing is committed: ${messageOf(cause)}`,
          "commit_lost", details)
        : new errors.CommitUnknown(`the outcome of COMMIT is unknown (${messageOf(cause)}); if it `
          + `succeeded, job ${start.id} will run`, "commit_unknown", details);
    }
  }

  /**
   * @param {PreparedJob} start
   * @param {() => Promise<void>} action
   */
  async #rollingBack(start, action) {
    try {
      await action();
    } catch (error) {
      await this.#rollback();
      await start.check({ wait: 0 });
      throw error;
    }
  }

  #rollback() {
    return this.#database.rollback().catch(() => (this.broken = true));
  }

  /**
   * @template T
   * @param {() => Promise<T>} action
   */
  #translating(action) {
    return translating(this.#database, this.#name, action);
  }
}

function alreadyOpen() {
  return new errors.DatabaseFailed("the connection is already in a transaction: pass a pool, end "
    + "that transaction first, or use prepare(), writeRow() and submit()", "transaction_open");
}

/**
 * @param {Transport} transport
 * @param {unknown} source a connection or a pool
 * @param {string} name
 * @param {JobToSubmit} job
 * @param {Callback} callback
 */
async function transact(transport, source, name, job, callback) {
  const acquire = acquirerOf(source);
  if (!acquire) return new Transaction(transport, databaseOf(source), name).run(job, callback);
  const connection = await acquire().catch((cause) => Promise.reject(new errors.DatabaseFailed(
    `cannot connect to the database: ${messageOf(cause)}`, "cannot_connect", { cause })));
  const transaction = new Transaction(transport, databaseOf(connection), name);
  // Without a listener, a lost connection of pg's pool would end the process.
  const noteBroken = () => (transaction.broken = true);
  connection.on("error", noteBroken);
  try {
    return await transaction.run(job, callback);
  } finally {
    if (!transaction.broken) {
      connection.off("error", noteBroken);
      connection.release();
    } else if (connection.destroy) {
      connection.destroy(); // mysql2
    } else {
      connection.release(true); // pg
    }
  }
}

class Outbox {
  #database;
  #tenant;

  /**
   * @param {unknown} connection
   * @param {{tenant?: string}} [options]
   */
  constructor(connection, { tenant } = {}) {
    this.#database = databaseOf(connection);
    this.#tenant = tenant || null;
  }

  /** @param {Omit<JobToSubmit, "key" | "on_settled" | "transaction">} job */
  async submit(job) {
    for (const field of ["key", "on_settled", "transaction"]) {
      if (Object(job)[field] === undefined) continue;
      throw new errors.Refused(`a job in an outbox cannot have \`${field}\`: remove it`,
        "not_in_outbox");
    }
    return this.#write({ tenant: this.#tenant, kind: "job", type: null, correlation: null }, job);
  }

  /**
   * @param {string} type
   * @param {object} [body]
   * @param {{correlation?: string}} [options]
   */
  async publish(type, body = {}, { correlation } = {}) {
    if (!type) throw new errors.Refused("a message needs a type", "not_in_outbox");
    return this.#write(
      { tenant: this.#tenant, kind: "message", type, correlation: correlation || null }, body);
  }

  /**
   * @param {Record<string, string | null>} fields
   * @param {object} content
   * @returns {Promise<string>}
   */
  async #write(fields, content) {
    for (const [name, value] of Object.entries(fields)) {
      if (typeof value === "string" ? Buffer.byteLength(value) <= 200 : value === null) continue;
      throw new errors.Refused(`the ${name} must be a string of at most 200 bytes`,
        "not_in_outbox");
    }
    if (!isObject(content)) {
      throw new errors.Refused("a job or a message's body must be an object", "not_in_outbox");
    }
    const text = encodeAcceptable(content);
    if (Buffer.byteLength(text) > OUTBOX_BYTES_MAX) {
      throw new errors.Refused(`the ${fields.kind} has ${Buffer.byteLength(text)} bytes: an outbox `
        + `takes at most ${OUTBOX_BYTES_MAX}`, "not_in_outbox");
    }
    const id = randomUUID();
    await translating(this.#database, "NAME", async () => {
      await requireTransaction(this.#database);
      if (await this.#database.insertOutbox(id, fields, text)) return;
      throw new errors.DatabaseFailed("stepd_outbox did not take the row: check its triggers and "
        + "rules", "not_written");
    });
    return id;
  }
}

module.exports = { Outbox, prepare, transact, warnOfUnknownTypes, withKey };
