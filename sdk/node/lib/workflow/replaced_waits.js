"use strict";
// A wait for events may stand for several operations, one after the other: a deploy has given it
// more keys, or an operator has set aside an event that misses its schema (H14).

const { isStandard, validatedBy } = require("../standard_schema.js");
const { checkedFully } = require("../worker/arguments.js");
const { MistypedEvent, WorkflowChanged } = require("./errors.js");
const { MULTI_WAIT } = require("./operations.js");

/** @typedef {import("./operations.js").Operation} Operation */
/** @typedef {import("./replay.js").Replay} Replay */
/** @typedef {{ id: string, key: string, data: unknown }} Event */

const COUNTED = /^(wait\.event|stepd\.events)#(\d+)$/;

/**
 * Returns the events in the output of either type of wait.
 * @type {(wait: Operation, output: any) => Event[]}
 */
function eventsIn({ keys, recordedKey }, output) {
  if (!keys || output?.timed_out !== false) return [];
  return output.events ?? [{ id: output.id, key: recordedKey ?? keys[0], data: output.data }];
}

/**
 * Gives the event its parsed data, or returns why that misses the schema.
 * @type {(event: Event, schema: any) => string | undefined}
 */
function parseData(event, schema) {
  if (!isStandard(schema)) return checkedFully(event.data, schema).why?.replace("args", "data");
  const { value, why } = validatedBy(schema["~standard"], event.data, "data");
  if (!why) event.data = value;
  return why;
}

class ReplacedWaits {
  /** So many waits for a list of keys are recorded as waits for one. */
  #listed = 0;
  /** @type {Set<string>} The ids of the events that are set aside. */
  setAside;
  /** @type {object | undefined} An operator's retry applies to this turn. */
  #retried;

  /** @param {string[]} [setAside] */
  constructor(setAside) {
    this.setAside = new Set(setAside);
  }

  /**
   * Gives a wait that is about to start the name under which the history has it, or will have it.
   * @param {Operation} wait
   * @param {Replay | undefined} replay
   * @param {() => IteratorObject<Operation>} unfinished
   */
  place(wait, replay, unfinished) {
    const [, type, count] = (this.#listed > 0 && COUNTED.exec(wait.name)) || [];
    if (type) wait.rename(`${type}#${+count + (type === MULTI_WAIT ? -1 : 1) * this.#listed}`);
    if (!replay || wait.type !== MULTI_WAIT || !wait.name.includes("#")) return;
    const next = replay.nextRecord;
    const prefix = wait.name.replace(MULTI_WAIT, "wait.event").replace(/\d+$/, "");
    if (!next?.name.startsWith(prefix)) return;
    // A deploy may only have changed the order in which the function requests two waits.
    if (unfinished().some((each) => each.number < 0 && each.digest === next.digest)) return;
    if (COUNTED.test(next.name)) this.#listed += 1;
    wait.rename(next.name);
    wait.recordedKey = wait.keyWithDigest(next.digest);
    wait.isNarrow = wait.recordedKey !== undefined && wait.keys?.length !== 1;
  }

  /**
   * Returns the events that the function gets, and sets aside the others if an operator has retried
   * the turn. Otherwise it throws for them.
   * @param {Operation} wait
   * @param {Event[]} events
   * @param {{ accepted?: string[] } | undefined} turn A replay has none.
   * @param {(id: string, message: string) => void} refuse
   */
  screen({ name, schema }, events, turn, refuse) {
    return events.filter((event) => {
      if (this.setAside.has(event.id)) return false;
      const why = schema && parseData(event, schema);
      if (!why) return true;
      const fact = `the event ${event.id} does not fit the schema of ${name}: ${why}`;
      if (!turn) throw new WorkflowChanged(`${fact}; the function has had it, so keep it valid`);
      if (turn !== this.#retried && !turn.accepted?.includes(`event ${name}`)) {
        throw new MistypedEvent(name, `${fact}; correct the schema, or set the event aside with `
          + "stepctl job retry");
      }
      this.#retried = turn;
      this.setAside.add(event.id);
      refuse(event.id, fact);
      return false;
    });
  }
}

module.exports = { ReplacedWaits, eventsIn };
