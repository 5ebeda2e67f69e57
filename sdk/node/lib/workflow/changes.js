"use strict";
// Judges the arguments that differ from their records in a replay, as "Changed arguments" in
// docs/reference/workflow-protocol.md of stepd's source says (rule H3).

const { digestOf, eventKeys } = require("./operations.js");
const { argumentsOf, fitsRecord } = require("./recorded_arguments.js");
const { changed } = require("./replay.js");
const { canonical } = require("./values.js");

const SHOWN_MAX = 5;
const PENDING_BYTES_MAX = 8 << 20;

/** @type {(value: unknown) => boolean} */
const isObject = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

/** @type {(path: string, recorded: any, present: any) => string[]} */
function differences(path, recorded, present) {
  if (isObject(recorded) && isObject(present)) {
    return Object.keys({ ...present, ...recorded }).filter((name) => name !== "__stepd__")
      .flatMap((name) => differences(`${path}.${name}`, recorded[name], present[name]));
  }
  const texts = [recorded, present]
    .map((value) => (value === undefined ? "absent" : canonical(path, value)));
  if (texts[0] === texts[1]) return [];
  let same = 0;
  while (texts[0][same] === texts[1][same]) same += 1;
  const start = Math.max(same - 40, 0);
  const [was, now] = texts.map((text) =>
    `${start ? "..." : ""}${text.slice(start, start + 160)}${text[start + 160] ? "..." : ""}`);
  return [`${path} was ${was}, now ${now}`];
}

/** @type {(parts: string[], separator: string) => string} */
function listed(parts, separator) {
  const more = parts.length > SHOWN_MAX ? [`${parts.length - SHOWN_MAX} more`] : [];
  return [...parts.slice(0, SHOWN_MAX), ...more].join(separator);
}

/**
 * Code without a timeout would take the recorded one for its event.
 * @type {(operation: import("./operations.js").Operation, record: any, args: any) => boolean}
 */
function isRetimed({ eventKey, isWait }, record, args) {
  if (eventKey === undefined) return isWait;
  return Boolean(record) && eventKeys(record).every((key) => eventKeys(args).includes(key))
    && (record.on_timeout ?? "go_on") === (args.on_timeout ?? "go_on")
    && !(record.limit > args.limit) && ("timeout" in args || !("timeout" in record));
}

class Changes {
  /** @type {import("./recorded_arguments.js").Mismatch[]} These wait for their records. */
  pending = [];
  #pendingBytes = 0;
  #lacksKey = false;
  /** @type {{ name: string, digest: string, isRetimed: boolean, text: string }[]} */
  #found = [];
  /** @type {Set<string>} */
  #recordedDigests = new Set();

  /** @param {import("./recorded_arguments.js").Mismatch} mismatch */
  add(mismatch) {
    this.pending.push(mismatch);
    this.#pendingBytes += mismatch.text.length;
    const { name, type } = mismatch.operation;
    this.#lacksKey ||= !name.startsWith(type);
  }

  /**
   * Whether the replay must compare before it goes on. The result of a wait for one key does not
   * name that key, which a wait for a list needs.
   */
  get isDue() {
    return this.#pendingBytes > PENDING_BYTES_MAX || this.#lacksKey;
  }

  /**
   * Compares the first `count` pending operations with these records.
   * @param {import("./execution.js").RecordedArguments[]} records
   */
  compare(records, count = this.pending.length) {
    const recorded = new Map(records.map(({ operation, args }) => [operation, args]));
    for (const mismatch of this.pending.splice(0, count)) {
      const { operation, name, number } = mismatch;
      /** @type {any} */
      const record = recorded.get(number);
      this.#pendingBytes -= mismatch.text.length;
      if (record && fitsRecord(mismatch, record)) continue;
      const { args } = argumentsOf(mismatch.text);
      const fits = isRetimed(operation, record, args);
      const isWider = fits && eventKeys(args).some((key) => !eventKeys(record).includes(key));
      if (args.keys && operation.keys && operation.number === number) {
        Object.assign(operation, { isNarrow: isWider, recordedKey: record?.key });
      }
      if (isWider) continue;
      const shown = listed(differences("args", record, args), "; ");
      this.#recordedDigests.add(mismatch.digest);
      this.#found.push({ name, digest: operation.digest, isRetimed: fits,
        text: `${name} with other arguments (${shown})` });
    }
    this.#lacksKey &&= this.pending.length > 0;
  }

  /**
   * Throws unless all changes are harmless, or an operator has accepted them.
   * @param {string[]} [accepted]
   * @param {string} [replies] It names the replies if they have changed too, so one retry suffices.
   */
  requireAccepted(accepted = [], replies = undefined) {
    const found = this.#found
      .filter((each) => !each.isRetimed || this.#recordedDigests.has(each.digest));
    if (found.length === 0) return;
    const digests = found.map(({ name, digest }) => name + digest).join("");
    const change = `${found[0].name} ${digestOf(digests)}`;
    if (accepted.some((each) => each.startsWith(change))) return;
    const error = changed(`the function starts ${listed(found.map(({ text }) => text), ", and ")}`
      + (replies ? ", and gives other replies to earlier events than it has sent" : ""));
    error.details = { change: replies ? `${change} ${replies}` : change };
    throw error;
  }
}

module.exports = { Changes };
