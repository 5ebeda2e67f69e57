// Workers, their pools, and the jobs that wait for a step type.

import { ALL_TENANTS, hasRole, ofTenant, read } from "./access.js";
import { make } from "./dom.js";
import { number, say } from "./language.js";
import { stateMark } from "./marks.js";
import { readFunctions, typeName } from "./plugins.js";
import { dataTable, emptyNote } from "./tables.js";
import { distance } from "./times.js";
import { askAboutDefinition, verbButton } from "./verb_dialog.js";

/**
 * @typedef {{pool: string, build: ?string, state: string, slots: number, calls: number,
 *   step_types: string[], labels?: string[]}} Capacity Workers and pools share these fields.
 * @typedef {Capacity & {name: string, host: ?string, actor: string, address: string,
 *   connected_at: string, warnings: string[], capacity: number, suspect_calls: number,
 *   drained: boolean, resting: string[], running: Call[], failures: Call[],
 *   plugin: ?{name: string, version: string, sha256: string},
 *   refusals: {file: string, reason: string}[]}} Worker
 * @typedef {{job: string, tenant: string, step: string, type: string, started_at?: string,
 *   at?: string, code?: string}} Call
 * @typedef {import("./definitions.js").PageContext} PageContext
 * @typedef {{type: string, label?: string, waits_for: string, jobs: number,
 *   oldest_created_at: ?string}} Backlog
 * @typedef {{name: string, calls: number, until: string}} Awaited
 */

/** @type {Object<string, string>} Workers, pools and backlogs borrow the marks of these states. */
const WORKER_MARKS = { connected: "running", draining: "waiting", disconnected: "failed",
  serving: "running", vacant: "cancelled", slot: "queued", drained: "paused" };

const CALLS_PER_WORKER = 10;

/** @param {string} state */
function workerMark(state) {
  return stateMark(WORKER_MARKS[state] ?? "warning", say(`worker_state.${state}`));
}

/** @param {Capacity} each */
function poolName({ pool, build, labels = [] }) {
  return [make("code", {}, pool.slice(0, 8)), build && ` ${build}`,
    labels.length > 0 && ` [${labels.join(", ")}]`];
}

/** @param {Capacity} each */
function slotsInUse({ calls, slots }) {
  return `${number(calls)} / ${number(slots)}`;
}

/** @param {Worker} worker */
function workerLoad(worker) {
  /** @param {string} text */
  const note = (text) => make("div", { class: "warning" }, text);
  return [slotsInUse(worker),
    worker.capacity < worker.slots && note(say("workers.capacity", { n: worker.capacity })),
    worker.suspect_calls > 0 && note(say("workers.suspects", { n: worker.suspect_calls }))];
}

/** @param {Worker} worker */
function workerState({ state, resting, drained, calls }) {
  if (resting.length > 0) return workerMark("resting");
  return workerMark(drained && state === "draining" && calls === 0 ? "drained" : state);
}

/** @param {Worker} worker */
function workerName({ name, warnings, refusals, resting }) {
  const texts = [...warnings, ...refusals.map(({ file, reason }) => `${file}: ${reason}`)];
  return [name, texts.map((text) => make("div", { class: "warning", lang: "en" }, text)),
    resting.length > 0 &&
      make("div", { class: "warning" }, say("workers.resting", { types: resting.join(", ") }))];
}

/** @param {Worker} worker */
function workerBuild(worker) {
  const { plugin } = worker;
  if (!plugin) return poolName(worker);
  return [poolName({ ...worker, build: null }), make("div", {},
    `${plugin.name} ${plugin.version} `, make("code", {}, plugin.sha256.slice(0, 8)))];
}

/** @param {string} name @param {boolean} isDrained @param {PageContext} page */
function drainButton(name, isDrained, page) {
  const verb = isDrained ? "resume" : "drain";
  return verbButton("definition_verb", verb, null,
    () => askAboutDefinition("worker", verb, name, page));
}

/** @param {Worker[]} rows @param {PageContext} page */
function workerTable(rows, page) {
  return dataTable({ rows, words: "workers", idOf: (each) => `${each.name} ${each.connected_at}`,
    columns: [["state", "", workerState], ["name", "name", workerName],
      ["calls", "n", workerLoad], ["pool", "name", workerBuild],
      rows.some(({ host }) => host) && ["host", "", ({ host }) => host],
      ["access", "", ({ actor, address }) => `${actor} · ${address}`],
      ["connected", "n", (each) => distance(each.connected_at)],
      ["", "act", ({ name, drained }) => drainButton(name, drained, page)]] });
}

/** @param {Worker[]} all @param {"running" | "failures"} list */
function callSection(all, list) {
  const calls = all.flatMap((worker) => worker[list].slice(0, CALLS_PER_WORKER)
    .map((call) => ({ ...call, name: worker.name })));
  /** @param {Call} call */
  const idOf = (call) => `${call.job} ${call.step} ${call.at ?? ""}`;
  const rows = [...new Map(calls.map((call) => [idOf(call), call])).values()];
  return rows.length > 0 && make("section", { id: list }, make("h2", {}, say(`workers.${list}`)),
    dataTable({ rows, words: "workers", idOf, columns: [["name", "name", ({ name }) => name],
      ["step", "name", ({ job, tenant, step }) =>
        make("a", { href: ofTenant(tenant, `/jobs/${job}`) }, `${job.slice(-8)} · ${step}`)],
      ["type", "wide", ({ type }) => type],
      list === "failures" && ["code", "", ({ code }) => make("code", {}, code)],
      [list === "failures" ? "failed" : "since", "n", (call) =>
        distance(call.at ?? call.started_at)]] }));
}

/** @param {string[]} drained @param {Worker[]} all @param {PageContext} page */
function absentDrains(drained, all, page) {
  return drained.filter((name) => !all.some((worker) => worker.name === name)).map((name) =>
    make("p", {}, say("workers.absent", { name }), " ", drainButton(name, true, page)));
}

/** @param {Awaited[]} rows @param {PageContext} page */
function awaitedSection(rows, page) {
  /** @param {Awaited} worker */
  const buryButton = ({ name }) => verbButton("definition_verb", "bury", null,
    () => askAboutDefinition("worker", "bury", name, page), "administer");
  return rows.length > 0 && make("section", { id: "awaited" },
    make("h2", {}, say("workers.awaited")),
    dataTable({ rows, words: "workers", idOf: ({ name }) => name, columns: [
      ["name", "name", ({ name }) => (name === "unknown" ? say("workers.unknown") : name)],
      ["awaited_calls", "n", ({ calls }) => number(calls)],
      ["repeated", "n", ({ until }) => distance(until)], ["", "act", buryButton]] }),
    !hasRole("administer") && make("p", { class: "quiet" }, say("workers.bury_role")));
}

/**
 * A draining worker counts too, as long as its calls do.
 * @param {Capacity} pool @param {Worker[]} all
 */
function withWorkers(pool, all) {
  const own = all.filter((worker) => worker.pool === pool.pool);
  return { ...pool, listed: own.length, slots: own.reduce((sum, { slots }) => sum + slots, 0) };
}

/** @param {Capacity[]} pools @param {Worker[]} all @param {Set<string>} functions */
function poolTable(pools, all, functions) {
  const rows = pools.map((pool) => withWorkers(pool, all));
  return dataTable({ rows, words: "workers", idOf: ({ pool }) => pool,
    columns: [["state", "", ({ state }) => workerMark(state)], ["pool", "name", poolName],
      ["count", "n", ({ listed, workers: n }) => [number(listed),
        n < listed && make("div", { class: "warning" }, say("workers.taking_calls", { n }))]],
      ["calls", "n", slotsInUse],
      ["types", "wide", (/** @type {Capacity} */ each) =>
        each.step_types.map((type, place) => [place > 0 && ", ", typeName(type, functions)])],
      ["since", "n", ({ since }) => distance(since)]] });
}

/** @param {Backlog[]} rows */
function backlogTable(rows) {
  /** @param {Backlog} backlog */
  const jobsLink = ({ type, label }) => make("a", { href: ofTenant(ALL_TENANTS, "/jobs",
    { step: type, state: ["queued", "running", "waiting", "parked", "compensating"] }) },
  label ? `${type} [${label}]` : type);
  return dataTable({ rows, words: "workers",
    idOf: (each) => [each.type, each.waits_for, each.label ?? []].flat().join(" "),
    columns: [["type", "name", jobsLink], ["jobs", "n", ({ jobs }) => number(jobs)],
      ["waits_for", "wide", (each) => workerMark(each.waits_for)],
      ["oldest", "n", ({ oldest_created_at: time }) => time && distance(time)]] });
}

/** @param {PageContext} page */
export function workers(page) {
  return {
    title: () => say("nav.workers"),
    every: () => 2000,
    load: () => Promise.all([read("/v1/workers"), readFunctions()]),
    /** @param {[{workers: Worker[], drained: string[], pools: Capacity[], backlogs: Backlog[],
     *   awaited: Awaited[]}, Set<string>]} given */
    draw: ([{ workers: all, drained, pools, backlogs, awaited }, functions]) => [
      make("h1", {}, say("nav.workers")),
      make("section", { id: "workers" },
        all.length === 0 ? emptyNote(say("workers.none")) : workerTable(all, page),
        absentDrains(drained, all, page)),
      awaitedSection(awaited, page),
      pools.length > 0 && make("section", { id: "pools" },
        make("h2", {}, say("workers.pools")), poolTable(pools, all, functions)),
      make("section", { id: "backlogs" }, make("h2", {}, say("workers.backlogs")),
        backlogs.length === 0 ? emptyNote(say("workers.no_backlog")) : backlogTable(backlogs)),
      callSection(all, "running"), callSection(all, "failures")],
  };
}
