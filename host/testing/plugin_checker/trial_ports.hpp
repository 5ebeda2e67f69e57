#pragma once

#include <cstdint>
#include <functional>
#include <mutex>
#include <stepd/testing/job_files.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/call/step_call.hpp"
#include "host/core/runtime/clock.hpp"

namespace stepd::workshop {

/// What is on record for the one step of a trial, in memory, and its job's files. Any thread.
class TrialRecords final {
 public:
  void save(engine::StepBlob blob);
  [[nodiscard]] std::vector<engine::StepBlob> all() const;
  /// The folder is temporary. Throws std::system_error.
  [[nodiscard]] std::string files() const;

 private:
  mutable std::mutex mutex_;  // guards the rest
  testing::JobFiles files_;
  std::vector<engine::StepBlob> blobs_;
};

/// Who hears what a call says. Any thread; an empty function hears nothing.
struct Listener {
  std::function<void(std::int32_t level, std::string_view message, std::string_view fields)> log{};
  std::function<void(std::uint32_t permille, std::string_view note)> progress{};
  std::function<void()> sign_of_life{};  // progress is one, too
  std::function<void(const plugin::SendEvent& event)> event{};
};

/// The host of one call where there is no daemon: records are kept, events reach nobody, and no job
/// is started or submitted.
class TrialPorts final : public plugin::CallPorts {
 public:
  /// Both are borrowed and outlive it.
  TrialPorts(TrialRecords& records, engine::Phase phase, const Listener& listener)
      : records_(records), phase_(phase), listener_(listener) {}

  plugin::HostAnswer answer(plugin::CallQuestion question) override;
  void heartbeat() override;
  void progress(std::uint32_t permille, std::string note) override;
  void log(std::int32_t level, std::string_view message, std::string_view fields_json) override;
  engine::Now now() override { return clock_.now(); }

 private:
  class Answers;
  TrialRecords& records_;
  const engine::Phase phase_;
  const Listener& listener_;
  const runtime::SystemClock clock_;
};

}  // namespace stepd::workshop
