#include "host/features/connectors/sources/source_router.hpp"

#include <algorithm>
#include <utility>

#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "host/core/definition/message_check.hpp"
#include "host/features/connectors/broker_config.hpp"
#include "host/features/connectors/call_arguments.hpp"
#include "host/features/connectors/sources/source_position.hpp"
#include "host/features/definitions/documents.hpp"
#include "model/cause_digest.hpp"
#include "model/database.hpp"
#include "model/source_message.hpp"

namespace stepd::daemon {
namespace {

engine::ComputedValue parsed_pattern(const std::string& pattern) {
  if (!has_placeholder(pattern)) return pattern;
  return std::get<expression::Expression>(expression::Expression::parse_text(pattern));
}

std::optional<expression::Expression> parsed_condition(const std::string& condition) {
  if (condition.empty()) return std::nullopt;
  return std::get<expression::Expression>(expression::Expression::parse(condition));
}

/// Gives a message's variables to expressions. The message outlives it.
class MessageVariables {
 public:
  explicit MessageVariables(const engine::Publish& message)
      : message_(message), correlation_(text::in_quotes(message.correlation)) {}

  std::string_view operator()(std::string_view name) const {
    if (name == "body") return message_.body.view();
    if (name == "correlation") return correlation_;
    return message_.headers.empty() ? "{}" : message_.headers.view();
  }

 private:
  const engine::Publish& message_;
  std::string correlation_;
};

engine::Outcome waiting_outcome(engine::TimePoint now) {
  constexpr std::chrono::seconds look_every{2};
  return {.kind = engine::OutcomeKind::suspended,
          .wait = engine::Wait{.due = engine::Due{now + look_every, look_every}}};
}

/// A source's job has a checkpoint once one of its calls has reached the broker.
bool has_connected(storage::Reader& reader, const engine::CallRequest& request) {
  return !reader.blobs(request.id.job, request.step_index).empty();
}

/// The messages go back to the broker, so only a source's first position is stored, as its start.
engine::Outcome without_batch(const engine::Outcome& outcome, const engine::CallRequest& call,
                              engine::TimePoint now) {
  engine::Outcome dropped = waiting_outcome(now);
  dropped.checkpoint = "{}";  // It names no batch, so the next call confirms none.
  if (const engine::Publish& last = outcome.messages.back();
      last.type == plugin_position_type && text::child(call.args.view(), "position").empty()) {
    dropped.messages.push_back(last);
    dropped.messages.back().body =
        text::JsonText(R"({"since":)" + std::string(text::child(last.body.view(), "since")) + "}");
  }
  return dropped;
}

/// Returns what the computed ids of a source begin with. It ends at its only colon, and has a
/// slash, which a webhook's name has not. Stored ids contain it, so it must never change.
std::string id_prefix(const std::string& broker, const std::string& source) {
  const std::string names = broker + "/" + source;
  const bool is_plain = names.size() <= 200 && names.find(':') == std::string::npos &&
                        broker.find('/') == std::string::npos;
  return (is_plain ? names : "source/" + engine::cause_digest({broker, source})) + ":";
}

/// Throws BadComputedValue for data that the output of a waiting step could not hold.
void check_event_data(std::string_view data, const engine::Limits& limits) {
  const std::size_t bytes_max = engine::event_data_bytes_max(limits);
  if (data.size() > bytes_max) {
    throw engine::BadComputedValue("body", "has " + std::to_string(data.size()) +
                                               " bytes, and the limit for an event is " +
                                               std::to_string(bytes_max));
  }
  if (const auto fault = text::find_fault(data, engine::received_depth_max(limits))) {
    throw engine::BadComputedValue("body", "cannot be an event (" + fault->message + ")");
  }
}

std::string routing_problem(const std::string& broker, const std::string& source,
                            const engine::BadComputedValue& error) {
  return "a message from " + source + " of the broker " + broker + " cannot be routed: its " +
         error.what() + "; correct [broker." + broker +
         ".receive], restart and replay, or discard the message";
}

}  // namespace

SourceRouter::SourceRouter(runtime::StepCaller& caller, runtime::Host& host,
                           storage::Survey& survey, const Config& config)
    : caller_(caller), reader_(host.reader()), unheard_(host, survey), limits_(config.limits) {
  for (const BrokerConfig& broker : config.brokers) {
    for (const TenantSource& source : sources_of(broker)) add_route(broker, source);
    step_types_.insert(broker.driver + ".unreadable");
    step_types_.insert(broker.driver + ".receive");
  }
}

/// A source with a fixed type may have dead letters from a time when it had a route.
void SourceRouter::add_route(const BrokerConfig& broker, const TenantSource& source) {
  const std::string& key = source.configured;
  const SourceRoute given = broker.routes.contains(key)
                                ? broker.routes.at(key)
                                : SourceRoute{.type = broker.receive.at(key)};
  const std::string condition =
      broker.options.contains(key) ? broker.options.at(key).condition : "";
  routes_.emplace(TenantBrokerSource{source.tenant, broker.name, source.name},
                  Route{.broker = broker.name,
                        .source = source.name,
                        .unreadable_type = broker.driver + ".unreadable",
                        .sends_events = !given.key.empty(),
                        .type = parsed_pattern(given.type),
                        .id = parsed_pattern(given.id),
                        .correlation = parsed_pattern(given.correlation),
                        .key = parsed_pattern(given.key),
                        .condition = parsed_condition(condition),
                        .ignored = condition.empty() ? nullptr : &ignored_[{broker.name, key}],
                        .awaited_type = awaited_type(broker, key),
                        .position_name = position_name(broker.name, source.name)});
}

const SourceRouter::Route* SourceRouter::route_of(const engine::CallRequest& request) const {
  if (!step_types_.contains(request.type) || !request.args.view().starts_with('{')) return nullptr;
  const auto found =
      routes_.find({request.tenant, http::string_member(request.args.view(), "broker"),
                    http::string_member(request.args.view(), "source")});
  return found == routes_.end() ? nullptr : &found->second;
}

engine::Outcome SourceRouter::run(const engine::CallRequest& request, plugin::CallPorts& ports,
                                  std::stop_token stop) {
  const Route* route = route_of(request);
  if (route != nullptr && request.type == route->unreadable_type && request.letter &&
      text::child(request.args.view(), "body").starts_with('{')) {
    return reroute(*route, request);
  }
  if (route == nullptr || request.type == route->unreadable_type) {
    return caller_.run(request, ports, std::move(stop));
  }
  return receive(*route, request, ports, stop);
}

bool SourceRouter::must_wait(const Route& route, const std::string& tenant) {
  return !route.awaited_type.empty() && !unheard_.is_heard(tenant, route.awaited_type) &&
         !subscribed_types(reader_, tenant).contains(route.awaited_type);
}

engine::Outcome SourceRouter::receive(const Route& route, const engine::CallRequest& request,
                                      plugin::CallPorts& ports, const std::stop_token& stop) {
  engine::CallRequest call = request;
  bool waits = false;
  try {
    const text::JsonText position = stored_position(reader_, request.tenant, route.position_name);
    if (!position.empty()) add_argument(call, "position", position.view());
    // Each job connects once even while it waits. That fixes a start at the end, and makes the
    // broker keep the source's session or offsets. Its other calls are last calls (M25).
    waits = must_wait(route, request.tenant) && has_connected(reader_, request);
  } catch (const storage::StoreError&) {
    waits = true;  // No message could be stored either.
  }
  if (waits) add_argument(call, "is_last", "true");
  engine::Outcome outcome = caller_.run(call, ports, stop);
  if (outcome.kind != engine::OutcomeKind::suspended) {
    // The messages that are stored need no broker.
    if (!route.sends_events) static_cast<void>(deliver_unheard(route, call, stop));
    return outcome;
  }
  if (outcome.messages.empty() && waits) return waiting_outcome(ports.now().wall);
  const bool has_batch =
      !outcome.messages.empty() && outcome.messages.front().type != plugin_position_type;
  const bool is_idle_at_end = !has_batch && !text::child(call.args.view(), "is_last").empty();
  const auto heard =
      route.sends_events || is_idle_at_end ? MessageTypes{} : deliver_unheard(route, call, stop);
  if (!heard && has_batch) outcome = without_batch(outcome, call, ports.now().wall);
  outcome.messages = route_all(route, std::move(outcome.messages));
  for (engine::Publish& message : outcome.messages) {
    message.is_unheard =
        heard && !heard->contains(message.type) && message.type != route.unreadable_type;
  }
  return outcome;
}

std::optional<MessageTypes> SourceRouter::deliver_unheard(const Route& route,
                                                          const engine::CallRequest& call,
                                                          const std::stop_token& stop) try {
  const MessageTypes subscribed = subscribed_types(reader_, call.tenant);
  MessageTypes heard = unheard_.deliver(call.tenant, subscribed, stop);
  if (!route.awaited_type.empty() && !subscribed.contains(route.awaited_type)) return std::nullopt;
  return heard;
} catch (const storage::StoreError&) {
  return MessageTypes{};  // The messages wait as dead letters until a later call.
}

std::vector<engine::Publish> SourceRouter::route_all(const Route& route,
                                                     std::vector<engine::Publish> received) const {
  std::vector<engine::Publish> messages;
  for (engine::Publish& message : received) {
    if (message.type == plugin_position_type) {
      message.type = engine::position_message_type;
      message.id = route.position_name;
      messages.push_back(std::move(message));
    } else if (message.type == unrouted_type) {
      if (auto kept = routed_or_kept(route, std::move(message))) {
        messages.push_back(*std::move(kept));
      } else {
        ++*route.ignored;
      }
    } else if (!ignores_unreadable(route, message)) {
      messages.push_back(std::move(message));
    } else if (text::child(message.body.view(), "part") ==
               text::child(message.body.view(), "parts")) {
      ++*route.ignored;
    }
  }
  return messages;
}

http::IgnoredMessages SourceRouter::ignored_messages() const {
  return {ignored_.begin(), ignored_.end()};
}

/// Of an oversized or misformatted message, a condition can see only the headers.
bool SourceRouter::ignores_unreadable(const Route& route, const engine::Publish& report) const try {
  const auto is_header = [](const expression::Read& read) {
    return read.path.front() == "headers";
  };
  return route.condition && std::ranges::all_of(route.condition->reads(), is_header) &&
         text::child(report.body.view(), "is_lost") != "true" &&
         !engine::ValueEvaluator(MessageVariables(report), 0, limits_).holds(*route.condition);
} catch (const engine::BadComputedValue&) {
  return false;  // The message becomes a dead letter anyway.
}

runtime::StepCaller::Share SourceRouter::send_ahead(
    std::span<const engine::CallRequest* const> calls, engine::TimePoint now) {
  const auto own = std::ranges::find_if(
      calls, [this](const engine::CallRequest* call) { return step_types_.contains(call->type); });
  if (own == calls.begin()) return {.count = 1};
  return caller_.send_ahead({calls.begin(), own}, now);
}

std::optional<engine::Publish> SourceRouter::routed(const Route& route,
                                                    const engine::Publish& received) const {
  const engine::ValueEvaluator values(MessageVariables(received), received.body.view().size(),
                                      limits_);
  if (route.condition && !values.holds(*route.condition)) return std::nullopt;
  engine::Publish message = received;
  if (const std::string id = values.text_of(route.id, "id"); !id.empty()) {
    message.id = id_prefix(route.broker, route.source) + id;
    // A rewound record runs again, so it must not count as a duplicate (M32).
    const std::string rewind =
        received.headers.empty() ? "" : http::string_member(received.headers.view(), "rewind");
    if (!rewind.empty()) message.id += "/rewind-" + rewind;
  }
  if (route.sends_events) {
    message.type = engine::event_message_type;
    message.correlation = values.needed(route.key, "key");
    check_event_data(received.body.view(), limits_);
    return message;
  }
  if (std::string own = values.text_of(route.correlation, "correlation"); !own.empty()) {
    message.correlation = std::move(own);
  }
  message.type = engine::as_message_type(values.needed(route.type, "type"));
  if (engine::is_dotted_name(message.type)) return message;
  throw engine::BadComputedValue(
      "type", text::in_quotes(message.type) + " is not lower case words with dots between them");
}

/// A message that cannot be routed goes whole to the consumer of the plugin's unreadable messages.
/// `reroute` answers for that consumer, so the message becomes a dead letter that can be replayed.
std::optional<engine::Publish> SourceRouter::routed_or_kept(const Route& route,
                                                            engine::Publish received) const {
  try {
    return routed(route, received);
  } catch (const engine::BadComputedValue& error) {
    received.body = text::JsonText(
        R"({"broker":)" + text::in_quotes(route.broker) + R"(,"source":)" +
        text::in_quotes(route.source) + R"(,"problem":)" + text::in_quotes(error.what()) +
        R"(,"content":"","id":)" + text::in_quotes(received.id) + R"(,"correlation":)" +
        text::in_quotes(received.correlation) + R"(,"body":)" + received.body.text() + "}");
    received.type = route.unreadable_type;
    received.id += "-unrouted";
    return received;
  }
}

engine::Outcome SourceRouter::reroute(const Route& route,
                                      const engine::CallRequest& request) const {
  const std::string_view kept = request.args.view();
  const engine::Publish received{
      .name = std::string(engine::rerouted_name),
      .id = http::string_member(kept, "id"),
      .type = std::string(unrouted_type),
      .correlation = http::string_member(kept, "correlation"),
      .body = text::JsonText(std::string(text::child(kept, "body"))),
      .headers = request.letter ? request.letter->headers : text::JsonText()};
  try {
    // Any publisher can send a message of this type, so its fields have not been checked.
    if (const auto problems = engine::problems_of(received, {}, limits_); !problems.empty()) {
      throw engine::BadComputedValue(problems.front().pointer.substr(1), problems.front().message);
    }
    auto message = routed(route, received);
    if (!message) return {.output = text::JsonText("{}")};
    // Otherwise the message would inherit the correlation id of the dead letter (M4).
    if (message->correlation.empty()) message->correlation = message->id;
    return {.output = text::JsonText("{}"), .messages = {*std::move(message)}};
  } catch (const engine::BadComputedValue& error) {
    return {.kind = engine::OutcomeKind::refused,
            .error = {"not_routed", routing_problem(route.broker, route.source, error)}};
  }
}

}  // namespace stepd::daemon
