#pragma once

#include <optional>
#include <string>

#include "host/core/engine/engine.hpp"
#include "host/testing/job_simulator/recorded_call.hpp"
#include "host/testing/plugin_checker/trial_ports.hpp"

namespace stepd::workshop {

/// A job of one step that no daemon knows, and what the calls of that step are told. One thread at
/// a time.
class TrialJob final {
 public:
  /// Its id is one that no daemon gives to a job, and no other trial of this process has. A type
  /// that hears messages is called with the first that it hears (see tried_with).
  TrialJob(const engine::StepType& type, text::JsonText args);

  /// Makes every call a repetition of this one.
  void repeat(rehearsal::RecordedCall call);

  /// The next call of a phase.
  [[nodiscard]] engine::CallRequest next_call(engine::Phase phase);
  /// How it ended; nothing: with its process.
  void ended(engine::Phase phase, const engine::Outcome* outcome);

  [[nodiscard]] TrialRecords& records() { return records_; }

 private:
  void hand_over_message(engine::CallRequest& request) const;

  const engine::StepType& type_;
  const text::JsonText args_;
  const engine::JobId id_;
  const engine::StoreName store_;
  TrialRecords records_;
  std::optional<engine::CallRequest> repeated_;
  std::uint64_t calls_ = 0;
  text::JsonText output_;  // of execute, once it has succeeded
  bool in_doubt_ = false;  // how the call before this one ended
};

}  // namespace stepd::workshop
