// Published messages: the list, and one message with its body and its deliveries.

import { address, hasRole, ofTenant, read, readChosen, tenant } from "./access.js";
import { make } from "./dom.js";
import { valueBlock } from "./job_facts.js";
import { number, say, word } from "./language.js";
import { stateMark } from "./marks.js";
import {
  dataTable, emptyNote, factList, filterForm, filterIn, PAGE_ROWS, pageLinks, tenantColumn,
} from "./tables.js";
import { clamped, errorText, folded } from "./texts.js";
import { distance, moment } from "./times.js";
import { askAboutLetter, verbButton } from "./verb_dialog.js";

const JOBS_ASKED_MAX = 20; // of the deliveries of one message
const FIELDS = [{ name: "type" }, { name: "correlation" }];

/** `row` is a line of a list; without a tenant it is of the current one. */
function linkFrom(row, path, query, text) {
  return make("a", { href: ofTenant(row.tenant ?? tenant(), path, query) }, text);
}

export function messageLink(row, id) {
  return linkFrom(row, "/messages", { id }, row.type);
}

/** To everything that has this correlation id. */
export function correlationLink(row) {
  return linkFrom(row, "/search", { q: row.correlation }, row.correlation);
}

export function jobLinkOf(row, id, text = say("message.open_job")) {
  return id && linkFrom(row, `/jobs/${id}`, {}, text);
}

/** The line on a job's page that says which message started it. */
export function startedBy(message, job) {
  const saga = job.message?.instance_of && linkFrom(job, "/sagas",
    { name: job.message.instance_of, id: job.message.correlation }, say("message.open_saga"));
  if (!message) return saga && make("p", { id: "origin" }, saga);
  return make("p", { id: "origin" },
    say(message.job === job.id ? "message.started" : "message.led_to"), " ",
    messageLink(message, message.id), ` · ${say("column.correlation")} `, correlationLink(message),
    saga && [" · ", saga]);
}

export function messagesTable(rows, filter) {
  return dataTable({ rows, idOf: (message) => `${message.tenant} ${message.number}`, columns: [
    ["message_type", "name", (message) => clamped(messageLink(message, message.id))],
    tenantColumn("/messages", filter),
    ["correlation", "key", (message) => clamped(correlationLink(message))],
    ["letters", "n", (message) => number(message.letters)],
    ["by", "", (message) => jobLinkOf(message, message.by)],
    ["published", "when", (message) => distance(message.at)]] });
}

export function letterButtons(letter, page) {
  return letter.state === "dead" && make("div", { class: "verbs" }, ["replay", "discard"].map(
    (verb) => verbButton("letter_verb", verb, null, () => askAboutLetter(verb, letter, page))));
}

export function letterState(letter) {
  if (letter.isInLine) return stateMark("waiting", say("delivery.in_line"));
  return stateMark(letter.state, say(`delivery.${letter.state}`));
}

function deliveries(letters, page) {
  return make("section", { id: "deliveries" }, make("h2", {}, say("column.letters")),
    letters.length === 0 ? emptyNote(say("message.no_deliveries"))
      : dataTable({ rows: letters, idOf: (letter) => letter.number, columns: [
        ["state", "", letterState], ["subscriber", "name", (letter) => letter.subscriber],
        ["reason", "wide", ({ reason, error }) => [reason && word("letter", reason),
          error && make("div", { class: "error" }, folded(errorText(error)))]],
        ["job", "nowrap", (letter) => jobLinkOf(letter, letter.job)],
        ["", "act", (letter) => letterButtons(letter, page)]] }));
}

/** A delivery counts as made once it has a job, which may still wait for an earlier message. */
async function withPlaceInLine(letter, place) {
  if (letter.state !== "taken" || !letter.job || place >= JOBS_ASKED_MAX) return letter;
  const [why] = await Promise.allSettled([read(`/v1/jobs/${letter.job}/why`)]);
  const isInLine = why.value?.reasons.some(({ code }) => code === "waiting_for_predecessor");
  return { ...letter, isInLine };
}

/** A discard removes the delivery, so only the audit log knows of it. */
async function readDiscards(id) {
  if (!hasRole("administer")) return [];
  const filter = { verb: "discard_letter", object: id, of_tenant: tenant() };
  const { audit } = await read(address("/v1/audit", filter));
  return audit.filter(({ outcome }) => outcome === "done");
}

function discardsSection(rows) {
  return rows.length > 0 && make("section", { id: "discards" },
    make("h2", {}, say("message.discards")),
    dataTable({ rows, idOf: (entry) => entry.number, columns: [
      ["time", "nowrap", ({ at }) => moment(at)], ["actor", "name", ({ actor }) => actor],
      ["subscriber", "name", ({ details }) => details.split(" subscriber=")[1]],
      ["reason", "wide", ({ reason }) => folded(reason ?? "")]] }));
}

function oneMessage(id, page) {
  return {
    title: (message) => message?.type ?? say("nav.messages"),
    every: () => 5000,
    load: async () => {
      const [message, discards] =
        await Promise.all([read(`/v1/messages/${encodeURIComponent(id)}`), readDiscards(id)]);
      const letters = await Promise.all(message.letters.map(withPlaceInLine));
      return { ...message, letters, discards };
    },
    draw: (message) => [make("h1", {}, message.type), make("div", { class: "columns" },
      make("section", { id: "message" }, factList([["column.id", make("code", {}, message.id)],
        ["column.correlation", correlationLink(message)],
        ["column.published", moment(message.at), " · ", distance(message.at)],
        message.by && ["column.by", jobLinkOf(message, message.by, message.by)]])),
      make("section", { id: "body" }, valueBlock(say("message.body"), message.body, true) ??
        make("p", { class: "quiet" }, say("message.no_body")),
      Object.keys(message.headers).length > 0 &&
        valueBlock(say("message.headers"), message.headers, true))),
    deliveries(message.letters, page), discardsSection(message.discards)],
  };
}

/** The list, or with `?id=` one message. */
export function messages(page) {
  const { query } = page;
  if (query.has("id")) return oneMessage(query.get("id"), page);
  const filter = filterIn(query, FIELDS);
  return {
    title: () => say("nav.messages"),
    every: () => (query.has("before") ? 0 : 5000),
    load: () =>
      readChosen("/v1/messages", { ...filter, before: query.get("before"), limit: PAGE_ROWS }),
    draw: ({ messages: rows, next }) => make("section", { id: "messages" },
      make("h1", {}, say("nav.messages")), filterForm("/messages", FIELDS, page),
      rows.length === 0 ? emptyNote(say("message.none")) : messagesTable(rows, filter),
      pageLinks("/messages", filter, query, { cursor: "before", next })),
  };
}
