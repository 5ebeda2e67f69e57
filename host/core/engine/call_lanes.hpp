#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "host/core/engine/core_shares.hpp"
#include "model/id.hpp"
#include "model/time.hpp"

namespace stepd::engine {

/// So many calls that read a broker's source run beside the configured slots (M26).
inline constexpr std::size_t source_calls_max = 512;

/// A plugin with fewer calls than this may take a spare slot (Q8).
inline constexpr std::size_t spare_slots_of_plugin = 4;

/// A step that is ready and waits for a slot.
struct ReadyStep {
  JobId job;
  StepIndex step = 0;
};

/// Steps waiting for a slot and the slots taken, for calls measured to take next to no time and for
/// all others: the first may queue deeply behind a worker, the second never.
///
/// Within a lane (Q8), the first step by turn sets the priority. Of the tenants with a step of that
/// priority or a higher one, the tenant with the fewest slots gets the next; those with equally
/// many take turns. A tenant's compensations go before its other steps, whatever their priority.
/// If the slow lane is full, the same order holds among the plugins that may take a spare slot.
/// Steps for which the cores have no room are passed over (Q20).
class CallLanes {
 public:
  /// Counts the slow calls of one plugin, without those that read a source.
  struct Plugin {
    std::size_t taken = 0;
    std::size_t waiting = 0;
    std::uint64_t target = 0;            // This is the `JobHead::target` of its passed-over jobs.
    std::size_t checks_without_end = 0;  // See StalledPlugins.
  };
  using Plugins = std::map<std::string, Plugin, std::less<>>;

 private:
  using Place = std::tuple<bool, TimePoint, std::uint64_t>;  // no compensation, turn, arrival
  struct Waiting {
    Place place{};
    ReadyStep step{};
    std::int32_t priority = 0;
  };
  struct Share;
  /// A tenant's compensations, or its other steps of one priority, for one step type; sorted by
  /// place.
  struct Line {
    Share* share = nullptr;
    std::int32_t level = 0;  // the priority; above all priorities for compensations
    Plugin* plugin = nullptr;
    const CoreShares::Type* cores = nullptr;
    std::list<Waiting> steps{};

    [[nodiscard]] bool lacks_cores() const { return cores != nullptr && !cores->has_room(); }
  };
  /// What a tenant has in one lane.
  struct Share {
    std::size_t taken = 0;
    std::size_t waiting = 0;
    std::uint64_t since = 0;  // its place in the round robin: lowest first
    std::map<std::tuple<std::int32_t, const Plugin*, const CoreShares::Type*>, Line> lines{};
    bool is_at_quota = false;
  };

 public:
  /// A tenant's steps and slots. It must keep its address until it is idle.
  class Tenant {
   public:
    [[nodiscard]] std::size_t taken() const { return steady_.taken + quick_.taken; }
    [[nodiscard]] std::size_t waiting() const { return steady_.waiting + quick_.waiting; }
    [[nodiscard]] bool is_idle() const { return taken() + waiting() == 0; }

   private:
    friend class CallLanes;
    [[nodiscard]] Share& share(bool quick) { return quick ? quick_ : steady_; }
    Share steady_;
    Share quick_;
  };

  struct Limits {
    std::size_t calls_max = 0;
    std::size_t quick_calls_max = 0;
    Duration quick_below{};
    std::size_t spare_slots = 0;
  };
  explicit CallLanes(Limits limits)
      : calls_max_(limits.calls_max),
        spare_slots_(limits.spare_slots),
        quick_below_(limits.quick_below),
        steady_{.max = limits.calls_max},
        quick_{.max = limits.quick_calls_max} {}

  [[nodiscard]] bool is_quick(std::string_view type) const {
    const auto known = mean_.find(type);
    return known != mean_.end() && known->second < quick_below_;
  }

  /// A new mean in which the last call weighs an eighth, and counts for four times the limit at
  /// most: one call that lost its processor to another makes no type slow that is far below it.
  void measured(std::string_view type, Duration took) {
    const auto known = mean_.find(type);
    if (known == mean_.end()) {
      mean_.emplace(type, std::min(took, quick_below_ * 4));
    } else {
      known->second = (known->second * 7 + std::min(took, quick_below_ * 4)) / 8;
    }
  }

  /// The result keeps its address. It is null if there are no spare slots.
  [[nodiscard]] Plugin* plugin(std::string_view id);
  [[nodiscard]] Plugins& plugins() { return plugins_; }
  [[nodiscard]] std::size_t ordinary_slots() const { return calls_max_; }
  /// Says whether all ordinary slots are taken, in lanes that have spare ones.
  [[nodiscard]] bool is_full() const { return spare_slots_ != 0 && steady_.taken >= steady_.max; }
  /// Says whether they would be if the steps that wait for cores had taken theirs.
  [[nodiscard]] bool is_booked() const {
    return spare_slots_ != 0 && steady_.taken + waiting_for_cores() >= steady_.max;
  }
  /// Says whether all ordinary slots are booked, and spare ones are left.
  [[nodiscard]] bool uses_spare_slots() const {
    return is_booked() && steady_.taken < steady_.max + spare_slots_;
  }

  struct Turn {
    bool first = false;  // a compensation
    TimePoint since{};
    std::int32_t priority = 0;
    Plugin* plugin = nullptr;  // It is null for a step that cannot take a spare slot.
    const CoreShares::Type* cores = nullptr;  // It is null if the step never waits for a core.
  };
  void wait(Tenant& tenant, bool quick, ReadyStep step, Turn turn);

  /// The steps of this job wait no longer.
  void take_back(JobId job);

  /// The next step for which there is a slot.
  [[nodiscard]] std::optional<ReadyStep> next();

  void take(Tenant& tenant, bool quick, Plugin* plugin = nullptr) {
    if (plugin != nullptr) ++plugin->taken;
    ++lane(quick).taken;
    ++tenant.share(quick).taken;
  }
  void give_back(Tenant& tenant, bool quick, Plugin* plugin = nullptr) {
    if (plugin != nullptr) {
      --plugin->taken;
      plugin->checks_without_end = 0;
    }
    --lane(quick).taken;
    --tenant.share(quick).taken;
    tenant.share(quick).since = ++places_given_;
  }
  /// A slow call that adds a slot for as long as it runs takes none from other steps.
  void add_slot() { ++steady_.max; }
  void remove_slot() { --steady_.max; }
  [[nodiscard]] std::size_t slots_added() const { return steady_.max - calls_max_; }

  [[nodiscard]] std::size_t taken() const { return steady_.taken + quick_.taken; }
  [[nodiscard]] std::size_t taken_by_slow_calls() const { return steady_.taken - slots_added(); }
  /// Steps that wait for their tenant's quota are left out, because they compete for no slot.
  [[nodiscard]] std::size_t waiting_for_slow_calls() const {
    return steady_.waiting - (tenants_at_quota_ == 0 ? 0 : waiting_for_quota(steady_));
  }

  /// Counts the steps of one plugin, or of all.
  [[nodiscard]] std::size_t waiting_for_cores(const Plugin* plugin = nullptr) const;

  /// The steps of a tenant that is at its quota get no slot and set no priority (Q12).
  void set_at_quota(Tenant& tenant, bool is_at_quota);

 private:
  struct Lane {
    std::size_t max = 0;
    std::size_t taken = 0;
    std::size_t waiting = 0;
    std::vector<Line*> lines{};  // those that are not empty, in no order
  };
  [[nodiscard]] Lane& lane(bool quick) { return quick ? quick_ : steady_; }
  /// Returns the end of the lane's lines if none of them may start a step.
  [[nodiscard]] static std::vector<Line*>::iterator next_line(Lane& lane);
  [[nodiscard]] static std::size_t waiting_for_quota(const Lane& lane);

  std::size_t calls_max_;
  std::size_t spare_slots_;
  Duration quick_below_;
  std::uint64_t places_given_ = 0;
  std::size_t tenants_at_quota_ = 0;
  Lane steady_;
  Lane quick_;
  std::map<std::string, Duration, std::less<>> mean_;
  Plugins plugins_;
};

}  // namespace stepd::engine
