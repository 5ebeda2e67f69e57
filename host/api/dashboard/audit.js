// The audit log: who did what, and what was denied.

import { address, ofTenant, read, tenant } from "./access.js";
import { Check, CHECK_PATIENCE } from "./checks.js";
import { make } from "./dom.js";
import { say } from "./language.js";
import { stateMark } from "./marks.js";
import { dataTable, emptyNote, filterForm, filterIn, PAGE_ROWS, pageLinks } from "./tables.js";
import { folded, isJobId } from "./texts.js";
import { moment } from "./times.js";

/**
 * @typedef {{number: number, at: string, actor: ?string, on_behalf_of: ?string, door: ?string,
 *   tenant: ?string, verb: string, object: ?string, details: ?string, reason: ?string,
 *   outcome: string}} Entry
 */

const FIELDS = [{ name: "by", example: "token:ann" }, { name: "verb", example: "cancel_job" },
  { name: "object" }, { name: "of_tenant" }, { name: "since", example: "24h" }];

/** @param {Entry} entry */
function objectOf({ object, tenant: owner, verb, details }) {
  if (object && verb.endsWith("_letter") && details?.startsWith("letter=")) {
    return make("a", { href: ofTenant(owner, "/messages", { id: object }) }, object);
  }
  return object && owner && isJobId(object)
    ? make("a", { class: "id", href: ofTenant(owner, `/jobs/${object}`) }, object) : object;
}

/** @param {Entry} entry */
function outcomeOf({ verb, outcome }) {
  if (verb === "plugin") return stateMark(outcome);
  if (outcome === "done") return stateMark("ok", say("audit.done"));
  if (outcome === "only_counted") return stateMark("skipped", say("audit.dry_run"));
  return outcome === "unknown" ? stateMark("waiting", say("audit.unknown"))
    : stateMark("fault", outcome);
}

/** @type {import("./tables.js").Column[]} */
const COLUMNS = [["time", "nowrap", (entry) => moment(entry.at)],
  ["actor", "name", (entry) => [entry.actor, make("div", { class: "quiet" },
    [entry.on_behalf_of, entry.door].filter(Boolean).join(" · "))]],
  ["tenant", "tenant", (entry) => entry.tenant],
  ["operation", "", (entry) => make("code", {}, entry.verb)],
  ["object", "wide", (entry) => [objectOf(entry), [entry.reason, entry.details].map((text) =>
    text && make("div", { class: "quiet" }, folded(text)))]],
  ["outcome", "", outcomeOf]];

/** @param {{rows: number, fault: ?string}} verdict */
function verdictLine({ rows, fault }) {
  return fault ? make("span", { class: "error" }, say("audit.broken"), " ", fault)
    : stateMark("ok", say("audit.intact", { n: rows }));
}

/** @param {import("./tables.js").Page} page */
export function audit(page) {
  const { query } = page;
  const filter = filterIn(query, FIELDS);
  const check = new Check();
  const verify = () =>
    check.run(() => read("/v1/audit:verify", tenant(), CHECK_PATIENCE), page.redraw);
  return {
    title: () => say("nav.audit"),
    filterForm: () => filterForm("/audit", FIELDS, page),
    every: () => (query.has("before") ? 0 : 5000),
    load: () =>
      read(address("/v1/audit", { ...filter, before: query.get("before"), limit: PAGE_ROWS })),
    /** @param {{audit: Entry[], next: ?number}} given */
    draw: ({ audit: rows, next }) => make("section", { id: "audit" },
      make("div", { class: "heading" }, make("h1", {}, say("nav.audit")),
        make("div", { class: "verbs" },
          make("span", { role: "status" }, check.outcome(verdictLine)),
          make("button", { id: "verify", onclick: verify }, say("audit.verify")))),
      filterForm("/audit", FIELDS, page),
      rows.length === 0 ? emptyNote(say("audit.none"))
        : dataTable({ columns: COLUMNS, rows, idOf: (entry) => String(entry.number) }),
      pageLinks("/audit", filter, query, { cursor: "before", next })),
  };
}
