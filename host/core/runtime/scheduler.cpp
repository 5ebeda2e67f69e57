#include "host/core/runtime/scheduler.hpp"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/why.hpp"
#include "host/core/runtime/stored_workflows.hpp"
#include "host/core/runtime/workflow_cache.hpp"
#include "host/core/schedule/due_origin.hpp"
#include "host/core/schedule/firing.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/tags.hpp"

namespace stepd::runtime {
namespace {

constexpr std::size_t schedules_per_commit = 1000;
constexpr std::size_t firings_per_commit = 1000;
constexpr engine::Duration recheck_clock_after = std::chrono::seconds(60);
constexpr engine::Duration left_to_others_for = std::chrono::seconds(60);
constexpr engine::Duration retry_after_min = std::chrono::seconds(1);
// Longer than `CommitterSettings::pause_max`: on a shared store, each commit that finds no room
// puts off retention by that much, and retention may be what makes room.
constexpr engine::Duration retry_after_max = std::chrono::seconds(20);

/// What is recorded instead of a firing whose jobs the store refuses.
engine::FiringAsked refused_firing(const engine::StoredDefinition& row,
                                   engine::ScheduleProgress progress, std::size_t jobs,
                                   const std::string& why) {
  progress.unbroken_since = schedule::due_origin(progress);
  progress.last_at = row.progress.last_at;
  if (progress.unbroken_since <= progress.last_at) progress.unbroken_since.reset();
  progress.missed += jobs;
  progress.error = why;
  return {.schedule = row.key, .progress = std::move(progress)};
}

/// The last firing's jitter is over, but no host has taken its job up yet, as after an outage. A
/// newer firing would get the schedule's permit before it (K6).
bool last_job_is_overdue(storage::Reader& reader, const engine::StoredDefinition& row,
                         engine::TimePoint now) {
  if (!row.progress.last_job || text::child(row.content.view(), "jitter").empty()) return false;
  const auto loaded = engine::unless_damaged(reader.find(*row.progress.last_job));
  if (!loaded) return false;
  const engine::JobState job = engine::fold(*loaded);
  const auto start = engine::start_of(job);
  return start && start->at <= now && engine::word_of(job) == engine::JobWord::waiting;
}

/// Returns the `previous_run_at` of the last firing if its job was cancelled before it started, and
/// otherwise an empty string (K2).
std::string uncovered_since(storage::Reader& reader, const engine::StoredDefinition& row) {
  if (!row.progress.last_job ||
      row.content.view().find(schedule::previous_run_name) == std::string_view::npos) {
    return {};
  }
  const auto loaded = engine::unless_damaged(reader.find(*row.progress.last_job));
  if (!loaded) return {};
  const engine::JobState job = engine::fold(*loaded);
  if (job.settled != engine::SettledState::cancelled || job.calls != 0) return {};
  for (const auto& [name, value] : engine::named_tags(*job.definition)) {
    if (name == schedule::previous_run_name) return value;
  }
  return {};
}

}  // namespace

struct Scheduler::Commit {
  struct Sent {
    const engine::StoredDefinition& row;
    engine::ScheduleProgress progress;
    std::size_t jobs = 0;
  };
  std::vector<engine::FiringAsked> firings;
  std::vector<Sent> sent;  // one for each
  std::size_t bytes = 0;
};

void Scheduler::start() {
  thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
}

void Scheduler::wake() {
  const std::scoped_lock lock(mutex_);
  woken_ = true;
  changed_.notify_all();
}

void Scheduler::run(const std::stop_token& stop) {
  while (!stop.stop_requested()) {
    std::optional<engine::Duration> pause = retry_after_max;
    try {
      pause = look();
    } catch (const storage::StoreError& error) {
      if (error.kind == storage::StoreError::Kind::away) {
        pause = retry_after_min;  // the committer reports the outage
      } else {
        settings_.on_failure(error.what());
      }
    } catch (const std::exception& error) {
      settings_.on_failure(error.what());
    }
    // An edit that a full disk holds back is stored later, and then nobody calls `wake`.
    const bool has_trouble = !host_.health().storage_trouble.empty();
    if (std::exchange(had_trouble_, has_trouble) || has_trouble) {
      pause = std::min(pause.value_or(retry_after_max), retry_after_max);
    }
    std::unique_lock lock(mutex_);
    const auto is_woken = [this] { return woken_; };
    if (pause) {
      changed_.wait_for(lock, stop, *pause, is_woken);
    } else {
      changed_.wait(lock, stop, is_woken);
    }
    woken_ = false;
  }
}

std::optional<engine::Duration> Scheduler::look() {
  const engine::Now now = host_.now();
  if (leaps_.look(now) < engine::Duration::zero()) doubts_due_times_ = true;
  storage::Reader& reader = host_.reader();
  const std::size_t rows_max = schedules_per_commit + std::exchange(unreadable_, {}).size();
  if (!fire(doubts_due_times_ ? reader.definitions_of_kind(engine::DefinitionKind::schedule)
                              : reader.due_schedules(now.wall, rows_max))) {
    return back_off();
  }
  doubts_due_times_ = false;
  backoff_ = {};
  auto earliest = reader.due_schedules(engine::TimePoint::max(), unreadable_.size() + 1);
  if (earliest.empty()) return std::nullopt;
  std::erase_if(earliest, [this](const engine::StoredDefinition& row) {
    return unreadable_.contains(row.key);
  });
  if (earliest.empty()) return recheck_clock_after;
  const engine::TimePoint due = earliest.front().progress.due.value_or(now.wall);
  return std::clamp(due - host_.now().wall, engine::Duration::zero(), recheck_clock_after);
}

engine::Duration Scheduler::back_off() {
  backoff_ = std::clamp(2 * backoff_, retry_after_min, retry_after_max);
  return backoff_;
}

bool Scheduler::fire(std::span<const engine::StoredDefinition> rows) {
  bool is_any_held = false;
  for (auto next = rows.begin(); next != rows.end();) {
    // Each gets a share, so that one long catch-up does not hold up the others.
    const std::size_t share = std::max<std::size_t>(1, firings_per_commit / rows.size());
    const engine::TimePoint now = host_.now().wall;
    const auto catalogue = host_.catalogue();
    WorkflowCache workflows;
    Commit commit;
    while (next != rows.end() && commit.sent.size() < schedules_per_commit &&
           commit.bytes < schedule::bytes_per_commit) {
      const engine::StoredDefinition& row = *next++;
      auto asked = schedule::fire(row, now,
                                  {*catalogue, settings_.defaults, settings_.limits,
                                   workflows.of(host_.reader(), row.key.tenant)},
                                  share, uncovered_since(host_.reader(), row));
      const bool has_jobs = asked && !asked->jobs.empty();
      const engine::ScheduleProgress& progress = asked ? asked->progress : row.progress;
      if (!progress.error.empty() && progress.due <= now) unreadable_.insert(row.key);
      if ((!has_jobs && leaves_to_others(row, now)) || !asked) continue;
      if (has_jobs && last_job_is_overdue(host_.reader(), row, now)) {
        is_any_held = true;
        continue;
      }
      const std::size_t jobs = asked->jobs.size();
      if (jobs != 0) commit.bytes += jobs * engine::encode(asked->jobs.front().definition).size();
      commit.sent.push_back({row, asked->progress, jobs});
      commit.firings.push_back(*std::move(asked));
    }
    if (!store(std::move(commit))) return false;
  }
  if (is_any_held) backoff_ = {};  // The other schedules must not wait long for the next look.
  return !is_any_held;
}

bool Scheduler::leaves_to_others(const engine::StoredDefinition& row, engine::TimePoint now) {
  if (!row.damaged && schedule::parse_schedule(row.content.view()).problems.empty()) return false;
  unreadable_.insert(row.key);
  if (row.damaged) return false;  // No other host can read it either.
  return settings_.has_other_hosts && now - row.progress.due.value_or(now) < left_to_others_for;
}

bool Scheduler::store(Commit commit) {
  const std::vector<EventAnswer> answers = host_.fire(std::move(commit.firings));
  bool is_stored = true;
  for (std::size_t at = 0; at < answers.size(); ++at) {
    auto& [row, progress, jobs] = commit.sent[at];
    EventAnswer answer = answers[at];
    if (const auto* refusal = std::get_if<NotPossible>(&answer)) {
      if (refusal->not_found) continue;
      const engine::FiringAsked instead = refused_firing(row, progress, jobs, refusal->message);
      progress = instead.progress;
      answer = host_.fire({instead}).front();
    }
    if (std::holds_alternative<Done>(answer)) {
      report(row, progress);
    } else {
      is_stored = false;
    }
  }
  return is_stored;
}

/// An error that stays the same is reported once.
void Scheduler::report(const engine::StoredDefinition& before,
                       const engine::ScheduleProgress& after) const {
  if (schedule::has_other_zone_rules(before)) settings_.on_other_zone_rules(before);
  const std::uint64_t missed = after.missed - before.progress.missed;
  if (after.error.empty() ? missed == 0 : after.error == before.progress.error) return;
  engine::StoredDefinition row = before;
  row.progress = after;
  settings_.on_missed(row, missed);
}

}  // namespace stepd::runtime
