#pragma once

#include <atomic>
#include <functional>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/runtime/clock.hpp"
#include "host/features/access/minute_counts.hpp"
#include "storage/access_store.hpp"

namespace stepd::access {

using storage::Deed;

inline constexpr const char* outcome_done = "done";

/// Who did what, as a chain of hashes (X12, X13). Any thread.
class Audit {
 public:
  /// Told, as a line for the log, of what does not get into the audit.
  using Report = std::function<void(const std::string&)>;
  /// Store and clock are borrowed and outlive it.
  Audit(storage::AccessStore& store, const runtime::Clock& clock, Report report);

  /// Before a change: on disk when it returns. Throws StoreError, and then the change is not made.
  [[nodiscard]] std::int64_t announce(Deed deed);
  /// Its outcome, and its object and request where those were not known before.
  void conclude(std::int64_t announced, Deed result);
  /// Of what happens whether or not there is room to tell of it.
  void note(Deed deed) { conclude(0, std::move(deed)); }
  /// Likewise; a hundred a minute at most, for anybody can be refused without end.
  void note_refusal(Deed deed);

  /// One that is not worth a row.
  void count_refusal() { ++refused_; }
  [[nodiscard]] std::uint64_t refusals() const { return refused_; }

 private:
  std::int64_t append(std::int64_t answers, Deed deed);

  storage::AccessStore& store_;
  const runtime::Clock& clock_;
  const Report report_;
  MinuteCounts refusals_;
  std::atomic<std::uint64_t> refused_ = 0;
  std::mutex mutex_;  // held from a look at the last row until the next one is on disk
};

struct ChainVerdict {
  std::int64_t rows = 0;  // that were found good
  engine::TimePoint since{};
  std::string head{};
  std::string fault{};  // empty: none
};
/// `known_head`, unless empty, is a hash that was noted elsewhere and must be in the chain.
[[nodiscard]] ChainVerdict verify_chain(storage::AccessStore& store, std::string_view known_head);

}  // namespace stepd::access
