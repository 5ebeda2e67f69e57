#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/call/step_module.hpp"

namespace stepd::contained {

/// What the process of a trial does with the functions that its host offers to calls.
struct HostTricks {
  /// The process dies at the n-th host function that is called in it, counted from 1: before it has
  /// done anything, or right after it has.
  struct Crash {
    std::uint32_t at = 1;
    bool after = false;
  };
  std::optional<Crash> crash{};
  bool may_be_traced = false;  // by any process of its user: a debugger is to come
  bool counts = false;         // each call ends with a line of log for `told_count`; one at a time
};

/// What a process that counts says at the end of a call.
struct Count {
  std::uint32_t called = 0;    // host functions in this process so far
  bool asked_for_key = false;  // the step has read its idempotency key, or handed it on
};
/// Nothing: the line is the step's own.
[[nodiscard]] std::optional<Count> told_count(std::string_view message,
                                              std::string_view fields_json);

/// `stepd-plugin --trial TRICKS ID` plays the tricks.
inline constexpr std::string_view trial_flag = "--trial";

/// As an argument of a program, and back.
[[nodiscard]] std::string to_text(const HostTricks& tricks);
[[nodiscard]] HostTricks tricks_of(std::string_view text);

/// In the process of a trial, before any call: puts callbacks around those of the steps, so that
/// each call finds the tricky table. What these need is never given back.
void play(const HostTricks& tricks, std::vector<plugin::StepModule>& steps);

}  // namespace stepd::contained
