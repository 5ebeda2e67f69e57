#pragma once

#include <algorithm>
#include <cstddef>

#include "model/time.hpp"

namespace stepd::runtime {

/// When the committer removes what has expired, and how much at a time, so that the store does not
/// grow under a load without end (D5). While more is left removing takes a third of the time. Where
/// much is recorded it also comes whenever as much has been recorded as is removed at a time, and
/// may then remove as many as that was. One thread.
class ExpiryPace {
 public:
  struct Settings {
    engine::Duration interval;  // until it is looked again after nothing was left
    std::size_t removed_max;    // at a time, unless more was recorded since the last time
  };
  ExpiryPace(Settings settings, engine::SteadyPoint first) : settings_(settings), due_(first) {}

  /// So many items are on disk.
  void recorded(std::size_t items);
  [[nodiscard]] bool is_due(engine::SteadyPoint now) const;
  /// When it is due though nothing more is recorded.
  [[nodiscard]] engine::SteadyPoint due() const { return due_; }
  [[nodiscard]] std::size_t limit() const;

  struct Removal {
    std::size_t count = 0;  // 0: nothing is left
    engine::SteadyPoint began{};
    engine::SteadyPoint over{};
    bool is_alone = false;  // nothing else waits
  };
  void removed(const Removal& removal);
  /// Something is to be removed by then.
  void hurry(engine::SteadyPoint time) { due_ = std::min(due_, time); }
  /// There is no room, and it is tried again then.
  void wait_until(engine::SteadyPoint time);

 private:
  const Settings settings_;
  engine::SteadyPoint due_;
  bool more_ = false;         // as far as is known
  std::size_t recorded_ = 0;  // since the last removal, while there is more
};

}  // namespace stepd::runtime
