// Shows the jobs of a bulk action by their cause, before it is confirmed (R15).

import { address } from "./access.js";
import { make } from "./dom.js";
import { number, say } from "./language.js";
import { ACTIVE_STATES, stateMark } from "./marks.js";
import { dataTable } from "./tables.js";
import { codeOf, codeText } from "./texts.js";

/**
 * @typedef {{state: string, error: ?string, step_type: ?string, jobs: number}} Cause
 * @typedef {{state: string, error: ?{code: ?string, class?: string, step_type: ?string}}} Job
 */

/** @param {Omit<Cause, "jobs">} cause */
function causeId({ state, error, step_type: type }) {
  return `${state} ${error} ${type}`;
}

/** Groups the selected rows as the daemon groups the matches of a filter. @param {Job[]} jobs */
export function causesOf(jobs) {
  /** @type {Map<string, Cause>} */
  const causes = new Map();
  for (const { state, error } of jobs) {
    const cause = { state, error: error && codeOf(error), step_type: error?.step_type ?? null };
    const id = causeId(cause);
    causes.set(id, { ...cause, jobs: (causes.get(id)?.jobs ?? 0) + 1 });
  }
  return [...causes.values()].sort((one, other) => other.jobs - one.jobs);
}

/**
 * With a filter, each error links to the list of only those jobs.
 * @param {Cause[]} rows @param {number} matched @param {object} [filter]
 */
export function causesTable(rows, matched, filter) {
  /** @param {Cause} cause */
  const errorCell = ({ state, error }) => {
    if (!error) return null;
    const code = make("code", {}, codeText(error));
    const own = ACTIVE_STATES.includes(state) ? { retrying: true } : { state };
    const href = address("/jobs", { ...filter, ...own, error });
    return filter ? make("a", { href }, code) : code;
  };
  const n = rows.reduce((sum, { jobs }) => sum + jobs, 0);
  return rows.length > 0 && make("div", { id: "causes" },
    dataTable({ rows, idOf: causeId, columns: [["jobs", "nowrap count", ({ jobs }) => number(jobs)],
      ["state", "nowrap", ({ state }) => stateMark(state)], ["error", "name", errorCell],
      ["step_type", "name", ({ step_type: type }) => type]] }),
    n < matched && make("p", { class: "quiet" }, say("many.newest", { n })));
}
