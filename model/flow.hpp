#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "model/definition.hpp"
#include "model/phase.hpp"

/// Branches, loops, handlers and sub-workflows (F2 to F8). The parser turns a step that has any of
/// them into a step of the built-in type stepd.flow, which runs its bodies as child jobs.
namespace stepd::engine {

inline constexpr std::string_view flow_step_type = "stepd.flow";
/// The host runs this type for a function's `flow.submit`. It is in no catalogue (H8).
inline constexpr std::string_view submit_step_type = "stepd.submit";
/// This built-in type sends to an instance for a workflow function (I8).
inline constexpr std::string_view send_step_type = "stepd.send";
/// This built-in type sends a request to an instance of a class, and awaits the reply (I13).
inline constexpr std::string_view call_step_type = "stepd.call";
/// A function's values are stored as the checkpoint of this phase, which it never enters (H7).
inline constexpr Phase values_phase = Phase::probe;

/// The id of the hidden step that runs a job's `finally` (G2).
inline constexpr std::string_view finally_step = "finally";
/// A body fails with this code when its `timeout` has passed (G4).
inline constexpr std::string_view timed_out_code = "timed_out";

namespace flow_limits {
inline constexpr std::size_t depth_max = 8;  // of bodies inside bodies
inline constexpr std::uint32_t parallel_max = 1000;
inline constexpr std::uint32_t times_max = 1'000'000;
inline constexpr std::size_t condition_values_bytes_max = 1024;
inline constexpr std::size_t copied_bytes_max = 4096;  // of outer values, into each iteration (B5)
}  // namespace flow_limits

/// The error with which a compensation of stepd.flow reports that a child kept an effect (F7).
inline constexpr std::string_view effect_left_code = "effect_left";

/// A variable and field names below it: {"steps", "pay", "output"}.
using ValuePath = std::vector<std::string>;

/// What one iteration or one handler runs.
struct Body {
  enum class Form : std::uint8_t { step, steps, workflow, fail, output };
  Form form = Form::step;
  /// The child job, without its arguments; null for `fail` and `output`. Owned by all copies.
  std::shared_ptr<const JobDefinition> job{};
  text::JsonText args{};           // template of a workflow's arguments
  text::JsonText fail{};           // template of {code, message}
  text::JsonText output{};         // template that replaces the output; empty: none
  std::vector<ValuePath> reads{};  // the outer values that `step` or `steps` refer to
  text::JsonText timeout{};        // This template of a duration bounds each run (G4).
  text::JsonText runs_on{};        // This template replaces the `runs_on` of each run's job (U13).
};

struct ForEach {
  std::string items{};  // CEL
  std::string variable = "item";
  std::uint32_t parallel = 1;
  bool is_template = false;  // `items` is JSON with references and expressions, and not CEL.
};

struct Until {
  std::string condition{};  // CEL
  Duration every{};
  std::uint32_t times_max = 1;
  text::JsonText initial{};  // template of the first `previous`; empty: null
};

struct Handler {
  CatchFilter filter{};
  Body body{};
};

/// The step as written, or one of its `else` parts. At most one of the two loops is set.
struct Branch {
  std::string condition{};  // CEL; empty: it always applies
  Body body{};
  std::optional<ForEach> for_each{};
  std::optional<Until> until{};
  std::vector<Handler> handlers{};  // The first one that takes the failure runs.
  bool lists_handlers = false;      // Its `catch` is written as a list.
  /// This object holds the templates of `parallel`, `every` and `times_max`, where they come from
  /// data (G4).
  text::JsonText numbers{};
  /// These bodies race, each under the name of its job (G3). A race has no other body, no loop and
  /// no handler: the parser puts it into a body of its own if it needs one.
  std::vector<Body> racers{};
  bool only_if_done = false;  // A step in doubt parks instead of running this compensation (G1).

  [[nodiscard]] bool repeats() const { return for_each || until; }
  /// Its bodies are numbered. Those of a race count as iterations.
  [[nodiscard]] bool is_loop() const { return repeats() || !racers.empty(); }
  [[nodiscard]] const Body& body_at(std::uint32_t index) const {
    return racers.empty() ? body : racers.at(index);
  }
};

/// The first branch whose condition holds runs. The first condition is also the step's own.
struct Flow {
  std::vector<Branch> branches{};
};

/// The step's conditions in the order of evaluation; the last is empty for a plain `else`.
[[nodiscard]] std::vector<std::string_view> conditions_of(const StepDefinition& step);

/// All its conditions can be false (F3).
[[nodiscard]] bool may_be_skipped(const StepDefinition& step);

/// Whether the filter names this error. Cancellations and deadlines match no filter (F6).
[[nodiscard]] bool matches(const CatchFilter& filter, std::string_view code);

/// The name of an iteration's child job: "body", or the index in a loop.
[[nodiscard]] std::string body_key(const Branch& branch, std::uint32_t index);
/// The name of its handler's job: "catch", or "7.catch" in a loop.
[[nodiscard]] std::string handler_key(const Branch& branch, std::uint32_t index);

/// Gives a body outer values, an object of variables. Those that its scope has already hide them.
void add_outer_values(JobDefinition& body, std::string_view values);

/// The numbers of a loop, as written or as evaluated from data (G4).
struct LoopNumbers {
  std::uint32_t parallel = 1;
  Duration every{};
  std::uint32_t times_max = 1;
};

/// The arguments of stepd.flow record what a loop evaluates once. `items` is the list of a
/// `for_each` without blanks, or empty.
[[nodiscard]] text::JsonText loop_arguments(const Branch& branch, const LoopNumbers& numbers,
                                            std::string_view items);
/// Neither function reads through the list. Before the step's first call, `args` holds neither.
[[nodiscard]] LoopNumbers numbers_in(const Branch& branch, std::string_view args);
[[nodiscard]] std::string_view items_in(std::string_view args);

/// A body, and where it is written in its job.
struct PlacedBody {
  const Body* body = nullptr;
  std::string pointer{};  // An example is "/steps/2/else/catch".
};

/// Returns where a step is written: "/steps/2", or "/finally".
[[nodiscard]] std::string pointer_of_step(const JobDefinition& job, StepIndex step);
/// Returns where a handler is written, relative to its branch: "/catch", or "/catch/1".
[[nodiscard]] std::string pointer_of_handler(const Branch& branch, std::size_t handler);

/// Returns the bodies of the job's steps that run as jobs, without those nested inside them.
/// Handlers, racers and compensations count.
[[nodiscard]] std::vector<PlacedBody> placed_bodies(const JobDefinition& job);
/// Returns the jobs of one step's bodies.
[[nodiscard]] std::vector<const JobDefinition*> body_jobs(const StepDefinition& step);

/// Returns those of them that have no `runs_on` of their own (U13).
[[nodiscard]] std::vector<const JobDefinition*> inheriting_body_jobs(const StepDefinition& step);

/// Replaces each of those jobs with a copy to which `change` has been applied.
void change_body_jobs(StepDefinition& step, const std::function<void(JobDefinition&)>& change);

}  // namespace stepd::engine
