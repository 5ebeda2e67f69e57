"use strict";
// Jobs and messages that the application commits in the table stepd_outbox (rule P15).

const { databaseOf, requireTransaction, translating } = require("./databases.js");
const errors = require("./errors.js");
const { newId } = require("./ids.js");
const { parse } = require("./json.js");
const { checkOptions, limitArguments, refuseExtra } = require("./options.js");
const { escaped } = require("./references.js");
const { encodeAcceptable, isObject } = require("./transactions.js");
const { Transport } = require("./transport.js");
const { jobToStart, originOf } = require("./workflow/handles.js");

/** @typedef {import("../types/index.js").AnyJob} JobToSubmit */

const OUTBOX_BYTES_MAX = 512 * 1024;

class Outbox {
  #database;
  #tenant;

  /**
   * @param {unknown} connection
   * @param {{tenant?: string}} [options]
   * @param {never[]} extra
   */
  constructor(connection, options = {}, ...extra) {
    refuseExtra("new Outbox(connection, options)", extra);
    checkOptions("Outbox", options, ["tenant"]);
    this.#database = databaseOf(connection);
    this.#tenant = options.tenant || null;
  }

  /** @param {Omit<JobToSubmit, "on_settled" | "transaction">} job */
  async submit(job) {
    for (const field of ["on_settled", "transaction"]) {
      if (Object(job)[field] === undefined) continue;
      throw new errors.Refused(`a job in an outbox cannot have \`${field}\`: remove it`,
        "not_in_outbox");
    }
    const why = originOf(job)?.whyInvalid;
    if (why) throw new errors.Refused(why, "not_in_outbox"); // stepd trusts an outbox.
    return this.#write({ tenant: this.#tenant, kind: "job", type: null, correlation: null },
      escaped(job));
  }

  /** @type {(workflow: unknown, args?: any, options?: any) => Promise<string>} */
  async start(workflow, args, options) {
    return this.submit(jobToStart(workflow, args, options));
  }

  /**
   * @param {string} type
   * @param {object} [body]
   * @param {{correlation?: string}} [options]
   */
  async publish(type, body = {}, options = {}) {
    checkOptions("publish", options, ["correlation"]);
    const { correlation } = options;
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
      if (typeof value === "string" && value.includes("\0")) {
        throw new errors.Refused(`the ${name} has a NUL character, which a database cannot store: `
          + "remove it", "not_in_outbox");
      }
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
    const id = newId();
    await translating(this.#database, "NAME", async () => {
      await requireTransaction(this.#database);
      if (await this.#database.insertOutbox(id, fields, text)) return;
      throw new errors.DatabaseFailed("stepd_outbox did not take the row: check its triggers and "
        + "rules", "not_written");
    });
    Transport.standIn?.wroteOutbox(id, { database: this.#database, fields, content: parse(text) });
    return id;
  }
}

limitArguments(Outbox, ["outbox.submit(job)", "outbox.start(target, args, options)",
  "outbox.publish(type, body, options)"]);

module.exports = { Outbox };
