"use strict";

const { Client } = require("./client.js");
const { currentCall } = require("./current_call.js");
const {
  StepdError, Refused, NotAllowed, NotFound, KeyTaken, WrongState, NotStored, Unreachable, Unsure,
  WaitTimeout, DatabaseFailed, RowTaken, CommitUnknown,
} = require("./errors.js");
const { Outbox } = require("./outbox.js");
const { cel, literal, ref, secret, text } = require("./references.js");
const { tableStatements } = require("./tables.js");

// A literal, from which Node.js finds the names for `import`.
module.exports = {
  Client, Outbox, StepdError, Refused, NotAllowed, NotFound, KeyTaken, WrongState, NotStored,
  Unreachable, Unsure, WaitTimeout, DatabaseFailed, RowTaken, CommitUnknown, tableStatements,
  currentCall, cel, literal, ref, secret, text, RequestRefused: Refused,
};
