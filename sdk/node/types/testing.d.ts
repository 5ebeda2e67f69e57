// For an application's tests: a private stepd, and test kits for tasks and workflow functions.

import type { Client, Connection, JobToSubmit } from "./index.js";
import type { ClassHandle, RequestHandle } from "./instances.js";
import type { ActiveCall, Registry, StepDefinition, StepOptions, Steps } from "./steps.js";
import type { Received } from "./values.js";
import type { Worker } from "./worker.js";
import type { ArgsAnd, Duration, Startable, StepHandle, Workflow } from "./workflow.js";

export interface DaemonOptions {
  /** The text of its configuration. */
  config?: string;
  /** It works for this daemon until `close`. */
  worker?: Worker;
  /** These are served from this process, by a step server. */
  steps?: Steps;
  /** The token that `steps` were made with, if any. */
  token?: string;
  /** It replaces the daemon's own plugin folder. */
  plugins?: string;
}

export interface Daemon {
  readonly client: Client;
  /** Its address, for other clients. */
  readonly server: string;
  /** What stepd has logged so far. */
  log(): string;
  /** Ends stepd at once, and removes its folder. */
  close(): Promise<void>;
}

/**
 * Starts stepd on a new state folder, and resolves once it is ready. The program is $STEPD_PROGRAM,
 * or else `stepd` on the PATH.
 */
export function startDaemon(options?: DaemonOptions): Promise<Daemon>;

/** The kits refuse values beyond these. Both default to 64 MiB. */
export interface KitLimits {
  args_bytes_max?: number;
  output_bytes_max?: number;
}

export interface KitOptions {
  /** The values by name. A secret that is not listed has the value "secret:NAME". */
  secrets?: Record<string, string>;
  /** When each function starts. Default: now. */
  now?: Date;
  /** The functions' `flow.instance`. The kit starts no successor. */
  instance?: string;
  /** `flow.shouldContinue` is true after so many operations. Default: 500. */
  continueAfter?: number;
  tenant?: string;
  limits?: KitLimits;
}

/** It replaces a step's real code, and also its compensation. */
export type Stub<Args, Output> = StepDefinition<Args, Output, ActiveCall>["execute"]
  | Pick<StepDefinition<Args, Output, ActiveCall>, "execute" | "compensate">;

export interface OperationReport {
  /** Such as "shop.ship#1", or in a sub-workflow "shop.pack#1/shop.weigh#1". */
  name: string;
  type: string;
  args: Record<string, unknown>;
  /** A rollback does not change "succeeded"; "undone" is a loser of `flow.first`. */
  state: "running" | "succeeded" | "failed" | "in_doubt" | "cancelled" | "undone";
  output?: unknown;
  error?: { code: string; message?: string };
}

export interface WorkflowRun<Output = unknown> {
  succeeded: boolean;
  /** The function was still running at the time of `kit.stop`. */
  stopped?: boolean;
  /** `kit.cancel` has ended the run. */
  cancelled?: boolean;
  output?: Output;
  /** The permanent error that has caused the rollback. */
  error?: Error & { code: string };
  /** The operation that `failEach` has failed. */
  injected?: string;
  /** In the order of their start. */
  operations: OperationReport[];
  /** The names of the compensated operations, in the order of their compensation. */
  compensated: string[];
  messages: { type: string; body: object }[];
  logs: { level: string; message: string; fields?: Record<string, unknown> }[];
  /** What the calls of its steps have given to `call.stream`, in order. */
  chunks: unknown[];
  /** What the function has given to `flow.set`. */
  values: Record<string, unknown>;
  /** What the function has given to `flow.reply`, by the event's id. */
  replies: Record<string, unknown>;
  /** What the function has given to `flow.replyError`, by the event's id. */
  errorReplies: Record<string, { code: string; message: string }>;
  /** The arguments of `flow.continueAsNew`, if that has ended the function. */
  continued?: Record<string, unknown>;
  /** The events of `flow.send`, which the kit does not deliver. */
  sent: { function: string; instance: string; key: string; data?: unknown; id?: string;
    delay?: string }[];
  /** After `kit.call`, the instance's stored fields, or null if it has none. */
  state?: Record<string, unknown> | null;
  /** The stored fields of all instances after the run, by class and name. */
  states: Record<string, Record<string, Record<string, unknown>>>;
  /** The jobs of `flow.submit` and `call.submit`, which the kit does not run. */
  submitted: JobToSubmit[];
  /** The names of the deferred steps, in the order in which they ran. */
  deferred: string[];
  /** Likely mistakes, such as an operation that needs an `id`. They are also process warnings. */
  warnings: string[];
  /** The time that was skipped. */
  elapsedMs: number;
  /** For `replay`. */
  history: object;
}

/** Runs workflow functions without a daemon, and skips time. Steps without a stub really run. */
export class WorkflowKit {
  /** `worker` has the steps that are run by name, and the functions for `replay`. */
  constructor(worker?: Registry, options?: KitOptions);
  /** The steps' `call.files` in all runs: a temporary folder that is deleted at exit. */
  readonly files: string;
  stub<Args, Output>(step: StepHandle<Args, Output>, stub: Stub<Args, Output>,
    options?: Pick<StepOptions<Args, Output>, "compensate">): this;
  stub<Args, Reply>(request: RequestHandle<Args, Reply>,
    stub: (args: Args) => Reply | Promise<Reply>): this;
  /** `type` is a step type or the name of a workflow. */
  stub<Args = Record<string, unknown>>(type: string, stub: Stub<Args, unknown>,
    options?: Pick<StepOptions<Args, unknown>, "compensate">): this;
  /** Makes a step, or one operation such as "shop.ship#2", take this long instead of no time. */
  takes(step: { stepType: string } | string, duration: Duration): this;
  /** Sends an event in each run, `after` its start. Its `id` is random by default. */
  event(key: string, data?: unknown, options?: { after?: Duration; id?: string }): this;
  /** Ends each run this long after its start, without a rollback. It suits endless loops. */
  stop(options: { after: Duration }): this;
  /**
   * Cancels each run this long after its start, or while a step or one operation such as
   * "shop.ship#2" is open, which then does not run. The function's clean-up runs, and then its
   * compensations and deferred steps. A skipped step or a failed clean-up is a warning.
   */
  cancel(options: { after: Duration } | { during: { stepType: string } | string }): this;
  /** Stores an instance's state, which may also be one of an earlier version of its class. */
  setState(type: ClassHandle<unknown> | string, instance: string, fields: object | null): this;
  /** The fields that `setState` or the last request has stored, or null. */
  state<State>(type: ClassHandle<State> | string, instance: string): State | null;
  /** Runs a request as `run` runs a function. The kit keeps the new state, as for `flow.call`. */
  call<Args, Reply>(request: RequestHandle<Args, Reply>, instance: string,
    ...args: ArgsAnd<Args, never>): Promise<WorkflowRun<Received<Reply>>>;
  /**
   * Runs the function, and replays it after every result. It rejects if the function has a bug or
   * is not deterministic, if a step throws anything but an `Outcome`, or if a compensation fails.
   * A task is run as a function's only operation, and so with its retries.
   */
  run<Args, Output>(workflow: Workflow<Args, Output> | Startable<Args, Output>, ...args: ArgsAnd<Args, never>):
    Promise<WorkflowRun<Received<Output>>>;
  /**
   * Yields one run for each operation of a plain run, in which that operation fails with the code
   * "injected". Each run that succeeds, also the plain one, is compensated before the next begins.
   * All runs begin with the kit's states, and change none of them.
   */
  failEach<Args, Output>(workflow: Workflow<Args, Output>, ...args: ArgsAnd<Args, never>):
    AsyncGenerator<WorkflowRun<Received<Output>>, void>;
  failEach<Args, Reply>(request: RequestHandle<Args, Reply>, instance: string,
    ...args: ArgsAnd<Args, never>): AsyncGenerator<WorkflowRun<Received<Reply>>, void>;
  /**
   * Rejects with `WorkflowChanged` if the worker's function does not fit what `stepctl job operations`
   * has printed. It runs no step.
   */
  replay(history: string | object): Promise<void>;
}

export interface TaskKitOptions {
  /** The kit reads `stepd_outbox` with this. Default: the connection that has written the row. */
  outbox?: Connection;
  tenant?: string;
  limits?: KitLimits;
}

/** A job with its fields. `args` are those of its task. */
export interface Enqueued extends Omit<JobToSubmit, "args"> {
  /** It is undefined unless the job is one step or workflow with literal arguments. */
  stepType?: string;
  args?: Record<string, unknown>;
}

export type CallFields = Partial<Pick<ActiveCall, "attempt" | "lastAttempt" | "checkpoint">>;

/**
 * Until `close`, it records the jobs and messages of every client, outbox and task in this process,
 * and no request reaches a daemon. `client.run` runs its task at once. Delays, queues and limits
 * have no effect.
 */
export class TaskKit {
  constructor(worker: Registry, options?: TaskKitOptions);
  /** It runs the workflow functions, and takes their stubs and events. */
  readonly workflows: WorkflowKit;
  /** The tasks' `call.files`: a temporary folder that is deleted at exit. */
  readonly files: string;
  /** The checkpoints that tasks have saved, in order. */
  readonly checkpoints: unknown[];
  /** What tasks have given to `call.stream`, in order. */
  readonly chunks: unknown[];
  /** The jobs that have not run. Those of a failed call or of a rollback are not among them. */
  enqueued(): Promise<Enqueued[]>;
  messages(): Promise<{ type: string; body?: object }[]>;
  /** Makes one attempt of a task, or runs a function. It rejects with what that throws. */
  run<Args, Output>(task: Startable<Args, Output>, ...rest: ArgsAnd<Args, CallFields>):
    Promise<Received<Output>>;
  /** Runs the worker's enqueued jobs, and those that they enqueue, until one throws. */
  runEnqueued(): Promise<(Omit<Enqueued, "output"> & { output: unknown })[]>;
  close(): void;
}

/** The function has misused its flow. On a worker, the code is `workflow_bug`. */
export class WorkflowBug extends Error {}
/** A replay differs from the history. On a worker, the code is `workflow_changed`. */
export class WorkflowChanged extends Error {}
