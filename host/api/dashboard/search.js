// Everything that a text names: jobs by the start of their name or key or by their error, the
// rest by correlation id.

import { address, readChosen } from "./access.js";
import { lettersTable } from "./dead_letters.js";
import { make } from "./dom.js";
import { errorFilters } from "./job_lookup.js";
import { jobsTable } from "./jobs.js";
import { say } from "./language.js";
import { messagesTable } from "./messages.js";
import { sagasTable } from "./sagas.js";
import { allTenantsLink, emptyNote } from "./tables.js";

/**
 * @typedef {{id: string, title?: string, path: string, filter: object, rows: any[],
 *   hasMore: boolean, table: (rows: any[], filter: object) => Element}} Found
 */

const LISTED = 10;

/** @param {string} text @returns {Promise<Found[]>} */
async function findErrors(text) {
  return Promise.all((await errorFilters(text, true)).map(async (filter) => {
    const { jobs, next } =
      await readChosen("/v1/jobs", { ...filter, body: false, limit: LISTED, with_summary: true });
    const id = filter.retrying ? "retrying" : "failed";
    return { id, title: `search.${id}`, path: "/jobs", filter, table: jobsTable, rows: jobs,
      hasMore: next !== null };
  }));
}

/**
 * A prefix is looked for only among the newest jobs; an exact key is found at any age.
 * @param {string} text @returns {Promise<Found[]>}
 */
async function findAll(text) {
  /** @type {(path: string, filter: object) => Promise<any>} */
  const ask = (path, filter) => readChosen(`/v1${path}`, { ...filter, limit: LISTED });
  const filter = { correlation: text };
  const [keyed, jobs, named, messages, sagas, letters] = await Promise.all([
    ask("/jobs", { key: text, with_summary: true }),
    ask("/jobs", { prefix: text, body: false, with_summary: true }),
    ask("/messages", { id: text }), ask("/messages", filter), ask("/sagas", filter),
    ask("/dead-letters", filter)]);
  /** @param {any[]} rows */
  const distinct = (rows) =>
    [...new Map(rows.map((row) => [`${row.tenant} ${row.id}`, row])).values()];
  return [{ id: "jobs", path: "/jobs", filter: { prefix: text }, table: jobsTable,
    rows: distinct([...keyed.jobs, ...jobs.jobs]), hasMore: jobs.next !== null },
  { id: "sagas", path: "/sagas", filter, table: sagasTable, rows: sagas.sagas,
    hasMore: sagas.next !== null },
  { id: "messages", path: "/messages", filter, table: messagesTable,
    rows: distinct([...named.messages, ...messages.messages]), hasMore: messages.next !== null },
  { id: "dead_letters", path: "/dead-letters", filter, table: lettersTable, rows: letters.letters,
    hasMore: letters.next !== null }];
}

/** @param {Found} found */
function foundSection({ id, title = `nav.${id}`, path, filter, rows, hasMore, table }) {
  return (rows.length > 0 || hasMore) && make("section", { id },
    make("h2", {}, say(title)), rows.length > 0 && table(rows, filter),
    hasMore && make("p", {}, make("a", { href: address(path, filter) },
      say(rows.length < LISTED ? "list.look_on" : "search.all"))));
}

/** @param {import("./tables.js").Page} page */
export function search({ query }) {
  const text = query.get("q") ?? "";
  return {
    title: () => `${say("nav.search")}: ${text}`,
    every: () => 0,
    load: async () => (text ? (await Promise.all([findAll(text), findErrors(text)])).flat() : []),
    /** @param {Found[]} found */
    draw: (found) => [make("h1", {}, `${say("nav.search")}: ${text}`),
      found.every(({ rows }) => rows.length === 0) && emptyNote(say("search.nothing")),
      found.map(foundSection), allTenantsLink("/search", { q: text })],
  };
}
