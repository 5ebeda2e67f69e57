"use strict";
// One run of a workflow function, which stays blocked between turns. It follows "What an SDK does"
// in docs/reference/workflow-protocol.md of stepd's source.

const { guardGetters, toSend } = require("../inferred.js");
const { parseVerbatim, stringify } = require("../json.js");
const { Attachments } = require("./attachments.js");
const { Cancellation } = require("./cancellation.js");
const { Changes } = require("./changes.js");
const { Cleanups } = require("./cleanups.js");
const { Conditions } = require("./conditions.js");
const {
  Discarded, WorkflowBug, WorkflowChanged, errorOf, explained, gravestOf, isPermanent,
} = require("./errors.js");
const { Flow } = require("./flow.js");
const { ForgottenSteps } = require("./forgotten_steps.js");
const { LostWaits, isAwaited } = require("./lost_waits.js");
const { Memo } = require("./memo.js");
const { MULTI_WAIT, OPERATION, SUBMIT } = require("./operations.js");
const { Patches } = require("./patches.js");
const { watchReading } = require("./reading.js");
const { Rejections } = require("./rejections.js");
const { ReplacedWaits, eventsIn } = require("./replaced_waits.js");
const { Replay } = require("./replay.js");
const { Replies } = require("./replies.js");
const { jsonOf } = require("./values.js");
const { Waits } = require("./waits.js");

/** @typedef {import("./operations.js").Operation} Operation */
/** @typedef {import("../../types/steps.js").Logger} Logger */
/** @typedef {{ log: Logger, onWarning?: (message: string) => void }} Listener */
/** @typedef {{ operation: number, args?: unknown }} RecordedArguments */
/**
 * @typedef {object} Identity
 * @property {string} stepType
 * @property {string} job
 * @property {string} outermostJob
 * @property {string} firstJob
 * @property {string} tenant
 * @property {string} idempotencyKey
 * @property {Record<string, unknown>} [defaults] Those that the arguments have been given.
 * @property {string[]} [gaps] The other places at which the arguments and their schema differ.
 * @property {(operation: Operation) => object | undefined} [schemaOf]
 * @property {any} [argsSchema] That of the function itself.
 * @property {boolean} [hasParameters]
 * @property {boolean} [isNested] In the test kit, a sub-workflow has no job of its own.
 * @property {boolean} [isTyped] Another function has run this one by its handle.
 * @property {boolean} [startsAll] An answer keeps no operation back, which suits the test kit.
 */
/**
 * @typedef {object} Result
 * @property {number} operation
 * @property {"succeeded" | "failed" | "in_doubt" | "cancelled" | "undone" | "returned"} state
 * @property {number} at_ms
 * @property {unknown} [output]
 * @property {import("./errors.js").Recorded} [error]
 */
/**
 * @typedef {object} History
 * @property {{ name: string, digest: string, discarded?: boolean }[]} operations
 * @property {Result[]} results
 */
/**
 * @typedef {object} Turn
 * @property {number} started_at_ms
 * @property {number} operations
 * @property {string[]} [patches]
 * @property {string} [cache]
 * @property {Result[]} results
 * @property {History} [history]
 * @property {string} [instance]
 * @property {object | null} [state] Only the turns of a method have it.
 * @property {boolean} [should_continue]
 * @property {boolean} [more] The last answer has kept operations back.
 * @property {import("./memo.js").Recorded} [memo]
 * @property {import("./cancellation.js").Cancel} [cancel]
 * @property {{ results: number, idempotency_key: string, job: string }[]} [origins]
 * @property {string[]} [accepted] An operator has accepted these changes of arguments.
 * @property {RecordedArguments[]} [arguments] Only an exported turn has them.
 */
/**
 * `text` is the output's JSON, once that has been made.
 * @typedef {{ output: unknown, text?: string, continues?: true } | { error: unknown }} End
 */
/** @typedef {{ start: Operation[], discard: number[], patches: string[] }} Blocked */
/**
 * `text` is the output's JSON, and `open` has the operations that are not over. `stored` has the
 * JSON fields of a method's state and sends.
 * @typedef {{ output: unknown, text: string, open: number[], stored?: string }} Returned
 */

const OPEN_MAX = 1000;
const PORTION_BYTES = 8 << 20;
const ANSWERS = ["reply", "replyError", "commit"];
const RECORDS = ["set", "unset", "defer", "clearState"];
/** @type {Record<string, string | undefined>} What a method does instead. */
const NOT_IN_METHODS = {
  reply: "return the reply", replyError: "throw a Refused",
  commit: "each request commits when it returns", continueAsNew: "the state is stored, so return",
  call: "two instances could wait for each other, so use flow.send, or call from a function",
};
const ONLY_THE_FLOW = "await only the flow: use flow.sleep for a timer, and move I/O into a step";

class Execution {
  /** The time of the last result, in milliseconds since 1970. */
  time = 0;
  /** How many operations the answers have started. */
  sent = 0;
  /** @type {Changes | undefined} It exists only in a replay in which digests have differed. */
  changes;
  /** @type {((bug: WorkflowBug) => void) | undefined} It learns that code ran between turns. */
  onStray;
  /** @type {Cancellation | undefined} It exists once the cancel has been raised. */
  cancellation;
  /** Whether that is the cancel which the function's own end raises in its other tasks. */
  isClosing = false;
  cleanups = new Cleanups();
  /** @type {LostWaits | undefined} It exists once the function has waited for an event. */
  lostWaits;
  /** @type {ReplacedWaits | undefined} It exists once such a wait has started. */
  #replaced;
  /** @type {Replies | undefined} It exists only in an instance's own function. */
  replies;
  /** @type {import("../instances/request.js").Request | undefined} It exists only in a method. */
  request;
  /** @type {ForgottenSteps | undefined} It exists once an operation has failed. */
  #forgotten;
  /** @type {Conditions | undefined} */
  #conditions;
  #operationBytes = 0;
  patches = new Patches([]);
  waits = new Waits((subject, message) => this.#isNew(subject) && this.#warn(message));
  /** @type {Attachments | undefined} */
  #attachments;
  #rejections = new Rejections();
  /** @type {Set<unknown> | undefined} The errors and event keys that have been logged. */
  #reported;
  #memo;
  /** @type {Partial<Turn>} It has no results, which may be large. */
  #turn = {};
  /** @type {(() => unknown) | undefined} It is gone once the function has been called. */
  #main;
  /** @type {Listener | undefined} It exists only during a turn. */
  #call;
  /** @type {Replay | undefined} It exists only while the history is handed over. */
  #replay;
  /** @type {End | undefined} The code has ended so, but the run may still wait for steps. */
  #endOfCode;
  /** @type {End | undefined} */
  #end;
  /** @type {WorkflowBug | undefined} */
  #bug;
  /** @type {Operation[]} Those from `#queueHead` on have not been started. */
  #queue = [];
  #queueHead = 0;
  /** @type {Map<number, Operation>} */
  #open = new Map();
  /** @type {Map<number, Operation>} These were discarded after they had succeeded. */
  #undoing = new Map();
  #results = 0;
  /** @type {Operation[]} */
  #toStart = [];
  /** @type {Operation[]} */
  #toDiscard = [];

  /**
   * @param {(flow: any, args: any) => unknown} run
   * @param {unknown} args
   * @param {Identity} identity
   */
  constructor(run, args, identity) {
    this.identity = identity;
    this.#memo = new Memo(identity.defaults ?? {}, identity.gaps);
    guardGetters("arguments", identity.stepType, args);
    this.#main = () => run(new Flow(this), args);
  }

  /**
   * Runs one turn, or throws the function's error. Pass it to `isolated`. A new execution needs the
   * history, unless this is the first turn. When it yields "compare", the caller may pause it to
   * give `changes` the records that it waits for.
   * @param {Turn} turn
   * @param {Listener} call
   * @returns {Generator<string | void, Blocked | Returned>}
   */
  * take(turn, call) {
    if (this.#bug) throw this.#bug;
    const { more, memo, origins, instance, should_continue, cancel, state, accepted } = turn;
    this.#turn = { more, memo, origins, instance, should_continue, cancel, state, accepted };
    this.#call = call;
    this.#rejections.beginTurn();
    try {
      if (this.#main) yield* this.#begin(this.#main, turn);
      if (turn.operations > 0) this.#attachments?.endHistory();
      if (this.#isCancelDue) yield* this.#cancel();
      for (const result of turn.results ?? []) {
        if (this.#end) break;
        this.#handOver(result);
        do yield; while (this.#goesOn());
        this.#blocked();
        if (this.#isCancelDue) yield* this.#cancel();
      }
      // A rerun gets the last of its kept results as new ones.
      this.replies?.requireSame(turn.accepted);
      if (this.replies) this.replies.recorded = this.replies.change = undefined;
      if (turn.history && !this.#end && !this.cancellation) this.#widenWaits();
      return this.#answer();
    } finally {
      this.#rejections.endTurn();
      yield;
      this.#call = undefined;
      for (const { error, isTask } of this.lostErrors()) {
        if (!this.#isNew(error)) continue;
        const subject = isTask ? "a background task" : `the operation ${Object(error).operation}`;
        // The message may quote arguments, so only `stack` has it, which stepd's own log omits.
        const kind = error instanceof Error ? ` with ${error.name}` : "";
        call.log.error(`${subject} has failed${kind}, and nothing awaits it`, { stack: error });
      }
    }
  }

  /** The rejections that nothing handles. A permanent error may be awaited until the return. */
  lostErrors() {
    const hasReturned = this.#end && "output" in this.#end;
    return this.#rejections.unhandled()
      .filter(([error]) => (isPermanent(gravestOf(error)) ? hasReturned
        : !(error instanceof Discarded)))
      .map(([error, promise]) => ({ error, isTask: !(OPERATION in promise) }));
  }

  /** Returns the operations that are not over, as far as the function has taken their results. */
  openNumbers() {
    return [...this.#open.keys(), ...this.#undoing.keys()];
  }

  /** Returns the further JSON fields of the last turn's answer, each after a comma. */
  takeFields() {
    const { names, missed } = this.patches;
    const end = this.isClosing ? this.#end ?? this.#endOfCode : this.#end;
    let fields = this.#attachments?.take(end !== undefined && "error" in end) ?? "";
    if (names.length > 0) fields += `,"missed_patches":${JSON.stringify(missed)}`;
    if (this.#attachments?.checksums.after && names.length > 0) {
      fields += `,"checksums":${JSON.stringify(this.#attachments.checksums)}`;
    }
    const skipped = this.cancellation?.skipped;
    if (skipped?.size && !this.isClosing) fields += `,"skipped":${JSON.stringify([...skipped])}`;
    if (this.#turn.origins) fields += ',"origins":true';
    const [unread, read] = [this.waits.unread(), this.waits.readLosers];
    fields += `,"unread":[${unread}]`;
    if (read.length > 0) fields += `,"read":[${read.splice(0)}]`;
    if (this.#end && "output" in this.#end && this.request) return fields + this.request.fields;
    if (this.#end) return "continues" in this.#end ? `${fields},"continue":true` : fields;
    if (this.#toStart.length > 0) fields += ',"more":true';
    return fields + this.#memo.changes(this.#turn.memo, this.replies?.record);
  }

  get conditions() {
    return (this.#conditions ??= new Conditions(this.replies));
  }

  get attachments() {
    return (this.#attachments ??= new Attachments());
  }

  /** Returns the length of the JSON of the function's operations and deferred steps. */
  get requestedBytes() {
    return this.#operationBytes + (this.#attachments?.deferredBytes ?? 0);
  }

  get instance() {
    return this.#turn.instance || undefined;
  }

  get storedState() {
    return this.#turn.state;
  }

  /** These are recorded with the next answer, and gain those that the run uses. */
  get defaults() {
    return this.#memo.defaults;
  }

  get isInTurn() {
    return this.#call !== undefined;
  }

  get isReplaying() {
    return this.#replay !== undefined;
  }

  /** The function has ended, so what the running code sets, logs or gets wrong is ignored. */
  get isMuted() {
    return this.isClosing && !this.#end && !this.cleanups.isCurrent;
  }

  /** In a rerun, this is the job that first ran the current part of the function. */
  get origin() {
    return this.#turn.origins?.find(({ results }) => this.#results <= results);
  }

  /**
   * Returns the text from which the next random value is made.
   * @param {"uuid" | "random"} method
   */
  draw(method) {
    const key = this.origin?.idempotency_key ?? this.identity.idempotencyKey;
    return `${key} ${method} ${this.#memo.draw(method, this.#results)}`;
  }

  commit() {
    this.attachments.commit(this.#results);
    this.replies?.answeredKeys.clear();
  }

  /** @type {(id: any, value: unknown, kind?: "error") => void} It throws for bad input. */
  reply(id, value, kind) {
    if (!this.#replay) this.attachments.reply(id, value, kind);
    if (!this.#isCancelled) this.replies?.noteReply(id, value, kind, this.#results);
  }

  get shouldContinue() {
    if (this.replies) this.replies.hasState = true;
    const { memo, should_continue: isLong = false } = this.#turn;
    return this.#memo.isSet("should_continue", memo, this.#results,
      isLong && !this.isReplaying && !this.cancellation);
  }

  /** @param {unknown} args They are ready to be sent, and become the function's output. */
  continueAsNew(args) {
    if (this.replies && !this.#endOfCode) this.replies.lastCause = this.replies.cause;
    this.#endOfCode ??= { output: args, continues: true };
  }

  /**
   * Whether the function may use its flow now.
   * @param {string} method
   */
  admits(method) {
    if (!this.#call) this.#stray(`flow.${method} was called`);
    const remedy = this.#call && this.request && NOT_IN_METHODS[method];
    if (remedy) throw this.bug(`a method cannot use flow.${method}: ${remedy}`);
    if (this.isClosing && ANSWERS.includes(method)) return false;
    return this.#call !== undefined && !(this.isMuted && RECORDS.includes(method));
  }

  /** @param {string} fact */
  #stray(fact) {
    if (this.#bug) return;
    this.#bug = new WorkflowBug(`${fact} between two turns; ${ONLY_THE_FLOW}`);
    this.onStray?.(this.#bug);
  }

  /**
   * Fails the turn even if the function catches the error, which could otherwise cause a rollback.
   * @param {string} message
   */
  bug(message) {
    return this.isMuted ? new WorkflowBug(message) : (this.#bug ??= new WorkflowBug(message));
  }

  /** @type {(level: keyof Logger, message: string, fields?: Record<string, unknown>) => void} */
  log(level, message, fields) {
    if (!this.#replay && !this.isMuted) this.#call?.log[level](message, fields);
  }

  /** @param {string} message */
  #warn = (message) => {
    this.log("warn", message);
    if (!this.isMuted) this.#call?.onWarning?.(message);
  };

  /** @param {unknown} subject */
  #isNew(subject) {
    return !this.#reported?.has(subject) && Boolean((this.#reported ??= new Set()).add(subject));
  }

  /**
   * @param {import("../inferred.js").Role} role
   * @param {string} type
   * @param {unknown} value
   * @param {() => import("../inferred.js").Form} form
   */
  toSend(role, type, value, form) {
    return toSend(role, type, value, { form, log: this.#warn, isSilent: this.isReplaying });
  }

  /** @param {Operation} operation */
  enqueue(operation) {
    if (!operation.name.includes("#")) this.attachments.addToChecksum(operation);
    if (operation.mayTakeEvents) watchReading(operation.promise);
    if (operation.keys) (this.lostWaits ??= new LostWaits(this.enqueue.bind(this))).add(operation);
    operation.cancellation = this.cancellation;
    operation.cause = this.replies?.cause;
    this.#operationBytes += operation.text.length;
    this.#queue.push(operation);
  }

  /**
   * Resolves when the operation is over.
   * @param {Operation} operation
   */
  discard(operation) {
    if (operation.cancellation !== this.cancellation) return undefined;
    if (operation.over || operation.state === "failed") return operation.over;
    if (operation.mayTakeEvents && operation.state === "succeeded") {
      this.waits.noteLoser(operation, this.isReplaying);
    }
    operation.value = new Discarded(`flow.first has discarded ${operation.name}: use only the `
      + "result that flow.first returns");
    operation.reject(operation.value);
    return this.#withdraw(operation);
  }

  /** @param {Operation} operation It is discarded, but its promise stays as it is. */
  #withdraw(operation) {
    operation.over = new Promise((resolve) => (operation.markOver = resolve));
    if (operation.state === "queued") {
      operation.state = "dropped";
      operation.markOver();
    } else {
      if (operation.state === "succeeded") this.#undoing.set(operation.number, operation);
      if (!this.#replay || operation.number >= this.sent) this.#toDiscard.push(operation);
    }
    return operation.over;
  }

  /** @type {(operation: Operation, number: number, digest: string) => void} */
  #noteMismatch(operation, number, digest) {
    const [schema, { defaults }] = [this.identity.schemaOf?.(operation), this.#memo];
    const { name, text } = operation;
    this.changes ??= new Changes();
    this.changes.add({ operation, name, number, digest, schema, defaults, text });
  }

  /**
   * @param {() => unknown} main
   * @param {Turn} turn
   */
  * #begin(main, turn) {
    const { started_at_ms: time, operations, patches, history, cancel } = turn;
    this.#main = undefined;
    this.time = time;
    this.sent = operations;
    if (patches?.length) this.patches = new Patches(patches);
    const { job, outermostJob, isNested, hasParameters = false } = this.identity;
    if (turn.instance && turn.state === undefined && job === outermostJob && !isNested) {
      this.replies = new Replies(hasParameters, operations > 0 ? turn.memo?.replies : null);
    }
    const recorded = history?.operations ?? [];
    if (history && operations > 0) {
      const untilCancel = recorded.slice(0, cancel?.operations);
      this.#replay = new Replay(untilCancel, this.#noteMismatch.bind(this), 0);
    }
    const hasCleanup = cancel && recorded.length > cancel.operations;
    Promise.resolve().then(main).then((output) => this.#ended({ output }),
      (error) => this.#ended({ error: gravestOf(error) }));
    try {
      do yield; while (this.#goesOn());
      this.#blocked();
      if (hasCleanup && this.#isCancelDue) yield* this.#cancel(recorded);
      for (const result of history?.results ?? []) {
        if (this.changes?.isDue) yield* this.#compare(turn);
        this.#handOver(result);
        do yield; while (this.#goesOn());
        this.#blocked();
        if (hasCleanup && this.#isCancelDue) yield* this.#cancel(recorded);
      }
      this.#replay?.finish();
    } catch (error) {
      // Other operations are the graver change, whereas a bug may come from other arguments.
      if (error instanceof WorkflowChanged) this.changes = undefined;
      throw error;
    } finally {
      if (this.changes) yield* this.#compare(turn);
      this.changes?.requireAccepted(turn.accepted, this.replies?.change);
    }
    this.replies?.requireSame(turn.accepted);
    this.#replay = this.changes = undefined;
  }

  /** @param {Turn} turn */
  * #compare(turn) {
    this.#rejections.endTurn();
    yield "compare";
    this.#rejections.beginTurn();
    this.changes?.compare(turn.arguments ?? []);
  }

  get #isCancelDue() {
    return this.#turn.cancel?.after === this.#results && !this.#isCancelled && !this.#end;
  }

  get #isCancelled() {
    return this.cancellation !== undefined && !this.isClosing;
  }

  /**
   * Raises the cancel wherever the function waits, and runs it until it blocks.
   * @param {History["operations"]} [recorded] A replay goes on with the clean-up's operations.
   */
  * #cancel(recorded) {
    const cancel = /** @type {import("./cancellation.js").Cancel} */ (this.#turn.cancel);
    if (recorded) {
      this.#replay?.finish();
      this.#replay = new Replay(recorded, this.#noteMismatch.bind(this), cancel.operations);
    }
    this.time = cancel.at_ms;
    const { error } = this.#raise(cancel, ({ state }) => this.isClosing && state === "queued");
    if (this.isClosing) this.#endOfCode = { error };
    [this.isClosing, this.#forgotten, this.#toStart, this.#toDiscard] = [false, undefined, [], []];
    for (const map of [this.#open, this.#undoing]) map.clear();
    do yield; while (this.#goesOn());
    this.#blocked();
  }

  /**
   * Raises the cancel in the code that still waits at the function's end, if there may be any.
   * @param {End} end
   */
  #close(end) {
    if (this.cancellation || this.#bug || ("error" in end && !isPermanent(end.error))) return false;
    if (!this.#conditions && this.#open.size + this.#undoing.size === 0
      && this.#unfinished().next().done) return false;
    this.#endOfCode = "error" in end ? end : { ...end, ...this.#returned(end, true) };
    if ("continues" in end && !this.#replay) this.#interruptRequests(end.output);
    this.#rejections.collect();
    this.#rejections.counts = (error) => this.cleanups.errors.has(gravestOf(error));
    this.waits.freeze();
    this.isClosing = true;
    this.#raise({ after: this.#results, code: "cancelled", message: "the function has ended" },
      ({ cleansUp, isWait }) => cleansUp && !isWait);
    return true;
  }

  /** @param {unknown} args The successor can answer the events whose ids are in these. */
  #interruptRequests(args) {
    const awaited = [...this.#unfinished().filter(isAwaited), ...this.#conditions?.waiting ?? []];
    const text = stringify(args);
    for (const id of this.replies?.underWay(awaited) ?? []) {
      if (text.includes(stringify(id))) continue;
      this.attachments.refuse(id, "interrupted", "the instance has continued as new while it was "
        + "serving this request: send it again with a new id");
    }
  }

  /**
   * @param {ConstructorParameters<typeof Cancellation>[0]} cancel
   * @param {(operation: Operation) => boolean} goesOn It selects the operations that do not stop.
   */
  #raise(cancel, goesOn) {
    this.lostWaits?.successors.forEach((wait) => this.lostWaits?.renew(wait));
    const cancellation = (this.cancellation = new Cancellation(cancel));
    for (const each of [...this.#unfinished(), ...this.#undoing.values()]) {
      if (goesOn(each)) each.cancellation = cancellation;
      else cancellation.stop(each);
    }
    return cancellation;
  }

  /** Yields the operations that are open or queued. */
  * #unfinished() {
    yield* this.#open.values();
    for (let index = this.#queueHead; index < this.#queue.length; index += 1) {
      if (this.#queue[index].state === "queued") yield this.#queue[index];
    }
  }

  /** No microtask is left. This ends the run if it is over, and returns whether to run new ones. */
  #goesOn() {
    if (this.#end) return false;
    if (this.cancellation?.isIgnored) this.#endOfCode ??= { error: this.cancellation.error };
    if (this.#endOfCode) {
      if (this.#forgotten?.examine() || (this.cancellation && this.#conditions?.endOne())
        || (this.cleanups.errors.size > 0 && this.#rejections.collect())) return true;
      const end = this.#endAfter(this.#endOfCode);
      if (end && this.#close(end)) return true;
      this.#end = end && this.#unlessCleanupFailed(end);
      if (this.#end && "continues" in this.#end) this.commit();
    }
    return !this.#end && Boolean(this.#conditions?.endOne());
  }

  /**
   * Returns how the run ends, or nothing while it waits for forgotten steps or for its clean-up.
   * @type {(end: End) => End | undefined}
   */
  #endAfter(end) {
    const [{ cancellation }, failure] = [this, this.#forgotten?.error];
    if ("error" in end && !(cancellation && isPermanent(end.error))) return end;
    if (cancellation) {
      if (this.#unfinished().some((each) => each.cancellation === cancellation)) return undefined;
      if ("error" in end && end.error !== cancellation.error) return end;
      if (!this.isClosing) return { error: failure ?? cancellation.error };
    }
    if (failure) return { error: failure };
    return !cancellation && [this.#unfinished(), this.cleanups.running.values()]
      .some((all) => all.some(ForgottenSteps.holdsReturn)) ? undefined : end;
  }

  /** @type {(end: End) => End} */
  #unlessCleanupFailed(end) {
    if ("error" in end && end.error !== this.cancellation?.error) return end;
    const error = this.#rejections.unhandled().map(([each]) => gravestOf(each))
      .find((each) => this.cleanups.errors.has(each) && isPermanent(each));
    return error ? { error: explained(error, "a flow.cleanup") } : end;
  }

  /** @param {End} end */
  #ended(end) {
    if (!this.#call) this.#stray("the function has ended");
    this.#endOfCode ??= end;
  }

  /** @param {Result} result */
  #handOver(result) {
    const { operation: number, state } = result;
    const operation = this.#open.get(number) ?? this.#undoing.get(number);
    const needsDiscard = state === "cancelled" || state === "undone";
    const isDiscarded = operation?.over || operation?.isWidening;
    if (operation && state === "cancelled" && !isDiscarded && !this.#replay) {
      throw new WorkflowChanged(`${operation.name} did not succeed before the timeout of an `
        + "enclosing block; raise that timeout if the function needs more time");
    }
    if (!operation || (needsDiscard && !isDiscarded)) {
      throw this.#replay?.unexpected(number) ?? new WorkflowChanged(
        `operation ${number} has the result ${state}, which the function does not wait for`);
    }
    this.time = result.at_ms;
    this.#results += 1;
    if (state === "returned") return; // A rerun has started this wait again.
    if (isDiscarded && state === "succeeded") return;
    this.#open.delete(number);
    this.#undoing.delete(number);
    const events = state === "succeeded" ? this.#eventsFor(operation, result.output) : [];
    if (!events || (needsDiscard && !operation.over)) {
      operation.startAgain(this.time);
      this.#queue.push(operation);
      return;
    }
    this.replies?.noteResult(operation, events);
    if (operation.order < 0) operation.order = this.#results;
    if (!needsDiscard) operation.state = state === "succeeded" ? state : "failed";
    if (operation.over) {
      operation.markOver();
    } else if (state === "succeeded") {
      /** @type {any} */
      let output = result.output ?? null;
      if (operation.type === MULTI_WAIT) output = { timed_out: output?.timed_out, events };
      else if (operation.schema && events.length > 0) output = { ...output, data: events[0].data };
      operation.isTimer = operation.isWait && Object(output).timed_out !== false;
      if (operation.isWait && !operation.isTimer) this.waits.noteEvent(operation);
      guardGetters("result", operation.type, output);
      operation.value = operation.convert ? operation.convert(output) : output;
      operation.resolve(operation.value);
    } else {
      operation.value = errorOf(operation.name, result);
      (this.#forgotten ??= new ForgottenSteps()).failed.push(operation);
      operation.reject(operation.value);
    }
  }

  /**
   * Returns the events that the function gets, or nothing if all are set aside.
   * @param {Operation} operation
   * @param {unknown} output
   */
  #eventsFor(operation, output) {
    const [taken, replaced] = [eventsIn(operation, output), this.#replaced];
    if (taken.length === 0 || !replaced) return taken;
    const events = replaced.screen(operation, taken, this.#replay ? undefined : this.#turn,
      (id, message) => this.attachments.refuse(id, "bad_event", message));
    if (events.length < taken.length) (this.#memo.added ??= {}).set_aside = [...replaced.setAside];
    return events.length > 0 ? events : undefined;
  }

  /**
   * Discards each open wait that is recorded with fewer keys than it has now. It starts again only
   * when it is over, because later events would overtake one that it takes and returns meanwhile.
   */
  #widenWaits() {
    for (const wait of this.#open.values()) {
      if (!wait.isNarrow || wait.isWidening || wait.over) continue;
      wait.isWidening = true;
      (this.#memo.added ??= {})[`widened/${wait.number}`] = true;
      this.#toDiscard.push(wait);
    }
  }

  /** The function has run as far as it can, so the operations that it has requested may start. */
  #blocked() {
    if (this.#bug) throw this.#bug;
    const end = this.#end;
    if (end && "error" in end && !isPermanent(end.error)) throw end.error;
    if (end && this.#replay) throw this.#replay.endedEarly("error" in end ? "fails" : "returns");
    if (!this.#isCancelled) this.replies?.compare(this.#results);
    if (end) return;
    // The recorded draws after this result may include those of the clean-up.
    if (this.#replay && !this.#isCancelDue) this.#memo.checkDraws(this.#turn.memo, this.#results);
    this.#discardLostWaits();
    if (!this.#endOfCode && !this.cancellation
      && this.replies?.isBetweenRequests(() => this.#unfinished())) this.commit();
    if (this.isClosing && this.#discardStopped()) return;
    while (this.#queueHead < this.#queue.length && this.#open.size < OPEN_MAX) {
      const operation = this.#queue[this.#queueHead++];
      if (operation.state === "queued") this.#start(operation);
    }
    if (2 * this.#queueHead >= this.#queue.length) {
      this.#queue = this.#queue.slice(this.#queueHead);
      this.#queueHead = 0;
    }
    if (this.#open.size + this.#undoing.size > 0) return;
    if (this.cancellation) {
      throw this.bug("the cancelled function waits for a promise that is not of its flow, so its "
        + "clean-up cannot end: wait with flow.condition, and move I/O into a step");
    }
    throw this.bug(`the function is blocked, but has no open operation; ${ONLY_THE_FLOW}`);
  }

  /** Returns whether an operation that the function's end has stopped is not over yet. */
  #discardStopped() {
    const stopped = [...this.#open.values(), ...this.#undoing.values()]
      .filter(({ state }) => state === "stopped");
    for (const operation of stopped) if (!operation.over) this.#withdraw(operation);
    return stopped.length > 0;
  }

  /** A replay does so only from the recorded result on, because older histories kept such waits. */
  #discardLostWaits() {
    const { lostWaits } = this;
    if (!lostWaits) return;
    for (const wait of lostWaits.find()) {
      if (!this.#memo.isSet("lost_waits", this.#turn.memo, this.#results, !this.#replay)) return;
      lostWaits.giveSuccessor(wait);
      this.#withdraw(wait);
    }
  }

  /** @param {Operation} operation */
  #start(operation) {
    if (operation.keys) {
      operation.startedAt ||= this.time;
      this.#replaced ??= new ReplacedWaits(this.#turn.memo?.set_aside);
      this.#replaced.place(operation, this.#replay, () => this.#unfinished());
    }
    operation.state = "open";
    const { more } = (!this.#isCancelled && this.#turn.cancel) || this.#turn;
    if (this.#replay && !(more && this.#replay.isComplete)) {
      operation.number = this.#replay.match(operation);
      if (operation.keys && this.#turn.memo?.[`widened/${operation.number}`]) {
        operation.isWidening = true;
      }
    } else {
      operation.number = this.sent + this.#toStart.length;
      this.#toStart.push(operation);
      if (operation.eventKey !== undefined && !this.#replay) this.waits.reportStale(operation);
    }
    this.#open.set(operation.number, operation);
  }

  /** @returns {Blocked} */
  #nextPortion() {
    let count = this.#toStart.length;
    if (count > 1 && !this.identity.startsAll) {
      let bytes = 0;
      const beyond = this.#toStart.findIndex(({ text }) =>
        (bytes += Buffer.byteLength(text)) > PORTION_BYTES);
      if (beyond >= 0) count = Math.max(beyond, 1);
    }
    this.sent += count;
    const discard = [];
    for (const operation of this.#toDiscard.splice(0)) {
      if (operation.number >= this.sent) this.#toDiscard.push(operation);
      else if (operation.state !== "failed") discard.push(operation.number);
    }
    return { start: this.#toStart.splice(0, count), discard, patches: this.patches.names };
  }

  /** @returns {Blocked | Returned} */
  #answer() {
    if (!this.#end) return this.#nextPortion();
    for (const name of (this.isClosing && this.cancellation?.skipped) || []) {
      this.#warn(`the function has ended, so a clean-up cannot wait for ${name}: wait in a step`);
    }
    if ("error" in this.#end) throw this.#end.error;
    const { output, text } = this.#end;
    return { ...text ? { output, text } : this.#returned(this.#end), open: this.openNumbers(),
      stored: this.request?.fields };
  }

  /**
   * @param {{ output: unknown, continues?: true }} end
   * @param {boolean} [isCopied] Other code is going to run, and may change the output.
   */
  #returned(end, isCopied) {
    const dropped = [...this.#toStart, ...this.#queue.slice(this.#queueHead)]
      .filter(({ over, isWait, cleansUp }) => !over && !isWait && !cleansUp);
    for (const { name, type, over, cleansUp } of [...dropped, ...this.#open.values()]) {
      if (type !== SUBMIT || over || cleansUp) continue;
      throw this.bug(`the function has returned before ${name} has ended: await flow.submit`);
    }
    if (dropped.length > 0) {
      this.log("warn", `the function has returned before ${dropped[0].name} was started, so it is `
        + "dropped: await it", { dropped: dropped.length });
    }
    const output = end.continues ? end.output
      : this.toSend("result", this.identity.stepType, end.output,
        () => (this.identity.isTyped ? "notes" : "json"));
    try {
      this.request?.end();
    } catch (error) {
      throw this.bug(`the state is not saved: ${/** @type {Error} */ (error).message}`);
    }
    try {
      const text = jsonOf("output", output);
      const isRepaired = text.includes("\uFFFD") && stringify(output).includes("\\ud");
      return { output: isRepaired || isCopied ? parseVerbatim(text) : output, text };
    } catch (error) {
      throw this.bug(`the function's ${/** @type {Error} */ (error).message}`);
    }
  }
}

module.exports = { Execution };
