// The JSON that the client sends and returns. api.d.ts has the responses of all routes.

import type * as api from "./api.js";

export type { JobFilter, JobWord as JobState, Remark } from "./api.js";
export type { api };

/** The fields beyond `Always` are optional, so that a test's fake response needs none of them. */
type Fields<Response, Always extends keyof Response> =
  Pick<Response, Always> & Partial<Omit<Response, Always>>;
type SummaryField = "id" | "name" | "key" | "tenant" | "state" | "attention" | "priority"
  | "created_at" | "settled_at";

export interface RetryPolicy {
  attempts_max?: number | "unlimited";
  initial?: string;
  max?: string;
  multiplier?: number;
  jitter?: number;
}

/** What `ref`, `secret`, `cel`, `text` and `literal` return. Only a job can contain one. */
export type Reference = {
  toJSON(): never;
};

/** A value from data: a reference, or `{ one_of: PATTERN }` for `runs_on`. */
export type Computed = Readonly<Record<string, unknown>>;

export type CatchClause = StepBody & { codes?: readonly string[]; in_doubt?: boolean };

/** What a step, its `else` or its `catch` runs. */
export interface StepBody {
  description?: string;
  step?: string;
  steps?: readonly StepToSubmit[];
  workflow?: string;
  fail?: object;
  race?: readonly (Omit<StepBranch, "if" | "else"> & { id: string })[];
  finally?: StepBranch;
  compensate?: StepBranch & { only_if_done?: boolean };
  args?: object;
  output?: unknown;
  retry?: RetryPolicy;
  compensate_retry?: RetryPolicy;
  timeout?: string | Computed;
  heartbeat?: string;
  outage?: string;
  compensate_timeout?: string;
  /** Only workers with this label run the calls. Null stands for any worker. */
  runs_on?: string | Computed | null;
}

export interface StepBranch extends StepBody {
  if?: string | boolean;
  else?: StepBranch;
  for_each?: string | readonly unknown[] | Computed;
  as?: string;
  parallel?: number | Computed;
  until?: string | boolean;
  every?: string | Computed;
  times_max?: number | Computed;
  initial?: unknown;
  catch?: CatchClause | readonly CatchClause[];
}

export interface StepToSubmit extends StepBranch {
  id: string;
  after?: readonly string[];
  pivot?: boolean;
}

/** A job has either `steps`, or the name of a stored `workflow`. */
export interface JobToSubmit {
  name?: string;
  /** The idempotency key. */
  key?: string;
  steps?: readonly StepToSubmit[];
  workflow?: string;
  args?: object;
  output?: unknown;
  finally?: StepBranch;
  tags?: object;
  expressions?: boolean;
  on_settled?: "return" | "rerun_unsuccessful";
  /** The steps' idempotency keys derive from `key`, which must never name other work. */
  idempotency?: "key";
  deadline?: string;
  queue?: string;
  run_at?: string;
  delay?: string;
  pin?: "compatible" | "exact" | "latest";
  priority?: number;
  /** A failure with one of these codes asks for no attention, if it has left nothing behind. */
  expected_errors?: readonly string[];
  /** It has no effect. */
  defaults?: "1.4";
  /** Only workers with this label run the calls. Null stands for any worker. */
  runs_on?: string | Computed | null;
  transaction?: { database?: string; check_after?: string };
}

/** The fields of a schedule other than its name, its instants and its job. */
export interface ScheduleOptions {
  /** An IANA time zone. Default: "UTC". */
  zone?: string;
  description?: string;
  start?: string | Date;
  end?: string | Date;
  /** What happens while the previous job is unsettled. Default: "skip". */
  overlap?: "skip" | "allow" | "queue_all" | "queue_one" | "cancel";
  catch_up?: "latest" | "all" | "none";
  catch_up_window?: string;
  jitter?: string;
}

/** What queues and limits have in common. `rate` is such as "5/s" or "100/15m". */
export interface Throttle {
  concurrency?: number;
  rate?: string;
  burst?: number;
}

/** The fields of a `kind: queue` document other than its name. */
export interface QueueDefinition extends Throttle {
  per_key?: Throttle & { key: string };
  /** Such as "skip" or "debounce". Default: "queue_all". */
  overlap?: string;
  debounce?: { quiet: string; max_wait?: string };
  /** Each of them gets the queue. Default: ["default"]. */
  tenants?: readonly string[];
}

/** The fields of a `kind: limit` document other than its name and step. */
export interface LimitDefinition extends Throttle {
  breaker?: { failures?: number; pause?: string };
  per_key?: Omit<LimitDefinition, "per_key" | "if"> & { key: string };
  if?: string;
}

export interface JobSummary extends Pick<api.JobLine, SummaryField> {
  [field: string]: unknown;
}

/** A job as a search yields it. */
export type ListedJob = JobSummary & Fields<api.JobLine, SummaryField>;

export interface Job<Output = unknown> extends JobSummary {
  /** The first job of a series of resumes. If stepd omits it, the client fills in `id`. */
  first_id?: string;
  /** Why the job rolled back or is parked. */
  reason: string | null;
  args: unknown;
  /** Null unless the job has succeeded. */
  output: Output | null;
  steps: Step[];
}

/** A job as the client returns it. */
export interface ClientJob<Output = unknown> extends Job<Output>,
  Partial<Omit<api.Job, SummaryField | "reason" | "args" | "output" | "steps" | "error">> {
  /** Whether `state` is "succeeded". Not enumerable, so a copy of the job lacks it. */
  readonly succeeded: boolean;
  /** What its function has given to `flow.set`. */
  values?: Record<string, unknown>;
  /** Null unless the job rolls back, or has ended without success. */
  error?: JobError | null;
}

export interface JobError {
  code: string;
  message: string;
  details?: Record<string, unknown> | null;
  /** Null after a cancel or a deadline. */
  step: string | null;
}

export interface Step {
  id: string;
  state: string;
  output: unknown;
  error: { code: string; message: string } | null;
  [field: string]: unknown;
}

export interface Submitted {
  id: string;
  key: string;
  /** The key named this job already. */
  existing: boolean;
  warnings: api.Remark[];
}

export type Update =
  | { kind: "journal"; data: { row: number; at: string; entries: Record<string, unknown>[] } }
  | { kind: "progress";
      data: { step: string; path?: string; permille: number | null; note: string | null } }
  | { kind: "settled"; data: ClientJob };

export interface ValuesUpdate {
  kind: "values";
  data: { values: Record<string, unknown> };
}

/** Names a call, and the index of a chunk in it. After a gap or restart, that is the next chunk. */
export interface ChunkPlace {
  job: string;
  step: string;
  /** The step as the followed job names it, such as `encode[2]`. */
  path: string;
  phase: "execute" | "compensate" | "probe";
  attempt: number;
  call: number;
  index: number;
}

/** After `restart`, the step's earlier chunks no longer count. */
export type ChunkUpdate =
  | { kind: "chunk"; data: ChunkPlace & { data: unknown } }
  | { kind: "gap" | "restart"; data: ChunkPlace };

/** Pass `cursor` as `after` to continue behind this update. */
export type StreamUpdate = (Update | ValuesUpdate | ChunkUpdate) & { cursor: string };

export type EventSent = Fields<api.EventSent, "id" | "given_to" | "repeated">;
export type MessagePublished =
  Fields<api.MessagePublished, "id" | "correlation" | "letters" | "repeated">;
export type ActionResult = Fields<api.VerbAnswer, "id" | "request_id">;
