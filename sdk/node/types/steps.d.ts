// Functions as steps of stepd, and the server that offers them by the `remote` protocol.

import type { JobToSubmit, LimitDefinition, QueueDefinition } from "./jobs.js";
import type { Received } from "./values.js";
import type { Duration, Task } from "./workflow.js";

export type { Received };

/** `AbortSignal`, if the project has the types of Node.js or of the DOM. */
export type Signal = typeof globalThis extends { AbortSignal: { prototype: infer Type } }
  ? Type : { readonly aborted: boolean };

/** `interrupted` means that the worker is leaving or has lost its lease. stepd sends the others. */
export type StopReason =
  "timed_out" | "silent" | "abandon" | "cancel" | "turned_back" | "shutdown" | "interrupted";

export interface Heartbeat {
  /** From 0 to 1. */
  progress?: number;
  note?: string;
  /** Any JSON value. stepd saves it in the background, and gives it to the step's next call. */
  checkpoint?: unknown;
}

export type Logger = Record<"debug" | "info" | "warn" | "error",
  (message: string, fields?: Record<string, unknown>) => void>;

export interface PublishOptions {
  id?: string;
  correlation?: string;
  headers?: Record<string, string>;
}

/** The basic data of one call of a step. A test can write it as an object literal. */
export interface Call<Output = unknown> {
  readonly stepType: string;
  readonly tenant: string;
  readonly job: string;
  /** The step's id within the job. */
  readonly step: string;
  /** Counted from 1. */
  readonly attempt: number;
  /** The previous call may or may not have taken effect. */
  readonly outcomeUnknown: boolean;
  /** The same for all calls of one phase (execute, compensate, probe) of this step. */
  readonly idempotencyKey: string;
  /** The idempotency key of execute, in every phase. */
  readonly executeKey: string;
  /** When the call began, stepd was going to wait this long. Infinity if it has no timeout. */
  readonly timeLeftMs: number;
  /** In a compensation: the step's output, if stepd has received it. */
  readonly output?: Output;
  /** The last checkpoint of the earlier calls, from `heartbeat`, `save` or `Suspend`. */
  readonly checkpoint?: unknown;
  /** See `ActiveCall`. Only a call that a test has written may lack it. */
  readonly signal?: Signal;
}

/** The call that a step or a hook receives. */
export interface ActiveCall<Output = unknown> extends Call<Output> {
  readonly phase: "execute" | "compensate" | "probe";
  /** The job that was submitted. In an operation or a loop, `job` is one of its child jobs. */
  readonly outermostJob: string;
  /** Like `outermostJob`, but the same through all resumes of that job. */
  readonly firstJob: string;
  /** A failure of this call will not be retried. */
  readonly lastAttempt: boolean;
  /** The labels of the worker that runs the call, sorted. */
  readonly labels: readonly string[];
  /** It never falls within a job. A call with a lower one than the job's last call is outdated. */
  readonly fencingToken: number;
  /** The W3C trace context, on a worker and if traces are on. */
  readonly traceparent?: string;
  readonly tracestate?: string;
  /** On a worker, the correlation id of the message that the job handles. */
  readonly correlation?: string;
  /** The call is to stop. This changes even while the event loop is blocked. Only on a worker. */
  readonly cancelled: boolean;
  /**
   * Aborts with `Cancelled` when the call is to stop. If the step has a compensation, a rollback
   * first waits up to 30 s for the answers to its HTTP requests that may write.
   */
  readonly signal: Signal;
  /**
   * The absolute path of the job's folder `job.files`, which is created if it is missing. Throws
   * `Retry` if no folder is configured, or if this worker cannot use it. Needs a worker.
   */
  readonly files: string;
  /** Writes to stepd's log, with the job and step. A step server writes to the console. */
  readonly log: Logger;
  /** Shows that the call is alive, or throws `Cancelled`. A step server ignores it. */
  heartbeat(heartbeat?: Heartbeat): void;
  /**
   * Sends a text or another JSON value to those who follow the submitted job. It never waits or
   * throws: a chunk that is not JSON of at most 64 KiB becomes a gap. A step server ignores it.
   */
  stream(chunk: unknown): void;
  /** Waits, or rejects with `Cancelled`. */
  sleep(milliseconds: number): Promise<void>;
  /**
   * Resolves once the checkpoint is on disk, and rejects if it may not be. Needs a worker.
   * `jobs` are submitted in the same commit, whatever the call's outcome. A name that this step has
   * used before submits nothing.
   */
  save(checkpoint: unknown, options?: { jobs?: Record<string, DetachedJob> }): Promise<void>;
  /** Publishes a message with the call's next checkpoint, or with its success. Needs a worker. */
  publish(type: string, body?: object, options?: PublishOptions): void;
  /** Submits an independent job once, like a message. Needs a worker. */
  submit(job: DetachedJob): void;
}

type DetachedJob = Omit<JobToSubmit, "on_settled" | "transaction">;

/** The call of the step that is running this code, or undefined outside a step. */
export function currentCall(): ActiveCall | undefined;

/** A schema of zod 4.2 or later, or of another library with Standard Schema and its JSON Schema. */
export interface StandardSchema {
  readonly "~standard": { readonly types?: { input: unknown; output: unknown } | undefined };
}

export type InputOf<Schema extends StandardSchema> =
  NonNullable<Schema["~standard"]["types"]>["input"];
export type ParsedBy<Schema extends StandardSchema> =
  NonNullable<Schema["~standard"]["types"]>["output"];
/** The result of `z.toJSONSchema` also has `~standard`, but counts as plain JSON Schema. */
export type WithSchema<Schema> = { argsSchema: "$schema" extends keyof Schema ? never : Schema };

/** `job` and `start` put these into each job. Their options override them, and null removes one. */
export interface JobSettings {
  /** A queue's name, or the definition of a queue that is named after the step type. */
  queue?: string | QueueDefinition;
  priority?: number;
  /** A worker's label. It also applies when a function runs the step by its handle. */
  runsOn?: string;
  tags?: object;
  /** A failure with one of these codes asks for no attention, if it has left nothing behind. */
  expectedErrors?: readonly string[];
  delay?: Duration;
}

export type ProbeResult<Output> = { tookEffect: true; output?: Output } | { tookEffect: false };

/**
 * An integer beyond `Number.MAX_SAFE_INTEGER` arrives as a `bigint`, and may be returned as one.
 * Set `Context` to `ActiveCall` if the functions use more than `Call` has.
 */
export interface StepDefinition<Args, Output, Context extends Call = Call> extends JobSettings {
  /** Returns the step's output, or throws an `Outcome`. Any other exception counts as `Retry`. */
  execute: (args: Args, call: Context) => Output | Promise<Output>;
  /** Undoes the step. It may be called although the step took no effect, and must then succeed. */
  compensate?: (args: Args, call: Context & Call<Received<Output>>) => unknown;
  /** Tells whether a call in doubt took effect. */
  probe?: (args: Args, call: Context) => ProbeResult<Output> | Promise<ProbeResult<Output>>;
  title?: string;
  description?: string;
  /** JSON Schema, which stepd checks, or a `StandardSchema`. By default, any object. */
  argsSchema?: object;
  outputSchema?: object;
  /** For one call. By default there is no limit on a worker, and 30000 in a step server. */
  timeoutMs?: number;
  /** On a worker, the longest time between heartbeats. */
  heartbeatMs?: number;
  /** On a worker, a call goes on at most so long without stepd. Less replaces a dead one sooner. */
  outageMs?: number;
  retry?: {
    attemptsMax?: number;
    initialMs?: number;
    maxMs?: number;
    multiplier?: number;
    jitter?: number;
  };
  /** On a worker, a limit on the calls of this step type over all workers. */
  limit?: LimitDefinition;
  /** Without a probe, the step is parked, not called again, when its effect is unknown. */
  notRepeatable?: boolean;
  /**
   * The step only reads, so it leaves no effect when it fails. `{ method: ["GET"] }` limits that to
   * these values of one argument.
   */
  readOnly?: boolean | Record<string, readonly string[]>;
}

/** The fields of a definition, as a third argument after the step's function. */
export type StepOptions<Args, Output> = Omit<StepDefinition<Args, Output, ActiveCall>, "execute">;

/** Runs around each call, which it starts with `next`. It cannot suppress the call's exception. */
export type Hook = (call: ActiveCall, next: () => Promise<unknown>) => unknown;

export interface ListenOptions {
  port?: number;
  host?: string;
}

export interface StepServer {
  /** For stepd's configuration. */
  readonly url: string;
  /** Finishes the running calls, and turns new ones away until stepd stops sending them. */
  close(): Promise<void>;
}

/** What `Steps` and `Worker` have in common. */
declare class Registry {
  /** With such a schema, the functions get the arguments as the library has parsed them. */
  step<Schema extends StandardSchema, Output>(
    stepType: string,
    definition: StepDefinition<ParsedBy<Schema>, Output, ActiveCall> & WithSchema<Schema>,
  ): this;
  step<Schema extends StandardSchema, Output>(
    stepType: string,
    execute: StepDefinition<ParsedBy<Schema>, Output, ActiveCall>["execute"],
    options: StepOptions<ParsedBy<Schema>, Output> & WithSchema<Schema>,
  ): this;
  /** Adds the step `stepType`, such as "shop.charge". */
  step<Args = Record<string, unknown>, Output = unknown>(
    stepType: string,
    definition: StepDefinition<Args, Output, ActiveCall>
      | StepDefinition<Args, Output, ActiveCall>["execute"],
    options?: StepOptions<Args, Output>,
  ): this;
  /** A sender passes the schema's input, and `job` throws a TypeError if that is invalid. */
  define<Schema extends StandardSchema, Output>(
    stepType: string,
    definition: StepDefinition<ParsedBy<Schema>, Output, ActiveCall> & WithSchema<Schema>,
  ): Task<InputOf<Schema>, Output>;
  define<Schema extends StandardSchema, Output>(
    stepType: string,
    execute: StepDefinition<ParsedBy<Schema>, Output, ActiveCall>["execute"],
    options: StepOptions<ParsedBy<Schema>, Output> & WithSchema<Schema>,
  ): Task<InputOf<Schema>, Output>;
  /** Like `step`, but returns the step with its types, for `client.start` and `flow.run`. */
  define<Args = Record<string, unknown>, Output = unknown>(
    stepType: string,
    definition: StepDefinition<Args, Output, ActiveCall>
      | StepDefinition<Args, Output, ActiveCall>["execute"],
    options?: StepOptions<Args, Output>,
  ): Task<Args, Output>;
  /** Adds a hook. The first one is the outermost. */
  around(hook: Hook): this;
  /** The step types, in the order of their definition. */
  readonly types: string[];
  /** Adds the steps of a `Steps` or a `Worker`. They keep their hooks, inside those of this. */
  include(other: Registry): this;
}
export type { Registry };

/** A set of steps. stepd needs only its address, in `[plugin.remote.servers.NAME]`. */
export class Steps extends Registry {
  /**
   * With a `token`, only requests with `Authorization: Bearer TOKEN` are answered. Only `listen` on
   * loopback needs none. `token: false` says that something else keeps strangers out.
   */
  constructor(options?: { token?: string | false });
  /**
   * The steps as a request listener of `node:http`, or a route of Express, for any path. It must
   * come before any middleware that reads the body. Reading it throws without a `token`.
   */
  readonly handler: (request: object, response: object) => Promise<void>;
  /** By default on 127.0.0.1:7070. Port 0 takes a free one. */
  listen(port?: number, host?: string | Pick<ListenOptions, "host">): Promise<StepServer>;
  listen(options: ListenOptions): Promise<StepServer>;
}

export interface OutcomeOptions {
  /** Goes into the job's journal. */
  details?: Record<string, unknown>;
  /** Becomes the error's `cause`, which stepd does not record. */
  cause?: unknown;
}

/** The base of what a step throws instead of returning. */
export class Outcome extends Error {
  /** `code` is for programs, `message` for people. */
  constructor(code: string, message?: string, options?: OutcomeOptions);
  readonly code: string;
  readonly details: Record<string, unknown> | undefined;
}

/** A temporary failure. The next attempt follows the retry policy, at least `afterMs` later. */
export class Retry extends Outcome {
  /** `noEffect` declares that this call certainly took no effect. */
  constructor(
    code: string,
    message?: string,
    options?: OutcomeOptions & { afterMs?: number; noEffect?: boolean },
  );
  readonly afterMs: number | undefined;
  readonly noEffect: boolean | undefined;
}

/** A permanent failure of a call that had no effect. */
export class Refused extends Outcome {}
/** This name tells it from the client's `Refused`, which is also `RequestRefused`. */
export { Refused as CallRefused };

/** A permanent failure that may have had an effect, so the step is compensated. */
export class Failed extends Outcome {}

/** The call may or may not have taken effect. stepd asks the probe, if there is one. */
export class EffectUnknown extends Outcome {}

/** The call or the workflow function was asked to stop. Clean up, and let it propagate. */
export class Cancelled extends Error {
  constructor(reason: StopReason);
  readonly reason: StopReason;
  /** Only in a workflow function: the cause, such as "cancelled" or "deadline". */
  readonly code?: string;
}

/** Not finished: call again after `afterMs` (1000), with this checkpoint. Uses no attempt. */
export class Suspend extends Outcome {
  constructor(options?: { afterMs?: number; checkpoint?: unknown });
  readonly afterMs: number | undefined;
  readonly checkpoint: unknown;
}
