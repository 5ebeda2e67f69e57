#pragma once

#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "storage/exchange.hpp"
#include "storage/memory/memory_record.hpp"
#include "storage/retention.hpp"

namespace stepd::storage {

class MemoryEdit;

[[nodiscard]] std::unique_ptr<LetterRows> letter_rows(MemoryEdit& edit);
/// As LetterRows has them, by number.
[[nodiscard]] std::vector<engine::GivenEvent> letters_given(const MemoryRecord& record, JobId job);
/// Messages, dead letters and names of instances that have outlived their retention, up to so many.
[[nodiscard]] std::size_t expire_messages(MemoryRecord& record, const Expiry& expiry,
                                          std::size_t limit);

[[nodiscard]] Mail mail_of(const MemoryRecord& record, JobId job);

/// A batch at work on copies of the record and of what is claimed: all of it is taken over at the
/// end, or nothing.
class MemoryEdit final : public DerivationRows, public RemovalRows, public OwnerRows {
 public:
  MemoryEdit(MemoryRecord record, std::set<JobId> claimed)
      : record_(std::move(record)), claimed_(std::move(claimed)) {}

  [[nodiscard]] ChangeResult apply(const Change& change, Exchange& exchange);
  void append(std::span<const LogChunk> chunks);
  void move_waits(TimePoint now, engine::Duration leap);
  std::size_t offer(const std::set<std::string>& types, TimePoint now, std::size_t limit);
  std::size_t expire(const Expiry& expiry, std::size_t limit);

  [[nodiscard]] MemoryRecord& record() { return record_; }
  [[nodiscard]] std::set<JobId>& claimed() { return claimed_; }

 private:
  using Job = MemoryRecord::Job;

  std::optional<JobOutline> outline(JobId id) override;
  std::vector<DerivedRow> derived(JobId origin) override;
  std::optional<JobId> undone_by(JobId undo) override;
  std::vector<JobId> relying_on(JobId origin) override;
  std::optional<Duplicate> duplicate_of(const NewJob& submit) override;
  void insert(const NewJob& submit) override;
  void copy_compensation_blobs(JobId origin, JobId undo) override;
  void share_key(JobId origin, JobId rerun) override;
  void move_events(JobId origin, JobId rerun) override;
  void clear_attention(JobId id) override { edit(id).kept.head.attention = false; }
  void remove_derived(JobId origin) override { record_.derived.erase(origin); }

  void remove(JobId id, TimePoint at) override;
  std::vector<JobId> orphans(std::size_t limit) override;
  void make_ordinary(JobId id) override { edit(id).outermost.reset(); }
  [[nodiscard]] bool has_room() const override { return true; }

  bool has_owner(std::string_view tenant, engine::PieceOwner owner) override;
  void link(JobId job, engine::PieceOwner owner) override;
  void touch(std::string_view tenant, engine::PieceOwner owner, TimePoint now) override;
  void insert(const Piece& piece) override;
  std::size_t expire_owners(TimePoint unlinked_before, std::size_t limit);

  /// Replaces the job by a copy that this record alone holds.
  Job& edit(JobId id);

  MemoryRecord record_;
  std::set<JobId> claimed_;
};

/// The exchange's rows in it; it is borrowed.
[[nodiscard]] std::unique_ptr<ExchangeRows> exchange_rows(MemoryEdit& edit);

}  // namespace stepd::storage
