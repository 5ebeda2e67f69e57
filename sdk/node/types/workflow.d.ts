// Workflow functions. `stepd/worker` exports all of this.

import type { RequestHandle } from "./instances.js";
import type { JobToSubmit } from "./jobs.js";
import type {
  JobSettings, Logger, ParsedBy, StandardSchema, StepDefinition, WithSchema,
} from "./steps.js";
import type { Received, Sendable } from "./values.js";

/** Milliseconds, or a string such as "200ms", "1h 30m" or "7d". */
export type Duration = number | string;

/** A step with its types, as `flow.run` takes it. */
export interface StepHandle<Args = Record<string, unknown>, Output = unknown> {
  readonly stepType: string;
  /** Only the compiler uses this. */
  readonly "~types"?: { args: Args; output: Output };
}

/** The fields of a job other than what it runs. */
export type StartOptions = Omit<JobToSubmit, "steps" | "workflow" | "args" | "output">;

type Settings = "queue" | "priority" | "tags" | "expected_errors" | "delay";
/** Like `Options`, but null removes a setting of the definition. */
export type Overrides<Options> = Omit<Options, Settings>
  & { [Name in Settings]?: JobToSubmit[Name] | null };

/** A job whose output has a known type. */
export interface TypedJob<Output> extends JobToSubmit {
  /** Only the compiler uses this. */
  readonly "~output"?: Output;
}

/** The parameters `args` and `options`. `args` is optional if all its fields are. */
export type ArgsAnd<Args, Options> = [Args] extends [infer Same]
  ? Record<never, never> extends Same
    ? [args?: Same | Sendable<Same>, options?: Options]
    : [args: Same | Sendable<Same>, options?: Options]
  : never;

/** A step or a workflow function, as `client.start` takes it. */
export interface Startable<Args, Output = unknown> extends StepHandle<Args, Output> {
  /** The job that runs it, for `submit`, `run` and the like. `args` are data, never references. */
  job(...rest: ArgsAnd<Args, StartOptions>): TypedJob<Output>;
  /** Null removes a setting of the definition. */
  job(...rest: ArgsAnd<Args, Overrides<StartOptions>>): TypedJob<Output>;
}

/** A step with its types, as `define` returns it. */
export interface Task<Args = Record<string, unknown>, Output = unknown>
  extends Startable<Args, Output> {
  /** Only the compiler uses this. */
  readonly "~kind"?: "step";
}

/** A workflow function with its types, as `worker.workflow` returns it. */
export interface Workflow<Args = Record<string, unknown>, Output = unknown>
  extends Startable<Args, Output> {
  /** Only the compiler uses this. */
  readonly "~kind"?: "workflow";
}

/** It must be deterministic, and await nothing but its flow. */
export type WorkflowFunction<Args, Output> = (flow: Flow, args: Args) => Output | Promise<Output>;

export interface WorkflowDefinition<Args, Output> extends JobSettings, Pick<StepDefinition<Args, Output>,
  "title" | "description" | "argsSchema" | "outputSchema" | "timeoutMs"> {
  execute: WorkflowFunction<Args, Output>;
}

/** It stands for a secret's value, which stepd inserts when it calls the step. */
export interface Secret {
  readonly secretName: string;
}

/** A step's arguments, in which a secret may replace any string. */
export type WithSecrets<Value> = Value extends string ? Value | Secret
  : Value extends unknown[]
    ? Value[number][] extends Value ? WithSecrets<Value[number]>[] : FieldsWithSecrets<Value>
  : Value extends object ? FieldsWithSecrets<Value> : Value;

/** The compiler would expand this without end for an array that contains its own type. */
type FieldsWithSecrets<Value> = { [Name in keyof Value]: WithSecrets<Value[Name]> };

/**
 * An operation starts when the function next blocks, whether or not it is awaited. The function's
 * return waits for a step that nothing has awaited or raced, and fails if that step fails.
 */
export interface Operation<Output> extends Promise<Output> {
  /** Only the compiler uses this, to keep other promises out of `first`. */
  readonly "~operation": true;
}

export interface OperationOptions {
  /** Names the operation, so that a deploy may change its arguments. Unique, and without "#". */
  id?: string;
}

export interface CallOptions {
  /** `attemptsMax` may be Infinity. */
  retry?: StepDefinition<unknown, unknown>["retry"];
  /** The limit for one call. */
  timeout?: Duration;
  /** The longest time between heartbeats. */
  heartbeat?: Duration;
  /** Only workers with this label run the calls, and their compensations. */
  runsOn?: string;
}

export interface BoundedOptions extends OperationOptions {
  /**
   * The limit for all attempts together. The operation then rejects with the code "timed_out": as
   * `StepFailed` if it has left no effect, and otherwise as `StepInDoubt`.
   */
  within?: Duration;
  /** Only workers with this label run the calls, and their compensations. */
  runsOn?: string;
}

export interface RunOptions<UndoArgs = object> extends BoundedOptions, CallOptions {
  /** This step replaces the type's own compensation. */
  compensate?: CallOptions & { step: StepHandle<UndoArgs> | string; args?: Fixed<UndoArgs> };
}

export interface SendOptions extends OperationOptions {
  messageId?: string;
  /** Only a method can delay a send. One to its own `flow.instance` is the instance's timer. */
  delay?: Duration;
}

export interface RequestOptions<UndoArgs = object> extends OperationOptions {
  /**
   * It runs only if the request has succeeded: a step, or another request. That goes to the same
   * instance by default, and a string is a key of the same class.
   */
  compensate?: RunOptions<UndoArgs>["compensate"] | { request: RequestHandle<UndoArgs> | string;
    instance?: string; args?: NoInfer<UndoArgs | Sendable<UndoArgs>> };
}

export interface EventOptions extends OperationOptions {
  /**
   * A JSON Schema, or one of a library such as zod, for each event's data. An event that misses it
   * stops the function, until an operator's retry sets it aside with the error reply "bad_event".
   */
  schema?: object;
}

/** The function gets each event's data as this schema has parsed it. */
type Parsing<Schema> = OperationOptions & { schema: WithSchema<Schema>["argsSchema"] };

export interface MapOptions extends BoundedOptions {
  /** So many items run at a time, from 1 to 1,000. Default: 10. */
  parallel?: number;
}

/** `WithSecrets`, from which the compiler infers nothing. */
type Fixed<Args> = [Args] extends [infer Same] ? WithSecrets<Same | Sendable<Same>> : never;

export interface Event<Data = unknown> {
  id: string;
  data: Data;
}

/** An event from `flow.events`, or from `flow.event` with a list of keys. */
export interface KeyedEvent<Data = unknown> extends Event<Data> {
  key: string;
}

/** `index` is the winner's position, and narrows the type of `value`. */
export type Winner<Operations extends readonly unknown[]> = {
  [Key in keyof Operations]: {
    index: Key extends `${infer Index extends number}` ? Index : number;
    value: Awaited<Operations[Key]>;
  };
}[number];

/**
 * An operation that fails rejects with `StepFailed` or `StepInDoubt`. When the job rolls back, as
 * after a cancel or a deadline, the open operations and all later waits reject with `Cancelled`.
 */
export interface Flow {
  /** The job's id. */
  readonly job: string;
  /** The job that was submitted. In a sub-workflow, `job` is one of its child jobs. */
  readonly outermostJob: string;
  /** Like `outermostJob`, but the same through all resumes of that job. */
  readonly firstJob: string;
  /** The name of the instance for which `client.send` has started the job, if any. */
  readonly instance: string | undefined;
  readonly tenant: string;
  /** Writes to stepd's log, and is silent during a replay. */
  readonly log: Logger;

  /** Runs a step. stepd compensates it if the function fails or is cancelled later. */
  run<Args, Output, UndoArgs = object>(step: StepHandle<Args, Output>,
    ...rest: ArgsAnd<WithSecrets<Args> | WithSecrets<Sendable<Args>>, RunOptions<UndoArgs>>):
    Operation<Received<Output>>;
  run<Output = unknown, UndoArgs = object>(stepType: string, args?: object,
    options?: RunOptions<UndoArgs>): Operation<Received<Output>>;
  /** Runs another function, or by name also a stored workflow. */
  workflow<Args, Output>(workflow: Workflow<Args, Output>,
    ...rest: ArgsAnd<Args, BoundedOptions>): Operation<Received<Output>>;
  workflow<Output = unknown>(name: string, args?: object, options?: BoundedOptions):
    Operation<Received<Output>>;
  /**
   * Runs a step or function for each of at most 100,000 items, as one operation, and resolves to
   * the outputs in their order. The first failure stops the rest, and undoes the finished items.
   * `within` bounds the whole. Only a step takes `CallOptions`, which apply to each item.
   */
  map<Args, Output>(step: StepHandle<Args, Output>,
    items: Iterable<NoInfer<Args | Sendable<Args>>>, options?: MapOptions & CallOptions):
    Operation<Received<Output>[]>;
  /** `{ workflow }` names a stored workflow. */
  map<Output = unknown>(stepType: string | { workflow: string }, items: Iterable<object>,
    options?: MapOptions & CallOptions): Operation<Received<Output>[]>;
  sleep(duration: Duration, options?: OperationOptions): Operation<void>;
  /** Ends at once if the time has passed. A string needs a zone, as in "2027-01-01T09:00:00Z". */
  sleepUntil(time: Date | string, options?: OperationOptions): Operation<void>;
  event<Schema extends StandardSchema, Keys extends string | readonly string[]>(keys: Keys,
    options: Parsing<Schema> & { timeout?: never }):
    Operation<Keys extends string ? Event<ParsedBy<Schema>> : KeyedEvent<ParsedBy<Schema>>>;
  event<Schema extends StandardSchema, Keys extends string | readonly string[]>(keys: Keys,
    options: Parsing<Schema> & { timeout?: Duration }): Operation<undefined
      | (Keys extends string ? Event<ParsedBy<Schema>> : KeyedEvent<ParsedBy<Schema>>)>;
  /** Waits for the event with this key. Resolves to undefined after the timeout. */
  event<Data = unknown>(key: string, options?: EventOptions & { timeout?: never }):
    Operation<Event<Received<Data>>>;
  event<Data = unknown>(key: string,
    timeout: Duration | EventOptions & { timeout?: Duration }):
    Operation<Event<Received<Data>> | undefined>;
  /** Waits for the oldest event with any of these keys. */
  event<Data = unknown>(keys: readonly string[], options?: EventOptions & { timeout?: never }):
    Operation<KeyedEvent<Received<Data>>>;
  event<Data = unknown>(keys: readonly string[],
    timeout: Duration | EventOptions & { timeout?: Duration }):
    Operation<KeyedEvent<Received<Data>> | undefined>;
  events<Schema extends StandardSchema, Keys extends string | readonly string[]>(keys: Keys,
    options: Parsing<Schema> & { limit: number; linger?: Duration; timeout?: Duration }):
    Operation<KeyedEvent<ParsedBy<Schema>>[]>;
  /**
   * Waits for 1 to `limit` events, oldest first. It collects further ones until `linger` after the
   * first has arrived. The list is empty if none has arrived within `timeout`.
   */
  events<Data = unknown>(keys: string | readonly string[],
    options: EventOptions & { limit: number; linger?: Duration; timeout?: Duration }):
    Operation<KeyedEvent<Received<Data>>[]>;
  /**
   * Like `client.send`. It cannot be compensated, and resolves to the event's id. In a method it is
   * no operation and needs no `await`: it commits with the state, and resolves to `messageId`,
   * or else to "".
   */
  send<Args>(request: RequestHandle<Args>, instance: string, ...rest: ArgsAnd<Args, SendOptions>):
    Operation<string>;
  send(workflow: Pick<Workflow, "stepType" | "~kind"> | string, instance: string, key: string,
    data?: unknown, options?: SendOptions): Operation<string>;
  /**
   * Sends a request to an instance of a class, and resolves to its reply. It rejects with
   * `StepFailed` if the request fails. Neither a method nor its sub-workflows can call.
   */
  call<Args, Reply, UndoArgs = object>(request: RequestHandle<Args, Reply>, instance: string,
    ...rest: ArgsAnd<Args, RequestOptions<UndoArgs>>): Operation<Received<Reply>>;
  call<Reply = unknown, UndoArgs = object>(className: string, instance: string, key: string,
    args?: object, options?: RequestOptions<UndoArgs>): Operation<Received<Reply>>;
  /** Makes a method's success delete the state. A change of a field after this call is a bug. */
  clearState(): void;
  /** Resolves to the message's id. A message cannot be compensated. */
  publish(type: string, body?: object,
    options?: OperationOptions & { messageId?: string; correlation?: string; to?: string }):
    Operation<string>;
  /** Submits an independent job, which a rollback leaves alone, and resolves to its id. */
  submit(job: Omit<JobToSubmit, "on_settled" | "transaction">, options?: OperationOptions):
    Operation<string>;
  /**
   * Resolves to the first success, once the other operations have been cancelled or compensated.
   * If all fail, it rejects with the last error.
   */
  first<Operations extends Operation<unknown>[]>(...operations: Operations):
    Promise<Winner<Operations>>;
  /**
   * Resolves to the index of the operation that ends first, or has ended first. It cancels nothing,
   * and does not reject for a failure: await that operation for its result.
   */
  next(operations: readonly Operation<unknown>[]): Promise<number>;
  /**
   * Runs `work`. After a cancel, steps start only in here, and are never compensated. A sleep or
   * another wait still rejects with `Cancelled`, and the job then asks for attention. The
   * function's end waits for these steps, also in other tasks and without `await`.
   */
  cleanup<Output>(work: () => Output): Promise<Awaited<Output>>;

  /** Stores a value of at most 64 KiB of JSON with the job, for `client.value`. */
  set(name: string, value: unknown): void;
  /** Removes a value, if there is one of this name. */
  unset(name: string): void;
  /**
   * Answers the sender of an event, or of the event with this id, with at most 1 MiB of JSON. It is
   * recorded with the turn, and if that fails, only before a `commit`. The first reply counts.
   */
  reply(event: { id: string } | string, value: unknown): void;
  /** Makes the sender's `client.reply` reject with this code and message, as of a `StepFailed`. */
  replyError(event: { id: string } | string, error: { code: string; message?: string }): void;
  /**
   * Lets the operations that have ended so far stand, whatever rolls the job back later. It is
   * recorded with the turn. Only the outermost function can commit.
   */
  commit(): void;
  /** True once the history is so long that the function should `continueAsNew`. */
  readonly shouldContinue: boolean;
  /**
   * Commits, ends the instance's job, and starts its successor with these arguments and all unread
   * events. Await or return it: the function goes no further, not even into a `finally` block.
   */
  continueAsNew(args?: object): Promise<never>;
  /**
   * Resolves to true once `test` is true, or to false after the timeout. It tests now and after
   * each result. `test` must only read the function's variables.
   */
  condition(test: () => unknown, timeout?: Duration): Promise<boolean>;
  /** Runs the step once when the function has ended in any way, after its compensations. */
  defer<Args, Output>(step: StepHandle<Args, Output>,
    ...rest: ArgsAnd<WithSecrets<Args> | WithSecrets<Sendable<Args>>,
      OperationOptions & CallOptions>): void;
  defer(stepType: string, args?: object, options?: OperationOptions & CallOptions): void;

  /** The time of the last result; before any, that of the function's start. */
  now(): Date;
  /** The same in every replay. */
  uuid(): string;
  /** From 0 to below 1, and the same in every replay. */
  random(): number;
  /** False only in jobs that had passed this point before the call was deployed. */
  patched(name: string): boolean;
  /** Pass it as a whole value in the arguments of `run`. */
  secret(name: string): Secret;
}

declare class OperationError extends Error {
  constructor(operation: string,
    error: { code: string; message?: string; details?: Record<string, unknown> });
  /** The operation's name, such as "shop.charge#1". */
  readonly operation: string;
  readonly code: string;
  readonly details: Record<string, unknown> | undefined;
}

/** The operation has failed permanently, and has rolled itself back. */
export class StepFailed extends OperationError {
  readonly name: "StepFailed";
}

/** The operation has failed, but a step without compensation may have taken effect. */
export class StepInDoubt extends OperationError {
  readonly name: "StepInDoubt";
}

export {};
