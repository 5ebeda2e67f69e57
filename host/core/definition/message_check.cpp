#include "host/core/definition/message_check.hpp"

#include <algorithm>
#include <iterator>
#include <string>

#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "base/schema/schema.hpp"

namespace stepd::engine {
namespace {

constexpr std::string_view fault_prefix = "fault:";

/// Words of lower case letters, digits and underscores, each beginning with a letter.
bool is_part_of_type(std::string_view word) {
  const auto is_letter = [](char c) { return c >= 'a' && c <= 'z'; };
  return !word.empty() && is_letter(word.front()) && std::ranges::all_of(word, [&](char c) {
    return is_letter(c) || (c >= '0' && c <= '9') || c == '_';
  });
}

class MessageJudge {
 public:
  MessageJudge(const Publish& message, const Catalogue& catalogue, const Limits& limits)
      : message_(message), catalogue_(catalogue), limits_(limits) {}

  std::vector<text::Problem> problems() && {
    if (!is_message_type(message_.type)) {
      refuse("bad_name", "/type",
             "is " + text::in_quotes(message_.type) +
                 ", and a message's type is lower case words with dots between them, such as "
                 "shop.order_paid");
    }
    if (is_fault(message_.type)) {
      refuse("bad_name", "/type", "is a fault type, which only stepd may publish");
    }
    // An id may be made of an idempotency key, and a correlation id may be the id of a message.
    name(message_.id, 3 * limits_.name_bytes_max, "/id");
    name(message_.correlation, 3 * limits_.name_bytes_max, "/correlation");
    name(message_.to, limits_.name_bytes_max, "/to");
    body();
    headers();
    return std::move(problems_);
  }

 private:
  void name(std::string_view name, std::size_t bytes_max, std::string pointer) {
    if (name.size() <= bytes_max) return;
    refuse("too_long", std::move(pointer),
           "has " + std::to_string(name.size()) + " bytes, and the limit is " +
               std::to_string(bytes_max));
  }

  void body() {
    const std::string_view json = message_.body.view();
    if (json.size() > message_limits::body_bytes_max) {
      return refuse("too_large", "/body",
                    "has " + std::to_string(json.size()) + " bytes, and the limit is " +
                        std::to_string(message_limits::body_bytes_max) +
                        ": store large content elsewhere and send a reference to it");
    }
    if (const auto fault = text::find_fault(json, limits_.json_depth_max)) {
      return refuse("malformed_json", "/body", fault->message);
    }
    if (json[json.find_first_not_of(" \t\r\n")] != '{') {
      return refuse("wrong_type", "/body", "must be an object: each value has a name there");
    }
    fit();
  }

  void headers() {
    const std::string_view json = message_.headers.view();
    if (json.empty()) return;
    if (json.size() > message_limits::headers_bytes_max) {
      return refuse("too_large", "/headers",
                    "have " + std::to_string(json.size()) + " bytes, and the limit is " +
                        std::to_string(message_limits::headers_bytes_max) +
                        ": move large values into the body");
    }
    const auto fault = text::find_fault(json, limits_.json_depth_max);
    if (fault || json[json.find_first_not_of(" \t\r\n")] != '{') {
      refuse("wrong_type", "/headers",
             "must be a JSON object" + (fault ? ": " + fault->message : ""));
    }
  }

  /// Where one subscriber takes it, the others' letters may die: each has its own idea of a
  /// message, and none keeps it from the rest.
  void fit() {
    std::vector<text::Problem> problems;
    for (const auto& [name, type] : catalogue_.types) {
      const auto hears = std::ranges::find(type.hears, message_.type, &Hears::type);
      const bool is_meant = message_.to.empty() || message_.to == name;
      if (hears == type.hears.end() || !is_meant) continue;
      if (hears->body.empty()) return;
      boost::json::value body = text::value_of(message_.body.view());
      auto verdict = text::check_and_complete(body, hears->body, {.pointer = "/body"});
      if (verdict.problems.empty()) return;
      for (text::Problem& problem : verdict.problems) {
        problem.message += " (so " + name + " wants it, which subscribes to " + message_.type + ")";
        problems.push_back(std::move(problem));
      }
    }
    std::ranges::move(problems, std::back_inserter(problems_));
  }

  void refuse(std::string code, std::string pointer, std::string message) {
    problems_.push_back({std::move(code), std::move(pointer), std::move(message)});
  }

  const Publish& message_;
  const Catalogue& catalogue_;
  const Limits& limits_;
  std::vector<text::Problem> problems_;
};

}  // namespace

bool is_dotted_name(std::string_view name) {
  if (name.size() > Limits{}.name_bytes_max || name.find('.') == std::string_view::npos) {
    return false;
  }
  while (true) {
    const std::size_t dot = name.find('.');
    if (!is_part_of_type(name.substr(0, dot))) return false;
    if (dot == std::string_view::npos) return true;
    name.remove_prefix(dot + 1);
  }
}

bool is_message_type(std::string_view type) {
  if (is_fault(type)) type.remove_prefix(fault_prefix.size());
  return is_dotted_name(type);
}

std::vector<text::Problem> problems_of(const Publish& message, const Catalogue& catalogue,
                                       const Limits& limits) {
  return MessageJudge(message, catalogue, limits).problems();
}

}  // namespace stepd::engine
