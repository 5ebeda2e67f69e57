#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "storage/hosts.hpp"

namespace stepd::cluster {

/// A host whose engine or committer has done nothing for so long stops its heartbeats (N3).
inline constexpr engine::Duration hung_after = std::chrono::minutes(1);

/// Decides which hosts are to be buried (N3). It reads no clock: times are the watcher's steady
/// ones. One thread at a time.
class HostWatch {
 public:
  /// After a longer gap between readings the database may have been down for everybody.
  static constexpr engine::Duration gap_max = std::chrono::seconds(2);

  /// The other hosts on record. `now` is when the answer arrived, so every beat in it was sent
  /// earlier.
  void observe(std::span<const storage::HostLine> others, engine::SteadyPoint now);

  /// The arguments of `Hosts::bury`.
  struct Silent {
    engine::Epoch epoch{};
    std::int64_t beat = 0;
    friend bool operator==(const Silent&, const Silent&) = default;
  };
  /// The hosts that have been watched for their whole lease without a new beat.
  [[nodiscard]] std::vector<Silent> overdue(engine::SteadyPoint now) const;

  /// A host's count of beats differed between the last two readings.
  [[nodiscard]] bool has_seen_a_beat() const { return has_seen_a_beat_; }

 private:
  struct Watched {
    std::int64_t beat = 0;
    engine::SteadyPoint overdue_at{};
  };

  std::map<engine::Epoch, Watched> hosts_;
  std::optional<engine::SteadyPoint> read_at_;
  bool has_seen_a_beat_ = false;
};

}  // namespace stepd::cluster
