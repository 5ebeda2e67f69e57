#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace stepd::engine {

/// What the reader of a message can look at or do next: the operation, by the name that it has in
/// the interface ("show_job"), and what it is about: a job, a step type, an event's key. Whether
/// that is a command or a request is worded where the message is read.
struct Hint {
  std::string_view operation{};  // a literal
  std::string about{};           // may be empty
  /// These are the values of the body's required fields, if `about` stands in the path.
  std::vector<std::string> values{};
  friend bool operator==(const Hint&, const Hint&) = default;
};
using Hints = std::vector<Hint>;

}  // namespace stepd::engine
