// Message sagas: their instances, and one instance with its state, time-outs and messages.

import { address, ofTenant, read, readChosen } from "./access.js";
import { make } from "./dom.js";
import { valueBlock } from "./job_facts.js";
import { say } from "./language.js";
import { stateMark } from "./marks.js";
import { jobLinkOf, letterState, messageLink, messagesTable } from "./messages.js";
import {
  dataTable, emptyNote, factList, filterForm, filterIn, PAGE_ROWS, pageLinks, tenantColumn,
} from "./tables.js";
import { clamped } from "./texts.js";
import { distance, moment } from "./times.js";

/**
 * @typedef {{name: string, correlation: string, tenant: string, job: string, state: ?string,
 *   ended_at: ?string}} SagaLine
 * @typedef {SagaLine & {saved: unknown, timeouts: {name: string, due: string}[],
 *   letters: object[]}} Saga
 */

/** @returns {import("./tables.js").Field[]} */
function fields() {
  return [{ name: "name" }, { name: "correlation" },
    { name: "live", choices: [["", say("filter.all")], ["true", say("saga.live")]] }];
}

/** @param {SagaLine[]} rows @param {import("./tables.js").Filter} filter */
export function sagasTable(rows, filter) {
  return dataTable({ rows, idOf: (saga) => saga.job, columns: [
    ["state", "", (saga) => saga.state && stateMark(saga.state)],
    ["correlation", "key", ({ tenant, name, correlation: id }) =>
      clamped(make("a", { href: ofTenant(tenant, "/sagas", { name, id }) }, id))],
    ["saga", "name", (saga) => saga.name], tenantColumn("/sagas", filter),
    ["", "nowrap", (saga) => saga.state && jobLinkOf(saga, saga.job)],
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

/** @param {string} name @param {string} correlation */
function oneSaga(name, correlation) {
  return {
    title: () => `${name} ${correlation}`,
    every: () => 3000,
    load: () => Promise.all([
      read(address(`/v1/sagas/${encodeURIComponent(name)}`, { correlation })),
      read(address("/v1/messages", { correlation, limit: PAGE_ROWS }))]),
    /** @param {[Saga, {messages: object[], next: ?number}]} given */
    draw: ([saga, { messages, next }]) => [
      make("h1", {}, name, " ", saga.state && stateMark(saga.state)),
      make("div", { class: "columns" },
        make("section", { id: "saga" }, factList([["column.correlation", correlation],
          saga.state && ["column.job", jobLinkOf(saga, saga.job, saga.job)],
          saga.ended_at && ["column.ended", moment(saga.ended_at)]])),
        make("section", { id: "saved" }, valueBlock(say("saga.saved"), saga.saved, true) ??
          make("p", { class: "quiet" }, say("saga.nothing_saved")))),
      pending(saga),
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
  if (id && filter.name) return oneSaga(filter.name, id);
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
