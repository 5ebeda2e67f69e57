"use strict";
// The client's errors. types/index.d.ts says what each one means.

/**
 * @typedef {{status?: number, job?: string | null, cause?: unknown,
 *            errors?: import("../types/index.js").Remark[]}} Details
 */

class StepdError extends Error {
  /**
   * @param {string} message
   * @param {string} [code]
   * @param {Details} [details]
   */
  constructor(message, code = "", { status = 0, job = null, errors = [], cause } = {}) {
    super(message, cause === undefined ? undefined : { cause });
    this.name = new.target.name;
    this.code = code;
    this.status = status;
    this.job = job;
    this.errors = errors;
  }
}

class Refused extends StepdError {}
class NotAllowed extends StepdError {}
class NotFound extends StepdError {}
class KeyTaken extends StepdError {}
class WrongState extends StepdError {}
class NotStored extends StepdError {}
class Unreachable extends StepdError {}
class Unsure extends StepdError {
  key = "";
}
class WaitTimeout extends StepdError {}
class DatabaseFailed extends StepdError {}
class RowTaken extends DatabaseFailed {}
class CommitUnknown extends StepdError {}

module.exports = {
  StepdError, Refused, NotAllowed, NotFound, KeyTaken, WrongState, NotStored, Unreachable, Unsure,
  WaitTimeout, DatabaseFailed, RowTaken, CommitUnknown,
};
