// The filter of the list of jobs. It is the list's address, so a link to it can be shared.

import { address } from "./access.js";
import { make } from "./dom.js";
import { number, say } from "./language.js";
import { ACTIVE_STATES, stateMark } from "./marks.js";
import { filterIn } from "./tables.js";

/**
 * @typedef {import("./tables.js").Filter} Filter
 * @typedef {{total: number, attention: number, states: Object<string, number>,
 *   complete: boolean}} Count
 */

export const TEXT_FILTERS = ["prefix", "name", "key", "workflow", "error", "step", "notice"];
export const TIME_FILTERS = ["since", "until", "unsettled_at"];
const ALWAYS_SHOWN = ["active", "succeeded", "failed"];
const COUNTED = ["prepared", "active", "paused", "parked", "compensating", "succeeded", "failed",
  "compensated", "cancelled", "discarded"];

/** @param {URLSearchParams} query @returns {Filter} */
export function jobFilterIn(query) {
  const fields = [...TEXT_FILTERS, ...TIME_FILTERS].map((name) => ({ name }));
  return { ...filterIn(query, fields), state: query.getAll("state"),
    tag: [...new Set(query.getAll("tag").filter(Boolean))], attention: query.get("attention"),
    child: query.get("child"), body: query.get("body"), retrying: query.get("retrying"),
    successful_undo: query.get("successful_undo"), has_rerun: query.get("has_rerun") };
}

/**
 * The filter as the API takes it. Bodies are left out unless the address asks for them (B3).
 * @param {Filter} filter @returns {Filter}
 */
export function apiFilter(filter) {
  const body = filter.body || "false";
  return { ...filter, body: body === "any" ? null : body };
}

/** A lower bound has a plus sign. @param {number} n @param {{complete: boolean}} answer */
export function countText(n, { complete }) {
  if (n === 0 && !complete) return "…";
  return `${number(n)}${complete ? "" : "+"}`;
}

/** @param {string} counted */
function statesOf(counted) {
  return counted === "active" ? ACTIVE_STATES : [counted];
}

/** Returns the states that the matches may have. @param {Filter} filter @param {Count} count */
export function statesAmong({ state }, count) {
  return COUNTED.filter((each) => count.states[each] > 0 || !count.complete).flatMap(statesOf)
    .filter((each) => state.length === 0 || state.includes(each));
}

/** Null if the counts do not tell. @param {Filter} filter @param {Count} count */
export function matchesOf({ state, attention }, count) {
  if (state.length === 0 && attention !== "false") return attention ? count.attention : count.total;
  const chosen = COUNTED.filter((each) => statesOf(each).every((one) => state.includes(one)));
  if (attention || chosen.flatMap(statesOf).length !== new Set(state).size) return null;
  return chosen.reduce((sum, each) => sum + count.states[each], 0);
}

/**
 * Each chip replaces the chosen states, so that its count is the length of its list.
 * @param {?Filter} filter Null outside the list. @param {Count} count
 */
export function stateChips(filter, count) {
  const chosen = filter?.state ?? [];
  /** @type {(id: string, label: any, own: Filter, isChosen: boolean, n?: number) => Element} */
  const chip = (id, label, own, isChosen, n) => make("a", { class: "chip", "data-id": id,
    "aria-current": isChosen && "true",
    href: address("/jobs", { ...filter, state: [], attention: null, ...own }) },
  label, n !== undefined && make("b", {}, countText(n, count)));
  const isActive = ACTIVE_STATES.some((state) => chosen.includes(state));
  /** @param {string} counted */
  const stateChip = (counted) => {
    const isChosen = statesOf(counted).every((state) => chosen.includes(state));
    const n = count.states[counted];
    return [(n > 0 || isChosen || !count.complete || ALWAYS_SHOWN.includes(counted)) &&
      chip(counted, stateMark(counted), { state: statesOf(counted) }, isChosen, n),
    counted === "active" && isActive && ACTIVE_STATES.map((state) =>
      chip(state, stateMark(state), { state }, !isChosen && chosen.includes(state)))];
  };
  return make("div", { class: "chips", id: "states" },
    chip("all", say("filter.all"), {}, filter?.state.length === 0 && !filter.attention,
      count.total),
    (filter !== null || count.attention > 0) && chip("attention", say("filter.attention"),
      { attention: true }, filter?.attention === "true", count.attention), COUNTED.map(stateChip));
}
