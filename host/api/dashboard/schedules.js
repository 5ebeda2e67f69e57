// Schedules: when they fire, what became of the last firing, and the next ones.

import { address, read } from "./access.js";
import { definitionFacts, definitionsView, taggedJobsLink } from "./definitions.js";
import { make } from "./dom.js";
import { duration, jobReason } from "./jobs.js";
import { number, say } from "./language.js";
import { OPEN_STATES, stateMark } from "./marks.js";
import { distance, moment } from "./times.js";

/**
 * @typedef {import("./definitions.js").Definition & {next_at: ?string, last_at: ?string,
 *   last_job: ?string, missed: number, skipped: number, error: ?string,
 *   consecutive_failures: number, last_failed_job: ?string, blocked_by: ?string,
 *   next: string[], next_starts?: string[]}} Schedule
 * @typedef {{id: string, state: string, created_at: string, waits_for: ?string,
 *   waits_code: ?string, needs: ?string, error: any}} JobLine
 * @typedef {{newest: JobLine[], unsettled: JobLine[]}} ScheduleJobs
 */

/** @param {Schedule} schedule */
function firingState({ paused, attention, next_at: next, blocked_by: blocked }) {
  if (paused || attention) {
    return [paused && stateMark("paused"), " ",
      attention && stateMark("failed", say(blocked ? "schedule.blocked" : "schedule.failing"))];
  }
  return next ? stateMark("running", say("definition.active"))
    : stateMark("cancelled", say("schedule.ended"));
}

/** @param {Schedule} schedule */
function scheduleState(schedule) {
  const n = schedule.consecutive_failures;
  return [firingState(schedule),
    n > 0 && [" ", stateMark("failed", say("schedule.failed", { n }))]];
}

/** @param {Schedule} schedule */
function timing({ definition: { cron, every, zone, jitter } }) {
  const place = zone ?? (cron && "UTC");
  return [cron ? make("code", {}, cron) : say("schedule.every", { span: every }),
    place && make("span", { class: "quiet" }, ` ${place}`),
    jitter && make("span", { class: "quiet" }, ` · ${say("schedule.jitter", { span: jitter })}`)];
}

/** With the offset of the schedule's zone, as the daemon wrote them. @param {Schedule} schedule */
function nextFirings({ next, next_starts: starts, paused }) {
  if (next.length === 0) return null;
  return make("section", { id: "firings" },
    make("h2", {}, say(paused ? "schedule.next_if_resumed" : "schedule.next")),
    make("dl", { class: "facts" }, next.map((instant, at) => [
      make("dt", {}, make("code", {}, instant)),
      make("dd", {}, starts && [say("schedule.starts"), " ", make("code", {}, starts[at]), " · "],
        distance(starts?.[at] ?? instant))])));
}

/**
 * They show whether the overlap policy drops firings, and for which job.
 * @param {Schedule} schedule
 */
async function readScheduleJobs({ name }) {
  const [newest, unsettled] = await Promise.all([[], OPEN_STATES].map((state) =>
    read(address("/v1/jobs", { tag: `schedule=${name}`, state, limit: 5 }))));
  return { newest: newest.jobs, unsettled: unsettled.jobs };
}

/** @param {string} id @param {JobLine[]} jobs */
function jobLines(id, jobs) {
  return jobs.length > 0 && make("section", { id }, make("h2", {}, say(`schedule.${id}`)),
    make("table", { class: "list" }, make("tbody", {}, jobs.map((job) =>
      make("tr", { class: "row", "data-id": job.id }, make("td", {}, stateMark(job.state)),
        make("td", { class: "nowrap" },
          make("a", { href: `/jobs/${job.id}` }, moment(job.created_at))),
        make("td", { class: "n" }, duration(job)),
        make("td", { class: "wide" }, jobReason(job)))))));
}

/** @param {Schedule & ScheduleJobs} schedule */
function scheduleDetails(schedule) {
  const { definition, last_at: last, last_job: job, last_failed_job: failed } = schedule;
  const { workflow } = definition.job;
  const settings = ["start", "end", "overlap", "catch_up", "catch_up_window"].map((name) =>
    definition[name] && [name, make("code", {}, definition[name])]);
  const obstacle = overlapObstacle("run", schedule);
  return [obstacle && make("p", { class: "quiet", id: "no-room" }, say(obstacle)),
  schedule.error && make("p", { class: "error", id: "refusal" },
    say("schedule.refused"), " ", make("span", { lang: "en" }, schedule.error)),
  definitionFacts([["fires", timing(schedule)], ...settings,
    workflow && ["workflow",
      make("a", { href: address("/workflows", { name: workflow }) }, workflow)],
    last && ["last", moment(last), " · ", distance(last)],
    job && ["last_job", make("a", { class: "id", href: `/jobs/${job}` }, job)],
    failed && ["failed_job",
      make("a", { id: "failed-job", class: "id", href: `/jobs/${failed}` }, failed)],
    ["missed", number(schedule.missed)], ["skipped", number(schedule.skipped)],
    ["applied", moment(schedule.applied_at)],
    ["jobs", taggedJobsLink("schedule", schedule.name)]]),
  jobLines("unsettled", schedule.unsettled), jobLines("newest", schedule.newest),
  nextFirings(schedule)];
}

/** @param {Schedule} schedule */
function lastFiring({ last_at: last, last_job: job, attention }) {
  if (!last) return null;
  return job && !attention ? make("a", { href: `/jobs/${job}` }, distance(last)) : distance(last);
}

/**
 * The overlap policy would cancel an extra job at once.
 * @param {string} verb @param {Schedule & ScheduleJobs} schedule
 */
function overlapObstacle(verb, { definition: { overlap = "skip" }, unsettled }) {
  const room = { skip: 1, queue_one: 2 }[/** @type {string} */ (overlap)] ?? Infinity;
  return verb === "run" && unsettled.length >= room ? "schedule.no_room" : null;
}

/** @param {import("./definitions.js").PageContext} page */
export function schedules(page) {
  return definitionsView(page, { kind: "schedule", verbs: ["run", "backfill"],
    state: scheduleState, details: scheduleDetails, related: readScheduleJobs,
    obstacle: overlapObstacle,
    columns: [["fires", "", timing], ["next", "n", ({ next_at: next }) => next && distance(next)],
      ["last", "n", lastFiring], ["missed", "n", ({ missed }) => number(missed)]] });
}
