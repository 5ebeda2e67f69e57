#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "host/core/definition/semaphore_definition.hpp"
#include "model/catalogue.hpp"
#include "model/stored_definition.hpp"

namespace stepd::engine {

/// The queues and limits on record, as far as the engine needs them to ask for permits. It also
/// knows which schedules are active.
class QueuesAndLimits {
 public:
  /// Takes in a new, changed or deleted definition; what the store is to know of it. Absent for the
  /// other kinds.
  std::optional<PolicyEdit> put(const StoredDefinition& row, TimePoint now);

  [[nodiscard]] bool empty() const { return queues_.empty() && limits_.empty(); }
  [[nodiscard]] bool has_limits() const { return !limits_.empty(); }

  /// Null: there is none.
  [[nodiscard]] const SemaphoreDefinition* queue(const std::string& tenant,
                                                 const std::string& name) const;

  [[nodiscard]] bool is_damaged(const std::string& tenant, const std::string& queue) const {
    return damaged_queues_.contains({tenant, queue});
  }

  /// The schedule exists and is not paused.
  [[nodiscard]] bool is_active(const std::string& tenant, const std::string& schedule) const {
    return active_schedules_.contains({tenant, schedule});
  }

  [[nodiscard]] bool has_damaged_limit() const { return !damaged_limits_.empty(); }
  /// Returns the name of a damaged limit that may be meant for this step type, or null (D10).
  [[nodiscard]] const std::string* damaged_limit_for(std::string_view step_type,
                                                     const Catalogue& catalogue) const;

  /// Whether the limit has a circuit breaker, overall or for its keys.
  [[nodiscard]] bool has_breaker(std::string_view limit) const;

  struct Match {
    std::string name;
    std::optional<std::string> key{};
    std::vector<std::string> spellings{};  // see PermitRequest
  };
  /// Returns the limits that apply to a call, in the order of their permits (L1). `args` is asked
  /// at most once, and only if needed; if it has no answer there will be no call.
  [[nodiscard]] std::vector<Match> limits_for(
      std::string_view step_type, std::string_view tenant,
      const std::function<std::optional<text::JsonText>()>& args) const;
  [[nodiscard]] bool has_several_limits_for(std::string_view step_type) const;

 private:
  struct Limit {
    std::string name;
    SemaphoreDefinition definition;  // Its policy says whether it is paused.
    bool is_applied = false;         // Otherwise a step declares it.
  };
  std::map<std::pair<std::string, std::string>, SemaphoreDefinition> queues_;  // by tenant and name
  std::vector<Limit> limits_;                                                  // by precedence
  std::set<std::pair<std::string, std::string>> damaged_queues_;
  std::map<std::string, SemaphoreDefinition> damaged_limits_;  // Only `step` is used.
  std::set<std::pair<std::string, std::string>> active_schedules_;
};

}  // namespace stepd::engine
