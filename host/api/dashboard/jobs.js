// The list of jobs, with the reason why each waits or has failed, and verbs for many of them.

import { address, ofTenant, readChosen } from "./access.js";
import { make } from "./dom.js";
import { jobToolbar } from "./job_actions.js";
import { apiFilter, jobFilterIn, stateChips } from "./job_filter.js";
import { jobSearch } from "./job_search.js";
import { knows, say, word } from "./language.js";
import { stateMark } from "./marks.js";
import {
  allTenantsLink, dataTable, emptyNote, PAGE_ROWS, pageLinks, tenantColumn, Ticks,
} from "./tables.js";
import { clamped, errorLine, shortPath, summaryLine } from "./texts.js";
import { distance, moment, span } from "./times.js";

export function duration(job) {
  if (!job.settled_at) return "";
  return span(Math.max(new Date(job.settled_at) - new Date(job.created_at), 0));
}

/** "1 d ago" would not tell yesterday's jobs apart. */
function submitTime({ created_at: time }) {
  return Date.now() - Date.parse(time) < 3_600_000 ? distance(time) : moment(time);
}

export function jobNameLink(job) {
  return make("a", { href: ofTenant(job.tenant, `/jobs/${job.id}`) }, job.name || job.id,
    job.instance && [" ", make("b", {}, job.instance)]);
}

/** Its error, or else what it waits for. */
export function jobReason({ error, waits_for: sentence, waits_code: code, needs }) {
  if (error) {
    const place = error.place ?? error.step;
    return clamped(place &&
      make("span", { class: "quiet", title: error.step }, `${shortPath(place)} `),
    errorLine(error), error.truncated && "…");
  }
  return sentence && clamped(knows(`waits.${code}`)
    ? make("span", { title: sentence }, say(`waits.${code}`, { type: needs, sentence }))
    : sentence);
}

/** @param {{tenant: string, rerun: ?{job: string, state: ?string}}} job */
function rerunMark({ tenant, rerun }) {
  if (!rerun) return null;
  return make("div", { class: "rerun quiet" }, rerun.state === null ? say("list.rerun_removed")
    : make("a", { href: ofTenant(tenant, `/jobs/${rerun.job}`) },
      say("list.rerun", { state: word("state", rerun.state) })));
}

/**
 * Returns what tells a job from others of its name, without the tags that only repeat that name.
 * @param {{tenant: string, name: string, key: ?string, generated_key?: boolean, instance?: ?string,
 *   summary?: Record<string, unknown>, tags?: Object<string, string>}} job
 */
function particulars({ tenant, name, key, generated_key: isGenerated, instance, summary, tags }) {
  const values = summaryLine(summary);
  const links = Object.entries(tags ?? {}).map((pair) => pair.join("="))
    .filter((tag) => ![`workflow=${name}`, `queue=${name}`, `instance=${instance}`].includes(tag))
    .map((tag) =>
      [make("a", { class: "spare", href: ofTenant(tenant, "/jobs", { tag }) }, tag), " "]);
  const ownKey = key && !isGenerated &&
    [make("span", { class: "quiet" }, say("job.key")), ` ${key} `];
  return [values.length > 0 && clamped(values),
    (ownKey || links.length > 0) && clamped(ownKey || null, links)].filter(Boolean);
}

export function jobsTable(rows, filter, ticks) {
  return dataTable({ rows, ticks, idOf: (job) => job.id, columns: [
    ["state", "nowrap", (job) => [stateMark(job.state), job.attention &&
      make("span", { class: "flag", title: say("filter.attention") }, "!"), rerunMark(job)]],
    ["name", "name", (job) => [clamped(jobNameLink(job),
      job.body && make("small", { class: "quiet" }, ` ${say("list.body")}`)),
    job.name && make("div", { class: "id quiet nowrap spare" }, job.id)]],
    tenantColumn("/jobs", filter),
    rows.some((job) => particulars(job).length > 0) && ["arguments", "arguments", particulars],
    ["why", "wide", jobReason],
    ["took", "when", duration], ["submitted", "when", submitTime]] });
}

/** An error code alone does not find the jobs that are still retrying, so this links to them. */
function noJobsNote({ next }, filter) {
  const href = address("/jobs", { ...filter, state: [], attention: null, retrying: true });
  return emptyNote([say(next ? "list.nothing_yet" : "list.nothing"),
    filter.error && !filter.retrying && [" ", make("a", { href }, say("retrying.search"))],
    filter.prefix && [" ", make("a", { href: address("/search", { q: filter.prefix }) },
      say("list.search_all"))]]);
}

/** The counts of the chips. @param {import("./tables.js").Filter} filter */
function readCount(filter) {
  return readChosen("/v1/jobs:count",
    { ...apiFilter({ ...filter, attention: null }), state: [], quick: true });
}

export function jobs(page) {
  const { query } = page;
  const filter = jobFilterIn(query);
  const ticks = new Ticks(page, (job) => job.id);
  const load = async () => {
    const list = (more) => readChosen("/v1/jobs",
      { ...apiFilter(filter), limit: PAGE_ROWS, with_tags: true, with_summary: true, ...more });
    const mayBeKey = filter.prefix && !filter.key && !query.has("before");
    const [found, count, exact] = await Promise.all([list({ before: query.get("before") }),
      readCount(filter), mayBeKey ? list({ key: filter.prefix, prefix: null }) : { jobs: [] }]);
    const rows = new Map([...exact.jobs, ...found.jobs].map((job) => [job.id, job]));
    return { ...found, jobs: [...rows.values()], count,
      isWhole: found.next === null && !query.has("before") };
  };
  // The field stays on the page, so that a filter which the daemon refuses can be corrected.
  const keepRefusal = (fault) => {
    if (fault.status !== 400) throw fault;
    return { refusal: fault.message };
  };
  // A short page with a `next`: the daemon has examined as many jobs as it does at once.
  const further = ({ jobs: rows, next }) =>
    ({ cursor: "before", next, text: say(rows.length < PAGE_ROWS ? "list.look_on" : "list.next") });
  const results = (given) => [stateChips(filter, given.count),
    given.jobs.length === 0 ? noJobsNote(given, filter)
      : [jobToolbar(given, filter, ticks), jobsTable(given.jobs, filter, ticks)],
    pageLinks("/jobs", filter, query, further(given)),
    query.has("tag") && allTenantsLink("/jobs", filter)];
  return {
    title: () => say("nav.jobs"),
    every: (given) => (query.get("before") || ticks.rows.length > 0 || given?.refusal ? 0 : 3000),
    load: () => ticks.hold(load).catch(keepRefusal),
    draw: (given) => make("section", { id: "jobs" }, make("h1", {}, say("nav.jobs")),
      jobSearch(filter, page.go),
      given.refusal ? make("p", { class: "error", role: "alert" }, given.refusal) : results(given)),
  };
}
