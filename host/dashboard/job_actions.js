// The bulk actions of the job list: those that fit the listed jobs, and the main one among them.

import { showsAllTenants } from "./access.js";
import { make } from "./dom.js";
import { apiFilter, countText, matchesOf, statesAmong } from "./job_filter.js";
import { say } from "./language.js";
import { OPEN_STATES } from "./marks.js";
import { dropDown } from "./tables.js";
import { askAboutMany, verbButton } from "./verb_dialog.js";
import { isSettled, statesFor } from "./verbs.js";

/**
 * @typedef {import("./tables.js").Filter} Filter
 * @typedef {{state: string, error?: unknown, attention?: boolean, rerun?: unknown}} Job
 * @typedef {{jobs: Job[], isWhole: boolean, count: import("./job_filter.js").Count}} List
 */

/** @param {Job} job */
function isStuck(job) {
  return !isSettled(job) && Boolean(job.state === "parked" || job.attention || job.error);
}

/**
 * Whether an action can apply to a job, in the order of the menu.
 * @type {Record<string, (job: Job) => boolean>}
 */
const FITS = {
  retry: (job) => isStuck(job) || job.state === "waiting",
  rerun_failed: (job) => statesFor("rerun_failed").includes(job.state) && !job.rerun,
  resume: (job) => job.state === "paused",
  pause: (job) => !isSettled(job) && job.state !== "paused",
  rerun: isSettled,
  cancel: (job) => !isSettled(job) && job.state !== "compensating",
  undo: (job) => job.state === "succeeded",
  delete: isSettled,
};

/**
 * Returns the repair that most of the jobs need, if any does. An action that repeats or removes
 * work is never the main one. A retry is the main action only if it would cut no healthy job's wait
 * short.
 * @param {Job[]} jobs @param {Job[]} unseen
 */
function mainVerb(jobs, unseen) {
  const mayRetry = [...jobs, ...unseen].filter(FITS.retry).every(isStuck);
  const needs = Object.entries({
    resume: jobs.filter(FITS.resume).length,
    retry: mayRetry ? jobs.filter(isStuck).length : 0,
    rerun_failed: jobs.filter((job) => FITS.rerun_failed(job) && job.error).length });
  const [[verb, n]] = needs.sort((one, other) => other[1] - one[1]);
  return n > 0 ? verb : null;
}

/**
 * An action also covers the matches on other pages, of which only the states are known.
 * @param {List} list @param {Filter} filter @returns {Job[]}
 */
function unseenJobs({ isWhole, count }, filter) {
  if (isWhole) return [];
  return statesAmong(filter, count)
    .filter((state) => !filter.retrying || OPEN_STATES.includes(state))
    .map((state) => ({ state, attention: filter.attention === "true", error: filter.retrying }));
}

/** @param {List} list @param {Filter} filter @param {import("./tables.js").Ticks} ticks */
function actionButtons(list, filter, ticks) {
  const [jobs, unseen] =
    ticks.rows.length > 0 ? [ticks.rows, []] : [list.jobs, unseenJobs(list, filter)];
  const main = mainVerb(jobs, unseen);
  /** @param {string} verb */
  const button = (verb) => {
    const own = verb === "resume" ? { ...filter, state: ["paused"] } : filter;
    const made = verbButton("verb", verb, null,
      () => askAboutMany("jobs", verb, apiFilter(own), ticks));
    if (verb === main) made.classList.toggle("confirm", !made.disabled);
    else made.append(make("small", { class: "quiet" }, say(`hint.${verb}`)));
    return made;
  };
  const others = Object.keys(FITS)
    .filter((verb) => verb !== main && [...jobs, ...unseen].some(FITS[verb]));
  return [main && button(main),
    others.length > 0 && dropDown(say(main ? "many.more" : "many.actions"), others.map(button))];
}

/** @param {List} list @param {Filter} filter @param {import("./tables.js").Ticks} ticks */
export function jobToolbar(list, filter, ticks) {
  const n = matchesOf(filter, list.count) ?? (list.isWhole ? list.jobs.length : null);
  const scope = n === null ? say("many.title")
    : say("many.jobs", { n, count: countText(n, list.count) });
  const mayAct = ticks.rows.length > 0 || !showsAllTenants();
  return ticks.toolbar(list.jobs, scope, mayAct && actionButtons(list, filter, ticks));
}
