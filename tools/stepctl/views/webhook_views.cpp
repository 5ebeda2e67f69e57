#include <functional>
#include <ranges>

#include "tools/stepctl/views/definition_lists.hpp"

namespace stepd::stepctl {
namespace {

std::string webhook_address(const api::Webhook& webhook) {
  return webhook.url.value_or(webhook.path + " (this host does not listen)");
}

Cell delivery_outcome(const std::string& outcome) {
  if (outcome == "accepted") return {outcome, Tone::good};
  return {outcome, outcome == "repeated" || outcome == "ignored" ? Tone::dim : Tone::bad};
}

std::vector<Cell> webhook_row(const api::Webhook& webhook, std::optional<Instant> now) {
  Cell last{"-", Tone::dim};
  if (!webhook.deliveries.empty()) {
    last = delivery_outcome(webhook.deliveries.front().outcome);
    last.text.append(" ").append(distance_text(webhook.deliveries.front().at, now));
  }
  if (webhook.error) last = {"failing", Tone::bad};
  return {{webhook.name},
          {text_at(object_of(webhook.definition), "scheme")},
          {std::to_string(webhook.accepted)},
          {std::to_string(webhook.refused), webhook.refused > 0 ? Tone::warn : Tone::dim},
          last,
          {webhook_address(webhook)}};
}

Table webhook_deliveries(const api::Webhook& webhook, std::optional<Instant> now) {
  Table table({"WHEN", "FROM", "STATUS", "OUTCOME", "DETAIL"});
  for (const auto& delivery : webhook.deliveries) {
    std::string detail;
    for (const auto& part : {delivery.id, delivery.type, delivery.key, delivery.detail}) {
      append_part(detail, part.value_or(""));
    }
    table.add({{distance_text(delivery.at, now)},
               {delivery.from},
               {std::to_string(delivery.status)},
               delivery_outcome(delivery.outcome),
               {detail}});
  }
  return table;
}

}  // namespace

ExitCode view_webhooks(const Session& session, const Answered& answered) {
  const auto page = answered.as<api::WebhookPage>();
  const auto rows =
      page.webhooks | std::views::transform(std::bind_back(webhook_row, answered.answer.at));
  return print_definitions(session, answered,
                           Table({"NAME", "SCHEME", "ACCEPTED", "REFUSED", "LAST", "ADDRESS"}),
                           {rows.begin(), rows.end()}, page.next);
}

ExitCode view_webhook(const Session& session, const Answered& answered) {
  if (session.output.quiet()) return print_definition(session, answered);
  const auto webhook = answered.as<api::Webhook>();
  const json::object definition = object_of(webhook.definition);
  Table facts({});
  add_line(facts, "webhook", webhook.name, Tone::strong);
  add_line(facts, "description", text_at(definition, "description"));
  add_line(facts, "address", webhook_address(webhook));
  add_line(facts, "error", webhook.error.value_or(""), Tone::bad);
  add_line(facts, "scheme", text_at(definition, "scheme"));
  add_line(facts, "makes", definition.contains("key") ? "events" : "messages");
  add_line(facts, "applied", moment(webhook.applied_at, answered.answer.at));
  add_line(facts, "requests",
           std::to_string(webhook.accepted) + " accepted, " + std::to_string(webhook.repeated) +
               " repeated, " + std::to_string(webhook.ignored) + " ignored, " +
               std::to_string(webhook.refused) + " refused since this host started");
  print_facts(session, facts);
  if (webhook.deliveries.empty()) return ExitCode::done;
  session.output.print("\n");
  print_facts(session, webhook_deliveries(webhook, answered.answer.at));
  return ExitCode::done;
}

}  // namespace stepd::stepctl
