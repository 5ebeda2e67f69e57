// Tasks and other step types: the list, and a page for each with a form that starts it.

import { address, hasAllTenants, read } from "./access.js";
import { line } from "./commands.js";
import { make } from "./dom.js";
import { groupsTable, readFailures } from "./failures.js";
import { valueBlock } from "./job_facts.js";
import { jobsTable } from "./jobs.js";
import { say, word } from "./language.js";
import { callFigures } from "./overview.js";
import { isHourOld, note, noteHour, rates } from "./rates.js";
import { StartForm } from "./start_form.js";
import { dataTable, emptyNote, factList } from "./tables.js";
import { stepTypeLink } from "./texts.js";

/**
 * @typedef {{type: string, kind: string, title: ?string, plugin: string, workers?: boolean,
 *   workflow_function?: boolean}} TypeLine
 * @typedef {{description: ?string, version: number, timeout: ?string, output_schema: ?object,
 *   args_schema: ?import("./start_form.js").ArgumentsSchema,
 *   retry: {attempts_max: number | string, initial: string, max: string}} & TypeLine} StepType
 * @typedef {{name: string, state: string, calls: number, slots: number,
 *   step_types: string[]}} Worker
 * @typedef {import("./failures.js").Failures} Failures
 * @typedef {{type: StepType, jobs: object[], next: ?string, retrying: Failures, failed: Failures,
 *   workers: ?Worker[], hasQueue: boolean}} Loaded
 */

const RECENT_JOBS = 10;
const FAILURES_SINCE = { since: "24h", until: "" };

/** @param {TypeLine} type */
function kindOf(type) {
  return type.workflow_function ? say("function.kind") : word("step_kind", type.kind);
}

/** @param {TypeLine} type */
function servedBy({ workers, plugin }) {
  if (workers === undefined) return say("type.plugin", { plugin });
  return workers ? say("nav.workers") : make("span", { class: "bad" }, say("type.no_worker"));
}

/** The application's own types stand above those of the plugins. @param {TypeLine[]} types */
function typeList(types) {
  const rows = [...types].sort((one, other) =>
    Number(one.workers === undefined) - Number(other.workers === undefined));
  return rows.length === 0 ? emptyNote(say("type.none"))
    : dataTable({ rows, idOf: ({ type }) => type, words: "type", columns: [
      ["name", "name", ({ type }) => stepTypeLink(type)], ["kind", "nowrap", kindOf],
      ["served_by", "", servedBy], ["title", "wide", ({ title }) => title]] });
}

/** Only a session of all tenants may see workers and the figures of calls. */
async function readWorkers() {
  if (!hasAllTenants()) return null;
  const [{ workers }, usage, recent] = await Promise.all([read("/v1/workers"),
    read("/v1/step-types:usage"), isHourOld() && read("/v1/step-types:recent")]);
  note(usage);
  if (recent) noteHour(recent);
  return workers;
}

/** @param {string} name @returns {Promise<Loaded>} */
async function loadType(name) {
  const [type, { jobs, next }, retrying, failed, workers, { queues }] = await Promise.all([
    read(`/v1/step-types/${encodeURIComponent(name)}`),
    read(address("/v1/jobs", { step: name, successful_undo: false, with_summary: true,
      limit: RECENT_JOBS })),
    read("/v1/jobs:failures?retrying=true&quick=true&by_class=true&limit=100"),
    readFailures(FAILURES_SINCE, 100), readWorkers(),
    read(address("/v1/queues", { after: name.slice(0, -1) }))]);
  return { type, jobs, next, retrying, failed, workers,
    hasQueue: queues.some((/** @type {{name: string}} */ queue) => queue.name === name) };
}

/** @param {Loaded} loaded */
function typeFacts({ type, workers }) {
  const own = (workers ?? []).filter((worker) => worker.step_types.includes(type.type));
  const { attempts_max: attempts, initial, max } = type.retry;
  return factList([["type.kind", kindOf(type)], ["type.version", String(type.version)],
    ["type.served_by", own.length === 0 ? servedBy(type) : own.map((worker) => make("div", {},
      make("a", { href: "/workers" }, worker.name), " ", make("span", { class: "quiet" },
        say(`worker_state.${worker.state}`), " · ", say("type.slots", worker))))],
    ["type.retry", say(attempts === "unlimited" ? "type.unlimited" : "type.attempts",
      { n: attempts, initial, max })],
    type.timeout && ["type.timeout", type.timeout]]);
}

/** @param {Loaded} loaded */
function typeFailures({ type, retrying, failed }) {
  /** @type {(title: string, answer: Failures, filter: object) => unknown} */
  const part = (title, answer, filter) => {
    const failures = answer.failures.filter((group) => group.step_type === type.type);
    return failures.length > 0 &&
      [make("h2", {}, title), groupsTable({ ...answer, failures, more: false }, filter)];
  };
  const parts = [part(say("retrying.title"), retrying, { retrying: true }),
    part(say("type.failures"), failed, failed.filter ?? {})].filter(Boolean);
  // A function's failures count under the types of its operations, so it may well have some.
  if (parts.length === 0 && type.workflow_function) return null;
  return make("section", { id: "failures" }, parts.length > 0 ? parts
    : [make("h2", {}, say("type.failures")), emptyNote(say("failures.none"))]);
}

/**
 * Returns the job that a package would make. A task's own queue has its name (U19).
 * @param {Loaded} loaded @param {unknown} args
 */
function jobOfType({ type: { type: name, workflow_function: isFunction }, hasQueue }, args) {
  const id = isFunction ? name.slice(name.lastIndexOf(".") + 1) : "task";
  return { name, ...(hasQueue && { queue: name }), steps: [{ id, step: name, args }] };
}

/** @param {Loaded} loaded @param {StartForm} form */
function typePage(loaded, form) {
  const { type, jobs, next, workers } = loaded;
  const figures = rates().types.filter((each) => workers && each.type === type.type);
  const all = address("/jobs", { step: type.type, body: "any" });
  return [make("section", { id: "type" }, make("h1", {}, type.type),
    [type.title, type.description].map((text) => text && make("p", {}, text)), typeFacts(loaded)),
  workers && callFigures(figures), typeFailures(loaded),
  make("section", { id: "runs" }, make("h2", {}, say("type.jobs"),
    make("small", {}, make("a", { href: all }, say("definition.all_jobs")))),
  jobs.length > 0 ? jobsTable(jobs, {})
    : emptyNote(say(next ? "list.nothing_yet" : "list.nothing"))),
  make("div", { class: "columns" },
    form.draw(type.args_schema, (args) => jobOfType(loaded, args),
      line(["job", "submit"], { "--step": type.type, "--args": "JSON" })),
    make("section", { id: "schemas" }, valueBlock(say("type.args_schema"), type.args_schema, true),
      valueBlock(say("type.output_schema"), type.output_schema)))];
}

/** @param {import("./tables.js").Page} page */
export function stepTypes(page) {
  const name = page.query.get("name");
  const form = new StartForm(page);
  return {
    title: () => name || say("nav.step_types"),
    every: () => 5000,
    load: () => (name ? loadType(name) : read("/v1/step-types")),
    /** @param {Loaded & {step_types: TypeLine[]}} given */
    draw: (given) => (name ? typePage(given, form)
      : [make("h1", {}, say("nav.step_types")), typeList(given.step_types)]),
  };
}
