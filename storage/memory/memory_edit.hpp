#pragma once

#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "storage/exchange.hpp"
#include "storage/memory/memory_record.hpp"
#include "storage/store.hpp"

namespace stepd::storage {

class MemoryEdit;

[[nodiscard]] std::unique_ptr<LetterRows> letter_rows(MemoryEdit& edit);
/// As LetterRows has them, by number.
[[nodiscard]] std::vector<engine::GivenEvent> letters_given(const MemoryRecord& record, JobId job);
/// The dead letter of the delivery that a rerun stands for, whichever job has had it last. A later
/// message under the same id is another delivery (M16).
[[nodiscard]] const LetterRow* dead_delivery(const MemoryRecord& record, const NewJob& rerun);
/// A rerun of the job that a message made stands for that: the letter is dead no more (M16).
void revive_letter(MemoryRecord& record, const NewJob& rerun);
/// Messages, dead letters and names of instances that have outlived their retention, up to so many.
[[nodiscard]] std::size_t expire_messages(MemoryRecord& record, const Expiry& expiry,
                                          std::size_t limit);

[[nodiscard]] Mail mail_of(const MemoryRecord& record, JobId job);

/// The last undo of the job, where failed ones were gone on with.
[[nodiscard]] std::optional<JobId> last_undo(const MemoryRecord& record, JobId origin);

/// A batch at work on copies of the record and of what is claimed: all of it is taken over at the
/// end, or nothing.
class MemoryEdit {
 public:
  MemoryEdit(MemoryRecord record, std::set<JobId> claimed)
      : record_(std::move(record)), claimed_(std::move(claimed)) {}

  [[nodiscard]] SubmitResult insert(const NewJob& submit);
  [[nodiscard]] ChangeResult apply(const Change& change, Exchange& exchange);
  void move_waits(TimePoint now, engine::Duration leap);
  std::size_t offer(const std::set<std::string>& types, TimePoint now, std::size_t limit);
  std::size_t expire(const Expiry& expiry, std::size_t limit);

  [[nodiscard]] MemoryRecord& record() { return record_; }
  [[nodiscard]] std::set<JobId>& claimed() { return claimed_; }

 private:
  using Job = MemoryRecord::Job;
  void remove(JobId id, TimePoint at);
  /// The parent of a job that runs a body, while that exists (F7).
  [[nodiscard]] std::optional<JobId> keeper_of(const Job& job) const;
  /// Up to `limit` such jobs whose parents are gone; how many it has dealt with.
  std::size_t remove_bodies(std::size_t limit);
  void forget_derived(JobId gone);
  [[nodiscard]] std::optional<Underivable> undone(JobId origin) const;
  void copy_compensation_blobs(JobId from, Job& to) const;
  [[nodiscard]] std::optional<Underivable> objection(const engine::Derivation& derivation) const;
  [[nodiscard]] std::optional<JobId> unsettled_from(JobId origin) const;
  /// An unsettled job for whose sake this one stays.
  [[nodiscard]] std::optional<JobId> referring(JobId id) const;
  [[nodiscard]] std::optional<JobId> undone_by(JobId undo) const;
  [[nodiscard]] std::optional<JobId> relying_on(JobId origin) const;
  [[nodiscard]] std::optional<Duplicate> holder(const NewJob& submit) const;
  void share_key(JobId origin, LoadedJob& rerun);

  MemoryRecord record_;
  std::set<JobId> claimed_;
};

/// The exchange's rows in it; it is borrowed.
[[nodiscard]] std::unique_ptr<ExchangeRows> exchange_rows(MemoryEdit& edit);

}  // namespace stepd::storage
