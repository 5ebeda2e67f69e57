#include "plugins/remote/step_servers.hpp"

#include <algorithm>
#include <chrono>
#include <string_view>
#include <utility>

#include "plugins/remote/question.hpp"

namespace remote {
namespace {

constexpr std::chrono::milliseconds unavailable_for{500};

[[nodiscard]] std::string server_of(std::string_view type) {
  return std::string{type.substr(0, type.find('.'))};
}

[[nodiscard]] bool is_server_name(std::string_view name) {
  const auto is_letter = [](char c) { return c >= 'a' && c <= 'z'; };
  return !name.empty() && is_letter(name.front()) && std::ranges::all_of(name, [&](char c) {
    return is_letter(c) || (c >= '0' && c <= '9') || c == '_';
  });
}

[[noreturn]] void throw_unavailable(std::chrono::milliseconds delay, const std::string& message) {
  throw stepd::RetryAfter{delay, std::string{unavailable_code}, message};
}

[[nodiscard]] StartDeadlines::Instant now() {
  return std::chrono::floor<StartDeadlines::Duration>(std::chrono::steady_clock::now());
}

[[nodiscard]] StartDeadlines::Call call_of(const Question& question) {
  std::string kind{question.facts.at("phase").as_string()};
  if (const auto* type = question.facts.if_contains("step_type")) {
    kind.append(" ").append(type->as_string());
  }
  return {.kind = std::move(kind), .sent_at = now(), .timeout = question.time_left};
}

[[nodiscard]] bool is_timeout(const Answer& answer) {
  return (answer.outcome == Outcome::effect_unknown || answer.no_effect) && !answer.clock &&
         (answer.code == "timed_out" || answer.code == "grpc_deadline_exceeded");
}

/// Sends the question, and records the server's clock or the timeout.
[[nodiscard]] Answer measured(stepd::Context& context, const Transport& server, Question question,
                              const StartDeadlines::Call& call, StartDeadlines& deadlines) {
  Answer answer = server.send(context, std::move(question));
  if (answer.clock) deadlines.record_clock(*answer.clock, now());
  if (is_timeout(answer)) deadlines.record_timeout(call, now());
  return answer;
}

}  // namespace

StepServers::StepServers(const Settings& settings, const http::SharedClient& client) {
  std::map<std::string, std::shared_ptr<StartDeadlines>> deadlines;  // by address
  for (const auto& [name, server] : settings.servers) {
    try {
      if (!is_server_name(name)) {
        throw stepd::Refused{"bad_name",
                             ": a server's name is the first word of its step types, such as shop "
                             "for shop.charge: a lowercase letter, then letters, digits or _"};
      }
      StepSettings address;
      address.url = server.url;
      address.token = server.token;
      auto& shared = deadlines[server.url];
      if (!shared) shared = std::make_shared<StartDeadlines>();
      servers_[name] = {server.url, server_at(address, settings.ca_file, client), shared};
    } catch (stepd::Refused& refused) {
      refused.message.insert(0, "/servers/" + name);
      throw;
    }
  }
}

Answer StepServers::ask(stepd::Context& context, const stepd::JsonText& arguments,
                        const std::optional<stepd::JsonText>& output) const {
  const Entry& entry = servers_.at(server_of(context.facts().step_type()));
  Question question = question_of(context, arguments, output, entry.server->timeout());
  const StartDeadlines::Call call = call_of(question);
  const StartDeadlines::Deadline deadline = entry.deadlines->deadline_of(call);
  if (deadline.start_by_ms) question.facts["start_by_ms"] = *deadline.start_by_ms;
  Answer answer;
  try {
    answer = measured(context, *entry.server, std::move(question), call, *entry.deadlines);
  } catch (const stepd::Retry& failed) {
    // A TLS error may also come after the request was sent.
    if (failed.code == "unreachable") throw_unavailable(unavailable_for, failed.message);
    throw;
  }
  if (answer.outcome != Outcome::retry || answer.code != unavailable_code) {
    if (answer.took) entry.deadlines->record_run(call, *answer.took, now());
    return answer;
  }
  if (!answer.clock || now() - call.sent_at < deadline.wait_max) {
    throw_unavailable(unavailable_for, answer.message);
  }
  // The call keeps its thread meanwhile. Another would take its place at once, and the server could
  // spend all its time on returning calls.
  try {
    context.sleep(entry.deadlines->record_late(call, now()));
  } catch (const stepd::Cancelled&) {
    throw_unavailable(unavailable_for, answer.message);
  }
  // The call has waited already, and a further delay could leave the server idle.
  throw_unavailable({}, answer.message);
}

boost::json::value StepServers::description(stepd::Context& context,
                                            const std::string& name) const {
  const Entry& entry = servers_.at(name);
  Question question = question_of(context, stepd::JsonText{std::string_view{"{}"}}, std::nullopt,
                                  entry.server->timeout());
  const StartDeadlines::Call call = call_of(question);
  const Answer answer =
      measured(context, *entry.server, std::move(question), call, *entry.deadlines);
  const std::scoped_lock lock{mutex_};
  const auto last = descriptions_.find(name);
  // The server answers other requests, so this one only waits in its queue.
  if (is_timeout(answer) && last != descriptions_.end() &&
      entry.deadlines->has_answered_since(call.sent_at)) {
    return last->second;
  }
  if (answer.outcome != Outcome::succeeded) throw stepd::Failed{answer.code, answer.message};
  if (!answer.output_problem.empty()) throw stepd::Failed{"bad_output", answer.output_problem};
  return descriptions_[name] = own_types(answer.output.value(), name);
}

boost::json::value StepServers::own_types(boost::json::value description,
                                          const std::string& name) const {
  const Entry& entry = servers_.at(name);
  auto* fields = description.if_object();
  auto* steps = fields != nullptr ? fields->if_contains("steps") : nullptr;
  if (steps == nullptr || !steps->is_object()) return description;
  // One address may be configured under several names. Each name then gets its own types.
  boost::json::object own;
  for (auto& step : steps->get_object()) {
    const auto owner = servers_.find(server_of(step.key()));
    if (owner == servers_.end() || owner->first == name || owner->second.url != entry.url) {
      own[step.key()] = std::move(step.value());
    }
  }
  return boost::json::object{{"steps", std::move(own)}};
}

}  // namespace remote
