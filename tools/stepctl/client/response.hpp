#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "host/operations/types.hpp"
#include "tools/stepctl/client/client.hpp"
#include "tools/stepctl/client/json_text.hpp"

/// Reads the daemon's answers as the API's structs.
namespace stepd::stepctl {

/// Returns nothing if the daemon has refused the request, or has sent no JSON object.
template <class Response>
[[nodiscard]] std::optional<Response> response_in(const Answer& answer) {
  if (!answer.is_good() || !parse_object(answer.body)) return std::nullopt;
  return api::from_json<Response>(answer.body);
}

/// All fields are empty if the answer is no problem document.
[[nodiscard]] inline api::Problem problem_in(const Answer& answer) {
  if (answer.is_good() || !parse_object(answer.body)) return {};
  return api::from_json<api::Problem>(answer.body);
}

/// Returns the items of an optional list. An absent list has none.
template <class Item>
[[nodiscard]] std::span<const Item> items_of(const std::optional<std::vector<Item>>& list) {
  return list ? std::span(*list) : std::span<const Item>();
}

/// Joins the words with commas.
[[nodiscard]] inline std::string comma_list(std::span<const std::string> words) {
  std::string text;
  for (const std::string& word : words) text.append(text.empty() ? "" : ", ").append(word);
  return text;
}

}  // namespace stepd::stepctl
