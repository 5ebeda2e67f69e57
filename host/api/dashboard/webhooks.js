// Inbound webhooks: their addresses, their last deliveries, and why any was refused.

import { address } from "./access.js";
import { columnTable, definitionFacts, definitionsView } from "./definitions.js";
import { make } from "./dom.js";
import { number, say, word } from "./language.js";
import { stateMark } from "./marks.js";
import { emptyNote } from "./tables.js";
import { distance, moment } from "./times.js";

/**
 * @typedef {{at: string, from: string, status: number, outcome: string, id: ?string,
 *   type: ?string, key: ?string, detail: ?string}} Delivery
 * @typedef {import("./definitions.js").Definition & {path: string, url: ?string, error: ?string,
 *   accepted: number, repeated: number, ignored: number, refused: number, refusing: ?string,
 *   deliveries: Delivery[]}} Webhook
 */

/** @param {Webhook} webhook */
function webhookState({ error, refusing, url }) {
  if (error || refusing) return stateMark("failed", say("webhook.failing"));
  return url ? stateMark("running", say("definition.active"))
    : stateMark("cancelled", say("webhook.no_listener"));
}

/** @param {Webhook} webhook */
function webhookAddress({ url, path }) {
  return make("code", {}, url ?? path);
}

/** @param {Delivery} delivery */
function deliveryMark({ outcome }) {
  const look = { accepted: "succeeded", repeated: "skipped", ignored: "skipped" }[outcome];
  return stateMark(look ?? "refused", word("delivery", outcome));
}

/** @param {Delivery} delivery */
function deliveryFacts({ id, type, key, detail }) {
  return [id && (type ? make("a", { class: "id", href: address("/messages", { id }) }, id) : id),
    id && [" ", make("code", {}, type ?? key), " "], make("span", { lang: "en" }, detail)];
}

/** @param {Webhook} webhook */
function webhookDetails(webhook) {
  const { deliveries, error } = webhook;
  const rows = deliveries.map((delivery, place) => ({ ...delivery, place: String(place) }));
  return [error && make("p", { class: "error", id: "refusal", lang: "en" }, error),
    definitionFacts([["address", webhookAddress(webhook)], ["scheme", webhook.definition.scheme],
      ["accepted", number(webhook.accepted)], ["repeated", number(webhook.repeated)],
      ["ignored", number(webhook.ignored)], ["refused", number(webhook.refused)],
      ["applied", moment(webhook.applied_at)]]),
    make("section", { id: "deliveries" }, make("h2", {}, say("webhook.deliveries")),
      rows.length === 0 ? emptyNote(say("webhook.no_deliveries")) : columnTable([
        ["outcome", "", deliveryMark], ["received", "n", ({ at }) => distance(at)],
        ["http_status", "n", ({ status }) => String(status)], ["peer", "", ({ from }) => from],
        ["detail", "wide", deliveryFacts]], rows, ({ place }) => place),
      make("p", { class: "quiet" }, say("webhook.this_host")))];
}

/** @param {Webhook} webhook */
function lastDelivery({ deliveries: [last] }) {
  return last && [deliveryMark(last), " ", distance(last.at)];
}

/** @param {import("./definitions.js").PageContext} page */
export function webhooks(page) {
  return definitionsView(page, { kind: "webhook", verbs: [], mayPause: false,
    state: webhookState, details: webhookDetails,
    columns: [["address", "wide", webhookAddress], ["last_delivery", "", lastDelivery],
      ["accepted", "n", ({ accepted }) => number(accepted)],
      ["refused", "n", ({ refused }) => number(refused)]] });
}
