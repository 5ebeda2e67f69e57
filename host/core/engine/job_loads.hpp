#pragma once

#include <map>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "host/core/engine/engine.hpp"
#include "host/core/engine/turn_output.hpp"

namespace stepd::engine {

/// Asks the store for single jobs, and keeps the events that wait for them.
class JobLoads final {
 public:
  explicit JobLoads(TurnOutput& output) : output_(output) {}

  /// Does nothing while a load of this job is on its way.
  void load(JobId id) {
    if (loading_.insert(id).second) output_.requests.emplace_back(LoadJob{id});
  }
  [[nodiscard]] bool is_loading(JobId id) const { return loading_.contains(id); }
  /// The job has left memory, so a load on its way may have looked before the job's last commit.
  void note_left(JobId id) {
    if (is_loading(id)) outdated_.insert(id);
  }
  /// Returns false if the answer to the load is outdated.
  [[nodiscard]] bool end_load(JobId id) {
    loading_.erase(id);
    return outdated_.erase(id) == 0;
  }

  void defer(JobId id, Event event) { deferred_[id].push_back(std::move(event)); }
  [[nodiscard]] bool has_deferred(JobId id) const { return deferred_.contains(id); }
  [[nodiscard]] std::span<const Event> deferred(JobId id) const {
    const auto found = deferred_.find(id);
    if (found == deferred_.end()) return {};
    return found->second;
  }
  [[nodiscard]] std::vector<Event> take_deferred(JobId id) {
    auto found = deferred_.extract(id);
    if (found.empty()) return {};
    return std::move(found.mapped());
  }
  template <typename Condition>
  void erase_deferred_if(JobId id, const Condition& condition) {
    const auto found = deferred_.find(id);
    if (found != deferred_.end()) std::erase_if(found->second, condition);
  }

 private:
  TurnOutput& output_;

  std::set<JobId> loading_;
  std::set<JobId> outdated_;  // These are among `loading_`.
  std::map<JobId, std::vector<Event>> deferred_;
};

}  // namespace stepd::engine
