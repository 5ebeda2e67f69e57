#pragma once

#include <stepd/plugin.h>

#include <chrono>
#include <cstdint>
#include <optional>
#include <stepd/text.hpp>
#include <string_view>

namespace stepd {

/// Which of a step's functions is called.
enum class Phase : std::int32_t {
  execute = STEPD_PHASE_EXECUTE,
  probe = STEPD_PHASE_PROBE,
  compensate = STEPD_PHASE_COMPENSATE
};

/// The facts of a call, the same for as long as it lasts.
class CallFacts {
 public:
  /// Reads `facts`, which must outlive it.
  explicit CallFacts(const stepd_call& facts) noexcept : facts_(&facts) {}

  /// What the call is to do.
  [[nodiscard]] Phase phase() const noexcept { return static_cast<Phase>(facts_->phase); }
  /// Whose job it is.
  [[nodiscard]] std::string_view tenant() const noexcept { return text_of(facts_->tenant); }
  /// A UUID.
  [[nodiscard]] std::string_view job_id() const noexcept { return text_of(facts_->job_id); }
  /// Returns the job that was submitted. In a loop, a sub-workflow or a function's operation,
  /// job_id names the body instead.
  [[nodiscard]] std::string_view outermost_job_id() const noexcept {
    const bool is_body = facts_->outermost_job_id.len != 0;
    return is_body ? text_of(facts_->outermost_job_id) : job_id();
  }
  /// Like outermost_job_id, but the same through all resumes.
  [[nodiscard]] std::string_view first_job_id() const noexcept {
    return text_of(facts_->first_job_id);
  }
  /// As the job's file has it; empty when it has none.
  [[nodiscard]] std::string_view job_name() const noexcept { return text_of(facts_->job_name); }
  /// Unique within the job.
  [[nodiscard]] std::string_view step_id() const noexcept { return text_of(facts_->step_id); }
  /// As the plugin offers it: "bank.transfer_out".
  [[nodiscard]] std::string_view step_type() const noexcept { return text_of(facts_->step_type); }
  /// The version the step was recorded with.
  [[nodiscard]] std::uint32_t step_version() const noexcept { return facts_->step_version; }
  /// Charged to the retry policy, from 1.
  [[nodiscard]] std::uint32_t attempt() const noexcept { return facts_->attempt; }
  /// 0: without end.
  [[nodiscard]] std::uint32_t attempts_max() const noexcept { return facts_->attempts_max; }
  /// How the call before this one ended is not known: it may have taken effect.
  [[nodiscard]] bool outcome_unknown() const noexcept { return facts_->outcome_unknown != 0; }
  /// Increases within the job, also where no attempt is charged.
  [[nodiscard]] std::uint64_t call() const noexcept { return facts_->call; }
  /// Whoever does the work can refuse a lower one than it has seen for the job: it is stale.
  [[nodiscard]] std::uint64_t fencing_token() const noexcept { return facts_->fencing_token; }
  /// When the job is to be through; nothing when it has all the time.
  [[nodiscard]] std::optional<std::chrono::sys_time<std::chrono::milliseconds>> deadline()
      const noexcept {
    if (facts_->deadline_unix_ms == 0) return std::nullopt;
    return std::chrono::sys_time<std::chrono::milliseconds>(
        std::chrono::milliseconds(facts_->deadline_unix_ms));
  }
  /// Returns the timeout to give a client library: `usual`, unless the job sets a timeout for this
  /// call. The result is then a second longer than that, so that the host reports the timeout.
  [[nodiscard]] std::chrono::milliseconds request_timeout(
      std::chrono::milliseconds usual) const noexcept {
    if (facts_->step_timeout_ms == 0) return usual;
    return std::chrono::milliseconds(facts_->step_timeout_ms) + std::chrono::seconds(1);
  }
  /// The same for every call of this phase of this step, and of no other.
  [[nodiscard]] std::string_view idempotency_key() const noexcept {
    return text_of(facts_->idempotency_key);
  }
  /// The idempotency key of the execute phase, in whatever phase this is.
  [[nodiscard]] std::string_view execute_key() const noexcept {
    return text_of(facts_->execute_key);
  }
  /// This call's place in its trace, to be sent on as the header of that name (W3C Trace Context);
  /// empty where traces are off.
  [[nodiscard]] std::string_view traceparent() const noexcept {
    return text_of(facts_->traceparent);
  }
  /// The `tracestate` header that came with the job's `traceparent`; empty if there was none.
  [[nodiscard]] std::string_view tracestate() const noexcept { return text_of(facts_->tracestate); }
  /// Adds both to a map of headers, unless traces are off or the map has a `traceparent`.
  template <class Headers>
  void add_traceparent(Headers& headers) const {
    const auto before = headers.size();
    if (!traceparent().empty()) headers.emplace("traceparent", traceparent());
    const bool is_added = headers.size() != before;
    if (is_added && !tracestate().empty()) headers.emplace("tracestate", tracestate());
  }

 private:
  const stepd_call* facts_;
};

}  // namespace stepd
