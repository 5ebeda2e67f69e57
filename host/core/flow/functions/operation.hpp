#pragma once

#include <functional>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

#include "host/core/call/call_question.hpp"
#include "host/core/flow/flow_step.hpp"

/// Turns the operations that a workflow function asks for into bodies (H1). Any thread.
namespace stepd::flow {

/// Asks the host to check a job as it does for a plugin.
using CheckJob = std::function<plugin::CheckedJob(plugin::CheckJob)>;

/// Ends a turn with this outcome, so that nothing else of the turn is recorded.
struct TurnRefused : std::runtime_error {
  explicit TurnRefused(engine::Outcome with)
      : std::runtime_error(with.error.message), outcome(std::move(with)) {}
  engine::Outcome outcome;
};
/// The function has a bug, so its step is retried (H4).
[[noreturn]] void refuse_as_bug(std::string message);
/// The function has passed a bound, so its step parks (H5).
[[noreturn]] void refuse_as_too_long(const std::string& fact);

/// Returns nothing if the field is absent or no string.
[[nodiscard]] std::string string_field(std::string_view object, std::string_view name);

/// Adds to a new body what only its turn knows. It also gets the `Spawn::operation`.
using CompleteBody = std::function<void(engine::JobDefinition&, std::string_view)>;

/// `json` is an element of the answer's `start`. Throws TurnRefused, and what `check` throws.
[[nodiscard]] engine::Spawn start_operation(const FlowCall& call, const CheckJob& check,
                                            std::uint32_t number, std::string_view json,
                                            const CompleteBody& complete);

/// Throws likewise unless a step of this type can take these literal arguments.
void check_arguments(const CheckJob& check, const std::string& type, std::string_view args,
                     const std::string& subject);

/// Returns the undo of a discarded operation that has succeeded (G3). Throws likewise.
[[nodiscard]] engine::Spawn undo_operation(const FlowCall& call, const CheckJob& check,
                                           std::uint32_t number);

}  // namespace stepd::flow
