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

/// A body that is an object, or nothing at all, read by the names of its members. What it refuses
/// is a Refusal. The text outlives it.
class JsonBody {
 public:
  JsonBody(std::string_view text, const engine::Limits& limits);

  /// Refuses what is not as the schema says, which holds no references; a member that is null
  /// counts as absent. `also` names members that are somebody else's business.
  void check(const boost::json::value& schema,
             const std::vector<std::string_view>& also = {}) const;

  /// Empty when it is absent or null.
  [[nodiscard]] std::string text(std::string_view name, std::size_t bytes_max) const;
  [[nodiscard]] std::string name(std::string_view member) const {
    return text(member, limits_.name_bytes_max);
  }
  /// Refused when it is absent or empty.
  [[nodiscard]] std::string needed(std::string_view member, std::size_t bytes_max) const;
  [[nodiscard]] std::string needed_name(std::string_view member) const {
    return needed(member, limits_.name_bytes_max);
  }
  /// Any JSON, without blanks; empty when it is absent.
  [[nodiscard]] text::JsonText json(std::string_view name, std::size_t bytes_max) const;
  [[nodiscard]] std::optional<std::int64_t> whole_number(std::string_view member) const;
  /// As it was sent; empty when there is none.
  [[nodiscard]] std::string_view member(std::string_view name) const;
  [[nodiscard]] std::string_view whole() const { return text_; }
  [[nodiscard]] const engine::Limits& limits() const { return limits_; }

 private:
  std::string_view text_;
  const engine::Limits& limits_;
};

/// The whole body of a request, as its operation takes it. One of its members may have as many
/// bytes as an output, or as `member_bytes_max`.
[[nodiscard]] JsonBody json_body_of(const Scope& scope, Request& request);
[[nodiscard]] JsonBody json_body_of(const Scope& scope, Request& request,
                                    std::size_t member_bytes_max);

/// Reads the body of a typed request.
template <class Body>
void read_body(const Scope& scope, Request& request, Body& body) try {
  read(json_body_of(scope, request).whole(), body);
} catch (const api::NotWhole& error) {
  invalid("wrong_type", "/" + error.field, "must be a whole number");
}

/// These return a field of a typed body, and refuse one that is too long. An absent one is empty.
[[nodiscard]] std::string checked_text(std::string_view field, std::optional<std::string> value,
                                       std::size_t bytes_max);
[[nodiscard]] std::string checked_name(const Scope& scope, std::string_view field,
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
