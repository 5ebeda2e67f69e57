#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/json/json_text.hpp"
#include "host/features/scope.hpp"

namespace stepd::http {

/// Refuses the request's body with 422: the member at the pointer, and what is wrong with it.
[[noreturn]] void invalid(std::string code, std::string pointer, std::string message);

/// What the size of a body goes by. The table of operations names it as `body_limit`.
/// `large_body_max` replaces it for a body that may have large values.
enum class BodyLimit : std::uint8_t { output, message, transaction, step_types, job, ignored };

/// Returns the whole body, and refuses one that is too large.
[[nodiscard]] std::string_view body_text(const Scope& scope, Request& request, BodyLimit limit);

/// Refuses a text that is neither empty nor a JSON object within the limits.
void require_object(const Scope& scope, std::string_view body);

/// Refuses an object that is not as the schema says. A null field counts as absent. The fields in
/// `unchecked` are skipped, and so are jobs, which their own parser checks.
void check_body(std::string_view body, const boost::json::value& schema,
                const std::vector<std::string_view>& unchecked = {});

/// Checks the body of a typed request, and reads it.
template <class Body>
void read_body(const Scope& scope, const api::Target& request, Body& body) try {
  require_object(scope, request.body_text);
  check_body(request.body_text, request.operation.body);
  read(request.body_text, body);
} catch (const api::NotWhole& error) {
  invalid("wrong_type", "/" + error.field, "must be a whole number");
}

/// These return a field of a typed body, and refuse one that is too long. An absent one is empty.
[[nodiscard]] std::string checked_text(std::string_view field, std::optional<std::string> value,
                                       std::size_t bytes_max);
[[nodiscard]] std::string checked_name(const Scope& scope, std::string_view field,
                                       std::optional<std::string> value);
/// This is for a field whose absence widens a request, so it refuses an empty one (X6).
[[nodiscard]] std::string narrowing_name(const Scope& scope, std::string_view field,
                                         std::optional<std::string> value);
/// These also refuse a field that is absent or empty.
[[nodiscard]] std::string required_text(std::string_view field, std::optional<std::string> value,
                                        std::size_t bytes_max);
[[nodiscard]] std::string required_name(const Scope& scope, std::string_view field,
                                        std::optional<std::string> value);
/// It removes the blanks.
[[nodiscard]] text::JsonText checked_json(std::string_view field, std::string_view json,
                                          std::size_t bytes_max);

/// For what the sender gave no id of its own.
[[nodiscard]] std::string fresh_id();

}  // namespace stepd::http
