#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

#include "host/core/flow/functions/function_record.hpp"

/// An SDK compares an operation's recorded arguments with the present ones if their digests differ
/// (H3). Any thread. These functions throw what the reader throws, and UnreadableRecord.
namespace stepd::flow {

struct RecordedArguments {
  std::string json{};     // These are elements of the list `arguments`, separated by commas.
  std::size_t count = 0;  // They belong to so many of the first operations that were asked for.
};

/// Reads operations until their arguments have `bytes_max`.
[[nodiscard]] RecordedArguments recorded_arguments(storage::Reader& reader, storage::StepOfJob step,
                                                   const FunctionState& state,
                                                   std::span<const std::uint32_t> operations,
                                                   std::size_t bytes_max);

/// Returns the turn with the field `arguments`.
[[nodiscard]] text::JsonText with_arguments(const text::JsonText& turn, std::string_view elements);

}  // namespace stepd::flow
