#pragma once

#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/json/problem.hpp"
#include "model/stored_definition.hpp"

/// The documents of definition files, as valid JSON text. Numbers keep their digits.
namespace stepd::http {

/// A document whose kind and name are known; the rest has not been checked.
struct DefinitionDocument {
  engine::DefinitionKind kind = engine::DefinitionKind::workflow;
  std::string name{};
  std::uint32_t version = 0;  // 0: not stated
  text::JsonText content{};
};

[[nodiscard]] std::variant<DefinitionDocument, text::Problem> read_document(
    std::string_view json, std::size_t name_bytes_max);

/// The object without these members, and without blanks.
[[nodiscard]] std::string without_members(std::string_view object,
                                          std::initializer_list<std::string_view> names);

/// The object with one more member, unless it has one of this name.
[[nodiscard]] std::string with_default(std::string_view object, std::string_view name,
                                       std::string_view value);

/// The value of a member that is a string; otherwise empty.
[[nodiscard]] std::string string_member(std::string_view object, std::string_view name);

/// The name of the row of a subscription that was not applied. Only an applied subscription has a
/// name that is unique without its type.
[[nodiscard]] inline std::string posted_subscription_name(const std::string& type,
                                                          const std::string& subscriber) {
  return type + " " + subscriber;
}

struct Difference {
  std::string pointer{};
  text::JsonText before{};  // empty: it is added
  text::JsonText after{};   // empty: it is removed
};

/// The first 100. The order of members and `version` make no difference.
[[nodiscard]] std::vector<Difference> differences(const text::JsonText& before,
                                                  const text::JsonText& after);

}  // namespace stepd::http
