// Subscriptions: who receives each type of message.

import { address, change, read } from "./access.js";
import { ACTOR, line } from "./commands.js";
import { make } from "./dom.js";
import { valueBlock } from "./job_facts.js";
import { say } from "./language.js";
import { dataTable, emptyNote, filterForm, filterIn } from "./tables.js";
import { numericOrder } from "./texts.js";
import { ask, verbButton } from "./verb_dialog.js";

/**
 * @typedef {{type: string, subscriber: string, kind: string, once: boolean, by_plugin: boolean,
 *   ordered: boolean, steps?: object[]}} Subscription
 */

const FIELDS = [{ name: "type" }, { name: "subscriber" }];

/** @param {Subscription} subscription @param {() => void} look */
function deleteButton({ type, subscriber }, look) {
  const path = address(`/v1/subscriptions/${encodeURIComponent(type)}`,
    { subscriber, actor: ACTOR });
  return verbButton("verb", "delete", null, () => ask({ fields: [],
    title: `${say("verb.delete")}: ${subscriber}`, does: say("subscription.delete_does", { type }),
    command: { line: () => line(["subscription", "delete", type, subscriber]),
      send: () => change("DELETE", path) },
    outcome: () => void look() }));
}

/** @param {Subscription} one @param {Subscription} other */
function byType(one, other) {
  return numericOrder(one.type, other.type);
}

/** @param {Subscription} subscription */
function kindOf({ kind, once, ordered, by_plugin: byPlugin, steps }) {
  return [[say(`subscription.${kind}`), byPlugin && say("subscription.by_plugin"),
    once && say("subscription.once"),
    !ordered && say("subscription.unordered")].filter(Boolean).join(" · "),
  kind === "workflow" && valueBlock(say("job.steps", { n: steps?.length }), steps)];
}

/** @param {import("./tables.js").Page} page */
export function subscriptions(page) {
  const filter = filterIn(page.query, FIELDS);
  /** @param {Subscription} each */
  const matches = (each) =>
    each.type.startsWith(filter.type ?? "") && each.subscriber.startsWith(filter.subscriber ?? "");
  /** @type {import("./tables.js").Column[]} */
  const columns = [
    ["message_type", "name",
      ({ type }) => make("a", { href: address("/messages", { type }) }, type)],
    ["subscriber", "name", ({ subscriber, kind }) => (kind === "saga"
      ? make("a", { href: address("/sagas", { name: subscriber }) }, subscriber) : subscriber)],
    ["kind", "wide", kindOf],
    ["", "nowrap", ({ type, subscriber }) =>
      make("a", { href: address("/dead-letters", { type, subscriber }) }, say("nav.dead_letters"))],
    ["", "act", (each) => deleteButton(each, page.look)]];
  return {
    title: () => say("nav.subscriptions"),
    every: () => 5000,
    load: async () => (await read("/v1/subscriptions")).subscriptions.filter(matches).sort(byType),
    /** @param {Subscription[]} rows */
    draw: (rows) => make("section", { id: "subscriptions" },
      make("h1", {}, say("nav.subscriptions")), filterForm("/subscriptions", FIELDS, page),
      rows.length === 0 ? emptyNote(say("subscription.none"))
        : dataTable({ columns, rows, idOf: (each) => `${each.type} ${each.subscriber}` })),
  };
}
