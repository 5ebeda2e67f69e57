#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/cel/expression.hpp"
#include "base/json/problem.hpp"
#include "base/json/value_name.hpp"
#include "model/outcome.hpp"
#include "model/permit.hpp"

namespace stepd::engine {

/// A document of the kind `queue` or `limit`.
struct SemaphoreDefinition {
  std::string step{};  // of a limit: a step type, or a prefix of types that ends in `*`
  std::optional<expression::Expression> condition{};  // a limit's `if`
  std::optional<expression::Expression> key{};        // present with `per_key`
  Overlap overlap = Overlap::queue_all;               // of a queue
  std::optional<Duration> debounce_max{};             // of a queue (Q10)
  SemaphorePolicy policy{};                           // not paused
};

struct ParsedSemaphore {
  SemaphoreDefinition definition{};
  std::vector<text::Problem> problems{};  // with any, the definition must not be used
};

/// `json` is the whole document, a valid JSON object.
[[nodiscard]] ParsedSemaphore parse_semaphore(DefinitionKind kind, std::string_view json);

/// What `if` and `key` read: a job's arguments for a queue, a step's for a limit.
struct SemaphoreInput {
  std::string_view tenant{};
  std::string_view args{};  // a JSON object; empty stands for {}
};

[[nodiscard]] bool matches_step(const SemaphoreDefinition& limit, std::string_view step_type);

/// True without an `if`, false if it cannot be evaluated.
[[nodiscard]] bool condition_holds(const SemaphoreDefinition& limit, SemaphoreInput input);

/// The key's text or digits, at most 600 bytes. The error's code is `bad_arguments`, and its
/// message does not name the queue.
[[nodiscard]] std::variant<std::string, Error> semaphore_key(const expression::Expression& key,
                                                             SemaphoreInput input);
/// The same with one spelling, if the key is a number that was written in another way (M6).
[[nodiscard]] std::variant<text::ValueName, Error> spelled_semaphore_key(
    const expression::Expression& key, SemaphoreInput input);

}  // namespace stepd::engine
