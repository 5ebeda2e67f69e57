#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "host/core/engine/engine.hpp"
#include "storage/store.hpp"

namespace stepd::runtime {

/// Counts the jobs that have settled on this host, by workflow, and the notices that it has
/// recorded. Any thread may call it.
///
/// A workflow keeps its entry for as long as the host runs, because a counter must not move to
/// another label. Once `workflows_max` have an entry, further ones are counted under `others`.
class SettledJobs {
 public:
  static constexpr std::size_t workflows_max = 200;
  /// No workflow can have one of these two names.
  static constexpr std::string_view others = "(others)";
  static constexpr std::string_view without_workflow = "(none)";

  static constexpr std::size_t states =
      static_cast<std::size_t>(engine::SettledState::discarded) + 1;
  /// These are the inclusive upper bounds of the histogram's buckets.
  static constexpr std::array<engine::Duration, 13> bounds{
      std::chrono::milliseconds(10), std::chrono::milliseconds(100), std::chrono::milliseconds(500),
      std::chrono::seconds(1),       std::chrono::seconds(5),        std::chrono::seconds(15),
      std::chrono::minutes(1),       std::chrono::minutes(5),        std::chrono::minutes(15),
      std::chrono::hours(1),         std::chrono::hours(6),          std::chrono::days(1),
      std::chrono::days(7)};

  struct Count {
    std::array<std::uint64_t, states> by_state{};
    std::array<std::uint64_t, bounds.size() + 1> by_duration{};  // The last bucket has no bound.
    double seconds = 0;
  };
  using Counts = std::map<std::string, Count, std::less<>>;

  void add(std::span<const engine::JobSettled> jobs);

  /// Gives each stored workflow an entry of zeros, because Prometheus does not see the increment
  /// with which a series begins. It reads the workflows only if the definitions have changed.
  /// Throws StoreError.
  void expect_workflows(storage::Reader& reader);

  [[nodiscard]] Counts counts() const;

  void add_notice(std::string_view code);
  [[nodiscard]] std::uint64_t notices(std::string_view code) const;

 private:
  [[nodiscard]] Count& count_of(std::string_view workflow);
  [[nodiscard]] bool is_full() const { return counts_.size() >= workflows_max + 2; }

  mutable std::mutex mutex_;  // It guards all below.
  Counts counts_{{std::string(others), {}}, {std::string(without_workflow), {}}};
  std::map<std::string, std::uint64_t, std::less<>> notices_;
  std::optional<std::uint64_t> revision_;  // The workflows of this revision have their entries.
};

}  // namespace stepd::runtime
