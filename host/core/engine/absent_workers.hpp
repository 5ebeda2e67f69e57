#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "model/catalogue.hpp"
#include "model/time.hpp"

namespace stepd::engine {

/// Remembers the healthy workers that leave while another one rests, so that a restart or a deploy
/// does not give the resting one the whole backlog (U21). In the engine's catalogue, each is the
/// only member of a vacant pool. Other vacant pools have no members.
class AbsentWorkers {
 public:
  /// Returns `offered` with the absent workers. `before` is the previous result, and those that
  /// have left since are remembered for the time `awaited`.
  [[nodiscard]] std::shared_ptr<const Catalogue> follow(const Catalogue& before,
                                                        std::shared_ptr<const Catalogue> offered,
                                                        SteadyPoint now, Duration awaited);
  /// Returns when `follow` has to be called again, with `offered()`.
  [[nodiscard]] std::optional<SteadyPoint> due() const {
    return absent_.empty() ? std::nullopt : std::optional(absent_.front().until);
  }
  [[nodiscard]] std::shared_ptr<const Catalogue> offered() const { return offered_; }

 private:
  struct Absent {
    StepType pool{};
    SteadyPoint until{};
  };

  std::vector<Absent> absent_;                // The earliest comes first.
  std::shared_ptr<const Catalogue> offered_;  // The host shares it.
};

}  // namespace stepd::engine
