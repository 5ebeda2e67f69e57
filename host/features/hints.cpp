#include "host/features/hints.hpp"

#include <algorithm>
#include <iterator>

#include "base/json/json_writer.hpp"
#include "host/operations/operations.hpp"

namespace stepd::http {
namespace {

using operations::operation;

std::string request_of(const engine::Hint& hint) {
  std::string path = operation(hint.operation).path;
  const auto place = path.find('{');
  if (place != std::string::npos) path.replace(place, path.find('}') + 1 - place, hint.about);
  return operation(hint.operation).method + " " + path;
}

/// With the body that tells what it is about, where the path does not: `POST /v1/events
/// {"key":"k"}`.
std::string whole_request_of(const engine::Hint& hint) {
  std::string request = request_of(hint);
  const operations::Operation& asked = operation(hint.operation);
  const bool stands_in_path = asked.path.find('{') != std::string::npos;
  const auto values = hint.about.empty() || stands_in_path ? hint.values : std::vector{hint.about};
  const auto is_needed = [](const operations::Member& member) {
    return member.required && member.place != operations::Member::Place::path;
  };
  const bool has_needed = std::ranges::any_of(asked.members, is_needed);
  if ((has_needed ? values : hint.values).empty()) return request;
  request += ' ';
  JsonWriter body(request);
  body.begin_object();
  auto value = values.begin();
  for (const operations::Member& field : asked.members) {
    if (is_needed(field) && value != values.end()) body.member(field.name, *value++);
    if (!has_needed && std::ranges::count(values, field.name) != 0) body.member(field.name, true);
  }
  body.end_object();
  return request;
}

/// "retry, skip or resolve": what commands and routes about the same are called alike.
std::string verbs_of(const engine::Hints& hints) {
  std::string text;
  for (std::size_t at = 0; at < hints.size(); ++at) {
    const std::string& command = operation(hints[at].operation).command.name;
    if (at != 0) text += at + 1 == hints.size() ? " or " : ", ";
    text += command.substr(command.rfind(' ') + 1);
  }
  return text;
}

}  // namespace

std::string with_commands(std::string message, const engine::Hints& hints) {
  if (hints.empty()) return message;
  if (hints.size() > 1) return message + ": " + verbs_of(hints);
  const engine::Hint& hint = hints.front();
  const bool only_looks = operation(hint.operation).method == "GET";
  return message + (only_looks ? " (see: " : " (") + whole_request_of(hint) + ")";
}

std::vector<std::string> requests_of(const engine::Hints& hints) {
  std::vector<std::string> requests;
  std::ranges::transform(hints, std::back_inserter(requests), request_of);
  return requests;
}

}  // namespace stepd::http
