// Values travel as JSON. These types say what arrives, as lib/json.js writes and reads it.

type Json = null | boolean | number | string | readonly Json[] | { readonly [name: string]: Json };
type Dropped = undefined | symbol | ((...args: never) => unknown);
/** JSON has none of the contents of these objects. */
type Opaque = RegExp | ArrayBuffer | PromiseLike<unknown> | { arrayBuffer(): unknown };

type AfterJson<Value> = unknown extends Value ? Value
  : Value extends Json ? Value
  : Value extends Dropped ? null
  : Value extends bigint ? number | bigint
  : Value extends { toJSON(...args: never): infer Data } ? AfterJson<Data>
  : Value extends readonly unknown[] ? Items<Value>
  : Value extends ReadonlyMap<unknown, infer Item> ? { [key: string]: Field<Item> }
  : Value extends ReadonlySet<infer Item> ? AfterJson<Item>[]
  : Value extends ArrayBufferView ? Record<number, number | bigint>
  : Value extends Opaque ? Record<never, never>
  : keyof Error extends keyof Value ? Value extends Error ? Partial<Fields<Value>> : Fields<Value>
  : Value extends object ? Fields<Value> : Value;

/** The first branch is evaluated lazily, so an array may contain its own type. */
type Items<List extends readonly unknown[]> = List[number][] extends List
  ? AfterJson<List[number]>[] : { [Index in keyof List]: AfterJson<Required<List>[Index]> };

type Fields<Value> = { [Name in keyof Value]: Field<Value[Name]> };
type Field<Value> = unknown extends Value ? Value
  : Value extends Dropped ? undefined : AfterJson<Value>;

/**
 * `Same` if what arrives is still a `Value`, and otherwise `Changed`.
 *
 * A conditional type would reject every generic function that passes its own type parameter on. As
 * an index, `any` selects `Changed`, but the compiler ignores that branch while `Value` is generic.
 */
type IfUnchanged<Value, Same, Changed> = { same: Same; [other: number]: Changed }[
  // eslint-disable-next-line @typescript-eslint/no-explicit-any
  [AfterJson<Value>] extends [Value] ? "same" : any];

/**
 * What arrives when a `Value` is sent. A `Date` is a string, a `Set` an array, a `Map` an object,
 * and a `bigint` may be a number. Methods are gone, and `undefined` is null except in a field.
 */
export type Received<Value> = unknown extends Value ? Value
  : IfUnchanged<Value, Value, AfterJson<Value>>;

/** A `Value` of which any part may have been received before, since that gives the same JSON. */
export type Sendable<Value> = Value extends Json | Dropped ? Value
  : Value extends bigint | { toJSON(...args: never): unknown } | ReadonlyMap<unknown, unknown>
    | ReadonlySet<unknown> ? Value | AfterJson<Value>
  : Value extends unknown[]
    ? Value[number][] extends Value ? Sendable<Value[number]>[] : SendableFields<Value>
  : Value extends object ? SendableFields<Value> | AfterJson<Value> : Value;

type SendableFields<Value> = { [Name in keyof Value]: Sendable<Value[Name]> };

export {};
