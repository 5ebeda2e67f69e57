#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "host/core/definition/semaphore_definition.hpp"
#include "model/definition.hpp"

namespace stepd::engine {

inline constexpr std::string_view unknown_queue_code = "unknown_queue";

/// The queues of one tenant. Each is looked up and parsed once, when it is first needed.
class QueueLookup {
 public:
  /// Returns the queue's document, or nothing if there is no such queue.
  using Find = std::function<std::optional<text::JsonText>(const std::string& name)>;
  explicit QueueLookup(Find find) : find_(std::move(find)) {}

  /// Null: there is none.
  [[nodiscard]] const SemaphoreDefinition* queue(const std::string& name);

 private:
  Find find_;
  std::map<std::string, std::optional<SemaphoreDefinition>> known_;
};

/// Checks a validated job and its sub-workflows for unknown and nested queues, and, if the job's
/// arguments are known, that they yield its queue's key (Q1). A job without queues asks for none.
[[nodiscard]] std::vector<text::Problem> check_queues(const JobDefinition& job,
                                                      QueueLookup& queues);

/// The job and its sub-workflows without their queues and start time.
[[nodiscard]] JobDefinition without_admission(JobDefinition job);

}  // namespace stepd::engine
