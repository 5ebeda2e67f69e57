#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/json/json_text.hpp"
#include "model/admission.hpp"
#include "model/catalogue.hpp"
#include "model/child.hpp"
#include "model/id.hpp"
#include "model/message.hpp"
#include "model/origin.hpp"
#include "model/rare.hpp"
#include "model/retry_policy.hpp"
#include "model/trace.hpp"

namespace stepd::engine {

/// Which build of a step type's plugin a job's calls go to. A compensation or probe goes to the one
/// that executed in any case, for as long as it is there.
enum class Pin : std::uint8_t {
  compatible,  // the newest that takes over the recorded version of the type
  exact,       // the one that was loaded when the job was accepted, and no other
  latest       // the one that is loaded, whatever its version
};

/// What an accepted job keeps of a step's type: nothing that changes later touches it (J2).
struct StepTypeSnapshot {
  std::uint32_t version = 1;
  StepKind kind = StepKind::plain;
  bool offers_probe = false;
  bool not_repeatable = false;
  RetryPolicy retry;             // merged from job, step type and host
  RetryPolicy compensate_retry;  // likewise
  Duration timeout{};            // zero: none; likewise below
  Duration heartbeat{};
  Duration compensate_timeout{};
  std::optional<ModuleHash> build{};  // of a job that is pinned to it (Pin::exact)
  std::optional<ReadOnly> read_only{};
  bool is_function = false;
  friend bool operator==(const StepTypeSnapshot&, const StepTypeSnapshot&) = default;
};

struct Flow;

/// A step's control flow (flow.hpp), compared by value.
struct SharedFlow {
  std::shared_ptr<const Flow> value{};  // owned by every copy of the step's definition
  explicit operator bool() const { return value != nullptr; }
  const Flow& operator*() const { return *value; }
  const Flow* operator->() const { return value.get(); }
  friend bool operator==(const SharedFlow& left, const SharedFlow& right);
};

struct StepDefinition {
  std::string id{};
  std::string type{};
  text::JsonText args{};  // as sent, with schema defaults where nothing was left to resolve
  bool args_have_references = false;
  std::vector<StepIndex> after{};  // all direct predecessors; resolved, never implied
  bool pivot = false;
  RetryOverrides retry{};
  RetryOverrides compensate_retry{};
  std::optional<Duration> timeout{};
  std::optional<Duration> heartbeat{};
  std::optional<Duration> compensate_timeout{};
  // Absent while the step type has not been loaded yet; completed in the journal (J2, J8).
  std::optional<StepTypeSnapshot> snapshot{};
  std::string condition{};  // its `if`, in CEL; empty: it always runs (F2)
  SharedFlow flow{};        // set for the built-in type stepd.flow (F7)
  // A reference or an expression reads its output. Recorded only in jobs that use control flow or
  // expressions.
  bool output_is_used = false;
  // The body of its one branch replaces the compensation of the step's type (G1).
  SharedFlow compensation{};
  bool is_finally = false;   // It runs after all others, once the job's outcome is fixed (G2).
  text::JsonText runs_on{};  // This is a label, null for any worker, or a template of one (U13).
  std::optional<Duration> outage{};  // It replaces `StepType::outage`.
  friend bool operator==(const StepDefinition&, const StepDefinition&) = default;
};

/// The job belongs to a transaction of the application's (P1). What that database says of it is the
/// outcome of the job's last step, which all others come after.
struct TransactionLink {
  std::string database{};
  Duration check_after = std::chrono::seconds(10);  // from the prepare on (P4)
  friend bool operator==(const TransactionLink&, const TransactionLink&) = default;
};
inline constexpr std::string_view transaction_step = "transaction";
inline constexpr std::size_t transaction_output_bytes_max = std::size_t{64} << 10U;  // (P3)

/// The workflow version that a job is a copy of (V4).
struct WorkflowLink {
  std::string name{};
  std::uint32_t version = 0;
  text::JsonText args_schema{};  // empty: any object fits
  friend bool operator==(const WorkflowLink&, const WorkflowLink&) = default;
};

/// The failures that a `catch` handles (F6).
struct CatchFilter {
  std::vector<std::string> codes{};  // empty: any
  bool in_doubt = false;             // also those that leave an effect `possible`
  friend bool operator==(const CatchFilter&, const CatchFilter&) = default;
};

/// Where a workflow function stood in the turn that started an operation. A rerun from that
/// operation begins with this turn (H12). The counts include what an earlier rerun has kept.
struct TurnMark {
  std::uint32_t operations = 0;  // Earlier turns have started so many operations.
  std::uint32_t results_before = 0;
  std::uint32_t results_after = 0;
  std::string patches{};                   // This JSON list was recorded before the turn.
  std::vector<std::uint32_t> discarded{};  // These were discarded before the turn, and not over.
  bool is_typed = false;                   // The turn has given this operation the field `typed`.
  friend bool operator==(const TurnMark&, const TurnMark&) = default;
};

/// What a job that runs a body inherits from the jobs around it (F7, F8).
struct Enclosure {
  JobId outermost{};
  std::optional<MessageLink> message{};  // of the outermost job
  bool past_pivot = false;
  // Past the pivot, only these failures roll it back. A failed login that they take does not wait.
  std::vector<CatchFilter> catches{};
  bool is_cleanup = false;        // It is never undone (G1, G2, H17).
  bool is_in_cleanup = false;     // A job around it is a cleanup body.
  bool times_out = false;         // Its deadline is the `timeout` of its step (G4).
  bool precedes_finally = false;  // The `finally` of a job around it is still to come (C8).
  bool inherits_timeout = false;  // Its timeout is that of the body around it (E14).
  bool is_deferred = false;       // It is a cleanup body that a function has deferred (H11).
  Rare<TurnMark> turn{};          // An operation has this, unless release 1.0 has started it.
  friend bool operator==(const Enclosure&, const Enclosure&) = default;
};

/// The `trans_type` of a DTM client's transaction (Y1 to Y4). The order is part of the stored
/// format.
enum class DtmType : std::uint8_t { none, saga, msg, tcc, xa, workflow };

/// What a job is made of; a snapshot that never changes once the job is accepted.
struct JobDefinition {
  std::string name{};
  std::string tenant = "default";
  std::string key{};        // empty: none
  text::JsonText args{};    // an object
  text::JsonText output{};  // an expression; empty: the output of its only last step (J9)
  std::optional<Duration> deadline{};  // from acceptance on
  std::vector<StepDefinition> steps{};
  std::int32_t priority = 0;  // priority_min to priority_max
  std::optional<Origin> origin{};
  std::optional<ParentLink> parent{};  // of a job that a step started
  Pin pin = Pin::compatible;
  std::optional<MessageLink> message{};  // of a job that a message has made
  std::optional<TransactionLink> transaction{};
  std::string submitter{};           // as the door knew it; empty: it came from within
  std::optional<TraceLink> trace{};  // of whoever has started it
  std::vector<SecretUse> secrets{};
  std::string key_root{};    // what its idempotency keys begin with; empty: its id and store (A11)
  bool from_outbox = false;  // an application has committed it there (P16)
  bool expressions = false;  // `$cel` and `$text` are evaluated (F9)
  std::optional<WorkflowLink> workflow{};
  // An object: references and expressions until the arguments are known, then only strings (R1).
  text::JsonText tags{};
  text::JsonText scope{};  // of an inline body: the outer values that it reads, apart from `args`
  std::optional<Enclosure> enclosure{};
  text::JsonText args_template{};  // in a subscription: makes the arguments from a message (V6)
  text::JsonText message_body{};   // of a job whose arguments were made that way (M13)
  Rare<Admission> admission{};
  // The stored form of this body lacks `args` and part of `scope`, which its parent's step keeps
  // for all iterations. `fold` puts them back (B5).
  bool shares_values = false;
  DtmType dtm = DtmType::none;  // Only DTM's interface sets this, and an undo inherits it.
  bool is_own = false;  // stepd runs the job for itself, so no limit applies to its calls (L1).
  // The keys of its functions' operations do not depend on the order of results (H10). This is
  // false in the trees that release 1.0 has accepted, and in a job that can run no function.
  bool has_stable_keys = false;
  // It applies to the steps that have none, and is a template only until the arguments are known.
  text::JsonText runs_on{};
  // The outermost job goes back to this job through resumes and partial reruns (J17). It is zero if
  // the outermost job is the first itself.
  JobId first_id{};
  std::vector<std::string> expected_errors{};  // These first causes ask for no attention (P16).
  bool reads_first_id = false;  // Its expressions read `first_id` as `job.id` too (J17).
  // Values that it inserts into a URL, HTML, a query or a command stay data (F10). This is false
  // where it makes no difference, and in the jobs that release 1.4 has accepted.
  bool escapes_insertions = false;
  friend bool operator==(const JobDefinition&, const JobDefinition&) = default;
};

/// What one submit may hold at most. All in bytes or pieces.
struct Limits {
  std::size_t args_bytes_max = 64U << 20U;  // of the job or of one step
  std::size_t output_bytes_max = 64U << 20U;
  std::size_t steps_max = 10'000;
  std::size_t json_depth_max = 100;
  std::size_t name_bytes_max = 200;  // of a job's name or key, a step's id or type, a tenant
  std::size_t expanded_bytes_max = 16U << 20U;  // of a job with all its sub-workflows
  // These bound what is never stored in parts, such as events. A configuration that states one of
  // the first two limits sets its counterpart here too (Z7).
  std::size_t inline_args_bytes_max = 1U << 20U;
  std::size_t inline_output_bytes_max = 1U << 20U;

  [[nodiscard]] std::size_t inline_args_max() const {
    return std::min(args_bytes_max, inline_args_bytes_max);
  }
  [[nodiscard]] std::size_t inline_output_max() const {
    return std::min(output_bytes_max, inline_output_bytes_max);
  }
};

/// What the host adds where neither job nor step type says anything (A4).
struct PolicyDefaults {
  RetryPolicy plain{};
  RetryPolicy saga{.attempts_max = 20};  // These attempts last about an hour (A15).
  RetryPolicy compensate{};
  // A message saga or a consumer has `saga` with this number, because a dead letter can be
  // replayed.
  std::uint32_t delivery_attempts_max = 5;
};

/// The step that stands for the application's transaction; absent: it belongs to none.
[[nodiscard]] std::optional<StepIndex> transaction_of(const JobDefinition& definition);

/// Returns the step that runs the job's `finally`. Only a transaction's step stands behind it.
[[nodiscard]] std::optional<StepIndex> finally_of(const JobDefinition& definition);

/// The job has expressions, a condition or a step with control flow.
[[nodiscard]] bool uses_control_flow(const JobDefinition& definition);

[[nodiscard]] std::optional<StepIndex> find_step(const JobDefinition& definition,
                                                 std::string_view id);

}  // namespace stepd::engine
