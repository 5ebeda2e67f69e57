// The search field of the job list. A typed term becomes a filter, and each filter is a chip.

import { address } from "./access.js";
import { make } from "./dom.js";
import { TEXT_FILTERS, TIME_FILTERS } from "./job_filter.js";
import { errorFilters, hasJobs, namesJob } from "./job_lookup.js";
import { say } from "./language.js";
import { dropDown, submitted } from "./tables.js";
import { clock, day, instantOf } from "./times.js";

/**
 * @typedef {import("./tables.js").Filter} Filter
 * @typedef {{id: string, label?: string, value: string, without: Filter}} Chip
 */

/** Each of these words starts a term if a colon follows it. */
const TERM_NAMES = [...TEXT_FILTERS, ...TIME_FILTERS, "state", "tag", "connection"].join("|");
const TERM = new RegExp(`^(${TERM_NAMES}):\\s*(.*)$`);
const TAG = /^[\w.-]+=./;
/** A value may contain blanks, so a term ends only where the next one starts. */
const TERM_END = new RegExp(`\\s+(?=(?:${TERM_NAMES}):|[\\w.-]+=.)`);

const OFFERED_TERMS = ["workflow", "error", "connection", "step", "name", "key", "notice",
  ...TIME_FILTERS];
const SWITCHES = ["retrying", "has_rerun", "successful_undo", "child", "body"];
const OFFERED_SWITCHES = [["retrying", "true"], ["has_rerun", "false"],
  ["successful_undo", "false"], ["child", "false"], ["body", "any"], ["body", "true"]];
/** @type {Record<string, string>} */
const TAG_WORDS = { failed_connection: "filter.connection", failed_step: "filter.failed_step" };

/**
 * A date or time without a zone is in the browser's zone. The daemon checks any other text.
 * @param {string} text
 */
function timeBound(text) {
  const [, date, time = "00:00"] = /^(\d{4}-\d\d-\d\d)(?:[ T](\d\d:[\d:]+))?$/.exec(text) ?? [];
  // `Date` would turn 30 February into a day of March.
  const exists = date && day(new Date(`${date}T12:00`)) === date;
  return (exists && instantOf(`${date}T${time}`)) || text;
}

/** @param {Filter} filter @param {string} term @returns {Filter} */
function withTerm(filter, term) {
  const [, name, value] = TERM.exec(term) ?? ["", TAG.test(term) ? "tag" : "prefix", term];
  if (!value) return filter;
  if (name === "connection") return withTerm(filter, `failed_connection=${value}`);
  if (name === "tag" || name === "state") {
    return { ...filter, [name]: [...new Set([...filter[name], value])] };
  }
  return { ...filter, [name]: TIME_FILTERS.includes(name) ? timeBound(value) : value };
}

/**
 * A key may look like a tag, and an error may be named by its class or stand alone.
 * @param {Filter} filter @param {string} term @returns {Promise<Filter>}
 */
async function withFoundTerm(filter, term) {
  const [, name, value] = TERM.exec(term) ?? ["", "", term];
  if (!value) return filter;
  if (!name && TAG.test(term)) {
    return await hasJobs({ key: term }) ? { ...filter, key: term } : withTerm(filter, term);
  }
  const mayBeError = name === "error" || (!name && !await hasJobs({ prefix: term }));
  const found = mayBeError ? await errorFilters(value, name === "error") : [];
  const error = found.find(({ retrying }) => retrying || !filter.retrying);
  return error ? { ...filter, ...error } : withTerm(filter, term);
}

/** Returns the start of a day in the browser's zone. @param {number} daysAgo */
function midnight(daysAgo) {
  const now = new Date();
  return instantOf(new Date(now.getFullYear(), now.getMonth(), now.getDate() - daysAgo));
}

/** @param {Filter} filter */
function ranges(filter) {
  return [["any", null, null], ["1h", "1h", null], ["24h", "24h", null],
    ["today", midnight(0), null], ["yesterday", midnight(1), midnight(0)], ["7d", "7d", null]]
    .map(([id, since, until]) =>
      ({ id, since, until, isChosen: since === filter.since && until === filter.until }));
}

/** A duration such as 2d stays as it is. @param {string} bound */
function timeText(bound) {
  if (!/^\d{4}-.*T/.test(bound) || !instantOf(bound)) return bound;
  const date = new Date(bound);
  return `${day(date)} ${clock(date).replace(/:00$/, "")}`;
}

/** @param {Filter} filter @returns {Chip[]} */
function timeChips(filter) {
  const range = ranges(filter).find(({ id, isChosen }) => isChosen && id !== "any");
  const chips = (range ? ["unsettled_at"] : TIME_FILTERS).filter((name) => filter[name])
    .map((name) => ({ id: name, label: say(`filter.time_${name}`), value: timeText(filter[name]),
      without: { [name]: null } }));
  return range ? [{ id: "range", label: say("column.submitted"), value: say(`range.${range.id}`),
    without: { since: null, until: null } }, ...chips] : chips;
}

/** @param {Filter} filter @param {string} tag @returns {Chip} */
function tagChip(filter, tag) {
  const [name] = tag.split("=");
  const without = { tag: filter.tag.filter((/** @type {string} */ each) => each !== tag) };
  return Object.hasOwn(TAG_WORDS, name)
    ? { id: tag, label: say(TAG_WORDS[name]), value: tag.slice(name.length + 1), without }
    : { id: tag, value: tag, without };
}

/** An address may have a value that the menu does not offer. @param {string[]} setting */
function switchText([name, value]) {
  const isOffered = OFFERED_SWITCHES.some((each) => each[0] === name && each[1] === value);
  return isOffered ? say(`switch.${name}_${value}`) : `${name}: ${value}`;
}

/** The tabs below the field show the states. @param {Filter} filter @returns {Chip[]} */
function activeChips(filter) {
  const switches = [...SWITCHES, ...(filter.attention === "true" ? [] : ["attention"])];
  return [
    ...TEXT_FILTERS.filter((name) => filter[name]).map((name) =>
      ({ id: name, label: say(`filter.${name}`), value: filter[name], without: { [name]: null } })),
    ...filter.tag.map((/** @type {string} */ tag) => tagChip(filter, tag)), ...timeChips(filter),
    ...switches.filter((name) => filter[name]).map((name) =>
      ({ id: name, value: switchText([name, filter[name]]), without: { [name]: null } }))];
}

/** @param {Filter} filter @param {Chip} chip */
function chipLink(filter, { id, label, value, without }) {
  return make("a", { class: "chip", "data-id": id, title: say("filter.remove"),
    href: address("/jobs", { ...filter, ...without }) },
  make("span", {}, label && [make("span", { class: "quiet" }, label), " "], value),
  make("span", { class: "quiet", "aria-hidden": "true" }, "×"));
}

/** Starts a term in the field. A time gets an example to edit. @param {string} name */
function startTerm(name) {
  const field = /** @type {HTMLInputElement} */ (document.getElementById("job-search"));
  const example = TIME_FILTERS.includes(name) ? timeText(midnight(0)) : "";
  field.value = `${field.value.trim()} ${name}:${example}`.trimStart();
  field.focus();
}

/** @param {Filter} filter */
function filterMenu(filter) {
  /** @type {(id: string, title: string, items: Element[]) => Element} */
  const group = (id, title, items) =>
    make("div", { id, role: "group", "aria-label": title }, make("h2", {}, title), items);
  /** @type {(own: Filter, isChosen: boolean, text: string) => Element} */
  const link = (own, isChosen, text) => make("a",
    { href: address("/jobs", { ...filter, ...own }), "aria-current": isChosen && "true" }, text);
  return dropDown(say("filter.menu"), [
    group("terms", say("filter.terms"), OFFERED_TERMS.map((name) =>
      make("button", { type: "button", "data-id": name, onclick: () => startTerm(name) },
        say(TIME_FILTERS.includes(name) ? `filter.time_${name}` : `filter.${name}`),
        make("code", { class: "quiet" }, `${name}:`)))),
    group("range", say("column.submitted"), ranges(filter).map(({ id, since, until, isChosen }) =>
      link({ since, until }, isChosen, say(`range.${id}`)))),
    group("switches", say("filter.switches"), OFFERED_SWITCHES.map(([name, value]) => {
      const isChosen = filter[name] === value;
      return link({ [name]: isChosen ? null : value }, isChosen, switchText([name, value]));
    }))]);
}

/** @param {Filter} filter @param {(path: string) => void} go */
export function jobSearch(filter, go) {
  /** @param {Event} event */
  const onsubmit = async (event) => {
    const { terms } = submitted(event);
    const wanted = await terms.split(TERM_END).reduce(
      async (/** @type {Filter} */ before, /** @type {string} */ term) =>
        withFoundTerm(await before, term), filter);
    go(await namesJob(terms) ? `/jobs/${terms.toLowerCase()}` : address("/jobs", wanted));
  };
  const chips = activeChips(filter);
  return make("form", { class: "job-search", role: "search", onsubmit },
    make("div", { class: "field" }, chips.map((chip) => chipLink(filter, chip)),
      make("input", { id: "job-search", name: "terms", autocomplete: "off", autocapitalize: "none",
        spellcheck: "false", enterkeyhint: "search", "aria-label": say("filter.hint"),
        placeholder: say(chips.length > 0 ? "filter.add" : "filter.hint") }),
      Object.values(filter).some((each) => each?.length) &&
        make("a", { class: "reset", href: "/jobs" }, say("filter.none"))),
    filterMenu(filter));
}
