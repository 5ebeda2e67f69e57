#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/json/json_text.hpp"
#include "base/schema/step_schema.hpp"
#include "model/catalogue.hpp"
#include "model/id.hpp"
#include "model/message.hpp"
#include "model/phase.hpp"
#include "model/secret.hpp"
#include "model/time.hpp"
#include "model/trace.hpp"
#include "model/wait.hpp"

namespace stepd::engine {

struct JobDefinition;
struct StepRecords;

/// The workers that must not get a call, although their pool can run it (U20, U21).
struct BarredWorkers {
  std::vector<WorkerKey> keys{};  // They are sorted.
  bool spares_resting = false;    // A worker whose pause has begun since is barred too.
  friend bool operator==(const BarredWorkers&, const BarredWorkers&) = default;
};

/// All a call needs, as values.
struct EarlierOutput {
  std::string step{};
  text::JsonText output{};
};
struct CallRequest {
  CallId id{};
  Epoch epoch{};
  std::string tenant{};
  std::string job_name{};
  std::string step{};
  StepIndex step_index = 0;
  std::string type{};
  std::uint32_t version = 1;  // as recorded when the job was accepted
  ModuleHash module{};        // the build that is to run it
  Phase phase = Phase::execute;
  std::uint32_t attempt = 1;
  std::uint32_t attempts_max = 0;
  bool outcome_unknown = false;
  std::optional<TimePoint> deadline{};
  Duration timeout{};  // zero: none; likewise below
  Duration heartbeat{};
  Duration step_timeout{};  // The job itself has set `timeout` to this (A5).
  text::JsonText args{};
  text::JsonText own_output{};  // probe and compensate, when known
  std::vector<EarlierOutput> earlier_outputs{};
  std::vector<EndedWait> ended_waits{};  // of this phase, in the order in which they ended
  std::optional<Letter> letter{};  // that the call is to handle; of a consumer and a workflow the
                                   // job has the body
  bool handles_letters = false;    // of an instance of a saga: the call ends with the letter
  std::vector<std::string> timeouts{};  // likewise: the names of those that are set
  bool has_children = false;            // the step has started jobs
  bool children_open = false;           // which have not all settled
  bool has_blobs = false;               // a checkpoint or memo may be on record
  bool quick = false;                   // its type is measured to take next to no time
  SteadyPoint ready_since{};            // of this host's clock: not for another process
  // The job whose execute this call is to undo or to ask about, when it is another one (J5).
  std::optional<JobId> executed_in{};
  StoreName store{};  // that of the store when it accepted `executed_in`, or else this job
  std::optional<TraceLink> trace{};  // the call's own span; none: traces are off
  std::vector<SecretUse> secrets{};  // that are still to be put into `args`
  std::string checkpoint{};  // of execute, as it is on record; empty: it has to be asked for
  std::string key_root{};    // made from the call's cause; empty: from its job and store (A11)
  // Of stepd.flow, which runs in the host: the job, owned with its state, and the chosen branch.
  std::shared_ptr<const JobDefinition> flow_job{};
  std::uint32_t flow_branch = 0;
  std::shared_ptr<const StepRecords> flow_records{};  // owned by all copies; null: not read yet
  // The call is for a worker of the pool `module`. If it is `quick`, it may be sent ahead (U3).
  bool on_worker = false;
  bool uses_turn_slot = false;  // It takes none of the slots for steps (U11).
  bool is_suspect = false;      // It is to run in a process of its own (U10).
  bool is_often_lost = false;   // A worker runs one such call at a time (U10).
  bool is_adopted = false;      // A worker has had it since before this host took the job (U12).
  std::uint32_t session_token = 0;  // See WorkerCall.
  Duration worker_lease{};          // It is zero unless it is longer than a session's (U15).
  bool has_compensation = false;    // The job gives the worker's step a `compensate` (G1).
  bool precedes_cleanup = false;    // A `finally` or a deferred step is still to come (U5).
  // The call runs a workflow function. It has a `flow_job` too, but does not run in the host.
  bool is_function = false;
  bool cancels_function = false;  // This call of stepd.flow begins a function's clean-up (H17).
  bool may_yield = false;     // Another build can take the turn if this one misses a patch (H3).
  bool may_linger = false;    // The turn can wait instead, because such a build may soon connect.
  text::JsonText accepted{};  // This list has the changes that an operator has accepted (H3).
  bool is_typed = false;      // See TurnMark.
  std::uint32_t depth = 0;    // So many steps with bodies are above a function's job.
  text::JsonText turn{};      // The host adds what the function is given, just before it runs (H2).
  JobId outermost{};  // The job is a body in the tree of this job. Zero: it is no body (F7).
  Duration lease_extension{};    // The host's own request may outlast its lease by so long (N4).
  JobId first_job{};             // See `first_id`.
  bool is_last_attempt = false;  // Only a worker is told this.
  // Only `stepd worker` sets this JSON list of its labels. Such a call has no store (U14).
  text::JsonText worker_labels{};
  Rare<BarredWorkers> barred{};
  // The job's state owns this too. It is null outside the daemon.
  std::shared_ptr<const JobDefinition> definition{};
  text::StepSchema unchecked_schema{};  // The parts of `args` have yet to fit this (Z5).
};

/// `<root>/<step>/<phase>`, one word without blanks: the same for every call of one phase of one
/// step (A6). The root is `key_root`, or else `<job id>~<store name>`. All undos of a job are about
/// the same phase of its steps. Released stores have two more forms: no store name before schema 7,
/// and before schema 13 the number of a saga's letter at the end.
[[nodiscard]] std::string idempotency_key(const CallRequest& request, Phase phase);

}  // namespace stepd::engine
