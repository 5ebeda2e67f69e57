#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "host/core/definition/document.hpp"
#include "host/core/flow/flow_records.hpp"
#include "host/core/flow/flow_step.hpp"
#include "host/core/flow/states.hpp"
#include "host/core/flow/unseen_events.hpp"
#include "host/core/values/parts.hpp"
#include "model/resumption.hpp"

namespace stepd::flow {

/// The job's result is the output of its last step, which then must not be left out (F4).
void mark_result_as_used(engine::JobDefinition& job);

/// One run of a branch's body, and of its handler if the body fails (F6).
struct Iteration {
  std::uint32_t index = 0;
  std::string_view value{};  // `item` or `previous`, as JSON
  bool is_new = false;       // it is known to have no child yet

  struct Done {
    text::JsonText output{};
    bool is_left_out = false;  // Its output was too large, and nothing refers to it (F4).
  };
  struct Failed {
    engine::Error error{};
    bool is_clean = false;               // nothing was compensated, and nothing is left or in doubt
    bool has_succeeded = false;          // its job has, but the output could not be computed
    std::optional<engine::JobId> job{};  // that has failed
  };
  struct ToStart {
    engine::Spawn spawn{};
  };
  struct UnderWay {};
  using State = std::variant<Done, Failed, ToStart, UnderWay>;
};

/// Tells from the record where the iterations of one call stand. One thread.
class Iterations {
 public:
  /// Both are borrowed. It notes in the context when the loop begins to share its values.
  Iterations(const FlowCall& call, IterationContext& context)
      : call_(call), branch_(call.branch()), context_(context), children_(call) {}

  [[nodiscard]] StepChildren& children() { return children_; }
  /// Returns what the step has taken over in a resume, or null (J16).
  [[nodiscard]] const engine::ContinuedStep* continued() const {
    return continued_step(*call_.request.flow_job, call_.request.step_index);
  }
  /// It has the events of the bodies that `state_of` has found timed out.
  [[nodiscard]] UnseenEvents& unseen_events() { return unseen_events_; }
  /// Takes over the flag of a body that has just succeeded (H9).
  void note_hidden_effect(const storage::ChildLine& child);
  /// Adds that flag and the unseen events to the call's outcome.
  [[nodiscard]] engine::Outcome completed(engine::Outcome outcome) const;
  /// Suspends the step, and stores the state that owns the context and what the spawns need.
  template <class State>
  [[nodiscard]] engine::Outcome suspend(const State& state, engine::Wait wait,
                                        std::vector<engine::Spawn> spawns = {}) {
    note_first_call();
    engine::Outcome outcome =
        suspend_flow(call_, state.stored(), std::move(wait), std::move(spawns));
    if (!new_shared_values_.empty()) outcome.flow.ensure().shared_values = new_shared_values_;
    return outcome;
  }

  [[nodiscard]] Iteration::State state_of(const Iteration& iteration);
  /// Whether the loop's condition holds for this output (F5).
  [[nodiscard]] std::variant<bool, engine::Error> is_last(const Iteration& iteration,
                                                          const text::JsonText& output);
  /// What the step itself sees, without the variables of a loop.
  [[nodiscard]] engine::Document document() const;

 private:
  struct Run;
  /// The outer values that an inline body reads.
  struct OuterValues {
    std::vector<engine::ValuePath> varying;
    std::string constant;  // the same in every iteration; empty if they are shared
  };

  void note_first_call();
  [[nodiscard]] engine::Document document_of(const Iteration& iteration);
  [[nodiscard]] Run run(const engine::Body& body, const std::string& key, bool is_new,
                        engine::Document& document);
  [[nodiscard]] Run start(const engine::Body& body, const std::string& key,
                          const engine::Document& document);
  [[nodiscard]] Run ended(const storage::ChildLine& child, const engine::ChildOutcome& outcome);
  [[nodiscard]] const engine::Handler* handler_for(engine::Error& error, bool is_in_doubt) const;
  void give_scope(engine::JobDefinition& child, const engine::Body& body,
                  const engine::Document& document);
  [[nodiscard]] OuterValues outer_values(const engine::Body& body);
  [[nodiscard]] bool varies(const engine::Body& body, const engine::ValuePath& path) const;
  [[nodiscard]] std::string constant_values(const std::vector<const engine::Body*>& bodies) const;

  const FlowCall& call_;
  const engine::Branch& branch_;
  IterationContext& context_;
  StepChildren children_;
  mutable values::PartReader parts_{call_.reader,
                                    call_.request.tenant};  // Reading changes no result.
  UnseenEvents unseen_events_{call_.reader};
  text::JsonText new_shared_values_;
  std::string hidden_effect_;
  std::optional<engine::TimePoint> settled_at_;  // of the last job that `state_of` has seen
  std::string index_;                            // the value of that variable
  std::map<const engine::Body*, OuterValues> outer_values_;
};

}  // namespace stepd::flow
