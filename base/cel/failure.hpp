#pragma once

#include <string>
#include <string_view>

#include "base/cel/value.hpp"

namespace stepd::expression {

struct Node;

/// An evaluation error. Its message is built only if it becomes the result, so a discarded error is
/// as cheap as any other value.
struct Failure {
  /// `{1}` and `{2}` stand for the values with their types, `[1]` and `[2]` for bare numbers or
  /// text. Empty: the map `first` has no key `second`.
  std::string_view format{};
  Value first{};
  Value second{};
  const Node* node = nullptr;  // where it arose
};

/// `source` is the text that the failure's node was parsed from.
[[nodiscard]] std::string message_of(const Failure& failure, std::string_view source);

/// The start of a long text, for a message.
[[nodiscard]] std::string excerpt(std::string_view text);

}  // namespace stepd::expression
