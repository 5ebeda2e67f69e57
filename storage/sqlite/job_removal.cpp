#include <algorithm>
#include <vector>

#include "storage/column_forms.hpp"
#include "storage/sqlite/job_writer.hpp"
#include "storage/storable.hpp"

/// The part of JobWriter that removes jobs (D5, F7).
namespace stepd::storage::sqlite {
namespace {

// Of one call of expire: about what an ordinary batch changes.
constexpr std::uint64_t rows_expired_max = 2000;

}  // namespace

ChangeResult JobWriter::remove_unless_needed(const Change& change, const Standing& before) {
  JobRetention retention(*this, *this);
  if (const auto referred = retention.remove(change.job, change.at)) return *referred;
  // `remove` goes by the head, but a job that has begun is counted as running.
  count(before.word, 1);
  count(shown_word(before.word, before.last_row), -1);
  rows_max_ = database_.rows_changed() + rows_expired_max;
  bodies_deleted_ += retention.remove_bodies(bodies_at_once - bodies_deleted_);
  return Committed{};
}

void JobWriter::remove(JobId id, TimePoint at) {
  broods_.forget(id);
  bool may_be_kept = false;
  {
    Rows gone = delete_job_.query(id.value);
    if (!gone.next()) return;
    count(word_of(gone.integer(2)), -1);
    const auto settled_at = gone.maybe_integer(3);
    may_be_kept = has_kept_offset(settled_at) || gone.maybe_integer(4).has_value();
    const auto key = gone.bytes(0);
    settle_key_.run(gone.integer(2),
                    column(key_time_column(key, settled_time(settled_at).value_or(at))), key,
                    gone.bytes(1), id.value);
    types_.remove(id, {gone.bytes(5), gone.bytes(1), static_cast<std::int32_t>(gone.integer(6))});
    if (gone.integer(7) != 0) logs_.remove_all(id);
  }
  if (may_be_kept) kept_.release(id);
  kept_.note_removed(id);
  journal_.remove(id);
  delete_tags_.run(id.value);
  delete_blobs_.run(id.value);
  pieces_.unlink(id);
  exchange_.forget(id);
  delete_kept_from_.run(id.value);
  raise_highest_removed_.run(id.value);
  claimed_.drop(id);
}

void JobWriter::make_ordinary(JobId id) {
  kept_.release(id);
  if (const Standing* held = claimed_.find(id)) {
    Standing ordinary = *held;
    ordinary.is_known_body = false;
    claimed_.put(id, ordinary);
  }
}

ErasureProgress JobWriter::erase(std::span<const RecordId> records) {
  rows_max_ = database_.rows_changed() + rows_expired_max;
  return erase_records(*this, *this, *this, records);
}

std::size_t JobWriter::sweep(std::size_t limit) {
  const std::size_t removed = pieces_.sweep(limit);
  return removed != 0 ? removed : exchange_.sweep(limit);
}

std::size_t JobWriter::expire(const Expiry& expiry, std::size_t limit) {
  if (expiry.unused != nullptr) *expiry.unused = {};
  rows_max_ = database_.rows_changed() + rows_expired_max;
  JobRetention retention(*this, *this);
  // The pieces come first, so that a steady flow of expired jobs cannot keep them.
  pieces_.release_unlinked(expiry.unlinked_before);
  std::size_t removed = pieces_.sweep(limit);
  const auto expire_by = [&](Statement& query, TimePoint before) {
    const std::vector<JobId> candidates =
        jobs_in(query.query(std::min(column(before), kept_offset / 2), row_limit(limit - removed)));
    removed += retention.expire(expiry, candidates, limit - removed);
  };
  expire_by(expired_succeeded_, expiry.succeeded_before);
  expire_by(expired_unsuccessful_, expiry.unsuccessful_before);
  expire_by(expired_succeeded_imports_, expiry.succeeded_before);
  expire_by(expired_unsuccessful_imports_, expiry.unsuccessful_before);
  removed += retention.remove_bodies(limit - removed);
  if (removed == limit || !has_room()) return removed;
  removed += exchange_.sweep(
      std::min<std::uint64_t>(limit - removed, rows_max_ - database_.rows_changed()));
  if (removed == limit || !has_room()) return removed;
  removed += exchange_.expire(expiry, limit - removed);
  if (removed == limit || !has_room()) return removed;
  removed += letters_.expire(expiry, limit - removed);
  if (removed >= limit || !has_room()) return removed;
  for (const ExpiredKeys& keys : expired_keys(expiry)) {
    std::vector<std::int64_t> digests;
    const std::int64_t room = row_limit(limit - removed);
    for (Rows gone = expire_keys_.query(column(keys.from), column(keys.before), room); gone.next();
         ++removed) {
      if (const auto digest = digest_of_key(gone.bytes(0), gone.bytes(1)))
        digests.push_back(*digest);
    }
    for (const std::int64_t digest : digests) letters_.count_expiry(digest);
  }
  return removed;
}

}  // namespace stepd::storage::sqlite
