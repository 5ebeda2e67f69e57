"use strict";
// Jobs that start if and only if the application's transaction commits (rules P1 to P17).

const { randomUUID } = require("node:crypto");

const {
  PENDING, databaseOf, failureOf, requireTransaction, translating,
} = require("./databases.js");
const errors = require("./errors.js");
const { newId } = require("./ids.js");
const { parse } = require("./json.js");
const { Loan } = require("./loan.js");
const { checkOptions, limitArguments } = require("./options.js");
const { escaped } = require("./references.js");
const { encode, jobPath, messageOf } = require("./transport.js");
const handles = require("./workflow/handles.js");

/**
 * @typedef {import("./databases.js").Database} Database
 * @typedef {import("./transport.js").Transport} Transport
 * @typedef {import("../types/index.js").AnyJob} JobToSubmit
 * @typedef {import("../types/index.js").Transacted} Transacted
 * @typedef {(connection: any) => unknown} Callback
 */

const ATTEMPTS_MAX = 3;
const DEPTH_MAX = 90; // stepd's default limit is 100, and it adds levels around the value
const OUTPUT_BYTES_MAX = 64 * 1024;
const PREPARED_MILLISECONDS_MAX = 24 * 3600 * 1000;

/**
 * For each client, the check-backs that failed writes have requested without waiting.
 * @type {WeakMap<Transport, Promise<unknown>>}
 */
const requestedChecks = new WeakMap();

/** @param {unknown} value */
function isObject(value) {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/**
 * Returns the job with a key, so that a repeated request makes no second job. A generated key has
 * a mark that lets stepd forget it with the job.
 * @param {JobToSubmit} job
 */
function withKey(job) {
  if (!isObject(job)) throw new errors.Refused("a job must be an object", "not_a_job");
  if (job.idempotency !== undefined && (job.key ?? null) === null) {
    throw new errors.Refused("a job with idempotency needs a key of your own", "key_needed");
  }
  return escaped({ ...job, key: job.key ?? `auto~${newId().replaceAll("-", "")}` });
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
function encodeAcceptable(value, depthMax = DEPTH_MAX) {
  const text = encode(value);
  /** @type {(item: unknown, depth: number) => void} */
  const visit = (item, depth) => {
    if (typeof item === "bigint" && (item < -(2n ** 63n) || item >= 2n ** 64n)) {
      throw new errors.Refused(`the integer ${item} exceeds 64 bits: send it as a string`,
        "not_json");
    }
    if (typeof item !== "object" || item === null) return;
    if (depth === depthMax) {
      throw new errors.Refused(`the value nests deeper than ${depthMax} levels`, "not_json");
    }
    for (const inner of Object.values(item)) visit(inner, depth + 1);
  };
  visit(parse(text), 0);
  return text;
}

/**
 * @param {unknown} output
 * @param {number} depthMax
 */
function outputText(output, depthMax) {
  const text = encodeAcceptable(output, depthMax);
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
  #depthMax;
  #written = false;
  /** The output of this run's pending row. A concurrent run with the same key has another. */
  #token = JSON.stringify(randomUUID());
  /** @type {string | null} */
  #output = null;

  /**
   * @param {Transport} transport
   * @param {string} name
   * @param {{id: string, state: string | null, execute_key: string,
   *   json_depth_max: number}} answer
   */
  constructor(transport, name, answer) {
    this.id = answer.id;
    this.committed = answer.state !== "prepared" && answer.state !== "discarded";
    this.#transport = transport;
    this.#name = name;
    this.#key = answer.execute_key;
    this.#depthMax = Math.min(DEPTH_MAX, answer.json_depth_max - 1);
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

  submit() {
    return this.report(true, false);
  }

  /**
   * @param {boolean} confirm
   * @param {boolean} verified whether this client saw the row commit
   */
  async report(confirm, verified) {
    if (!this.#written || this.committed) return this.committed;
    // The daemon reads the output from the row, which knows of savepoints that were rolled back.
    const body = {
      confirm,
      output: verified && this.#output !== null ? parse(this.#output) : undefined,
      verified: verified || undefined,
    };
    const answer = await this.#transport
      .call("POST", `${jobPath(this.id)}:submit`, body,
        { key: this.id, timeout: Math.min(this.#transport.timeout, 5000) })
      .catch(() => null);
    if (answer) this.committed = verified || answer.accepted === true;
    return answer !== null;
  }

  /** @param {{ wait?: number }} [options] */
  async check(options = {}) {
    checkOptions("check", options, ["wait"]);
    const { wait = 5000 } = options;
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
      // The caller still holds its connection, so the next `prepare` waits for the answer instead.
      const earlier = requestedChecks.get(this.#transport);
      requestedChecks.set(this.#transport, check(this.#transport, this.id, 0).then(() => earlier));
      if (error instanceof errors.StepdError) error.job = this.id;
      throw error;
    }
  }

  /**
   * @param {Database} database
   * @param {unknown} [output]
   */
  async insert(database, output, state = "done") {
    if (this.committed) {
      throw new errors.WrongState("an earlier run has committed: write nothing if `committed` is "
        + "true", "committed");
    }
    const created = parseInt(this.id.replace("-", "").slice(0, 12), 16); // RFC 9562, section 5.7
    if (Date.now() - created > PREPARED_MILLISECONDS_MAX) {
      throw new errors.WrongState("the job was prepared more than a day ago: prepare it again",
        "prepared_too_long_ago");
    }
    const text = state === PENDING ? this.#token : outputText(output, this.#depthMax);
    const row = { key: this.#key, job: this.id, state, output: text };
    if (!await database.insertBarrier(this.#name, row)) {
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
    const text = outputText(output, this.#depthMax);
    if (!await database.setOutput(this.#key, text)) throw noRow();
    this.#output = text ?? this.#output;
  }

  /**
   * Resolves to false if the row is not pending, or belongs to another run.
   * @param {Database} database
   * @param {"done" | "void"} state
   * @param {unknown} [output]
   */
  async decide(database, state, output) {
    this.#output = outputText(output, this.#depthMax);
    return database.decideRow({ key: this.#key, token: this.#token, state, output: this.#output });
  }
}

limitArguments(PreparedJob, ["prepared.writeRow(connection, output)",
  "prepared.writeOutput(connection, output)", "prepared.check(options)"]);

function noRow() {
  return new errors.DatabaseFailed("the transaction does not hold the job's row: write the row "
    + "first, and do not commit or roll back in between", "no_row");
}

/**
 * @param {Transport} transport
 * @param {string} name
 * @param {JobToSubmit} job
 */
async function prepare(transport, name, job) {
  const body = { ...withKey(job), transaction: { ...job.transaction, database: name } };
  await requestedChecks.get(transport);
  // A job left by an earlier run may be discarded while stepd answers, which frees its key.
  for (let attempt = 1; ; attempt++) {
    const answer = await transport.call("POST", "/v1/jobs", body,
      { key: body.key, isChecked: handles.isChecked(body) });
    if (answer.state === "prepared") warnOfUnknownTypes(answer);
    if (answer.state !== "discarded" || attempt === ATTEMPTS_MAX) {
      return new PreparedJob(transport, name, answer);
    }
  }
}

/** One call of `Client.transaction`. It gives a pool's connection back before it asks stepd. */
class Transaction {
  #transport;
  #loan;
  #name;
  #hasPendingRow = false;

  /**
   * @param {Transport} transport
   * @param {Loan} loan
   * @param {string} name
   */
  constructor(transport, loan, name) {
    this.#transport = transport;
    this.#loan = loan;
    this.#name = name;
  }

  get #database() {
    return this.#loan.database;
  }

  /**
   * @param {JobToSubmit} job
   * @param {Callback} callback
   * @returns {Promise<Transacted>}
   */
  async run(job, callback) {
    if (!this.#loan.isPooled) await this.#loan.take();
    const start = await this.#begin(withKey(job));
    if (start.committed) return { job: start.id, repeated: true, confirmed: true };
    const { connection, provesCommit } = this.#database;
    const lost = await this.#rollingBack(start, async () => {
      await this.#finishRow(start, await callback(connection));
      return this.#commit();
    });
    if (lost) await this.#resolveLostCommit(start, lost.cause);
    this.#loan.giveBack();
    return { job: start.id, repeated: false, confirmed: await start.report(false, provesCommit) };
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
        await this.#rollingBack(start, () => this.#insertRow(start));
        return start;
      } catch (error) {
        if (!(error instanceof errors.RowTaken)) throw error;
        // Another run or a check-back was faster.
        const decision = await start.check();
        if (decision === "committed") return start;
        if (decision === "open" || attempt === ATTEMPTS_MAX) throw error;
      }
      // If the wait for a busy pool outlasts `check_after`, every job prepared before it would be
      // discarded. So a repeat takes its connection first.
      await this.#loan.take();
    }
  }

  /** @param {PreparedJob} start */
  async #insertRow(start) {
    await this.#loan.take();
    await this.#translating(async () => {
      await this.#database.begin();
      const mayUpdate = await this.#database.mayUpdate();
      await start.insert(this.#database, null, mayUpdate ? PENDING : "done");
      this.#hasPendingRow = mayUpdate;
    });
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
  #finishRow(start, output) {
    return this.#translating(async () => {
      if (!await this.#database.inTransaction()) {
        // The callback has returned, so the job runs if the callback has committed the row.
        if (this.#hasPendingRow) {
          await this.#database.begin();
          if (await start.decide(this.#database, "done", output)) await this.#database.commit();
        }
        throw new errors.DatabaseFailed("the callback has ended the transaction, and the job runs "
          + "if it committed: remove COMMIT, ROLLBACK and statements that commit implicitly",
        "transaction_ended", { job: start.id });
      }
      if (!this.#hasPendingRow) await start.update(this.#database, output);
      else if (!await start.decide(this.#database, "done", output)) throw noRow();
    });
  }

  /** Resolves to the driver's error if the outcome is unknown, and to null after a commit. */
  async #commit() {
    try {
      await this.#database.commit();
      return null;
    } catch (cause) {
      const { code, provesRollback } = this.#database.classify(cause);
      if (!provesRollback) return { cause };
      // The job's row was checked when it was written, so this duplicate key is the application's.
      if (code === "23505") throw new errors.DatabaseFailed(messageOf(cause), code, { cause });
      throw failureOf(this.#database, cause, this.#name);
    }
  }

  /**
   * Throws unless stepd finds that the transaction has committed.
   * @param {PreparedJob} start
   * @param {unknown} cause
   */
  async #resolveLostCommit(start, cause) {
    await this.#abort(start);
    const decision = await start.check();
    if (decision === "committed") return;
    const details = { job: start.id, cause };
    throw decision === "discarded"
      ? new errors.DatabaseFailed(`COMMIT failed, and nothing is committed: ${messageOf(cause)}`,
        "commit_lost", details)
      : new errors.CommitUnknown(`the outcome of COMMIT is unknown (${messageOf(cause)}); if it `
        + `succeeded, job ${start.id} will run`, "commit_unknown", details);
  }

  /**
   * @template T
   * @param {PreparedJob} start
   * @param {() => Promise<T>} action
   */
  async #rollingBack(start, action) {
    try {
      return await action();
    } catch (error) {
      await this.#abort(start);
      await start.check({ wait: 0 });
      throw error;
    }
  }

  /** @param {PreparedJob} start */
  async #abort(start) {
    if (this.#loan.isUsable) await this.#rollback();
    if (this.#loan.isUsable && this.#hasPendingRow) await this.#voidPendingRow(start);
    this.#loan.giveBack();
  }

  /**
   * Discards the job if the callback committed the row before it failed.
   * @param {PreparedJob} start
   */
  async #voidPendingRow(start) {
    try {
      await this.#database.begin();
      if (!await start.decide(this.#database, "void")) return;
      await this.#database.commit();
      process.emitWarning(`job ${start.id}: the callback committed by itself and then failed; the `
        + "job is discarded, but what the callback committed stays",
      { type: "StepdWarning", code: "committed_early" });
    } catch {
      // The caller gets the callback's error. A row that stays pending gets attention.
    } finally {
      await this.#rollback();
    }
  }

  #rollback() {
    return this.#database.rollback().catch(() => this.#loan.markBroken());
  }

  /**
   * @template T
   * @param {() => Promise<T>} action
   */
  #translating(action) {
    return translating(this.#database, this.#name, action);
  }
}

/**
 * @param {Transport} transport
 * @param {unknown} source a connection or a pool
 * @param {string} name
 * @param {JobToSubmit} job
 * @param {Callback} callback
 */
async function transact(transport, source, name, job, callback) {
  const loan = new Loan(source, name);
  try {
    return await new Transaction(transport, loan, name).run(job, callback);
  } finally {
    loan.end();
  }
}

module.exports = { encodeAcceptable, isObject, prepare, transact, warnOfUnknownTypes, withKey };
