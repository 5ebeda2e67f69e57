#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/flow/flow_step.hpp"
#include "host/core/flow/functions/turn_answer.hpp"

/// The values that a workflow function sets for its clients (H7). They are one JSON object, stored
/// apart from the function's state, so only a turn that sets a value reads or writes them. Any
/// thread may call these functions.
namespace stepd::flow {

/// This maps each name to its JSON text.
using NamedValues = std::map<std::string, std::string, std::less<>>;

/// The fields of `object`, which may be an empty text, replace the values of the same names.
void merge_values(NamedValues& values, std::string_view object);
[[nodiscard]] text::JsonText json_of_values(const NamedValues& values);

/// Returns the messages that hold the answer's replies (I5). Throws TurnRefused.
[[nodiscard]] std::vector<engine::Publish> replies_in(const TurnAnswer& answer,
                                                      const engine::Limits& limits);

/// Returns an empty text if the function has set none. Throws what the reader throws, and
/// DamagedRecord.
[[nodiscard]] std::string stored_values(storage::Reader& reader, storage::StepOfJob function);

/// Returns what to store for an answer's values, or an empty text if that changes no value. Throws
/// like `stored_values`, and TurnRefused. The answer's values replace all inherited ones.
[[nodiscard]] text::JsonText values_after(const FlowCall& call, const TurnAnswer& answer,
                                          bool are_inherited);

/// Has the result of `values_after` committed with the turn's outcome, unless the turn is repeated.
void attach_values(engine::Outcome& outcome, text::JsonText values);

}  // namespace stepd::flow
