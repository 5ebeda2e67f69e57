// A worker connects to stepd and runs functions as steps. It needs the package `ws`.

import type { ClientOptions } from "./index.js";
import type { InstanceClass, Requests, Serving } from "./instances.js";
import type {
  InputOf, ParsedBy, Registry, StandardSchema, StepDefinition, WithSchema,
} from "./steps.js";
import type { Workflow, WorkflowDefinition, WorkflowFunction } from "./workflow.js";

export type {
  ActiveCall, Call, Heartbeat, Hook, JobSettings, StandardSchema, StepDefinition, StepOptions,
  StopReason,
} from "./steps.js";
export {
  CallRefused, Cancelled, EffectUnknown, Failed, Outcome, Refused, Retry, Suspend, currentCall,
} from "./steps.js";
export type { ClassHandle, InstanceClass, RequestHandle, StateOf } from "./instances.js";
export type { Received } from "./values.js";
export type {
  Duration, Event, Flow, KeyedEvent, Operation, RunOptions, Secret, StartOptions, StepHandle, Task,
  Winner,
  Workflow, WorkflowDefinition, WorkflowFunction,
} from "./workflow.js";
export { StepFailed, StepInDoubt } from "./workflow.js";

/** On a port, the token must have the role `work`. */
export interface WorkerOptions extends Omit<ClientOptions, "tenant" | "timeout"> {
  /** Calls at a time in each process, from 1 to 10,000. Default: 8. */
  concurrency?: number;
  /** Shown to operators. Default: "HOST:PID". */
  name?: string;
  /** A label such as a commit. Equal labels and steps form a pool. Default: $STEPD_BUILD. */
  build?: string;
  /** A job's `runs_on` can name one of these. */
  labels?: readonly string[];
  /** How long calls may go on when the worker leaves. Default: 20,000. */
  graceMs?: number;
  /** If a call ignores a stop for this long, its process is ended. Default: 60,000. */
  stopLimitMs?: number;
  /**
   * By default the worker ends the process if a call does not stop in time, so that the call cannot
   * overlap with its retry or compensation. With `false`, it goes on beside such a call, whose job
   * asks for attention. The command `stepd-node worker` still kills a step process at the stop
   * limit and after the grace period.
   */
  exits?: boolean;
  /**
   * By default, the application's handlers of SIGTERM and SIGINT run after the last call, or after
   * the grace period. With `false` they run at once, for steps that watch a flag which they set.
   */
  delaysHandlers?: boolean;
  /** How many blocked workflow functions stay in memory. Others replay. Default: 10,000. */
  workflowCache?: number;
}

/** A step's own settings go first. A step with `heartbeatMs` gets no default timeout. */
export type StepDefaults = Pick<StepDefinition<unknown, unknown>, "timeoutMs" | "retry"> & {
  /** It has no effect. */
  defaults?: "1.4";
};

/** It opens what the steps share, and may return the function that closes it. */
export type Lifespan = () => void | (() => unknown) | Promise<void | (() => unknown)>;

/** Define all steps and hooks before it starts. */
export class Worker extends Registry {
  constructor(options?: WorkerOptions & StepDefaults);
  /**
   * Runs `lifespan` in each process before its first call, and the function that it returns after
   * the last call. The first lifespan is the outermost.
   */
  lifespan(lifespan: Lifespan): this;
  /** The function gets the arguments as the schema has parsed them. */
  workflow<Schema extends StandardSchema, Output>(
    name: string,
    definition: WorkflowDefinition<ParsedBy<Schema>, Output> & WithSchema<Schema>,
  ): Workflow<InputOf<Schema>, Output>;
  workflow<Schema extends StandardSchema, Output>(
    name: string,
    execute: WorkflowFunction<ParsedBy<Schema>, Output>,
    options: Omit<WorkflowDefinition<ParsedBy<Schema>, Output>, "execute"> & WithSchema<Schema>,
  ): Workflow<InputOf<Schema>, Output>;
  /** Adds the workflow function `name`, such as "shop.order". */
  workflow<Args = Record<string, unknown>, Output = unknown>(
    name: string,
    definition: WorkflowFunction<Args, Output> | WorkflowDefinition<Args, Output>,
    options?: Omit<WorkflowDefinition<Args, Output>, "execute">,
  ): Workflow<Args, Output>;
  /**
   * Adds the class `name`, such as "shop.wallet". Its fields are an instance's stored state, and
   * `new Class()` has their defaults. Only the methods in `requests` can be sent or called. A
   * static method `migrate` gets the fields of each stored state, and returns those to load.
   */
  instance<const List extends Requests, Instance extends Serving<List>>(
    name: string,
    Class: new () => Instance,
    options: { requests: List },
  ): InstanceClass<Instance, List>;
  /**
   * Works until SIGTERM or SIGINT, and then ends the process: with status 1 after a failure. A
   * second signal skips the grace period. With `exits: false`, it settles like `ended` instead.
   */
  run(overrides?: WorkerOptions): Promise<void>;
  /** Works in the background, and handles no signal. It keeps trying while stepd is down. */
  start(overrides?: WorkerOptions): this;
  /** Resolves once stepd has first accepted the worker, and rejects if the worker ends before. */
  connected(): Promise<void>;
  /** Takes no more calls, interrupts those that outlast the grace, and settles like `ended`. */
  stop(options?: { graceMs?: number }): Promise<void>;
  /** Resolves once the worker has left. Rejects with a `StepdError`, as for a revoked token. */
  ended(): Promise<void>;
}
