// The hosts that share a PostgreSQL store: their states, their work and their step types.

import { address, hasAllTenants, read } from "./access.js";
import { columnTable, definitionFacts } from "./definitions.js";
import { make } from "./dom.js";
import { number, say } from "./language.js";
import { stateMark } from "./marks.js";
import { distance, moment, span, spanOf } from "./times.js";
import { askAboutDefinition, verbButton } from "./verb_dialog.js";

/**
 * @typedef {{name: string, epoch: number, state: string, this_host: boolean, version: string,
 *   started_at: string, last_beat_at: string, silent_for: ?string, lease: string, workers: number,
 *   jobs_held: number, calls_running: number, step_types?: object[]}} Host
 * @typedef {import("./definitions.js").PageContext} PageContext
 */

/** @type {Object<string, string>} The job states whose marks the states of hosts borrow. */
const HOST_MARKS = { active: "running", draining: "waiting", drained: "paused", silent: "failed" };

/** @type {?boolean} Null: not known yet. */
let isStoreShared = null;

export function mayListHosts() {
  return hasAllTenants() && isStoreShared === true;
}

/** Asks until it is known. A failure is not reported here: the view's own requests meet it too. */
export async function learnWhetherShared() {
  if (isStoreShared !== null || !hasAllTenants()) return;
  const [result] = await Promise.allSettled([read("/v1/hosts")]);
  if (result.status === "fulfilled") isStoreShared = result.value.shared;
}

/** @param {{name: string, epoch: number}} host */
export function hostLink({ name, epoch }) {
  return hasAllTenants() ? make("a", { href: address("/hosts", { epoch }) }, name) : name;
}

/** @param {Host} host */
function hostState({ state, silent_for: silence }) {
  return stateMark(HOST_MARKS[state],
    say(`host_state.${state}`, { span: silence && span(spanOf(silence), 1) }));
}

/** @param {Host} host */
function thisHostNote(host) {
  return host.this_host && make("span", { class: "quiet" }, " ", say("hosts.this"));
}

/** The one verb that fits its state. @param {Host} host @param {Host[]} all
 * @param {PageContext} page */
function hostButton(host, all, page) {
  const verb = { active: "drain", silent: "bury" }[host.state] ?? "resume";
  const isUnique = all.filter((other) => other.name === host.name).length === 1;
  return verbButton("definition_verb", verb, null,
    () => askAboutDefinition("host", verb, isUnique ? host.name : String(host.epoch), page),
    "administer");
}

/** @param {Host[]} all @param {PageContext} page */
function hostList(all, page) {
  return columnTable([["state", "", hostState],
    ["name", "name", (host) => [hostLink(host), thisHostNote(host)]],
    ["epoch", "n", (host) => String(host.epoch)],
    ["jobs_held", "n", (host) => number(host.jobs_held)],
    ["calls", "n", (host) => `${number(host.calls_running)} / ${number(host.workers)}`],
    ["version", "", (host) => host.version],
    ["started", "wide", (host) => distance(host.started_at)],
    ["", "act", (host) => hostButton(host, all, page)]], all, (host) => String(host.epoch));
}

/** @param {Host} host @param {Host[]} all @param {PageContext} page */
function hostDetails(host, all, page) {
  return [make("h1", {}, host.name, " ", hostState(host), thisHostNote(host)),
    make("div", { class: "verbs", id: "verbs" }, hostButton(host, all, page)),
    definitionFacts([["epoch", String(host.epoch)], ["version", host.version],
      ["started", moment(host.started_at)], ["heartbeat", moment(host.last_beat_at)],
      ["lease", span(spanOf(host.lease))], ["jobs_held", number(host.jobs_held)],
      ["calls", `${number(host.calls_running)} / ${number(host.workers)}`]]),
    make("section", { id: "types" }, make("h2", {}, say("hosts.types")),
      columnTable([["step_type", "name", ({ type }) => make("code", {}, type)],
        ["version", "n", ({ version }) => number(version)], ["plugin", "", ({ plugin }) => plugin],
        ["build", "wide", ({ module }) => make("code", {}, module)]],
      host.step_types ?? [], ({ type }) => type))];
}

/**
 * A host may end between the request for the list and this one; the answer is then false.
 * @param {?string} epoch @returns {Promise<Host | false>}
 */
function readHost(epoch) {
  return read(`/v1/hosts/${epoch}`).catch((/** @type {{status?: number}} */ fault) => {
    if (fault.status !== 404) throw fault;
    return false;
  });
}

/** The list, or with `?epoch=` one host while it is on record. @param {PageContext} page */
export function hosts(page) {
  const epoch = page.query.get("epoch");
  return {
    title: () => say("nav.hosts"),
    every: () => 2000,
    load: async () => {
      const given = await read("/v1/hosts");
      const all = given.only_host ? [given.only_host] : given.hosts;
      const isListed = all.some((/** @type {Host} */ host) => String(host.epoch) === epoch);
      return { shared: given.shared, hosts: all, one: isListed && await readHost(epoch) };
    },
    /** @param {{shared: boolean, hosts: Host[], one: Host | false}} given */
    draw: ({ shared, hosts: all, one }) => (one ? hostDetails(one, all, page)
      : [make("h1", {}, say("nav.hosts")), make("section", { id: "hosts" },
        hostList(all, page), !shared && make("p", { class: "quiet" }, say("hosts.not_shared")))]),
  };
}
