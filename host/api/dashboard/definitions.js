// What the pages of queues, limits, schedules and webhooks share: list, verbs and frame.

import { address, hasAllTenants, hasRole, read } from "./access.js";
import { make } from "./dom.js";
import { jsonText } from "./exact_json.js";
import { say } from "./language.js";
import { dataTable, emptyNote, factList } from "./tables.js";
import { askAboutDefinition, verbButton } from "./verb_dialog.js";

/**
 * @typedef {"queue" | "limit" | "schedule" | "webhook"} Kind
 * @typedef {{name: string, paused: boolean, attention: boolean, applied_at: string,
 *   definition: Object<string, any>}} Definition
 * @typedef {{query: URLSearchParams, go: (path: string) => void, look: () => void}} PageContext
 * @typedef {import("./tables.js").Column} Column
 */

const PAGE_LINES = 100;

/** Limits belong to the host, so only an administrator of all tenants sees them. */
export function mayManageLimits() {
  return hasRole("administer") && hasAllTenants();
}

/** @param {Kind} kind @param {string} name @param {string} [text] */
export function definitionLink(kind, name, text = name) {
  if (kind === "limit" && !mayManageLimits()) return text;
  return make("a", { href: address(`/${kind}s`, { name }) }, text);
}

/** @param {Kind} kind @param {string} name */
export function taggedJobsLink(kind, name) {
  return make("a", { id: "its-jobs", href: address("/jobs", { tag: `${kind}=${name}` }) },
    say("definition.all_jobs"));
}

/** @param {unknown[]} facts Each list is a word and its content; all else is left out. */
export function definitionFacts(facts) {
  return make("section", { id: "facts" }, factList(
    facts.filter(Array.isArray).map(([key, ...content]) => [`definition.${key}`, content])));
}

/** @param {Column[]} columns @param {any[]} rows @param {(each: any) => string} idOf */
export function columnTable(columns, rows, idOf) {
  return dataTable({ columns, rows, idOf, words: "definition" });
}

/**
 * @param {Kind} kind @param {string} verb @param {Definition} each @param {PageContext} page
 * @param {?string} [obstacle]
 */
function definitionButton(kind, verb, each, page, obstacle = null) {
  return verbButton("definition_verb", verb, obstacle,
    () => askAboutDefinition(kind, verb, each.name, page));
}

/** @param {Definition} each */
function pauseOrResume(each) {
  return each.paused ? "resume" : "pause";
}

/**
 * The list of a kind, or with `?name=` one of them.
 * @param {PageContext} page
 * @param {{kind: Kind, verbs: string[], state: (each: any) => any, columns: Column[],
 *   details: (each: any) => any[], related?: (each: any) => Promise<object>,
 *   mayPause?: boolean, obstacle?: (verb: string, each: any) => ?string}} own
 *   `related` reads what else the page of one definition shows.
 */
export function definitionsView(page,
  { kind, verbs, state, columns, details, related, obstacle, mayPause = true }) {
  const [name, after, key] = ["name", "after", "key"].map((each) => page.query.get(each));
  const plural = `${kind}s`;
  /** @type {Column[]} */
  const allColumns = [["state", "", state],
    ["name", "name", (each) => definitionLink(kind, each.name)], ...columns,
    ["", "act", (each) => mayPause && definitionButton(kind, pauseOrResume(each), each, page)]];
  /** @param {Object<string, any>} given */
  const drawList = (given) => [make("h1", {}, say(`nav.${plural}`)),
    make("section", { id: plural }, given[plural].length === 0
      ? emptyNote(say(`${kind}.none`))
      : columnTable(allColumns, given[plural], (each) => each.name),
    make("p", { class: "pages" },
      after && make("a", { href: `/${plural}` }, say("definition.first_page")),
      given.next && make("a", { id: "more", href: address(`/${plural}`, { after: given.next }) },
        say("definition.next_page"))))];
  /** @param {Definition} given */
  const drawOne = (given) => [make("h1", {}, given.name, " ", state(given)),
    given.definition.description && make("p", {}, given.definition.description),
    make("div", { class: "verbs", id: "verbs" },
      [...(mayPause ? [pauseOrResume(given)] : []), ...verbs, "delete"].map(
        (verb) => definitionButton(kind, verb, given, page, obstacle?.(verb, given)))),
    details(given),
    make("details", { id: "definition" }, make("summary", {}, say("workflow.definition")),
      make("pre", {}, jsonText(given.definition, 2)))];
  return {
    title: () => name || say(`nav.${plural}`),
    every: () => 3000,
    load: async () => {
      if (!name) return read(address(`/v1/${plural}`, { after, limit: PAGE_LINES }));
      const given = await read(address(`/v1/${plural}/${encodeURIComponent(name)}`, { key }));
      return { ...given, ...await related?.(given) };
    },
    /** @param {Definition} given */
    draw: (given) => (name ? drawOne(given) : drawList(given)),
  };
}
