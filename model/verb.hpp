#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <variant>

#include "base/json/json_text.hpp"
#include "model/admission.hpp"
#include "model/content_hash.hpp"
#include "model/hint.hpp"
#include "model/id.hpp"
#include "model/origin.hpp"

namespace stepd::engine {

struct JobDefinition;

/// What a rerun needs to know about a job's descendants, which the engine does not read.
struct PreparedRerun {
  bool keeps_keys = false;  // Nothing in them was undone or left (A11).
  Rare<Origin> resumed{};   // The new job continues the old one (J16).
  /// A bulk rerun has one `Verb::replacement` for each job (V4). All copies own it.
  std::shared_ptr<const JobDefinition> replacement{};
};
using PreparedReruns = std::map<JobId, PreparedRerun>;

/// What an operator asks for (O1).
struct Verb {
  enum class Kind : std::uint8_t {
    cancel,
    retry,
    abandon,
    skip,
    resolve,
    pause,
    resume,
    remove,
    rerun,
    undo,
    priority,
    submit,  // of a prepared job: its transaction is committed
    check,   // likewise: its database is to be asked now
    reschedule
  };
  Kind kind = Kind::cancel;
  std::string step{};  // abandon, skip, resolve; retry: empty means every step that waits or is
                       // parked; rerun: the first to run again, empty means all of the job
  std::string reason{};
  std::string request_id{};
  std::string actor{};
  text::JsonText output{};  // skip, resolve as done, submit
  enum class Truth : std::uint8_t { done, none, undone };
  Truth truth = Truth::done;  // resolve
  std::int32_t priority = 0;  // priority: priority_min to priority_max
  ContentHash content{};      // under one request id nothing else is asked
  bool latest = false;        // rerun: with the latest version of the job's workflow (V4)
  // That version, validated, and owned by all copies. A cancel that has one writes a damaged job
  // off, and this is the definition that the job gets (D10).
  std::shared_ptr<const JobDefinition> replacement{};
  bool reaches_bodies = false;  // retry: a body below has a step to retry, so it is accepted (B1)
  bool from_ancestor = false;   // retry: only parked steps and those in a backoff are meant
  bool lends_permit = false;  // retry: an undo starts with the permit of a job that awaits it (Q1)
  std::optional<JobId> newest_rerun_seen{};  // rerun: see Derivation::newest_rerun_seen
  bool asks_database = false;   // submit: the job starts only if a check-back finds its row (P3)
  bool force_stops = false;     // DTM's forceStop leaves the branches as they are (Y2)
  bool keeps_attempts = false;  // retry: the next attempt is due now, and the count goes on (Y3)
  bool skips_cleanup = false;   // The cancel is forced, and waits for no function (H17).
  /// A retry may also accept the arguments over which a function has parked (H3). Or it only gives
  /// a waiting function a turn, in which its worker reports a bug (H4).
  enum class RetryMode : std::uint8_t { plain, accept_arguments, wake };
  RetryMode retry_mode = RetryMode::plain;
  NewStart start{};               // reschedule
  Rare<KeptOperations> kept{};    // The host adds this to a rerun whose `step` names an operation.
  bool from_failure = false;      // The rerun continues the job where it has failed (J16).
  bool repeats_effects = false;   // The rerun is whole, even if effects stand (J23).
  bool repeats_cleanups = false;  // It may repeat a `finally` or a deferred step.
  std::shared_ptr<const PreparedReruns> prepared{};  // All copies of the verb own this.
};

/// Returns what a verb for many jobs asks of this one.
[[nodiscard]] inline Verb verb_for(JobId job, Verb verb) {
  if (!verb.prepared) return verb;
  const auto own = verb.prepared->find(job);
  if (own != verb.prepared->end() && own->second.replacement) {
    verb.replacement = own->second.replacement;
  }
  return verb;
}

struct Accepted {
  JobId job{};          // the new one, of a rerun or an undo
  bool changed = true;  // false: what was asked for was so already
  friend bool operator==(const Accepted&, const Accepted&) = default;
};
/// The verb was not carried out; the message names thing, fact and remedy, the hints where to go
/// on.
struct Refused {
  enum class Why : std::uint8_t {
    not_found,
    wrong_state,
    invalid,
    request_taken,   // the request id stands for something else
    discarded,       // the job's transaction was not committed
    not_stored,      // nothing is recorded: there is no room now, or the file is damaged
    ending,          // nothing is recorded: the host takes in nothing any more
    unsure,          // it may be recorded or not: the same request id asked again tells
    unreadable,      // the job's record is damaged, or a newer host's
    held_elsewhere,  // another host holds the job: the verb is to be forwarded (N7)
    already_rerun,   // a bulk rerun leaves the job out (R2)
    cleanup_has_run  // a resume needs `Verb::repeats_cleanups` (J16)
  };
  Why why = Why::wrong_state;
  std::string message{};
  Hints hints{};
  friend bool operator==(const Refused&, const Refused&) = default;
};
using Verdict = std::variant<Accepted, Refused>;

}  // namespace stepd::engine
