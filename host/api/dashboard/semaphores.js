// Queues and limits: their numbers, the jobs that hold their permits, and their keys.

import { address, ALL_TENANTS, ofTenant } from "./access.js";
import { columnTable, definitionFacts, definitionsView, taggedJobsLink } from "./definitions.js";
import { make } from "./dom.js";
import { number, say } from "./language.js";
import { stateMark } from "./marks.js";
import { errorText, folded } from "./texts.js";
import { distance, moment } from "./times.js";
import { askAboutDefinition, verbButton } from "./verb_dialog.js";

/**
 * @typedef {{open: boolean, failures: number, retry_at: ?string}} Breaker
 * @typedef {{running: number, granted: number, waiting: number, breaker: ?Breaker,
 *   retrying: number, next_at?: ?string}} Usage
 * @typedef {import("./definitions.js").Definition & Usage & {open_breakers: number,
 *   holders: {job: string, step?: string, key?: string}[], keys: (Usage & {key: string})[],
 *   more_keys: boolean, failed_calls?: Call[], blocked?: Call[]}} Semaphore
 * @typedef {{job: string, tenant?: string, step?: string, key?: string, at?: string,
 *   error?: {code: string, message: string}}} Call
 * @typedef {import("./definitions.js").PageContext} PageContext
 * @typedef {import("./definitions.js").Column} Column
 */

/** @param {Semaphore} semaphore */
function semaphoreState({ paused, open_breakers: open }) {
  if (!paused && open === 0) return stateMark("running", say("definition.active"));
  return [paused && stateMark("paused"), " ",
    open > 0 && stateMark("parked", say("semaphore.open_breakers", { n: open }))];
}

/** @param {Object<string, any>} level A definition, or its `per_key`. */
function levelText(level) {
  const numbers = ["concurrency", "rate", "burst"].filter((name) => level[name] !== undefined)
    .map((name) => say(`semaphore.${name}`, { value: String(level[name]) }));
  const breaker = level.breaker && say("semaphore.breaker",
    { n: Number(level.breaker.failures), pause: level.breaker.pause });
  const debounce = level.debounce && say("semaphore.debounce", { value: level.debounce.quiet });
  return [...numbers, breaker, debounce].filter(Boolean).join(say("semaphore.and"));
}

/** @param {Semaphore} semaphore */
function policy({ definition }) {
  if (!definition.per_key) return levelText(definition) || say("semaphore.unlimited");
  const overall = levelText({ ...definition, debounce: null });
  const perKey = { ...definition.per_key, debounce: definition.debounce };
  return [overall && make("div", {}, overall),
    make("div", {}, say("semaphore.per_key", { key: perKey.key, numbers: levelText(perKey) }))];
}

/** @param {Usage} usage */
function breakerState({ breaker }) {
  if (!breaker) return null;
  const failures = breaker.failures > 0 && say("semaphore.failures", { n: breaker.failures });
  if (!breaker.open) return [say("semaphore.closed"), failures && ` · ${failures}`];
  const isAhead = breaker.retry_at && Date.parse(breaker.retry_at) > Date.now();
  return [stateMark("parked", say("semaphore.open")), failures && ` · ${failures}`,
    isAhead && [` · ${say("semaphore.trial")} `, distance(breaker.retry_at)]];
}

/** Null unless the rate holds back the next grant. @param {Usage} usage */
function nextPermit({ next_at: next }) {
  return next && Date.parse(next) > Date.now() ? distance(next) : null;
}

/** The empty key is a key too: a limit uses it when its expression fails. @param {string} [key] */
function keyText(key) {
  return key === "" ? '""' : key;
}

/** @type {Column} */
const RUNNING = ["running", "n", ({ running }) => number(running)];

/** A limit's jobs may belong to any tenant. @param {Call} call */
function jobLink({ job, tenant }) {
  const path = `/jobs/${job}`;
  return make("a", { class: "id", href: tenant ? ofTenant(tenant, path) : path }, job);
}

/**
 * The errors behind the open breakers, the jobs that wait at them, and the button for a trial call.
 * @param {Semaphore} limit @param {PageContext} page
 */
function openBreakers({ name, paused, open_breakers: open, failed_calls: failed, blocked }, page) {
  if (open === 0 || !failed || !blocked) return null;
  const key = page.query.get("key") ?? "";
  /** @type {Column[]} */
  const columns = [["job", "", jobLink], ["tenant", "", ({ tenant }) => tenant],
    ["step", "", ({ step }) => step]];
  /** @type {Column[]} */
  const errors = [["failed_at", "n", ({ at }) => distance(at)],
    ["error", "wide", ({ error }) => make("span", { lang: "en" }, folded(errorText(error)))]];
  const tagged = ofTenant(ALL_TENANTS, "/jobs", { tag: `failed_limit=${name}` });
  return [make("section", { id: "failed-calls" }, make("h2", {}, say("semaphore.failed_calls")),
    make("div", { class: "verbs" }, verbButton("definition_verb", "try",
      paused ? "semaphore.no_trial" : null,
      () => askAboutDefinition("limit", "try", name, page, key))),
    failed.length === 0 ? make("p", { class: "quiet" }, say("semaphore.no_failed_calls"))
      : [columnTable([...columns, ...errors], failed, ({ job }) => job),
        make("p", {}, make("a", { href: tagged }, say("semaphore.all_failed")))]),
  blocked.length > 0 && make("section", { id: "blocked" }, make("h2", {}, say("semaphore.blocked")),
    columnTable(columns, blocked, ({ job, step }) => `${job} ${step}`))];
}

/** @param {Semaphore} semaphore */
function holders({ holders: all, definition }) {
  /** @type {Column[]} */
  const columns = [["job", "", jobLink]];
  if (definition.step) columns.push(["step", "", ({ step }) => step]);
  if (definition.per_key) columns.push(["key", "key wide", ({ key }) => keyText(key)]);
  return make("section", { id: "holders" }, make("h2", {}, say("semaphore.holders")),
    all.length === 0 ? make("p", { class: "quiet" }, say("semaphore.no_holders"))
      : columnTable(columns, all, ({ job, step }) => `${job} ${step}`));
}

/** @param {string} kind @param {Semaphore} semaphore @param {PageContext} page */
function keys(kind, { name, definition, keys: all, more_keys: hasMore }, { query, go }) {
  if (!definition.per_key && all.length === 0) return null;
  /** @param {Event & {target: {elements: {key: HTMLInputElement}}}} event */
  const find = (event) => {
    event.preventDefault();
    go(address(`/${kind}s`, { name, key: event.target.elements.key.value }));
  };
  // One that has its key's permit and has not started waits for the overall permit.
  /** @type {Column[]} */
  const columns = [["key", "key", ({ key }) => keyText(key)], RUNNING,
    ["waiting", "n", ({ waiting, granted }) => number(waiting + granted)]];
  if (definition.per_key?.rate) columns.push(["next_permit", "", nextPermit]);
  if (definition.per_key?.breaker) columns.push(["breaker", "wide", breakerState]);
  return make("section", { id: "keys" }, make("h2", {}, say("semaphore.keys")),
    make("form", { class: "filter", onsubmit: find },
      make("label", {}, say("filter.key"),
        make("input", { name: "key", value: query.get("key") ?? "", autocomplete: "off" })),
      make("button", {}, say("filter.apply"))),
    all.length === 0 ? make("p", { class: "quiet" }, say("semaphore.no_keys"))
      : columnTable(columns, all, ({ key }) => key),
    hasMore && make("p", { class: "quiet" }, say("semaphore.more_keys")));
}

/** @param {"queue" | "limit"} kind @param {PageContext} page */
function semaphoresView(kind, page) {
  /** @param {Semaphore} each */
  const details = (each) => [definitionFacts([
    each.definition.step && ["step_type", make("code", {}, each.definition.step)],
    each.definition.if && ["if", make("code", {}, each.definition.if)],
    ["policy", policy(each)],
    each.definition.overlap && ["overlap", make("code", {}, each.definition.overlap)],
    ...Object.entries(each.definition.debounce ?? {}),
    ["running", number(each.running)], each.granted > 0 && ["granted", number(each.granted)],
    each.retrying > 0 && ["retrying", number(each.retrying)],
    ["waiting", number(each.waiting)],
    nextPermit(each) && ["next_permit", nextPermit(each)],
    each.breaker && ["breaker", breakerState(each)],
    ["applied", moment(each.applied_at)],
    kind === "queue" && ["jobs", taggedJobsLink(kind, each.name)]]),
  openBreakers(each, page), holders(each), keys(kind, each, page)];
  /** @type {Column[]} */
  const columns = [RUNNING, ["waiting", "n", ({ waiting }) => number(waiting)],
    ["policy", "wide", policy]];
  if (kind === "limit") {
    columns.unshift(["step_type", "", ({ definition }) => make("code", {}, definition.step)]);
  }
  return definitionsView(page, { kind, verbs: [], state: semaphoreState, details, columns });
}

/** @param {PageContext} page */
export function queues(page) {
  return semaphoresView("queue", page);
}

/** @param {PageContext} page */
export function limits(page) {
  return semaphoresView("limit", page);
}
