#include <utility>

#include "storage/exchange.hpp"

/// Firings, and the edits that may race with them (S1).
namespace stepd::storage {

EventResult Exchange::record(const engine::ScheduleFiring& firing) {
  const auto row = letters_.definition(firing.schedule);
  if (!row || row->progress.writes != firing.progress.writes) return NothingThere{};
  engine::ScheduleProgress progress = firing.progress;
  ++progress.writes;
  progress.skipped = row->progress.skipped;
  for (const NewJob& job : firing.jobs) {
    if (!make(job)) continue;
    made_jobs_ = true;
    progress.last_job = job.id;
  }
  letters_.write(firing.schedule, progress);
  return Committed{};
}

/// It leaves `writes` alone, so that it does not make a firing stale.
void Exchange::count_skipped(const engine::SemaphoreOwner& schedule, std::uint64_t firings) {
  const engine::DefinitionKey key{schedule.tenant, schedule.kind, schedule.name, 1};
  auto row = letters_.definition(key);
  if (!row || row->deleted_at) return;
  row->progress.skipped += firings;
  letters_.write(key, row->progress);
}

engine::StoredDefinition Exchange::with_progress(engine::StoredDefinition edited) {
  engine::StoredDefinition stored =
      letters_.definition(edited.key).value_or(engine::StoredDefinition{});
  const bool was_active = !stored.content.empty() && !stored.paused && !stored.deleted_at;
  engine::ScheduleProgress progress = std::move(stored.progress);
  if (edited.deleted_at) progress = {.writes = progress.writes};
  ++progress.writes;
  if (stored.content != edited.content) progress.error.clear();
  progress.unbroken_since.reset();
  progress.is_retimed = !edited.deleted_at && (progress.is_retimed || edited.progress.is_retimed);
  // An instant that came before the edit has still to fire.
  const bool is_overdue = progress.due && *progress.due <= edited.at;
  // The edit has read such an instant, and a firing has dealt with it since.
  const bool is_stale = was_active && edited.progress.due && *edited.progress.due <= edited.at;
  if (!is_overdue && !is_stale) progress.due = edited.progress.due;
  if (edited.paused || edited.deleted_at) progress.due.reset();
  // An edit's due time comes with its origin, which claims no firing if it follows the last (K3).
  if (progress.due && progress.due == edited.progress.due &&
      edited.progress.unbroken_since > progress.last_at) {
    progress.unbroken_since = edited.progress.unbroken_since;
  }
  edited.progress = std::move(progress);
  return edited;
}

}  // namespace stepd::storage
