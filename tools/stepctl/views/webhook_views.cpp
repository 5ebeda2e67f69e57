#include "tools/stepctl/views/definition_lists.hpp"

namespace stepd::stepctl {
namespace {

std::string webhook_address(const json::object& webhook) {
  const std::string url = text_at(webhook, "url");
  return url.empty() ? text_at(webhook, "path") + " (this host does not listen)" : url;
}

Cell delivery_outcome(const json::object& delivery) {
  const std::string outcome = text_at(delivery, "outcome");
  if (outcome == "accepted") return {outcome, Tone::good};
  return {outcome, outcome == "repeated" || outcome == "ignored" ? Tone::dim : Tone::bad};
}

std::string delivery_age(const json::object& delivery, std::optional<Instant> now) {
  const std::optional<Instant> at = parse_instant(text_at(delivery, "at"));
  return at ? relative_text(*at, now) : "-";
}

std::vector<Cell> webhook_row(const json::object& webhook, std::optional<Instant> now) {
  const json::array& deliveries = list_at(webhook, "deliveries");
  Cell last{"-", Tone::dim};
  if (!deliveries.empty() && deliveries.front().is_object()) {
    last = delivery_outcome(deliveries.front().get_object());
    last.text.append(" ").append(delivery_age(deliveries.front().get_object(), now));
  }
  if (!text_at(webhook, "error").empty()) last = {"failing", Tone::bad};
  return {{text_at(webhook, "name")},
          {text_at(object_at(webhook, "definition"), "scheme")},
          {text_at(webhook, "accepted")},
          {text_at(webhook, "refused"), number_at(webhook, "refused") > 0 ? Tone::warn : Tone::dim},
          last,
          {webhook_address(webhook)}};
}

Table webhook_deliveries(const json::array& deliveries, std::optional<Instant> now) {
  Table table({"WHEN", "FROM", "STATUS", "OUTCOME", "DETAIL"});
  for (const json::value& entry : deliveries) {
    if (!entry.is_object()) continue;
    const json::object& delivery = entry.get_object();
    std::string detail;
    for (const std::string_view name : {"id", "type", "key", "detail"}) {
      append_part(detail, text_at(delivery, name));
    }
    table.add({{delivery_age(delivery, now)},
               {text_at(delivery, "from")},
               {text_at(delivery, "status")},
               delivery_outcome(delivery),
               {detail}});
  }
  return table;
}

}  // namespace

ExitCode view_webhooks(const Session& session, const Answered& answered) {
  return print_definitions(session, answered,
                           Table({"NAME", "SCHEME", "ACCEPTED", "REFUSED", "LAST", "ADDRESS"}),
                           webhook_row);
}

ExitCode view_webhook(const Session& session, const Answered& answered) {
  if (session.output.quiet()) return print_definition(session, answered);
  const json::object& webhook = answered.document;
  const json::object& definition = object_at(webhook, "definition");
  Table facts({});
  add_line(facts, "webhook", text_at(webhook, "name"), Tone::strong);
  add_line(facts, "description", text_at(definition, "description"));
  add_line(facts, "address", webhook_address(webhook));
  add_line(facts, "error", text_at(webhook, "error"), Tone::bad);
  add_line(facts, "scheme", text_at(definition, "scheme"));
  add_line(facts, "makes", definition.contains("key") ? "events" : "messages");
  add_line(facts, "applied", moment(webhook, "applied_at", answered.answer.at));
  add_line(facts, "requests",
           text_at(webhook, "accepted") + " accepted, " + text_at(webhook, "repeated") +
               " repeated, " + std::to_string(number_at(webhook, "ignored")) + " ignored, " +
               text_at(webhook, "refused") + " refused since this host started");
  print_facts(session, facts);
  const json::array& deliveries = list_at(webhook, "deliveries");
  if (deliveries.empty()) return ExitCode::done;
  session.output.print("\n");
  print_facts(session, webhook_deliveries(deliveries, answered.answer.at));
  return ExitCode::done;
}

}  // namespace stepd::stepctl
