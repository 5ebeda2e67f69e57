// The instances of classes, functions and message sagas, and one instance with its state.

import { address, ofTenant, read, readChosen } from "./access.js";
import { make } from "./dom.js";
import { instanceButtons } from "./instance_verbs.js";
import { valueBlock } from "./job_facts.js";
import { jobValueBlock } from "./job_values.js";
import { say } from "./language.js";
import { stateMark } from "./marks.js";
import { jobLinkOf, letterState, messageLink, messagesTable } from "./messages.js";
import {
  dataTable, emptyNote, factList, filterForm, filterIn, PAGE_ROWS, pageLinks, tenantColumn,
} from "./tables.js";
import { clamped } from "./texts.js";
import { distance, moment } from "./times.js";

/**
 * @typedef {{name: string, correlation: string, tenant: string, job: ?string, state: ?string,
 *   ended_at: ?string, awaits_resume: boolean, version?: number, changed_at?: string,
 *   damaged?: boolean}} SagaLine
 * @typedef {SagaLine & {saved: unknown, timeouts: {name: string, due: string}[],
 *   letters: object[], method?: string, waiting?: number, loop: any}} Saga
 */

/** @returns {import("./tables.js").Field[]} */
function fields() {
  return [{ name: "name" }, { name: "correlation" },
    { name: "live", choices: [["", say("filter.all")], ["true", say("saga.live")]] }];
}

/** An instance of a class has a job only while it has a request. @param {SagaLine} saga */
function sagaMark({ state, version, damaged, awaits_resume: awaitsResume }) {
  if (damaged) return stateMark("fault", say("instance.damaged"));
  if (awaitsResume) return stateMark("parked", say("instance.awaits_resume"));
  if (state) return stateMark(state);
  return version !== undefined && stateMark("idle", say("instance.idle"));
}

/** @param {SagaLine[]} rows @param {import("./tables.js").Filter} filter */
export function sagasTable(rows, filter) {
  const hasClasses = rows.some((saga) => saga.version);
  const idOf = (/** @type {SagaLine} */ saga) => `${saga.tenant}/${saga.name}/${saga.correlation}`;
  return dataTable({ rows, idOf, columns: [
    ["state", "", sagaMark],
    ["instance", "key", ({ tenant, name, correlation: id }) =>
      clamped(make("a", { href: ofTenant(tenant, "/sagas", { name, id }) }, id))],
    ["name", "name", (saga) => saga.name], tenantColumn("/sagas", filter),
    ["", "nowrap", (saga) => saga.state && jobLinkOf(saga, saga.job)],
    hasClasses && ["changed", "when", (saga) => saga.changed_at && distance(saga.changed_at)],
    ["ended", "when", (saga) => saga.ended_at && distance(saga.ended_at)]] });
}

/** @param {Saga} saga */
function pending({ timeouts, letters }) {
  return [make("section", { id: "timeouts" }, make("h2", {}, say("saga.timeouts")),
    timeouts.length === 0 ? emptyNote(say("saga.no_timeouts"))
      : dataTable({ rows: timeouts, idOf: (timeout) => timeout.name, columns: [
        ["name", "name", (timeout) => timeout.name],
        ["due", "nowrap", ({ due }) => [moment(due), " · ", distance(due)]]] })),
  letters.length > 0 && make("section", { id: "pending" }, make("h2", {}, say("saga.pending")),
    dataTable({ rows: letters, idOf: (letter) => letter.number, columns: [
      ["state", "", letterState],
      ["message", "wide", (letter) => messageLink(letter, letter.message)],
      ["published", "when", (letter) => distance(letter.at)]] }))];
}

/** @param {Saga} saga */
function facts(saga) {
  return factList([["column.instance", saga.correlation],
    saga.method && ["instance.request", saga.method],
    saga.state && ["column.job", jobLinkOf(saga, saga.job, saga.job)],
    Boolean(saga.waiting) && ["instance.waiting", String(saga.waiting)],
    saga.changed_at && ["instance.version", String(saga.version)],
    saga.changed_at && ["column.changed", moment(saga.changed_at)],
    saga.ended_at && ["column.ended", moment(saga.ended_at)]]);
}

/**
 * A function keeps its instance's state in its job, so that job is read too.
 * @param {string} name @param {string} correlation
 */
async function readSaga(name, correlation) {
  const saga = await read(address(`/v1/sagas/${encodeURIComponent(name)}`, { correlation }));
  const [job] = await Promise.allSettled([saga.version === undefined && saga.state &&
    read(`/v1/jobs/${saga.job}?summary=true`)]);
  const found = job.status === "fulfilled" && job.value;
  return { ...saga, loop: found?.steps?.[0].workflow_function ? found : null };
}

/** @param {Saga} saga */
function savedState({ saved, loop }) {
  if (loop) {
    return [jobValueBlock(say("instance.began_with"), loop.args, loop.id, "/args"),
      valueBlock(say("job.values"), loop.values, true)];
  }
  return valueBlock(say("saga.saved"), saved, true) ??
    make("p", { class: "quiet" }, say("saga.nothing_saved"));
}

/** @param {string} name @param {string} correlation @param {import("./tables.js").Page} page */
function oneSaga(name, correlation, page) {
  return {
    title: () => `${name} ${correlation}`,
    every: () => 3000,
    load: () => Promise.all([readSaga(name, correlation),
      read(address("/v1/messages", { correlation, limit: PAGE_ROWS }))]),
    /** @param {[Saga, {messages: object[], next: ?number}]} given */
    draw: ([saga, { messages, next }]) => [
      make("h1", {}, name, " ", make("span", {}, correlation), " ", sagaMark(saga)),
      saga.awaits_resume && make("p", { id: "awaits-resume" }, say("instance.resume_about")),
      instanceButtons(saga, page),
      make("div", { class: "columns" },
        make("section", { id: "saga" }, facts(saga)),
        make("section", { id: "saved" }, savedState(saga))),
      saga.version === undefined && (!saga.loop || saga.letters.length > 0) && pending(saga),
      make("section", { id: "messages" }, make("h2", {}, say("saga.messages")),
        messages.length === 0 ? emptyNote(say("message.none")) : messagesTable(messages, {}),
        next !== null && make("p", {},
          make("a", { href: address("/messages", { correlation }) }, say("search.all"))))],
  };
}

/** The list, or with `?name=&id=` one instance. @param {import("./tables.js").Page} page */
export function sagas(page) {
  const { query } = page;
  const filter = filterIn(query, fields());
  const id = query.get("id");
  if (id && filter.name) return oneSaga(filter.name, id, page);
  return {
    title: () => say("nav.sagas"),
    every: () => 5000,
    load: () => readChosen("/v1/sagas", { ...filter, after: query.get("after"), limit: PAGE_ROWS }),
    /** @param {{sagas: SagaLine[], next: ?string}} given */
    draw: ({ sagas: rows, next }) => make("section", { id: "sagas" },
      make("h1", {}, say("nav.sagas")), filterForm("/sagas", fields(), page),
      rows.length === 0 ? emptyNote(say("saga.none")) : sagasTable(rows, filter),
      pageLinks("/sagas", filter, query, { cursor: "after", next })),
  };
}
