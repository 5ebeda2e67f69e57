#include "storage/postgres/writes.hpp"

#include <algorithm>
#include <cstdint>
#include <limits>
#include <string_view>

#include "storage/postgres/batch_writer.hpp"

namespace stepd::storage::postgres {
namespace {

constexpr std::string_view offer_sql = R"(
  UPDATE job SET needs = NULL, due = least(due, $2) WHERE id = ANY(ARRAY(
    SELECT id FROM job
    WHERE needs IS NOT NULL AND needs && $1 AND needs[1] <> '' AND settled_at IS NULL
    LIMIT $3)))";

// As `engine::end_after_leap` says. Jobs without a wait were due at once, by a clock that was ahead
// of today's, if they run or have mail; one that does wait for an instant is only set aside again.
constexpr std::string_view move_waits_sql = R"(
  UPDATE job SET due = CASE WHEN wait = 0 THEN $1 ELSE least(due + $2, $1 + wait) END
  WHERE id = ANY(ARRAY(
      SELECT id FROM job WHERE holder IS NULL AND due > $1 - greatest($2, 0)
      UNION ALL
      SELECT id FROM job WHERE holder IS NOT NULL AND due > $1 - greatest($2, 0)))
    AND CASE WHEN wait <> 0 THEN due <> least(due + $2, $1 + wait) ELSE $2 <= 0 AND (
      word IN (1, 2, 6)
      OR EXISTS (SELECT FROM letter WHERE letter.job = job.id AND state = 1 OFFSET 0)
      OR EXISTS (SELECT FROM event WHERE given_to = job.id AND NOT recorded OFFSET 0)
      OR EXISTS (SELECT FROM permit
                 WHERE permit.job = job.id AND (state IN (2, 4) OR cancelled) OFFSET 0)
      OR EXISTS (SELECT FROM brood WHERE parent = job.id OFFSET 0)
      OR EXISTS (SELECT FROM brood
                 WHERE parent = job.parent AND step = job.parent_step AND turned_back OFFSET 0))
    END)";

/// Runs an UPDATE of due times and reports them as news. How many jobs it has changed.
template <class... Values>
std::size_t change_due_times(WriteTransaction& transaction, std::string_view update,
                             const Values&... values) {
  const std::string sql = std::string("WITH changed AS (").append(update).append(R"(
      RETURNING tenant, priority, target, due, holder)
    SELECT tenant, priority, target, min(due) FILTER (WHERE holder IS NULL), count(*)
    FROM changed GROUP BY tenant, priority, target)");
  std::size_t changed = 0;
  for (const Row& row : RowBuffer(transaction).query(sql, values...)) {
    ClaimGroup group;
    std::optional<TimePoint> due;
    changed += row.get<std::size_t>(row.read(0, group.tenant, group.priority, group.target, due));
    if (due) transaction.news().note_due(std::move(group), *due);
  }
  if (changed == 0) transaction.discard();
  return changed;
}

}  // namespace

BatchResult write_batch(WriteTransaction& transaction, std::span<const NewJob> submits,
                        std::span<const Change> changes, std::span<const Posting> postings) {
  return BatchWriter(transaction).write(submits, changes, postings);
}

bool open_bundle(WriteTransaction& transaction, engine::EventNumber up_to) {
  up_to.value = std::min<std::uint64_t>(up_to.value, std::numeric_limits<std::int64_t>::max());
  const bool is_opened = BatchWriter(transaction).open_bundle(up_to);
  if (!is_opened) transaction.discard();
  return is_opened;
}

std::size_t offer(WriteTransaction& transaction, const std::set<std::string>& types, TimePoint now,
                  std::size_t limit) {
  return change_due_times(transaction, offer_sql, types, now,
                          std::min<std::size_t>(limit, std::numeric_limits<std::int64_t>::max()));
}

void move_waits(WriteTransaction& transaction, TimePoint now, engine::Duration leap) {
  change_due_times(transaction, move_waits_sql, now, leap);
}

}  // namespace stepd::storage::postgres
