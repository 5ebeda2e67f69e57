// The quotas of tenants, and what they use of them.

import { ofTenant, read } from "./access.js";
import { make } from "./dom.js";
import { number, say } from "./language.js";
import { dataTable } from "./tables.js";

/** @typedef {{name: string, refused: Object<string, number>} & Object<string, any>} Usage */

const QUOTAS_LISTED_MAX = 1000;

/** @param {string} field @returns {import("./tables.js").Column} */
function quotaColumn(field) {
  return [field, "n", (/** @type {Usage} */ { [field]: used, [`${field}_max`]: max }) => {
    if (max === null) return used === null ? "–" : number(used);
    return make("span", { class: used >= max && "warning" }, `${number(used)} / ${number(max)}`);
  }];
}

/** @param {Usage} usage */
function quotaRefusals({ refused }) {
  return Object.entries(refused).filter(([, count]) => count > 0)
    .map(([quota, count]) => make("div", {}, `${say(`quotas.${quota}`)}: ${number(count)}`));
}

export function quotas() {
  return {
    title: () => say("nav.quotas"),
    every: () => 2000,
    load: () => read(`/v1/quotas?limit=${QUOTAS_LISTED_MAX}`),
    /** @param {{tenants: Usage[], next: ?string}} given */
    draw: ({ tenants, next }) => [make("h1", {}, say("nav.quotas")),
      make("section", { id: "quotas" },
        dataTable({ rows: tenants, words: "quotas", idOf: ({ name }) => name,
          columns: [["tenant", "name", ({ name }) =>
            make("a", { href: ofTenant(name, "/jobs") }, name)],
          quotaColumn("calls"), quotaColumn("unsettled_jobs"), quotaColumn("connections"),
          ["priority", "n", ({ priority_max: max }) => (max === null ? "–" : `≤ ${max}`)],
          ["refused", "wide", quotaRefusals]] }),
        make("p", { class: "quiet" }, say("quotas.note"), next && [" ", say("quotas.more")]))],
  };
}
