#include "host/core/runtime/progress_board.hpp"

#include <utility>

namespace stepd::runtime {

void ProgressBoard::add_own(const CallProgress& progress) {
  const std::scoped_lock lock(mutex_);
  own_[progress.call] = progress;
  changed_.insert(progress.call);
}

void ProgressBoard::add_foreign(const CallProgress& progress) {
  constexpr std::size_t generation_max = 10'000;
  const std::scoped_lock lock(mutex_);
  if (foreign_.size() == generation_max) older_foreign_ = std::exchange(foreign_, {});
  foreign_[progress.call] = progress;
}

void ProgressBoard::remove_own(std::span<const engine::CallReported> ended) {
  const std::scoped_lock lock(mutex_);
  for (const engine::CallReported& report : ended) {
    if (own_.erase(report.call) != 0) changed_.erase(report.call);
  }
}

std::optional<CallProgress> ProgressBoard::find(engine::CallId call) const {
  const std::scoped_lock lock(mutex_);
  for (const ByCall* reports : {&own_, &foreign_, &older_foreign_}) {
    if (const auto found = reports->find(call); found != reports->end()) return found->second;
  }
  return std::nullopt;
}

std::vector<CallProgress> ProgressBoard::take_changes(bool all) {
  const std::scoped_lock lock(mutex_);
  std::vector<CallProgress> changes;
  for (const auto& [call, progress] : own_) {
    if (all || changed_.contains(call)) changes.push_back(progress);
  }
  changed_.clear();
  return changes;
}

}  // namespace stepd::runtime
