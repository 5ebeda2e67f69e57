#pragma once

#include <exception>
#include <functional>
#include <optional>
#include <source_location>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "base/encoding/utf8.hpp"
#include "base/system/byte_budget.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/assertion.hpp"
#include "model/call_request.hpp"
#include "model/flow.hpp"
#include "model/notice.hpp"
#include "model/outcome.hpp"
#include "storage/store.hpp"

/// The built-in step type stepd.flow (F4 to F8). A call is a function of the definition, the step's
/// checkpoint and its children on record. It writes nothing: the children that it starts and its
/// next checkpoint are committed with its outcome (W3), so a call that is lost is simply repeated.
namespace stepd::flow {

/// One call; everything in it is borrowed.
struct FlowCall {
  const engine::CallRequest& request;  // with a `flow_job`
  storage::Reader& reader;
  const engine::Limits& limits;
  engine::TimePoint now{};
  std::stop_token stop{};
  /// Called with the key of a body whose undo the step waits for but has not started (Q1).
  std::function<void(const std::string&)> awaits_undo{};
  bool simulates_waits = false;  // A rehearsal answers waits like other calls (E13).
  std::vector<engine::Notice>* notices = nullptr;  // If set, it collects those for the outcome.
  plugin::ByteBudget* memory = nullptr;  // If set, a large value that is read whole leases from it.

  void notice(engine::NoticeCode code, std::string_view subject = {}) const {
    constexpr std::size_t subject_bytes_max = 1000;
    engine::Notice found{code, request.step_index, text::readable(subject, subject_bytes_max)};
    if (notices != nullptr && !has_notice(*notices, found)) notices->push_back(std::move(found));
  }
  [[nodiscard]] const engine::StepDefinition& step() const {
    return request.flow_job->steps[request.step_index];
  }
  [[nodiscard]] const engine::Branch& branch() const {
    return engine::branch_in(step(), request.flow_branch);
  }
  [[nodiscard]] engine::LoopNumbers numbers() const {
    return numbers_in(branch(), request.args.view());
  }
  /// The job whose step has started the children; in an undo, the job that is undone.
  [[nodiscard]] engine::JobId parent() const {
    return request.executed_in.value_or(request.id.job);
  }
  /// A call writes nothing, so a failed assertion only parks its step, and the host continues.
  void assert_that(bool holds, const char* belief,
                   std::source_location where = std::source_location::current()) const {
    engine::assert_that(holds, request.id.job, belief, where);
  }
};

/// Any thread. These throw what the reader throws, and UnreadableRecord.
[[nodiscard]] engine::Outcome execute_flow(const FlowCall& call);
[[nodiscard]] engine::Outcome execute_race(const FlowCall& call);
[[nodiscard]] engine::Outcome compensate_flow(const FlowCall& call);
[[nodiscard]] engine::Outcome compensate_by_body(const FlowCall& call);

/// Runs one of them, by the call's phase. Throws what the reader throws.
[[nodiscard]] engine::Outcome run_phase(const FlowCall& call);
/// Returns the `retry` of a call whose reader has thrown.
[[nodiscard]] engine::Outcome unreadable_records(const std::exception& error);
[[nodiscard]] engine::Outcome outcome_of_assertion(const engine::FailedAssertion& failed);
/// As `run_phase`, but a store that cannot be read makes it `retry`.
[[nodiscard]] engine::Outcome run_flow(const FlowCall& call);

}  // namespace stepd::flow
