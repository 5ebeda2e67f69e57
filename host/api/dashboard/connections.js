// The HTTP connections, databases and brokers of the configuration, and a test of each database.

import { address, change, hasRole, homeTenant, read, showsAllTenants, tenant } from "./access.js";
import { Check } from "./checks.js";
import { make } from "./dom.js";
import { say } from "./language.js";
import { stateMark } from "./marks.js";
import { dataTable, emptyNote } from "./tables.js";
import { folded } from "./texts.js";
import { verbButton } from "./verb_dialog.js";

/**
 * @typedef {{name: string, driver: string, loaded: boolean, tenants: string[]}} Connection
 * @typedef {import("./tables.js").Column} Column
 */

/** @type {Column[]} */
const COLUMNS = [["name", "name", ({ name }) => name],
  ["driver", "nowrap", ({ driver, loaded }) => [make("code", {}, driver), " ",
    !loaded && stateMark("fault", say("connection.not_loaded"))]],
  ["tenants", "name", ({ tenants }) => tenants.join(", ") || say("tenant.all")]];

/** @type {Column[]} */
const HTTP_COLUMNS = [COLUMNS[0], ["base_url", "wide", ({ url }) => make("code", {}, url)],
  ["login", "nowrap", ({ login }) => login], COLUMNS[2],
  ["calls", "count", ({ calls }) => String(calls ?? "")],
  ["failed_calls", "count", ({ failed }) => String(failed ?? "")],
  ["jobs", "nowrap", ({ name }) => [{ retrying: true }, {}].flatMap((filter) => [
    make("a", { href: address("/jobs", { ...filter, tag: `failed_connection=${name}` }) },
      say(filter.retrying ? "connection.retrying" : "connection.failed")), " "])]];

/** @param {{server: ?string, problem: ?string}} result */
function testResult({ server, problem }) {
  return [stateMark(problem ? "fault" : "ok"), " ", server,
    problem && make("div", { class: "error", lang: "en" }, folded(problem))];
}

/** The chosen tenant if it may use the database, else one that may. @param {Connection} database */
function testedAs({ tenants }) {
  const chosen = showsAllTenants() ? homeTenant() : tenant();
  return tenants.length === 0 || tenants.includes(chosen) ? chosen : tenants[0];
}

/** @param {string} id @param {Connection[]} rows @param {Column[]} columns */
function connectionSection(id, rows, columns) {
  return make("section", { id }, make("h2", {}, say(`connection.${id}`)),
    rows.length === 0 ? emptyNote(say(`connection.no_${id}`))
      : dataTable({ rows, idOf: (each) => each.name, columns }));
}

/** @param {import("./tables.js").Page} page */
export function connections({ redraw }) {
  /** @type {Map<string, Check>} */
  const checks = new Map();
  /** @param {Connection} database */
  const test = (database) => {
    const owner = testedAs(database);
    const name = encodeURIComponent(database.name.replaceAll("{tenant}", owner));
    const check = checks.get(database.name) ?? new Check();
    checks.set(database.name, check);
    check.run(() => change("POST", `/v1/databases/${name}:test`, undefined, owner), redraw);
  };
  /** @type {Column[]} */
  const testColumns = [["result", "wide", (database) => make("div", { role: "status" },
    checks.has(database.name) && database.name.includes("{tenant}") && `${testedAs(database)}: `,
    checks.get(database.name)?.outcome(testResult))],
  ["", "act", (database) => verbButton("connection", "test", null, () => test(database))]];
  return {
    title: () => say("nav.connections"),
    every: () => 10_000,
    load: () => Promise.all([read("/v1/databases"), read("/v1/brokers"), read("/v1/connections")]),
    /** @param {Record<string, Connection[]>[]} given */
    draw: ([{ databases }, { brokers }, http]) => [make("h1", {}, say("nav.connections")),
      connectionSection("http", http.connections, HTTP_COLUMNS),
      connectionSection("databases", databases, [...COLUMNS, ...testColumns]),
      connectionSection("brokers", brokers,
        [...COLUMNS, ["sources", "wide", ({ sources }) => sources.join(", ")]]),
      hasRole("administer") &&
        make("p", {}, make("a", { href: "/doctor" }, say("connection.doctor")))],
  };
}
