// The first page: what needs attention, then how many jobs there are, then what the calls do.

import { address, ofTenant, read, readTenants } from "./access.js";
import { mayManageLimits } from "./definitions.js";
import { draw, make } from "./dom.js";
import { hostLink } from "./hosts.js";
import { number, say } from "./language.js";
import { OPEN_STATES, SETTLED_STATES, shape, stateMark } from "./marks.js";
import { isHourOld, note, noteHour, rates } from "./rates.js";
import { bytes, distance, moment, span } from "./times.js";

const LISTED = 10;

async function load() {
  const [status, tenants, usage, recent] = await Promise.all([read("/v1/status"), readTenants(),
    read("/v1/step-types:usage"), isHourOld() && read("/v1/step-types:recent")]);
  note(usage);
  if (recent) noteHour(recent);
  const [jobs, plugins] = await Promise.all([
    status.attention > 0
      ? read(address("/v1/jobs", { attention: true, all_tenants: true, limit: LISTED })) : null,
    status.plugins_refused > 0 ? read("/v1/plugins") : null]);
  return { status, tenants, jobs: jobs?.jobs ?? [], plugins: plugins?.plugins ?? [] };
}

/** The counts on this page cover all tenants, and so do the lists that they link to. */
function listAddress(tenants, filter) {
  return tenants.length > 1 ? address("/jobs", { ...filter, all_tenants: true })
    : ofTenant("default", "/jobs", filter);
}

function finding(tone, text, more) {
  return make("li", {}, shape(tone === "bad" ? "cross" : "hand", tone),
    make("div", {}, text, more && make("p", { class: "quiet" }, more)));
}

function jobsInNeed({ status, tenants, jobs }) {
  const rows = jobs.map((job) => make("tr", { "data-id": job.id, class: "row" },
    make("td", {}, stateMark(job.state)),
    make("td", {},
      make("a", { href: ofTenant(job.tenant, `/jobs/${job.id}`) }, job.name || job.id)),
    tenants.length > 1 && make("td", {}, job.tenant),
    make("td", { class: "wide" }, job.waits_for ?? ""),
    make("td", { class: "when" }, distance(job.created_at))));
  const href = listAddress(tenants, { attention: true });
  return finding("bad", make("a", { href }, say("need.jobs", { n: status.attention })),
    rows.length > 0 && make("table", { class: "lines" }, make("tbody", {}, rows)));
}

/** One finding for each tenant that has any; `field` is dead_letters or early_letters. */
function deadLetters(tenants, field, tone) {
  return tenants.filter((each) => each[field] > 0).map((each) => finding(tone, [
    make("a", { href: ofTenant(each.name, "/messages") }, say(`need.${field}`, { n: each[field] })),
    tenants.length > 1 && ` · ${each.name}`]));
}

function openBreakers({ breakers_open: n }) {
  const text = say("need.breakers", { n });
  return finding("bad", mayManageLimits() ? make("a", { href: "/limits" }, text) : text);
}

function hostsFinding(key, n) {
  return finding("bad", make("a", { href: "/hosts" }, say(key, { n })));
}

function failingSchedules({ status, tenants }) {
  const links = status.failing_schedules.map(({ tenant, name }, place) => [place > 0 && " · ",
    make("a", { href: ofTenant(tenant, "/schedules", { name }) },
      tenants.length > 1 || tenant !== "default" ? `${name} (${tenant})` : name)]);
  return finding("bad", say("need.schedules", { n: status.schedules_failing }), links);
}

/** Step types of which half the calls fail: a plain step is retried for ever and parks nothing. */
function failingTypes() {
  const { types, past } = rates();
  return types.filter(({ hour }) => hour.failed > 0 && hour.failed * 2 >= hour.calls)
    .map(({ type, hour }) => finding("wait", [say("need.failing", { type }), " ",
      make("span", { class: "quiet" }, say("need.failing_calls",
        { n: hour.calls, failed: number(hour.failed), span: span(past) }))]));
}

function findings({ status, tenants, jobs, plugins }) {
  return [
    status.storage.trouble && finding("bad", say("need.storage"), status.storage.trouble),
    status.clock_trouble && finding("wait", say("need.clock"), status.clock_trouble),
    status.hosts?.silent > 0 && hostsFinding("need.silent_hosts", status.hosts.silent),
    status.hosts?.active === 0 && hostsFinding("need.no_active_host", 0),
    status.attention > 0 && jobsInNeed({ status, tenants, jobs }),
    status.breakers_open > 0 && openBreakers(status),
    status.schedules_failing > 0 && failingSchedules({ status, tenants }),
    plugins.filter((plugin) => plugin.state === "refused").map((plugin) =>
      finding("bad", make("a", { href: "/plugins" }, say("need.plugin", { file: plugin.file })),
        plugin.refused)),
    deadLetters(tenants, "dead_letters", "bad"),
    deadLetters(tenants, "early_letters", "wait"),
    status.warnings.map((warning) => finding("wait", warning)),
    failingTypes(),
  ].flat().filter(Boolean);
}

function needs(given) {
  const found = findings(given);
  return make("section", { id: "needs" }, make("h2", {}, say("need.title")),
    found.length > 0 ? make("ul", { class: "findings" }, found)
      : make("p", { class: "well" }, shape("check", "good"), say("need.nothing")));
}

function counts({ status, tenants }) {
  const group = (title, states) => make("div", { class: "counts" }, make("h3", {}, title),
    states.filter((state) => status.jobs[state] || state === "running" || state === "succeeded")
      .map((state) => make("a", { href: listAddress(tenants, { state }), "data-id": state },
        make("b", {}, number(status.jobs[state] ?? 0)), stateMark(state))));
  return make("section", { id: "counts" }, make("h2", {}, say("jobs.title")),
    make("div", { class: "groups" }, group(say("jobs.open"), OPEN_STATES),
      group(say("jobs.settled"), SETTLED_STATES)));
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
    make("td", {}, type.type || say("rates.others")),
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

function calls() {
  const { types, window, past } = rates();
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
      fact("plugins", make("a", { href: "/plugins" }, say("host.loaded", { n: status.plugins })),
        " · ", say("host.types", { n: status.step_types }))));
}

export function overview() {
  return {
    title: () => say("nav.status"),
    every: () => 2000,
    load,
    draw: (given) => [needs(given), counts(given), calls(), facts(given.status)],
  };
}
