// Dead letters, and apart from them the messages that wait for their saga instance.

import { address, readChosen, showsAllTenants } from "./access.js";
import { make } from "./dom.js";
import { countText } from "./job_filter.js";
import { say, word } from "./language.js";
import { correlationLink, jobLinkOf, messageLink } from "./messages.js";
import {
  dataTable, emptyNote, filterForm, filterIn, PAGE_ROWS, pageLinks, tenantColumn, Ticks,
} from "./tables.js";
import { clamped, errorLine } from "./texts.js";
import { distance } from "./times.js";
import { askAboutMany, verbButton } from "./verb_dialog.js";

/**
 * @typedef {import("./tables.js").Filter} Filter
 * @typedef {{number: number, tenant: string}} Letter
 * @typedef {{letters: Letter[], next: ?number, total: number, complete: boolean}} LetterPage
 */

const PATH = "/dead-letters";
const FIELDS = [{ name: "type" }, { name: "subscriber" }, { name: "correlation" },
  { name: "error" }, { name: "since", example: "2h" }, { name: "until", example: "2030-12-31" }];

/** @param {Letter} letter */
function idOf(letter) {
  return `${letter.tenant} ${letter.number}`;
}

/** @param {Letter[]} rows @param {Filter} filter @param {Ticks} [ticks] */
export function lettersTable(rows, filter, ticks) {
  return dataTable({ rows, idOf, ticks, columns: [
    ["message", "name", (letter) => clamped(messageLink(letter, letter.message))],
    tenantColumn(PATH, filter), ["subscriber", "name", (letter) => clamped(letter.subscriber)],
    ["correlation", "key", (letter) => clamped(correlationLink(letter))],
    ["reason", "wide", ({ error, reason }) => clamped(errorLine(error) ?? word("letter", reason))],
    ["", "nowrap", (letter) => jobLinkOf(letter, letter.job)],
    ["died", "when", (letter) => letter.died_at && distance(letter.died_at)]] });
}

/** @param {LetterPage} shown @param {Filter} filter @param {Ticks} ticks */
function toolbar(shown, filter, ticks) {
  const hasTicks = ticks.rows.length > 0;
  const obstacle = !hasTicks && showsAllTenants() ? "many.one_tenant" : null;
  /** @type {(verb: string) => Element} */
  const button = (verb) => verbButton("letter_verb", verb, obstacle,
    () => askAboutMany("letters", verb, filter, ticks));
  return ticks.toolbar(shown.letters,
    say("many.letters", { n: shown.total, count: countText(shown.total, shown) }),
    [button("replay"), button("discard")]);
}

/** @param {import("./tables.js").Page} page */
export function deadLetters(page) {
  const { query } = page;
  const isEarly = query.get("early") === "true";
  const kept = { early: isEarly ? "true" : null };
  const filter = { ...filterIn(query, FIELDS), ...kept };
  const ticks = new Ticks(page, idOf);
  /** @param {boolean} early */
  const ask = (early) => readChosen("/v1/dead-letters", { ...filter, early,
    ...(early === isEarly ? { before: query.get("before"), limit: PAGE_ROWS } : { limit: 1 }) });
  /** @type {(early: boolean, given: LetterPage) => Element} */
  const tab = (early, given) => make("a", { class: "chip", "data-id": early ? "early" : "dead",
    href: address(PATH, { ...filter, early: early || null }),
    "aria-current": early === isEarly && "true" },
  say(early ? "letters.early" : "nav.dead_letters"), make("b", {}, countText(given.total, given)));
  return {
    title: () => say("nav.dead_letters"),
    filterForm: () => filterForm(PATH, FIELDS, page, kept),
    every: () => (query.has("before") || ticks.rows.length > 0 ? 0 : 5000),
    load: () => ticks.hold(() => Promise.all([ask(false), ask(true)])),
    /** @param {LetterPage[]} given */
    draw: ([dead, early]) => {
      const shown = isEarly ? early : dead;
      return make("section", { id: "dead" }, make("h1", {}, say("nav.dead_letters")),
        filterForm(PATH, FIELDS, page, kept),
        make("div", { class: "chips" }, tab(false, dead), tab(true, early)),
        isEarly && make("p", { class: "quiet" }, say("letters.early_about")),
        shown.letters.length === 0 ? emptyNote(say("letters.none"))
          : [toolbar(shown, filter, ticks), lettersTable(shown.letters, filter, ticks)],
        pageLinks(PATH, filter, query, { cursor: "before", next: shown.next }));
    },
  };
}
