#pragma once

#include <algorithm>
#include <string_view>

#include "base/json/json_cursor.hpp"
#include "host/core/rules/job_state.hpp"
#include "model/verb.hpp"

/// The verbs that would break a promise of DTM's protocol (Y2).
namespace stepd::engine {

inline constexpr std::string_view dtm_must_confirm =
    "is a submitted TCC or XA transaction, so all its branches must be confirmed; resume or retry "
    "it, or use DTM's forceStop to give up";

/// The undo of a transaction has its type too, but is no transaction itself.
[[nodiscard]] inline bool is_dtm_transaction(const JobDefinition& job) {
  return job.dtm != DtmType::none && !undone_job(job);
}

[[nodiscard]] inline bool is_dtm_two_phase(const JobDefinition& job) {
  return job.dtm == DtmType::tcc || job.dtm == DtmType::xa;
}

/// Why the verb is refused, as the predicate of a sentence about the job; empty if it is not.
[[nodiscard]] inline std::string_view dtm_objection(const JobState& job, const Verb& verb) {
  using Kind = Verb::Kind;
  const JobDefinition& definition = *job.definition;
  if (!is_dtm_transaction(definition)) return {};
  if (verb.kind == Kind::rerun) {
    return "is a DTM transaction, whose participants ignore a repeated gid; submit it under a "
           "new gid";
  }
  if (!is_dtm_two_phase(definition)) return {};
  if (verb.kind == Kind::undo) return "is a TCC or XA transaction, whose decision is final";
  if (verb.kind == Kind::resolve && !job.settled) {
    return "is a TCC or XA transaction whose branches would not be called; retry it, or call them "
           "yourself and use DTM's forceStop";
  }
  if (job.settled || job.backward || verb.force_stops) return {};
  const StepState& step = job.steps.front();
  const auto has_decision = [&step](std::string_view forward) {
    return std::ranges::any_of(step.ended_waits, [forward](const EndedWait& wait) {
      return wait.event && text::child(wait.event->data.view(), "forward") == forward;
    });
  };
  const bool turns_back = verb.kind == Kind::cancel || verb.kind == Kind::abandon;
  if (turns_back && has_decision("true")) return dtm_must_confirm;
  const bool skips_all = verb.kind == Kind::skip && !has_decision("true") && !has_decision("false");
  if (skips_all || (turns_back && !needs_compensation(job, 0))) {
    return "is a TCC or XA transaction whose branches would not be rolled back; use DTM's abort";
  }
  return {};
}

}  // namespace stepd::engine
