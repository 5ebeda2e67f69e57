#include "host/flow/overtaken_events.hpp"

#include <algorithm>
#include <chrono>
#include <variant>
#include <vector>

#include "host/model/codec.hpp"
#include "host/rules/rules.hpp"
#include "host/rules/wait_rules.hpp"
#include "host/text/json_cursor.hpp"
#include "storage/pages.hpp"

namespace stepd::flow {
namespace {

/// A function that takes a result within this time does not count as delayed.
constexpr std::chrono::seconds usual_delay{1};

/// Searches a tree of jobs for an event that was still on its way to the top when a timer was due.
/// Each function returns the key of such an event.
class OvertakenEventSearch {
 public:
  OvertakenEventSearch(storage::Reader& reader, engine::TimePoint due)
      : reader_(reader), due_(due) {}

  std::optional<std::string> in_job(engine::JobId id, bool is_in_function = false) {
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
        times[call->step].last_suspended = row.at;
        if (row.at <= due_) times[call->step].suspended = row.at;
      }
    };
    const engine::JobState job = engine::fold(*loaded, note);
    if (job.backward || !engine::may_wait(*job.definition)) return std::nullopt;
    std::optional<std::string> found;
    const std::string_view earlier_doubt = doubt_;
    for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
      if (is_about_to_wait(job, step, times.at(step))) note_doubt(job, delayed, key_of(job, step));
      // If the step has ended in time and its job has not, the job had other things to do.
      const bool is_active = job.progress.active.contains(step);
      const bool has_job_ended = job.settled && job.last_at <= due_;
      if (!is_active && times.at(step).moved <= due_ && !has_job_ended) continue;
      const bool is_wait = engine::is_wait(job.definition->steps[step]);
      auto key = is_wait ? in_wait(job, step, *loaded)
                         : in_bodies(job, step, times.at(step), is_in_function);
      const auto end = is_wait ? engine::end_of_wait(job, step) : std::nullopt;
      if (key) {
        found = std::move(key);
      } else if (end > engine::Occurrence{.at = due_}) {
        doubt_ = earlier_doubt;
        return std::nullopt;  // This wait would have made the job late in any case.
      } else if (is_in_function && end && *end != engine::possibly_past &&
                 end->at <= due_ - usual_delay) {
        note_doubt(job, delayed);  // After this timer, the function might have awaited an event.
      }
    }
    return found;
  }

  /// Says why the search may have missed such an event, and is empty otherwise.
  [[nodiscard]] std::string_view doubt() const { return doubt_; }

 private:
  static constexpr std::string_view delayed = "it had not got to start its next wait, if any";
  static constexpr std::string_view too_large = "only its first 1,000 jobs were searched";

  struct StepTimes {
    engine::TimePoint moved{};
    engine::TimePoint suspended{};  // This is the last suspension before the timer was due.
    engine::TimePoint last_suspended{};
  };

  /// The step is next and may await an event, but has not looked for one yet.
  static bool is_about_to_wait(const engine::JobState& job, engine::StepIndex step,
                               const StepTimes& times) {
    const bool is_next = std::holds_alternative<engine::Pending>(job.steps[step].condition)
                             ? job.progress.active.empty()
                             : job.progress.active.contains(step);
    if (!is_next || job.settled || times.last_suspended != engine::TimePoint{}) return false;
    const engine::StepDefinition& definition = job.definition->steps[step];
    if (engine::is_wait(definition)) return definition.type == engine::event_step_type;
    return definition.flow || engine::is_function(job, step) ||
           engine::snapshot(job, step) == nullptr;
  }

  /// Returns the key that the step will await. It is empty if code or an expression decides it.
  static std::string key_of(const engine::JobState& job, engine::StepIndex step) {
    if (!engine::is_wait(job.definition->steps[step])) return {};
    const std::string_view key = text::child(engine::args_of(job, step).view(), "key");
    if (!key.starts_with('"') || key.find_first_of("${") != std::string_view::npos) return {};
    return std::string(text::unquoted(key));
  }

  /// Notes the doubt unless one page of the tenant's events shows that none can have been missed.
  void note_doubt(const engine::JobState& job, std::string_view doubt,
                  const std::string& key = {}) {
    if (!doubt_.empty()) return;
    constexpr std::size_t page = 32;
    // The stores have an index for available events only by key.
    const auto events =
        reader_.events({.tenant = job.definition->tenant, .key = key, .kept_only = !key.empty()},
                       std::nullopt, page);
    const auto was_available = [&](const storage::EventLine& event) {
      return event.at <= due_ && !event.given_to;
    };
    if (events.size() == page || std::ranges::any_of(events, was_available)) doubt_ = doubt;
  }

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
                                       const StepTimes& times, bool is_in_function) {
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
        if (jobs_left_ == 0) {
          note_doubt(job, too_large);
          return found;
        }
        const bool is_overdue = child.outcome && child.outcome->settled_at > times.last_suspended &&
                                child.outcome->settled_at <= due_ - usual_delay;
        if (is_overdue && !std::holds_alternative<engine::Suspended>(job.steps[step].condition)) {
          note_doubt(job, delayed);
        }
        auto key = in_job(child.job, is_in_function || is_function);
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
  std::string_view doubt_;
};

}  // namespace

std::optional<std::string> overtaken_event_warning(storage::Reader& reader, engine::JobId loser,
                                                   std::string_view name,
                                                   engine::TimePoint due) try {
  OvertakenEventSearch search(reader, due);
  const auto key = search.in_job(loser);
  if (!key && search.doubt().empty()) return std::nullopt;
  const std::string finding =
      key ? "although its event " + text::in_quotes(*key) + " arrived before the timer was due"
          : "and may have missed a timely event: " + std::string(search.doubt());
  return text::in_quotes(name) + " (job " + engine::to_text(loser) + ") has lost to a timer, " +
         finding +
         ". This racer counts only when it finishes, so a delay "
         "may have changed the winner; if it awaits an event, check the job's result, and let "
         "the wait itself race against the timer";
} catch (const engine::UnreadableRecord&) {
  return std::nullopt;  // The job reports its own damage.
}

}  // namespace stepd::flow
