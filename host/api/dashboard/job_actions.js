// The bulk actions of the job list: those that fit the listed jobs, and the main one among them.

import { showsAllTenants } from "./access.js";
import { make } from "./dom.js";
import { apiFilter, countText, matchesOf, statesAmong } from "./job_filter.js";
import { say } from "./language.js";
import { ACTIVE_STATES, OPEN_STATES } from "./marks.js";
import { dropDown } from "./tables.js";
import { askAboutMany, verbButton } from "./verb_dialog.js";
import { isSettled, statesFor } from "./verbs.js";

/**
 * @typedef {import("./tables.js").Filter} Filter
 * @typedef {{state: string, error?: any, attention?: boolean, rerun?: unknown,
 *   body?: boolean}} Job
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
  rerun_failed: (job) => statesFor("rerun_failed").includes(job.state) && !job.rerun && !job.body,
  resume: (job) => job.state === "paused",
  pause: (job) => !isSettled(job) && job.state !== "paused",
  rerun: (job) => isSettled(job) && !job.body,
  cancel: (job) => !isSettled(job) && job.state !== "compensating",
  undo: (job) => job.state === "succeeded" && !job.body,
  delete: (job) => isSettled(job) && !job.body,
};

/** @param {Job} job */
function isRetrying(job) {
  return ACTIVE_STATES.includes(job.state) && Boolean(job.error);
}

/** @param {Job} job */
function hasFailed(job) {
  return FITS.rerun_failed(job) && Boolean(job.error);
}

/**
 * Returns the repair that fits more than half of the troubled jobs, if there is one (R15). It cuts
 * no healthy job's wait short. A resume calls failed steps again, so it is the main action only for
 * jobs that were chosen by hand, by their state or by their cause.
 * @param {Job[]} jobs @param {Job[]} unseen @param {?Filter} filter It is null for selected rows.
 */
function mainVerb(jobs, unseen, filter) {
  const troubled = jobs.filter((job) => isStuck(job) || FITS.resume(job) || hasFailed(job));
  const fitsMost = (/** @type {(job: Job) => boolean} */ fits) =>
    troubled.filter(fits).length * 2 > troubled.length;
  if (fitsMost(FITS.resume)) return "resume";
  // A step whose output was too large has had its effect, which a retry would repeat.
  const needsRetry = (/** @type {Job} */ job) =>
    isStuck(job) && job.error?.code !== "output_too_large";
  if (fitsMost(isStuck) && [...jobs, ...unseen].filter(FITS.retry).every(needsRetry)) {
    return "retry";
  }
  if (fitsMost(isRetrying) && filter) return "retry_failing";
  const areChosen = !filter || filter.error || filter.state.length > 0;
  return areChosen && fitsMost(hasFailed) ? "rerun_failed" : null;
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
  const main = mainVerb(jobs, unseen, ticks.rows.length > 0 ? null : filter);
  /** @param {string} verb */
  const button = (verb) => {
    const own = { resume: { state: ["paused"] }, retry_failing: { retrying: "true" } }[verb];
    const made = verbButton("verb", verb, null, () => askAboutMany("jobs",
      verb === "retry_failing" ? "retry" : verb, apiFilter({ ...filter, ...own }), ticks));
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
