// The first page: what needs attention, jobs over time, their failures, and what the calls do.

import {
  address, hasAllTenants, ofTenant, read, readChosen, readTenants, showsAllTenants, tenant,
} from "./access.js";
import { mayManageLimits } from "./definitions.js";
import { findingCell } from "./doctor.js";
import { draw, make } from "./dom.js";
import { attentionTable, failuresSection, readFailures, retryingSection } from "./failures.js";
import { historySection, RANGES } from "./history.js";
import { hostLink } from "./hosts.js";
import { stateChips } from "./job_filter.js";
import { number, say, word } from "./language.js";
import { shape } from "./marks.js";
import { isHourOld, note, noteHour, rates } from "./rates.js";
import { folded, stepTypeLink } from "./texts.js";
import { bytes, distance, moment, span } from "./times.js";

/** A session that is limited to some tenants cannot read the status, which lists these. */
async function readRefusingWebhooks() {
  const owners = (await readTenants()).filter(isShown).map(({ name }) => name);
  const pages = await Promise.all(owners.map((owner) => read("/v1/webhooks", owner)));
  return pages.flatMap(({ webhooks }, place) => webhooks.filter((each) => each.refusing)
    .map((each) => ({ ...each, tenant: owners[place] })));
}

/** What is about the whole daemon; null for a session that is limited to some tenants. */
async function readDaemon() {
  if (!hasAllTenants()) {
    return { status: null, plugins: [], webhooks: await readRefusingWebhooks() };
  }
  const [status, usage, recent] = await Promise.all([read("/v1/status"),
    read("/v1/step-types:usage"), isHourOld() && read("/v1/step-types:recent")]);
  note(usage);
  if (recent) noteHour(recent);
  return { status, webhooks: [],
    plugins: status.plugins_refused > 0 ? (await read("/v1/plugins")).plugins : [] };
}

function isShown({ name }) {
  return showsAllTenants() || name === tenant();
}

/** Of the tenants that are shown. These counts are exact, also while others are being made. */
function sumOf(tenants, field) {
  return tenants.filter(isShown).reduce((sum, each) => sum + each[field], 0);
}

async function readNeeds() {
  const tenants = await readTenants();
  if (sumOf(tenants, "attention") === 0) return { tenants };
  const [{ jobs }, groups] = await Promise.all([
    readChosen("/v1/jobs", { attention: true, body: false, with_summary: true, limit: 50 }),
    readChosen("/v1/jobs:failures",
      { attention: true, body: false, by_class: true, quick: true, limit: 10 })]);
  return { tenants, jobs, groups };
}

async function readHistory(range) {
  const history = await readChosen("/v1/jobs:history",
    { since: range, body: false, successful_undo: false, quick: true });
  return { history, failures: await readFailures(history) };
}

async function load(range) {
  const [count, retrying, ...parts] = await Promise.all([
    readChosen("/v1/jobs:count", { body: false, quick: true }),
    readChosen("/v1/jobs:failures", { retrying: true, by_class: true, quick: true, limit: 10 }),
    readNeeds(), readDaemon(), readHistory(range)]);
  return Object.assign({ count, retrying }, ...parts);
}

function finding(tone, text, more) {
  return make("li", {}, shape(tone === "bad" ? "cross" : "hand", tone), make("div", {}, text,
    typeof more === "string" ? make("div", { class: "quiet" }, folded(more))
      : more && make("div", {}, more)));
}

function jobsInNeed({ tenants, jobs, groups }) {
  const text = say("need.jobs", { n: sumOf(tenants, "attention") });
  return finding("bad", make("a", { href: address("/jobs", { attention: true }) }, text),
    attentionTable(groups, jobs));
}

/** `field` is dead_letters or early_letters. */
function deadLetters(tenants, field, tone) {
  const n = sumOf(tenants, field);
  const href = address("/dead-letters", { early: field === "early_letters" || null });
  return n > 0 && finding(tone, make("a", { href }, say(`need.${field}`, { n })));
}

function otherTenants(tenants) {
  const troubled =
    tenants.filter((each) => !isShown(each) && each.attention + each.dead_letters > 0);
  return troubled.length > 0 && finding("wait", say("need.other_tenants"),
    troubled.slice(0, 20).map(({ name }, place) =>
      [place > 0 && " · ", make("a", { href: ofTenant(name, "/") }, name)]));
}

function openBreakers({ breakers_open: n }) {
  const text = say("need.breakers", { n });
  return finding("bad", mayManageLimits() ? make("a", { href: "/limits" }, text) : text);
}

function hostsFinding(key, n) {
  return finding("bad", make("a", { href: "/hosts" }, say(key, { n })));
}

function failingSchedules(key, n, schedules) {
  const links = schedules.map(({ tenant: owner, name }, place) => [
    place > 0 && " · ", make("a", { href: ofTenant(owner, "/schedules", { name }) },
      owner === tenant() ? name : `${name} (${owner})`)]);
  return finding("bad", say(key, { n }), links);
}

/** @param {{tenant: string, name: string, refusing: string}} webhook */
function refusingWebhook({ tenant: owner, name, refusing }) {
  return finding("bad", make("a", { href: ofTenant(owner, "/webhooks", { name }) },
    say("need.webhook", { name: owner === tenant() ? name : `${name} (${owner})`,
      why: word("delivery", refusing) })));
}

/** One of the status's problems. A kind needs no code here, only its words in Chinese. */
function problem({ kind: code, severity, message: fact, remedy, values }) {
  if (code === "webhook_refusing") return refusingWebhook({ ...values, refusing: values.outcome });
  const n = Number(values.jobs ?? 1);
  return finding(severity === "fault" ? "bad" : "wait", findingCell({ code, values, fact, remedy }),
    values.job && make("a", { href: ofTenant(values.tenant, `/jobs/${values.job}`) },
      say(n > 1 ? "need.problem_jobs" : "need.problem_job", { n })));
}

/**
 * Step types of which half the calls, and at least three, fail: a plain step is retried for ever
 * and parks nothing. A type is left out once none of its jobs is retrying or remains failed.
 */
function failingTypes({ retrying, failures }) {
  const { types, past } = rates();
  const isUnrepaired = ({ type }) => [retrying, failures].some((answer) =>
    answer.more || answer.failures.some((group) => group.step_type === type));
  return types.filter(({ hour }) => hour.failed >= 3 && hour.failed * 2 >= hour.calls)
    .filter(isUnrepaired)
    .map(({ type, hour }) => finding("wait", [
      make("a", { href: address("/step-types", { name: type }) }, say("need.failing", { type })),
      " ",
      make("span", { class: "quiet" }, say("need.failing_calls",
        { n: hour.calls, failed: number(hour.failed), span: span(past) }))]));
}

function daemonFindings(given) {
  const { status, plugins } = given;
  return [
    status.storage.trouble && finding("bad", say("need.storage"), status.storage.trouble),
    status.clock_trouble && finding("wait", say("need.clock"), status.clock_trouble),
    status.hosts?.silent > 0 && hostsFinding("need.silent_hosts", status.hosts.silent),
    status.hosts?.active === 0 && hostsFinding("need.no_active_host", 0),
    status.problems.map(problem),
    status.breakers_open > 0 && openBreakers(status),
    status.schedules_failing > 0 &&
      failingSchedules("need.schedules", status.schedules_failing, status.failing_schedules),
    status.schedules_with_failed_jobs > 0 && failingSchedules("need.schedule_jobs",
      status.schedules_with_failed_jobs, status.failed_schedule_jobs),
    plugins.filter((plugin) => plugin.state === "refused").map((plugin) =>
      finding("bad", make("a", { href: "/plugins" }, say("need.plugin", { file: plugin.file })),
        plugin.refused)),
    status.warnings.map((warning) => finding("wait", folded(warning))),
    failingTypes(given),
  ];
}

function needs(given) {
  const { tenants } = given;
  const found = [given.groups && jobsInNeed(given), given.webhooks.map(refusingWebhook),
    deadLetters(tenants, "dead_letters", "bad"), deadLetters(tenants, "early_letters", "wait"),
    given.status && daemonFindings(given), otherTenants(tenants)].flat(2).filter(Boolean);
  return make("section", { id: "needs" }, make("h2", {}, say("need.title")),
    found.length > 0 ? make("ul", { class: "findings" }, found)
      : make("p", { class: "well" }, shape("check", "good"), say("need.nothing")));
}

function counts({ count }) {
  return make("section", { id: "counts" }, make("h2", {}, say("jobs.now")),
    stateChips(null, count));
}

/** Calls by the minute; the height is that of the busiest one. */
function courseOf(values) {
  const most = Math.max(...values, 0);
  if (values.length < 2 || most === 0) return null;
  const points = values.map((value, index) =>
    `${(index / (values.length - 1)) * 100},${19 - (value / most) * 18}`);
  return draw("svg", { class: "course", viewBox: "0 0 100 20", preserveAspectRatio: "none",
    "aria-hidden": "true" }, draw("polyline", { points: points.join(" ") }));
}

function amount(value) {
  return value === 0 ? make("span", { class: "quiet" }, "0") : number(value);
}

function rateRow(type) {
  const { hour } = type;
  const share = hour.failed > 0 ? Math.max(Math.round((hour.failed / hour.calls) * 100), 1) : 0;
  const length = (value) => (value === null ? ""
    : make("span", { class: type.isOld && "quiet" }, span(value)));
  const perSecond = type.rate >= 10 ? Math.round(type.rate) : Math.round(type.rate * 100) / 100;
  return make("tr", { "data-id": type.type },
    make("td", {}, type.type ? stepTypeLink(type.type) : say("rates.others")),
    make("td", { class: "n" }, amount(hour.calls)),
    make("td", { class: "n spare" }, courseOf(hour.course)),
    make("td", { class: share > 0 ? "n bad" : "n" }, share > 0 ? `${number(share)} %` : ""),
    make("td", { class: "n" }, amount(perSecond)),
    make("td", { class: "n" }, length(type.p50)),
    make("td", { class: "n spare" }, length(type.p99)),
    make("td", { class: "n spare" }, length(type.waited)),
    make("td", { class: "n" }, amount(type.running)),
    make("td", { class: "n spare" }, amount(type.waiting)),
    make("td", { class: "n spare" }, type.memory === null ? "" : bytes(type.memory)));
}

/** @param {ReturnType<typeof rates>["types"]} types */
export function callFigures(types) {
  const { window, past } = rates();
  const used = types.filter((type) => type.callsEver + type.running + type.waiting > 0)
    .sort((one, other) => other.hour.calls - one.hour.calls || other.callsEver - one.callsEver);
  const head = (key, own = "n") => make("th", { class: own, scope: "col" }, say(`rates.${key}`));
  return make("section", { id: "rates" },
    make("h2", {}, say("rates.title"), make("small", {},
      say("rates.window", { past: span(past), span: span(window) }))),
    used.length === 0 ? make("p", { class: "quiet" }, say("rates.none"))
      : make("table", { class: "figures" },
        make("thead", {}, make("tr", {}, head("type", ""), head("calls"), head("course", "n spare"),
          head("failed"), head("rate"), head("p50"), head("p99", "n spare"),
          head("waited", "n spare"), head("running"), head("waiting", "n spare"),
          head("memory", "n spare"))),
        make("tbody", {}, used.map(rateRow))));
}

function facts(status) {
  const fact = (key, ...text) => [make("dt", {}, say(`host.${key}`)), make("dd", {}, text)];
  return make("section", { id: "host" }, make("h2", {}, say("host.title")),
    make("dl", { class: "facts" }, status.host && fact("name", hostLink(status.host)),
      fact("version", status.version),
      fact("started", moment(status.started_at), " · ", distance(status.started_at)),
      fact("storage", `${status.storage.backend}, ${bytes(status.storage.bytes)}, `,
        make("code", {}, status.storage.place)),
      fact("work", say("host.calls", { n: status.calls_running }), " · ",
        say("host.memory", { n: status.jobs_in_memory })),
      status.steps_waiting_for_cores > 0 &&
        fact("cores", say("host.for_cores", { n: status.steps_waiting_for_cores })),
      fact("plugins", make("a", { href: "/plugins" }, say("host.loaded", { n: status.plugins })),
        " · ", say("host.types", { n: status.step_types }))));
}

export function overview({ query, redraw }) {
  const range = RANGES.find((each) => each === query.get("range")) ?? "24h";
  const table = { isOpen: false, toggle: () => {
    table.isOpen = !table.isOpen;
    redraw();
  } };
  return {
    title: () => say("nav.status"),
    every: (given) => (given?.history.complete && given.count.complete ? 5000 : 1000),
    load: () => load(range),
    draw: (given) => [make("h1", {}, say("nav.status")), needs(given),
      retryingSection(given.retrying), counts(given),
      historySection(given.history, range, table), failuresSection(given.failures),
      given.status && [callFigures(rates().types), facts(given.status)]],
  };
}
