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

[[noreturn]] void throw_unavailable(const std::string& message) {
  throw stepd::RetryAfter{unavailable_for, std::string{unavailable_code}, message};
}

}  // namespace

StepServers::StepServers(const Settings& settings, const http::SharedClient& client) {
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
      servers_[name] = {server.url, server_at(address, settings.ca_file, client)};
    } catch (stepd::Refused& refused) {
      refused.message.insert(0, "/servers/" + name);
      throw;
    }
  }
}

Answer StepServers::ask(stepd::Context& context, const stepd::JsonText& arguments,
                        const std::optional<stepd::JsonText>& output) const {
  const Server& server = *servers_.at(server_of(context.facts().step_type())).server;
  Answer answer;
  try {
    answer = server.ask(context, arguments, output);
  } catch (const stepd::Retry& failed) {
    // A TLS error may also come after the request was sent.
    if (failed.code == "unreachable") throw_unavailable(failed.message);
    throw;
  }
  if (answer.outcome == Outcome::retry && answer.code == unavailable_code) {
    throw_unavailable(answer.message);
  }
  return answer;
}

boost::json::value StepServers::description(stepd::Context& context,
                                            const std::string& name) const {
  const Entry& entry = servers_.at(name);
  Answer answer = entry.server->ask(context, stepd::JsonText{std::string_view{"{}"}}, std::nullopt);
  if (answer.outcome != Outcome::succeeded) throw stepd::Failed{answer.code, answer.message};
  if (!answer.output_problem.empty()) throw stepd::Failed{"bad_output", answer.output_problem};
  boost::json::value output = answer.output.value();
  auto* fields = output.if_object();
  auto* steps = fields != nullptr ? fields->if_contains("steps") : nullptr;
  if (steps == nullptr || !steps->is_object()) return output;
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
