#include "storage/sqlite/job_rows.hpp"

#include <algorithm>
#include <limits>
#include <string>

#include "storage/checksums.hpp"
#include "storage/record_size.hpp"
#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {
namespace {

const std::string columns =
    "SELECT id, word, due, needs, attention, settled_at, tenant, name, key, accepted_at, "
    "first_row, definition, wait, parent, parent_step, priority, last_rows FROM job ";

const std::string select_job = columns + "WHERE id = ?";

constexpr std::string_view select_own_rows =
    "SELECT accepted_at, first_row, last_rows, settled_at FROM job WHERE id = ?";

constexpr std::string_view select_later_rows =
    "SELECT row, at, entries FROM journal WHERE job = ? AND row > ? ORDER BY row LIMIT ?";

constexpr std::string_view select_also_needed =
    "SELECT type FROM also_needed WHERE job = ? ORDER BY type";

constexpr std::string_view select_imported_at = "SELECT at FROM imported_job WHERE job = ?";

}  // namespace

JobRows::JobRows(Database& database, JournalEnds& ends)
    : ends_(ends),
      job_(database, select_job),
      own_rows_(database, select_own_rows),
      later_rows_(database, select_later_rows),
      also_needed_(database, select_also_needed),
      imported_at_(database, select_imported_at),
      events_(database),
      children_(database),
      letters_(database),
      permits_(database) {}

std::optional<LoadedJob> JobRows::load(JobId id) {
  last_brood_.reset();
  std::optional<LoadedJob> job = load_without_permits(id);
  if (job && !job->head.settled_at) job->mail.permits = permits_.permits_of(id);
  return job;
}

std::optional<LoadedJob> JobRows::load_without_permits(JobId id) {
  std::optional<Found> job;
  {
    Rows found = job_.query(id.value);
    if (!found.next()) return std::nullopt;
    job = job_in(found);
  }
  return complete(*std::move(job));
}

Claim JobRows::load_all(std::span<const JobId> ids) {
  Claim claim;
  std::size_t bytes = 0;
  claim.jobs.reserve(ids.size());
  last_brood_.reset();
  const bool has_permits = !ids.empty() && permits_.has_any_permit();
  for (const JobId id : ids) {
    claim.is_cut_short = bytes >= claim_bytes_max;
    if (claim.is_cut_short) break;
    auto job = has_permits ? load(id) : load_without_permits(id);
    if (job) bytes += bytes_in(claim.jobs.emplace_back(*std::move(job)));
  }
  return claim;
}

LoadedJob JobRows::complete(Found found) {
  LoadedJob& job = found.job;
  if (ends_.may_be_filed(job.id)) {
    append_later(job.id, 1, std::numeric_limits<std::size_t>::max(), job.rows);
  }
  append_end(job.id, job.head.settled_at.has_value(), found.last_rows, 0, job.rows);
  unseal(job);
  if (!job.head.needs.empty()) {
    Rows types = also_needed_.query(job.id.value);
    while (types.next()) job.head.also_needs.push_back(types.bytes(0));
  }
  if (found.is_kept) {
    Rows imported = imported_at_.query(job.id.value);
    if (imported.next()) job.imported_at = time_of(imported.integer(0));
  }
  if (found.parent) {
    const std::pair step(*found.parent, found.parent_step);
    if (!last_brood_ || last_brood_->step != step) {
      last_brood_ = LastBrood{step, children_.from_above(step.first, step.second),
                              children_.shared_values(step.first, step.second, job.id)};
    }
    job.mail = last_brood_->from_above.mail;
    job.mail.discarded = last_brood_->from_above.has_discarded && children_.is_discarded(job.id);
    job.shared_values = last_brood_->shared_values;
  }
  // What has not run has neither waited nor started anything, but for the instance of a saga, which
  // begins by waiting.
  if (job.rows.size() == 1 && job.head.word != engine::JobWord::waiting) return std::move(job);
  job.mail.posts = letters_.given(job.id);
  if (!job.mail.posts.empty()) return std::move(job);  // such a job hears of nothing else
  job.mail.posts = events_.given(job.id);
  job.mail.children = children_.counts(job.id);
  for (engine::ChildCounts& counts : job.mail.children) counts.as_of_row = job.rows.back().number;
  return std::move(job);
}

JobRows::Found JobRows::job_in(const Rows& found) {
  LoadedJob job{.id = {found.integer(0)}};
  job.head = {.word = word_of(found.integer(1)),
              .due = time_of(found.maybe_integer(2)),
              .wait = engine::Duration(found.integer(12)),
              .needs = found.bytes(3),
              .attention = found.integer(4) != 0,
              .settled_at = settled_time(found.maybe_integer(5)),
              .priority = static_cast<std::int32_t>(found.integer(15))};
  job.tenant = found.bytes(6);
  job.name = found.bytes(7);
  job.key = found.bytes(8);
  job.rows.push_back({1, time_of(found.integer(9)), found.bytes(10)});
  job.definition = found.bytes(11);
  Found all{.job = std::move(job), .last_rows = found.bytes(16)};
  all.is_kept = has_kept_offset(found.maybe_integer(5));
  if (const auto parent = found.maybe_integer(13)) {
    all.parent = JobId{*parent};
    all.parent_step = static_cast<engine::StepIndex>(found.integer(14));
  }
  return all;
}

std::vector<engine::StoredRow> JobRows::journal(JobId id, std::uint64_t after, std::size_t limit) {
  std::vector<engine::StoredRow> rows;
  if (limit == 0) return rows;
  bool settled = false;
  std::string last_rows;
  {
    Rows found = own_rows_.query(id.value);
    if (!found.next()) return rows;
    if (after == 0) rows.push_back({1, time_of(found.integer(0)), found.bytes(1)});
    last_rows = found.bytes(2);
    settled = found.maybe_integer(3).has_value();
  }
  append_later(id, after, limit, rows);
  if (rows.size() < limit) append_end(id, settled, last_rows, after, rows);
  if (rows.size() > limit) rows.resize(limit);
  for (engine::StoredRow& row : rows) engine::unseal(row.entries, {id, row.number});
  return rows;
}

/// What lies beside the table, and comes after what is in it.
void JobRows::append_end(JobId id, bool settled, std::string_view last_rows, std::uint64_t after,
                         std::vector<engine::StoredRow>& rows) {
  if (settled) return unpack_last_rows(last_rows, after, rows);
  if (!rows.empty()) after = std::max(after, rows.back().number);
  ends_.append(id, after, rows);
}

void JobRows::append_later(JobId id, std::uint64_t after, std::size_t limit,
                           std::vector<engine::StoredRow>& rows) {
  Rows found = later_rows_.query(id.value, row_limit(after), row_limit(limit - rows.size()));
  while (found.next()) {
    rows.push_back(
        {static_cast<std::uint64_t>(found.integer(0)), time_of(found.integer(1)), found.bytes(2)});
  }
}

}  // namespace stepd::storage::sqlite
