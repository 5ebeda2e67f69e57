// Classes whose instances have a stored state. `stepd/worker` exports the handles' types.

import type { InstanceSent } from "./api.js";
import type { InputOf, ParsedBy, StandardSchema } from "./steps.js";
import type { Flow, WorkflowDefinition } from "./workflow.js";

/** A method of a class with its types, as `send` and `call` take it. */
export interface RequestHandle<Args = Record<string, unknown>, Reply = unknown> {
  readonly className: string;
  /** The method's name as a lower-case word, such as "top_up" for `topUp`. */
  readonly key: string;
  /** Only the compiler uses this. */
  readonly "~request"?: { args: Args; reply: Reply };
}

/** A class with the type of its state. */
export interface ClassHandle<State = Record<string, unknown>> {
  /** The class's name. */
  readonly stepType: string;
  /** Only the compiler uses this. */
  readonly "~state": State;
}

/** A sent request, whose reply has a known type. */
export type SentRequest<Reply> = InstanceSent & {
  /** Only the compiler uses this. */
  readonly "~reply"?: Reply;
};

/** stepd refuses a request that misses `argsSchema` to its sender. */
export type RequestSettings = Pick<WorkflowDefinition<unknown, unknown>,
  "title" | "description" | "argsSchema" | "outputSchema" | "timeoutMs">;

/** The methods that are requests: their names, or their settings by name. */
export type Requests = readonly string[] | { readonly [method: string]: RequestSettings };

type NamesIn<List> = List extends readonly (infer Name extends string)[] ? Name : keyof List;

/** The result of `z.toJSONSchema` counts as plain JSON Schema. */
type SchemaIn<List, Name> = Name extends keyof List
  ? List[Name] extends { argsSchema: infer Schema extends StandardSchema }
    ? "$schema" extends keyof Schema ? undefined : Schema : undefined
  : undefined;

/** A class must have these methods. Each takes the arguments as its schema has parsed them. */
export type Serving<List> = {
  [Name in NamesIn<List>]: (flow: Flow, args: ParsedArgs<SchemaIn<List, Name>>) => void;
};

type ParsedArgs<Schema> = Schema extends StandardSchema ? ParsedBy<Schema> : never;

/** The fields of an instance, without its methods. */
export type StateOf<Instance> = {
  [Name in keyof Instance as Instance[Name] extends (...args: never) => void ? never : Name]:
    Instance[Name];
};

type HandleOf<Method, Schema> = Method extends (flow: Flow, ...rest: infer Rest) => infer Reply
  ? RequestHandle<Schema extends StandardSchema ? InputOf<Schema>
    : Rest extends [] ? Record<string, never> : NonNullable<Rest[0]>, Awaited<Reply>>
  : never;

/** What `worker.instance` returns: the class's handle, with a handle for each request. */
export type InstanceClass<Instance, List> = ClassHandle<StateOf<Instance>> & {
  readonly [Name in NamesIn<List>]:
    HandleOf<Instance[Name & keyof Instance], SchemaIn<List, Name>>;
};

export {};
