#include "host/api/explain/body_doubts.hpp"

#include <cstdint>
#include <utility>

#include "host/flow/unseen_events.hpp"
#include "host/model/codec.hpp"
#include "host/model/damage.hpp"
#include "host/rules/request_rules.hpp"
#include "host/rules/step_bodies.hpp"

namespace stepd::http {
namespace {

class DoubtSearch {
 public:
  explicit DoubtSearch(storage::Reader& reader) : reader_(reader) {}

  std::vector<engine::Reason> below(const engine::JobState& job) {
    std::vector<engine::Reason> reasons;
    for (auto step = static_cast<engine::StepIndex>(job.steps.size()); step-- != 0;) {
      const engine::ChildrenState& children = job.steps[step].children;
      // The undo of a body counts as a successful child.
      const bool is_undone = job.steps[step].phase == engine::Phase::compensate;
      if ((children.unsuccessful == 0 && !is_undone) || !engine::has_bodies(job, step)) continue;
      std::size_t& reads_left = children.unsuccessful != 0 ? reads_left_ : undo_reads_left_;
      for (std::uint32_t number = children.settled; number != 0 && reads_left != 0; --number) {
        --reads_left;
        const auto child = reader_.settled_children(job.id, step, number - 1, 1);
        if (child.empty()) continue;
        for (engine::Reason& reason : inside(child.front())) {
          reason.step = job.definition->steps[step].id;
          reasons.push_back(std::move(reason));
        }
      }
    }
    return reasons;
  }

 private:
  std::vector<engine::Reason> inside(const storage::ChildLine& child) {
    if (!child.outcome || child.outcome->word == engine::JobWord::succeeded) return {};
    const auto loaded = reader_.find(child.job);
    if (!loaded || engine::damage_of(*loaded)) return {};
    const engine::JobState body = engine::fold(*loaded);
    std::vector<engine::Reason> reasons;
    engine::add_compensations_in_doubt(reasons, body);
    for (engine::Reason& reason : reasons) {
      reason.child = body.id;
      if (reason.code == "compensated_in_doubt") reason.phase = engine::Phase::compensate;
      reason.message.insert(0, "step " + reason.step + " (job " + engine::to_text(body.id) + "): ");
    }
    for (engine::Reason& reason : below(body)) reasons.push_back(std::move(reason));
    return reasons;
  }

  storage::Reader& reader_;
  std::size_t reads_left_ = 100;
  std::size_t undo_reads_left_ = 100;  // A long undone loop must not hide a failed body.
};

/// A call that succeeds counts as an attempt and clears the last error, but a resolve does not.
bool may_be_ended_by_operator(const engine::StepState& step) {
  if (std::holds_alternative<engine::Succeeded>(step.condition) ||
      std::holds_alternative<engine::Compensated>(step.condition)) {
    return step.attempts == 0 || !step.last_error.code.empty();
  }
  return std::holds_alternative<engine::Skipped>(step.condition) ||
         std::holds_alternative<engine::Left>(step.condition);
}

}  // namespace

std::vector<engine::Reason> doubts_of_bodies(storage::Reader& reader, const engine::JobState& job) {
  return DoubtSearch(reader).below(job);
}

std::vector<engine::Reason> unseen_events_of(storage::Reader& reader,
                                             const engine::JobState& job) try {
  std::vector<engine::Reason> reasons;
  for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
    if (!engine::is_function(job, step) || !may_be_ended_by_operator(job.steps[step])) continue;
    const bool may_return = !job.settled && job.steps[step].phase == engine::Phase::execute;
    for (const std::string& name : flow::open_operations_with_events(reader, {job.id, step})) {
      std::string message = "the function was skipped or resolved before it handled the event of ";
      message.append(name).append(", which stays used up");
      message +=
          may_return ? " unless the job rolls back" : "; send it again if another job needs it";
      reasons.push_back({.step = job.definition->steps[step].id,
                         .code = "unseen_event",
                         .message = std::move(message)});
    }
  }
  return reasons;
} catch (const engine::UnreadableRecord&) {
  return {};  // An operator may have skipped the step because of this damage (D10).
}

}  // namespace stepd::http
