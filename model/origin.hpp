#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "model/content_hash.hpp"
#include "model/id.hpp"
#include "model/outcome.hpp"
#include "model/rare.hpp"

namespace stepd::engine {

/// A step whose outcome a rerun takes over, and the job in which it really ran. Of an undo that
/// goes on with one that failed: a step that is compensated already, and the undo that did it.
struct KeptStep {
  StepIndex step = 0;
  JobId job{};
  friend bool operator==(const KeptStep&, const KeptStep&) = default;
};

/// What a rerun from an operation takes over of a workflow function (H12).
struct KeptOperations {
  StepIndex step = 0;
  std::uint32_t count = 0;         // The new job numbers its new operations from here.
  std::vector<JobId> relies_on{};  // These jobs have run the kept operations; see Derivation.
  std::string history{};           // Only host/core/flow reads these bytes.
  friend bool operator==(const KeptOperations&, const KeptOperations&) = default;
};

/// The result of an iteration that a resumed job does not run again (J16).
struct KeptIteration {
  std::uint32_t index = 0;
  text::JsonText output{};
  bool is_left_out = false;  // See `StepState::is_output_left_out`.
  friend bool operator==(const KeptIteration&, const KeptIteration&) = default;
};

/// A body or handler of an unfinished iteration. It has either an origin or a caught error.
struct ContinuedBody {
  std::string key{};     // See ParentLink.
  std::string origin{};  // The new body gets this encoded Origin.
  Error caught{};        // The body does not run again, and its handler gets this error.
  bool is_in_doubt = false;
  friend bool operator==(const ContinuedBody&, const ContinuedBody&) = default;
};

/// What a step of a resumed job takes over, although it has to run (J16).
struct ContinuedStep {
  StepIndex step = 0;
  std::string key_root{};         // A step in doubt has this in place of its job's.
  std::uint32_t first_index = 0;  // An `until` begins with this iteration and `previous`.
  text::JsonText previous{};
  std::vector<KeptIteration> iterations{};  // These are sorted by index.
  std::vector<ContinuedBody> bodies{};      // These are sorted by key.
  Rare<KeptOperations> operations{};
  friend bool operator==(const ContinuedStep&, const ContinuedStep&) = default;
};

/// A resumed job or body holds all that it takes over, so it outlasts the old job's retention.
struct Resumption {
  std::vector<ContinuedStep> steps{};
  std::string entries{};  // These move into the first row of the journal when the job is made.
  friend bool operator==(const Resumption&, const Resumption&) = default;
};

/// The settled job that this one was made from (J5).
struct Origin {
  enum class Kind : std::uint8_t { rerun, undo };
  Kind kind = Kind::rerun;
  JobId job{};
  std::string from{};  // rerun: the step it begins at; empty: all of it runs
  std::vector<KeptStep> kept{};
  Rare<KeptOperations> operations{};
  Rare<Resumption> resumption{};
  friend bool operator==(const Origin&, const Origin&) = default;
};

/// What a store is told of a job that comes from another: of one origin it keeps at most one job
/// per request, and one undo (J5).
struct Derivation {
  JobId origin{};  // of an undo that goes on with another one: that one
  Origin::Kind kind = Origin::Kind::rerun;
  std::string request_id{};
  ContentHash content{};           // of the request
  std::vector<JobId> relies_on{};  // must still be there; of a rerun: and not be undone
  bool goes_on = false;  // with the undo `origin`: what its compensations kept comes along
  /// Of a replay that keeps its origin's keys: the encoded definition without them, which is stored
  /// instead if the origin has been rerun before. That rerun may have spent the keys (A11).
  std::string later_definition{};
  /// Of a rerun of a subscriber's job: the delivery, which another job may have had since (M16).
  std::string message_id{};
  std::string subscriber{};
  /// Of a bulk rerun: the newest rerun that it saw when it selected its jobs, or zero. The origin
  /// is left out if it has a newer one, or one that may succeed (R2).
  std::optional<JobId> newest_rerun_seen{};
  bool resumes = false;    // The new job gets the unused events that name the origin (J17).
  std::string instance{};  // A rerun takes this instance of the function `subscriber` (I4).
  friend bool operator==(const Derivation&, const Derivation&) = default;
};

}  // namespace stepd::engine
