#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>

#include "base/time/span.hpp"
#include "model/message.hpp"

/// What one call may hand to its host, beside the limits that are configured.
namespace stepd::plugin::call_limits {

inline constexpr std::size_t code_bytes_max = 200;            // of an error
inline constexpr std::size_t message_bytes_max = 16U << 10U;  // likewise
inline constexpr std::size_t spawns_max = 1000;               // jobs that one call starts
inline constexpr std::size_t submits_max = 10'000;  // independent jobs that one call submits
inline constexpr std::int64_t retry_after_ms_max = std::int64_t{366} * 24 * 3600 * 1000;
inline constexpr std::size_t record_bytes_max = 1U << 20U;  // a checkpoint or a memo
inline constexpr std::size_t memo_key_bytes_max = 200;
inline constexpr std::size_t note_bytes_max = 1000;  // of progress
inline constexpr std::size_t log_bytes_max = 16U << 10U;
inline constexpr std::size_t log_fields_depth_max = 32;
inline constexpr std::size_t children_told_max = 100;             // at a time
inline constexpr std::int64_t unix_ms_max = 253'402'300'799'999;  // the end of the year 9999
inline constexpr std::int64_t span_ms_max =  // what a duration among arguments may be
    std::chrono::floor<std::chrono::milliseconds>(text::span_max).count();

/// These bound a workflow function's answer. Its operations are then checked as jobs are.
/// An operation and its compensation may each have arguments of 64 MiB.
inline constexpr std::size_t turn_bytes_max = std::size_t{144} << 20U;
inline constexpr std::size_t turn_depth_max = 1000;

/// An event's or a message's id may hold a job's id, a step's, a phase and a key.
inline constexpr std::size_t names_in_id = 3;

/// All that the messages of one call say, beside `engine::message_limits`.
inline constexpr std::size_t published_bytes_max = std::size_t{16} << 20U;
/// All jobs that one call submits may have this size together.
inline constexpr std::size_t submitted_bytes_max = std::size_t{80} << 20U;
/// One call may cancel all time-outs of a saga's instance and set as many others.
inline constexpr std::size_t timeout_wishes_max = 2 * engine::message_limits::timeouts_max;

}  // namespace stepd::plugin::call_limits
