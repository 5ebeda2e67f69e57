// Times in options are milliseconds. Durations inside a job are strings such as "200ms" or "7d".
// In JSON from stepd, an integer beyond Number.MAX_SAFE_INTEGER is a bigint; you may send bigints.
// An unknown option, or an argument after the last parameter, is a TypeError.

import type {
  ActionResult, ClientJob, EventSent, JobFilter, JobToSubmit, ListedJob, MessagePublished,
  Reference, Remark, ScheduleOptions, StreamUpdate, Submitted, Update, ValuesUpdate,
} from "./jobs.js";
import type * as api from "./api.js";
import type { ClassHandle, RequestHandle, SentRequest } from "./instances.js";
import type { Received } from "./values.js";
import type { ArgsAnd, Overrides, StartOptions, Startable, TypedJob, Workflow } from "./workflow.js";

/** A job in which null may turn a setting of its step off. */
export type AnyJob = Overrides<JobToSubmit>;

export * from "./jobs.js";
export { currentCall } from "./steps.js";
export type { Received };

/** The value at a JSON pointer such as "/steps/charge/output", or `fallback` if there is none. */
export function ref(pointer: string, fallback?: unknown): Reference;

/** The secret of this name, which stepd reads at each call of the step and never records. */
export function secret(name: string): Reference;

/** The value of a CEL expression, such as "args.cents * 2". */
export function cel(expression: string): Reference;

/** A string with expressions inserted, such as "Bearer ${secret.bank}", in ordinary quotes. */
export function text(template: string): Reference;

/** The value as it is, even where it looks like a reference. Use it for data from outside. */
export function literal(value: unknown): Reference;

export interface ClientOptions {
  /**
   * unix:PATH, tcp:HOST:PORT, tls:HOST:PORT, or an http:// or https:// address. The default is
   * $STEPD_SERVER, then the socket that stepctl uses.
   */
  server?: string;
  tenant?: string;
  /** Needed for a port, unless there is a `tokenFile`. */
  token?: string;
  /** Default: $STEPD_TOKEN_FILE. */
  tokenFile?: string;
  /** Trusted certificates (PEM). Default: $STEPD_CA_FILE, then those of Node.js. */
  caFile?: string;
  /** How long a request is repeated, with the same key, while stepd is down. Default: 30,000. */
  timeout?: number;
  /** It has no effect. */
  defaults?: "1.4";
}

export interface WaitOptions {
  /** Throw WaitTimeout after this long. Default: never. */
  timeout?: number;
}

export interface ActionOptions {
  reason?: string;
  actor?: string;
  /** An action takes effect once for each id. Default: a random one. */
  requestId?: string;
}

/** A client of `pg`, or a connection of `mysql2/promise`. */
export interface SqlConnection {
  query(sql: string): Promise<unknown>;
}

/** A session of `mongodb`, and the database that has stepd's collections. */
export interface MongoConnection<Session = object> {
  session: Session;
  db: { databaseName: string };
}

/**
 * Runs one statement, which has no parameters, in your open transaction, and returns the number of
 * changed rows. It connects any driver or ORM for PostgreSQL, MySQL, MariaDB or SQLite. The client
 * cannot check that a transaction is open.
 */
export type RunSql = (sql: string) => number | bigint | null | PromiseLike<number | bigint | null>;

export type Connection = SqlConnection | MongoConnection | RunSql;

/** A pool of `pg` or of `mysql2/promise`. */
export type Pool<C> =
  | { totalCount: number; connect(callback: (error: unknown, client?: C) => void): void }
  | { getConnection(): Promise<C> };

export interface Transacted {
  /** The job's id. */
  job: string;
  /** An earlier run with the same key had committed, so the callback was not called. */
  repeated: boolean;
  /** False if stepd did not answer after the commit. It starts the job when it can. */
  confirmed: boolean;
}

export type Decision = "committed" | "discarded" | "open";

/** A stored job that waits for a transaction that you manage. */
export interface PreparedJob {
  readonly id: string;
  /** An earlier run with the same key has committed, and there is nothing left to do. */
  readonly committed: boolean;
  /**
   * Writes the job's row in the open transaction. If this throws, you must roll back. The job's
   * steps find `output`, up to 64 KiB of JSON, at /steps/transaction/output.
   */
  writeRow(connection: Connection, output?: unknown): Promise<void>;
  /** Adds the output to a row that this transaction wrote without one. */
  writeOutput(connection: Connection, output: unknown): Promise<void>;
  /**
   * Has stepd start the job if the database has its row. Call it after the commit. Resolves to false
   * if the row was rolled back, or if stepd did not answer and will check later; `check` tells which.
   */
  submit(): Promise<boolean>;
  /**
   * Makes stepd ask the database now, and waits for the answer (default: 5,000). Use it after a
   * rollback, or if the outcome of a commit is unknown.
   */
  check(options?: { wait?: number }): Promise<Decision>;
}

/** Talks to one stepd. Idle connections stay open, but do not keep the process alive. */
export class Client {
  constructor(options?: string | ClientOptions);
  /** Closes all connections. */
  close(): void;

  /**
   * Submits the job and resolves once it has settled, also if it did not succeed. A step of an
   * unknown type waits, which is reported as a process warning.
   */
  run<Output = unknown>(job: Overrides<TypedJob<Output>>, options?: WaitOptions):
    Promise<ClientJob<Received<Output>>>;
  /** Resolves once the job is on disk. A job without a key gets a random one. */
  submit(job: AnyJob): Promise<Submitted>;
  /**
   * Submits the jobs in portions, and resolves to an answer for each, in order. A job that stepd
   * refuses does not stop the others, and the first refusal is thrown at the end, with `results`.
   */
  submitMany(jobs: Iterable<AnyJob> | AsyncIterable<AnyJob>): Promise<Submitted[]>;
  /** Submits a job that runs the step or workflow function, also while no worker is connected. */
  start<Args>(target: Startable<Args>, ...rest: ArgsAnd<Args, Overrides<StartOptions>>):
    Promise<Submitted>;
  /** Submits a job that runs the stored workflow or the known function of this name. */
  start(name: string, args?: object, options?: StartOptions): Promise<Submitted>;
  /**
   * Creates or updates a schedule, and resolves to stepd's response. `when` is a cron expression,
   * or a period in milliseconds. It needs the role `operate`.
   */
  schedule(name: string, when: string | number, job: AnyJob, options?: ScheduleOptions):
    Promise<Record<string, unknown>>;
  /** Deletes the schedule, if it exists. */
  unschedule(name: string): Promise<void>;
  /** The job as it is now. */
  job<Output = unknown>(id: string): Promise<ClientJob<Received<Output>>>;
  /** Resolves once the job has settled. A parked job waits for an operator. */
  wait<Output = unknown>(id: string, options?: WaitOptions): Promise<ClientJob<Received<Output>>>;
  /**
   * Resolves to what the job's function last gave to `flow.set`. It needs no worker. If the name
   * has no value, it throws NotFound, or WaitTimeout after waiting for `wait`.
   */
  value<Value = unknown>(id: string, name: string, options?: { wait?: number }):
    Promise<Received<Value>>;
  /** Also yields what the job's calls stream. */
  follow(id: string, options: WaitOptions & { chunks: true; after?: string; values?: boolean }):
    AsyncGenerator<StreamUpdate, void>;
  /** Also yields the function's values: first all, and then those that change. */
  follow(id: string, options: WaitOptions & { values: boolean }):
    AsyncGenerator<Update | ValuesUpdate, void>;
  /** Yields each journal row once and in order, progress notes, and last the settled job. */
  follow(id: string, options?: WaitOptions): AsyncGenerator<Update, void>;
  /**
   * Yields the matching jobs, newest first. Pages are fetched as needed. It leaves out bodies and
   * successful undos, which `body: true` and `successfulUndo: true` list.
   */
  search(filter?: JobFilter): AsyncGenerator<ListedJob, void>;

  /** Sends an event to the step that waits for `key`, now or later; with `job`, only to that. */
  sendEvent(key: string, data?: unknown, options?: { job?: string; id?: string }):
    Promise<EventSent>;
  /** Sends a request to an instance of a class. A repeat with the same `id` does nothing. */
  send<Args, Reply>(request: RequestHandle<Args, Reply>, instance: string,
    ...rest: ArgsAnd<Args, { id?: string }>): Promise<SentRequest<Reply>>;
  /** Sends an event to the live job of this function and instance, or starts one for it. */
  send(workflow: Pick<Workflow, "stepType" | "~kind"> | string, instance: string, key: string,
    data?: unknown, options?: { id?: string }): Promise<api.InstanceSent>;
  /** Sends a request and resolves like `reply`, but waits without a limit by default. */
  call<Args, Reply>(request: RequestHandle<Args, Reply>, instance: string,
    ...rest: ArgsAnd<Args, { id?: string; wait?: number }>): Promise<Received<Reply>>;
  call<Reply = unknown>(name: Pick<Workflow, "stepType" | "~kind"> | string, instance: string,
    key: string, data?: unknown, options?: { id?: string; wait?: number }):
    Promise<Received<Reply>>;
  /**
   * Resolves to what the method has returned for this send, or `flow.reply` has answered. It
   * rejects with `Refused` and the code and message of a failure or of `flow.replyError`. Without a
   * reply, it throws NotFound, or WaitTimeout after `wait` milliseconds.
   */
  reply<Value = unknown>(id: string | SentRequest<Value>, options?: { wait?: number }):
    Promise<Received<Value>>;
  /** Resolves to the instance's fields as `saved`, and their `version`. It needs no worker. */
  instance<State>(type: ClassHandle<State>, instance: string):
    Promise<Omit<api.Saga, "saved"> & { saved: State; version: number }>;
  /**
   * Resolves to the instance's newest `job`, its `state`, and its values as `saved`. For the name
   * of a class, `saved` is the stored JSON, and `job` is null between requests.
   */
  instance(workflow: Pick<Workflow, "stepType" | "~kind"> | string, instance: string):
    Promise<api.Saga & { job: string }>;
  /** Publishes a message to the subscribers of its type; with `to`, only to that one. */
  publish(type: string, body?: object, options?: {
    correlation?: string; to?: string; headers?: Record<string, string>; id?: string;
  }): Promise<MessagePublished>;

  /** Stops the job and compensates what it did. `force` skips its functions' clean-up. */
  cancel(id: string, options?: ActionOptions & { force?: boolean }): Promise<ActionResult>;
  /** Starts no more steps of the job. */
  pause(id: string, options?: ActionOptions): Promise<ActionResult>;
  resume(id: string, options?: ActionOptions): Promise<ActionResult>;
  /** Retries waiting or parked steps now. */
  retry(id: string, options?: ActionOptions & { step?: string; acceptArguments?: boolean }):
    Promise<ActionResult>;
  /** Fails the step permanently, so that the job rolls back. */
  abandon(id: string, step: string, options: ActionOptions & { reason: string }):
    Promise<ActionResult>;
  /** Skips the step or its compensation. Later steps see `output`. */
  skip(id: string, step: string, options: ActionOptions & { reason: string; output?: unknown }):
    Promise<ActionResult>;
  /** States the effect of a step whose outcome stepd does not know. */
  resolve(id: string, step: string, truth: "done" | "none" | "undone",
    options: ActionOptions & { reason: string; output?: unknown }): Promise<ActionResult>;
  /** From -100 to 100. */
  setPriority(id: string, priority: number, options?: ActionOptions): Promise<ActionResult>;
  /** Moves a delayed job to the time `runAt`, or to `delay` from now, such as "2h". */
  reschedule(id: string,
    start: { runAt: Date | string; delay?: never } | { delay: string; runAt?: never },
    options?: ActionOptions): Promise<ActionResult>;
  /**
   * Runs a settled job again, as the new job `job`. Where effects stand, a failed job is resumed
   * and any other refused; `again` repeats them. `from` is a step, or such as "order[7]".
   * `failed` continues the job where it failed. If its `finally` or a deferred step has run, that
   * also needs `repeatCleanups`. With `latest`, it continues on the corrected workflow.
   */
  rerun(id: string, options?: ActionOptions &
    { from?: string; latest?: boolean; failed?: boolean; again?: boolean;
      repeatCleanups?: boolean }): Promise<ActionResult & { job: string }>;
  /** Compensates a job that succeeded, in the new job `job`. */
  undo(id: string, options?: ActionOptions): Promise<ActionResult & { job: string }>;
  /** Deletes a settled job and its journal. */
  delete(id: string): Promise<void>;

  /**
   * Calls `callback` in a transaction, and starts the job if and only if that commits. `database`
   * is the database's name in stepd's configuration.
   *
   * The callback's result is at /steps/transaction/output in the job. The callback must write
   * through the connection that it is given, and must not commit or roll back. If it throws, the
   * transaction is rolled back. It is not called if a run with the same job key has committed.
   * A pool's connection is taken after stepd has stored the job, and returned before the submit.
   */
  transaction<C>(source: Pool<C> | MongoConnection<C>, database: string, job: AnyJob,
    callback: (connection: C) => unknown): Promise<Transacted>;
  transaction<C extends SqlConnection>(connection: C, database: string, job: AnyJob,
    callback: (connection: C) => unknown): Promise<Transacted>;
  /** Stores a job for a transaction that you begin and commit yourself. */
  prepare(database: string, job: AnyJob): Promise<PreparedJob>;

  /**
   * Calls any route of the HTTP API that answers with a JSON object. If the response to a change is
   * lost, this throws Unsure and does not repeat the request.
   */
  request<Response = unknown>(method: "GET" | "POST" | "DELETE", path: string, body?: unknown):
    Promise<Response>;
}

export type OutboxOptions = Omit<StartOptions, "on_settled" | "transaction">;

/**
 * Writes jobs and messages to `stepd_outbox` in the open transaction; stepd may be down. stepd
 * later fetches each committed row once.
 */
export class Outbox {
  /** If several tenants share the database, `tenant` names the owner. Default: the first. */
  constructor(connection: Connection, options?: { tenant?: string });
  /** Resolves to the id of the message that carries the job. A repeated `key` starts no job. */
  submit(job: Omit<AnyJob, "on_settled" | "transaction">): Promise<string>;
  /** Like `Client.start`, but resolves like `submit`. */
  start<Args>(target: Startable<Args>, ...rest: ArgsAnd<Args, Overrides<OutboxOptions>>):
    Promise<string>;
  start(name: string, args?: object, options?: OutboxOptions): Promise<string>;
  /** Resolves to the message's id. */
  publish(type: string, body?: object, options?: { correlation?: string }): Promise<string>;
}

/** Base class. Thrown directly when stepd fails internally; its log says why. */
export class StepdError extends Error {
  constructor(message: string, code?: string);
  /** Stable, and meant for programs. */
  code: string;
  /** The HTTP status, or 0 if the client raised the error itself. */
  status: number;
  /** The id of the job concerned. */
  job: string | null;
  /** The problems in the request. */
  errors: Remark[];
  /** After `submitMany`, the answer for each job that was sent, in order. */
  readonly results?: (Submitted | StepdError)[];
}
/** The request is invalid and will never be accepted. See `errors`. */
export class Refused extends StepdError {}
/** This name tells it from a step's `Refused`, which is also `CallRefused`. */
export { Refused as RequestRefused };
/** The token is missing or wrong, or lacks the role. */
export class NotAllowed extends StepdError {}
/** There is no such job or step, or it belongs to another tenant. */
export class NotFound extends StepdError {}
/** The key or id was already used with different content. See `job`. */
export class KeyTaken extends StepdError {}
/** The job's state does not allow the action. */
export class WrongState extends StepdError {}
/** Nothing was recorded, because stepd's disk is full or its store is damaged. */
export class NotStored extends StepdError {}
/** stepd did not answer within the timeout, and nothing was recorded. */
export class Unreachable extends StepdError {}
/** The request may have been recorded. Repeat it with `key` as its key or id. */
export class Unsure extends StepdError {
  key: string;
}
/** The job has not settled in time, and keeps running. `job` is its id. */
export class WaitTimeout extends StepdError {}
/** The application's database failed or cannot be used. `cause` is the driver's error. */
export class DatabaseFailed extends StepdError {}
/** Another run with the same key, or a check-back, was faster. Roll back and run it again. */
export class RowTaken extends DatabaseFailed {}
/**
 * The reply to COMMIT was lost and the database is unreachable. stepd runs `job` if the transaction
 * committed. Run it again with the same key to find out.
 */
export class CommitUnknown extends StepdError {}

/**
 * The statements that `stepctl database table` prints, without a daemon. `driver` and `database` are
 * as in stepd's configuration; "mariadb" also serves MySQL. Running them again changes nothing.
 */
export function tableStatements(driver: "sqlite" | "postgres" | "mariadb", database: string,
  options?: { outbox?: boolean }): string[];
