#include "storage/postgres/sharing/log_tail.hpp"

#include <algorithm>
#include <functional>

#include "model/assertion.hpp"

namespace stepd::storage::postgres {
namespace {

// The function `read_log_of_host` in the schema has the same constant.
constexpr std::int64_t numbers_per_step = 64;
static_assert(numbers_per_step == engine::JobIdSource::hosts_max);

void add_changes(Totals& sum, const Totals& more) {
  std::ranges::transform(sum.jobs, more.jobs, sum.jobs.begin(), std::plus{});
  sum.last_number = std::max(sum.last_number, more.last_number);
  sum.highest_id = std::max(sum.highest_id, more.highest_id);
}

}  // namespace

void LogTail::take(const LogRow& row) {
  if (!row.is_shared()) {
    anchor_ = row.place;
    anchor_ordinal_ = row.ordinal;
    totals_ = row.totals;
    cursors_.clear();
    shared_rows_ = 0;
    highest_number_ = row.place.number;
    return;
  }
  const auto host = static_cast<std::size_t>(row.place.number % numbers_per_step);
  cursors_.resize(std::max(cursors_.size(), host + 1));
  engine::assert_that(row.place.number > std::max(cursors_[host], anchor_.number), {},
                      "each shared row of the commit log is read once");
  cursors_[host] = row.place.number;
  ++shared_rows_;
  highest_number_ = std::max(highest_number_, row.place.number);
  add_changes(totals_, row.totals);
}

LogRow LogTail::next_exclusive_row() const {
  return {.place = {.number = highest_number_ + 1},
          .ordinal = anchor_ordinal_ + shared_rows_ + 1,
          .totals = totals_};
}

LogRow LogTail::next_shared_row(std::uint32_t host) const {
  const std::int64_t step = highest_number_ / numbers_per_step + 1;
  return {.place = {.number = step * numbers_per_step + host}, .totals = totals_};
}

void LogTail::keep_only_changes(LogRow& row) const {
  Totals& totals = row.totals;
  engine::assert_that(totals.definitions_revision == totals_.definitions_revision &&
                          totals.settings_revision == totals_.settings_revision,
                      {}, "only an exclusive write changes a revision");
  std::ranges::transform(totals.jobs, totals_.jobs, totals.jobs.begin(), std::minus{});
}

void LogTail::move_behind(LogRow& row) const {
  const auto host = static_cast<std::uint32_t>(row.place.number % numbers_per_step);
  row.place.number = next_shared_row(host).place.number;
  add_changes(row.totals, totals_);
}

}  // namespace stepd::storage::postgres
