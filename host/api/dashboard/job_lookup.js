// Finds out what a typed text names among the jobs: an id, a key or an error.

import { read, readChosen } from "./access.js";
import { errorCodesOf, isJobId } from "./texts.js";

/** A key or a correlation id may look like a job's id. @param {string} text */
export async function namesJob(text) {
  return isJobId(text) && read(`/v1/jobs/${text.toLowerCase()}/why`)
    .then(() => true, (fault) => fault.code === "no_such_job" && Boolean(fault.tenant));
}

/**
 * @param {object} filter
 * @param {boolean} orMayHave A search that has stopped before the oldest job counts too.
 */
export async function hasJobs(filter, orMayHave = false) {
  const { jobs, next } = await readChosen("/v1/jobs", { ...filter, body: false, limit: 1 });
  return jobs.length > 0 || (orMayHave && Boolean(next));
}

/**
 * Returns the filters that find jobs with this error code or exception class, the failed ones
 * before the retrying ones.
 * @param {string} text @param {boolean} orMayHave
 * @returns {Promise<{error: string, retrying: ?string}[]>}
 */
export async function errorFilters(text, orMayHave) {
  const filters = [null, "true"].flatMap((retrying) =>
    errorCodesOf(text).map((error) => ({ error, retrying })));
  const found = await Promise.all(filters.map((filter) => hasJobs(filter, orMayHave)));
  return filters.filter((_, at) => found[at]);
}
