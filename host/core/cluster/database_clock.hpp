#pragma once

#include <mutex>
#include <optional>
#include <string>

#include "host/core/runtime/clock.hpp"

namespace stepd::cluster {

/// The database's time, kept between readings by the local steady clock (N11). It is corrected only
/// when a reading proves it wrong. It goes back only if the database's clock was set back by more
/// than a second; for less it runs slower for a while. Any thread.
class DatabaseClock final : public runtime::Clock {
 public:
  /// `local` is borrowed. Until the first reading this is the same clock.
  explicit DatabaseClock(const runtime::Clock& local) : local_(local) {}

  /// The database's clock has shown `shown` between the steady time `asked_at` and now.
  void adjust(engine::TimePoint shown, engine::SteadyPoint asked_at);

  [[nodiscard]] engine::Now now() const override;
  [[nodiscard]] engine::SteadyPoint steady() const override { return local_.steady(); }

  /// Empty unless the local wall clock is more than five seconds off.
  [[nodiscard]] std::string trouble() const;

 private:
  /// Wall time minus steady time: `from` at `since`, and falling until it is `to`.
  struct Offset {
    engine::SteadyPoint since{};
    engine::Duration from{};
    engine::Duration to{};
    [[nodiscard]] engine::Duration at(engine::SteadyPoint now) const;
  };

  const runtime::Clock& local_;
  mutable std::mutex mutex_;  // guards offset_; the local clock is read under it
  std::optional<Offset> offset_;
};

}  // namespace stepd::cluster
