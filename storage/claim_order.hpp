#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "model/claim_jobs.hpp"
#include "model/id.hpp"
#include "model/time.hpp"

namespace stepd::storage {

struct DueJob {
  engine::TimePoint due{};
  engine::JobId id{};
  friend auto operator<=>(const DueJob&, const DueJob&) = default;
};

/// The unclaimed due jobs of one tenant and priority. There may be none.
struct DueGroup {
  std::string_view tenant{};
  std::int32_t priority = 0;
  engine::TimePoint earliest{};  // no job of the group is due before this
};

/// Decides which due jobs a claim takes, for all backends (Q8).
///
/// The job with the earliest turn sets the priority. Of the tenants with a due job of that priority
/// or a higher one, the tenant with the fewest jobs in memory gets its earliest such job. Tenants
/// with equally many take turns, also from one claim to the next. One thread at a time.
class ClaimOrder {
 public:
  /// Returns the first `count` jobs of the group at this index, by due time and id.
  using Read = std::function<std::vector<DueJob>(std::size_t group, std::size_t count)>;

  /// `groups` are sorted by tenant. Only those that get a job or decide the priority are read, and
  /// their `earliest` is raised for the jobs that remain: to `TimePoint::max()` if none does.
  [[nodiscard]] std::vector<engine::JobId> choose(std::span<DueGroup> groups,
                                                  const engine::ClaimJobs& ask, const Read& read);
  /// Only these jobs of the last choice were claimed. The tenants of the jobs behind them get their
  /// turns back.
  void keep_only(std::span<const engine::JobId> claimed);

 private:
  class Choice;
  struct Pick {
    engine::JobId job{};
    std::size_t tenant = 0;  // This is its position in `places_`.
    std::uint64_t place_before = 0;
  };

  // The round-robin order of the tenants that had due jobs at the last claim: lowest first.
  std::map<std::string, std::uint64_t, std::less<>> places_;
  std::uint64_t last_place_ = 1;
  std::vector<Pick> picks_;  // The last choice has made these, unless it had only one tenant.
};

}  // namespace stepd::storage
