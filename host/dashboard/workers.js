// Workers, their pools, and the jobs that wait for a step type.

import { ALL_TENANTS, ofTenant, read } from "./access.js";
import { make } from "./dom.js";
import { number, say } from "./language.js";
import { stateMark } from "./marks.js";
import { readFunctions, typeName } from "./plugins.js";
import { dataTable, emptyNote } from "./tables.js";
import { distance } from "./times.js";

/**
 * @typedef {{pool: string, build: ?string, state: string, slots: number, calls: number,
 *   step_types: string[], labels?: string[]}} Capacity Workers and pools share these fields.
 * @typedef {Capacity & {name: string, host: ?string, actor: string, address: string,
 *   connected_at: string, warnings: string[], capacity: number, suspect_calls: number}} Worker
 * @typedef {{type: string, label?: string, waits_for: string, jobs: number,
 *   oldest_created_at: ?string}} Backlog
 */

/** @type {Object<string, string>} Workers, pools and backlogs borrow the marks of these states. */
const WORKER_MARKS = { connected: "running", draining: "waiting", disconnected: "failed",
  serving: "running", vacant: "cancelled", slot: "queued" };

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

/** @param {Worker[]} rows */
function workerTable(rows) {
  return dataTable({ rows, words: "workers", idOf: (each) => `${each.name} ${each.connected_at}`,
    columns: [["state", "", ({ state }) => workerMark(state)],
      ["name", "name", (/** @type {Worker} */ { name, warnings }) =>
        [name, warnings.map((text) => make("div", { class: "warning", lang: "en" }, text))]],
      ["calls", "n", workerLoad], ["pool", "name", poolName],
      rows.some(({ host }) => host) && ["host", "", ({ host }) => host],
      ["access", "", ({ actor, address }) => `${actor} · ${address}`],
      ["connected", "n", (each) => distance(each.connected_at)]] });
}

/** @param {Capacity[]} rows @param {Set<string>} functions */
function poolTable(rows, functions) {
  return dataTable({ rows, words: "workers", idOf: ({ pool }) => pool,
    columns: [["state", "", ({ state }) => workerMark(state)], ["pool", "name", poolName],
      ["count", "n", (each) => number(each.workers)], ["calls", "n", slotsInUse],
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

export function workers() {
  return {
    title: () => say("nav.workers"),
    every: () => 2000,
    load: () => Promise.all([read("/v1/workers"), readFunctions()]),
    /** @param {[{workers: Worker[], pools: Capacity[], backlogs: Backlog[]}, Set<string>]} given */
    draw: ([{ workers: all, pools, backlogs }, functions]) => [make("h1", {}, say("nav.workers")),
      make("section", { id: "workers" },
        all.length === 0 ? emptyNote(say("workers.none")) : workerTable(all)),
      pools.length > 0 && make("section", { id: "pools" },
        make("h2", {}, say("workers.pools")), poolTable(pools, functions)),
      make("section", { id: "backlogs" }, make("h2", {}, say("workers.backlogs")),
        backlogs.length === 0 ? emptyNote(say("workers.no_backlog")) : backlogTable(backlogs))],
  };
}
