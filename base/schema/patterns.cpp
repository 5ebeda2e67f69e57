#include "base/schema/patterns.hpp"

#include <re2/re2.h>

#include <boost/json/value.hpp>
#include <functional>

namespace stepd::text {
namespace {

namespace json = boost::json;

/// Enough for a thousand letters of any kind; a schema may hold many patterns.
constexpr std::int64_t memory_max = std::int64_t{2} << 20U;

std::shared_ptr<const re2::RE2> compiled(std::string_view pattern) {
  re2::RE2::Options options;
  options.set_max_mem(memory_max);
  options.set_never_capture(true);
  options.set_log_errors(false);
  return std::make_shared<const re2::RE2>(re2::StringPiece(pattern.data(), pattern.size()),
                                          options);
}

}  // namespace

Patterns::Patterns(const json::value& schema) { add(schema); }

void Patterns::add(const json::value& schema) {
  if (const json::array* list = schema.if_array()) {
    for (const json::value& each : *list) add(each);
  }
  const json::object* keywords = schema.if_object();
  if (keywords == nullptr) return;
  for (const auto& [key, value] : *keywords) {
    if (key == "patternProperties" && value.is_object()) {
      for (const auto& each : value.get_object())
        compiled_.emplace(each.key(), compiled(each.key()));
    }
    const json::string* pattern = key == "pattern" ? value.if_string() : nullptr;
    if (pattern == nullptr) {
      add(value);
    } else if (!compiled_.contains(std::string_view(*pattern))) {
      compiled_.emplace(std::string(*pattern), compiled(*pattern));
    }
  }
}

bool Patterns::is_found(std::string_view pattern, std::string_view text) const {
  const auto known = compiled_.find(pattern);
  return known != compiled_.end() && known->second->ok() &&
         re2::RE2::PartialMatch(re2::StringPiece(text.data(), text.size()), *known->second);
}

std::string pattern_fault(std::string_view pattern) {
  const auto tried = compiled(pattern);
  if (tried->ok()) return {};
  if (tried->error_code() == re2::RE2::ErrorPatternTooLarge) {
    return "it takes too much memory; bound its repetitions more tightly, or say maxLength";
  }
  return tried->error() +
         "; write it for RE2, which knows no look-around and no back-references, or let the step "
         "check the text";
}

}  // namespace stepd::text
