#include "host/core/flow/overtaken_events.hpp"

#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "model/codec.hpp"
#include "storage/pages.hpp"

namespace stepd::flow {
namespace {

/// Searches a tree of jobs for an event that was still on its way to the top when a timer was due.
/// Each function returns the key of such an event.
class OvertakenEventSearch {
 public:
  OvertakenEventSearch(storage::Reader& reader, engine::TimePoint due)
      : reader_(reader), due_(due) {}

  std::optional<std::string> in_job(engine::JobId id) {
    --jobs_left_;
    const auto loaded = reader_.find(id);
    if (!loaded) return std::nullopt;
    std::vector<StepTimes> times;
    const auto note = [&](const engine::JobState& job, const engine::JournalRow& row) {
      times.resize(job.steps.size());
      for (const engine::Entry& entry : row.entries) {
        if (const auto* move = std::get_if<engine::StepMoved>(&entry)) {
          times[move->step].moved = row.at;
        }
        const auto* call = std::get_if<engine::CallEnded>(&entry);
        if (call == nullptr || call->outcome != engine::OutcomeKind::suspended) continue;
        if (row.at <= due_) times[call->step].suspended = row.at;
      }
    };
    const engine::JobState job = engine::fold(*loaded, note);
    if (job.backward || !engine::may_wait(*job.definition)) return std::nullopt;
    std::optional<std::string> found;
    for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
      // If the step has ended in time and its job has not, the job had other things to do.
      const bool is_active = job.progress.active.contains(step);
      const bool has_job_ended = job.settled && job.last_at <= due_;
      if (!is_active && times.at(step).moved <= due_ && !has_job_ended) continue;
      const bool is_wait = engine::is_wait(job.definition->steps[step]);
      auto key = is_wait ? in_wait(job, step, *loaded) : in_bodies(job, step, times.at(step));
      const auto end = is_wait ? engine::end_of_wait(job, step) : std::nullopt;
      if (key) {
        found = std::move(key);
      } else if (end > engine::Occurrence{.at = due_}) {
        return std::nullopt;  // This wait would have made the job late in any case.
      }
    }
    return found;
  }

 private:
  struct StepTimes {
    engine::TimePoint moved{};
    engine::TimePoint suspended{};  // This is the last suspension before the timer was due.
  };

  [[nodiscard]] std::optional<std::string> in_wait(const engine::JobState& job,
                                                   engine::StepIndex step,
                                                   const engine::LoadedJob& loaded) const {
    for (const engine::GivenEvent& given : loaded.mail.posts) {
      if (given.step == step && given.event.at <= due_) return given.event.key;
    }
    for (const engine::EndedWait& wait : job.steps[step].ended_waits) {
      if (wait.event && wait.event->at <= due_) return wait.event->key;
    }
    return std::nullopt;
  }

  std::optional<std::string> in_bodies(const engine::JobState& job, engine::StepIndex step,
                                       const StepTimes& times) {
    constexpr std::size_t page = storage::lines_per_read;
    const bool is_function = engine::is_function(job, step);
    if (!is_function && !job.definition->steps[step].flow) return std::nullopt;
    if (job.steps[step].last_call == 0) return std::nullopt;
    const bool needs_all = !is_function && engine::branch_in(job, step).racers.empty();
    std::optional<std::string> found;
    for (storage::ChildPlace after{.step = step, .key = ""};;) {
      const auto children = reader_.children(job.id, after, page);
      for (const storage::ChildLine& child : children) {
        if (child.step != step) return found;
        after.key = child.key;
        // The step has had this result in time, and has gone on waiting.
        const bool was_taken = child.outcome && child.outcome->settled_at <= times.suspended;
        if (was_taken || child.discarded) continue;
        if (jobs_left_ == 0) return found;
        auto key = in_job(child.job);
        if (key && !needs_all) return key;
        if (!key && needs_all && !child.outcome) return std::nullopt;
        if (key) found = std::move(key);
      }
      if (children.size() < page) return found;
    }
  }

  storage::Reader& reader_;
  const engine::TimePoint due_;
  std::size_t jobs_left_ = 1000;
};

}  // namespace

bool note_overtaken_event(const FlowCall& call, engine::JobId loser, std::string_view name,
                          engine::TimePoint due) try {
  const auto key = OvertakenEventSearch(call.reader, due).in_job(loser);
  if (!key) return false;
  call.notice(engine::NoticeCode::event_overtaken,
              text::in_quotes(name) + " (job " + engine::to_text(loser) +
                  ") has lost to a timer, although its event " + text::in_quotes(*key));
  return true;
} catch (const engine::UnreadableRecord&) {
  return false;  // The job reports its own damage.
}

}  // namespace stepd::flow
