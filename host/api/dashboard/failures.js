// Jobs grouped by error code and step type. Each count links to the list of exactly those jobs.

import { address, readChosen, showsAllTenants } from "./access.js";
import { make } from "./dom.js";
import { countText } from "./job_filter.js";
import { jobNameLink, jobReason } from "./jobs.js";
import { number, say } from "./language.js";
import { dataTable, emptyNote } from "./tables.js";
import { clamped, codeOf, codeText, stepTypeLink } from "./texts.js";

/**
 * @typedef {{error: ?string, step_type: string, jobs: number, at_least?: boolean,
 *   connections?: Record<string, number>, workflows?: Record<string, number>}} Group
 * @typedef {{failures: Group[], more: boolean, complete: boolean, filter?: object}} Failures
 * @typedef {{since: string, until: string}} Period
 * @typedef {{id: string, tenant: string, waits_for: ?string,
 *   error: ?{code: ?string, step_type: ?string}}} JobLine
 */

const FAILED_STATES = ["failed", "compensated", "parked"];
const UNGROUPED_MAX = 5;
const SHARES_MAX = 3;

/** @param {Period} period */
function failedIn({ since, until }) {
  return { state: FAILED_STATES, since, until, successful_undo: false, has_rerun: false };
}

/** The answer gets the `filter` that lists its jobs. @param {Period} period */
export async function readFailures(period, limit = 20) {
  const filter = failedIn(period);
  return { filter, ...await readChosen("/v1/jobs:failures",
    { ...filter, body: false, by_class: true, quick: true, limit }) };
}

/** @param {Group} group @param {Record<string, any>} filter @param {any} content */
function groupLink({ error, step_type: type }, filter, content) {
  const tag = [`failed_step=${type}`, ...filter.tag ?? []];
  const href = address("/jobs", { ...filter, error, tag });
  return make("a", { href }, content);
}

/**
 * Links to the group's jobs of each workflow or connection, most frequent first.
 * @param {Group} group @param {"workflows" | "connections"} kind @param {object} filter
 */
function shareLinks(group, kind, filter) {
  const shares = Object.entries(group[kind] ?? {}).sort((one, other) => other[1] - one[1]);
  const links = shares.slice(0, SHARES_MAX).map(([name, jobs], place) => [place > 0 && ", ",
    groupLink(group, { ...filter,
      ...(kind === "workflows" ? { workflow: name } : { tag: [`failed_connection=${name}`] }) },
    jobs === group.jobs ? name : `${name} (${number(jobs)})`)]);
  return shares.length > 0 && [links, shares.length > SHARES_MAX && ", …"];
}

/** @param {?string} type */
function typeCell(type) {
  return type && (showsAllTenants() ? make("code", {}, type) : stepTypeLink(type));
}

/**
 * Returns the columns that say where a cause occurs: the workflow, and the step with its partner.
 * @param {{group?: Group, job?: any}[]} rows @param {object} filter
 * @returns {(import("./tables.js").Column | false)[]}
 */
function placeColumns(rows, filter) {
  return [rows.some(({ group }) => group?.workflows) &&
    ["workflow", "name", ({ group }) => group && shareLinks(group, "workflows", filter)],
  ["step_type", "name", ({ group, job }) => [
    typeCell(group?.step_type ?? job.error?.step_type ?? job.needs),
    group?.connections && [" → ", shareLinks(group, "connections", filter)]]]];
}

/** @param {Group} group @param {Failures} answer */
function jobCount({ jobs, at_least: isLowerBound }, { complete }) {
  const count = countText(jobs, { complete: complete && !isLowerBound });
  return say("jobs.count", { n: jobs, count });
}

/** @param {Failures} answer @param {object} filter */
export function groupsTable(answer, filter) {
  const rows = answer.failures.map((group) => ({ group }));
  return [dataTable({ rows, idOf: ({ group }) => `${group.error} ${group.step_type}`, columns: [
    ["error", "name", ({ group }) => clamped(groupLink(group, filter,
      make("code", {}, group.error ? codeText(group.error) : say("failures.no_code"))))],
    ...placeColumns(rows, filter),
    ["jobs", "when count", ({ group }) => groupLink(group, filter, jobCount(group, answer))],
    ["", "share spare", ({ group }) => make("meter",
      { value: group.jobs, max: rows[0].group.jobs, "aria-hidden": "true" })]] }),
  answer.more && make("p", { class: "quiet" }, say("failures.more", { n: rows.length }))];
}

/** @param {Failures} answer */
export function failuresSection(answer) {
  return make("section", { id: "failures" },
    make("h2", {}, say("failures.title"), make("small", {}, say("failures.about"))),
    answer.failures.length > 0 ? groupsTable(answer, answer.filter ?? {})
      : emptyNote(say(answer.complete ? "failures.none" : "history.counting")));
}

/** @param {Failures} answer The jobs that are retrying, by their last error. */
export function retryingSection(answer) {
  return answer.failures.length > 0 && make("section", { id: "retrying" },
    make("h2", {}, say("retrying.title"), make("small", {}, say("retrying.about"))),
    groupsTable(answer, { retrying: true }));
}

/**
 * One row for each cause, with its newest job.
 * @param {Failures} answer @param {JobLine[]} jobs The newest that need attention.
 */
export function attentionTable(answer, jobs) {
  /** @param {JobLine} job */
  const causeOf = ({ error, waits_for: reason }) =>
    (error ? `${codeOf(error)} ${error.step_type}` : String(reason));
  const newest = new Map([...jobs].reverse().map((job) => [causeOf(job), job]));
  const grouped = answer.failures.map((group) => {
    const cause = `${group.error} ${group.step_type}`;
    const job = newest.get(cause);
    newest.delete(cause);
    return { cause, group, job };
  });
  const others = [...newest].slice(0, UNGROUPED_MAX).map(([cause, job]) => ({ cause, job }));
  const rows = [...grouped, ...others];
  return dataTable({ rows, idOf: (row) => row.cause, columns: [
    ["jobs", "nowrap count", ({ group }) =>
      group && groupLink(group, { attention: true }, jobCount(group, answer))],
    ...placeColumns(rows, { attention: true }),
    ["why", "wide", ({ group, job }) =>
      (job ? jobReason(job) : make("code", { class: "code" }, codeText(group.error ?? "")))],
    ["newest", "name", ({ job }) => job && clamped(jobNameLink(job),
      showsAllTenants() && make("span", { class: "quiet" }, ` ${job.tenant}`))]] });
}
