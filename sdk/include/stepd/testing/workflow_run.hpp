#pragma once

#include <boost/json/object.hpp>
#include <chrono>
#include <map>
#include <optional>
#include <stdexcept>
#include <stepd/stored_state.hpp>
#include <stepd/testing/ending.hpp>
#include <stepd/testing/record.hpp>
#include <string>
#include <utility>
#include <vector>

namespace stepd::testing {

/// Thrown when a workflow function has a bug, is not deterministic or does not fit a history, when
/// a compensation fails, and when the test lacks a stub or an event.
class WorkflowFault : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

/// An operation that a workflow function has started in a test.
struct RehearsedOperation {
  std::string name;  // Inside a sub-workflow it has a prefix: "shop.pack#1/shop.wrap#1".
  std::string type;  // The step type or the workflow.
  std::string args;  // The arguments as JSON, with null in place of secrets.
  /// Its last result: "succeeded", "failed", "in_doubt", "cancelled" or "undone".
  std::string state{};
};

/// The stored states of instances, by the names of class and instance.
using InstanceStates = std::map<std::pair<std::string, std::string>, JsonText>;

/// One run of a workflow function, to its end and through its rollback.
struct WorkflowRun {
  Ending ending{};                               // The function's output or error.
  std::vector<RehearsedOperation> operations{};  // They are in the order of their starts.
  std::vector<std::string> compensated{};        // The names of the undone operations, in order.
  std::vector<LogLine> log{};                    // What the function has logged.
  std::chrono::milliseconds elapsed{};           // The simulated time that it took.
  std::string failed_operation{};  // The operation that WorkflowRehearsal::rollbacks made fail.
  std::string history{};           // The run in the format of `stepctl job operations`.
  boost::json::object values{};    // The last values of Flow::set, without those of sub-workflows.
  std::vector<boost::json::object> submitted{};  // The submitted jobs, which do not run.
  std::vector<std::string> deferred{};  // The names of the deferred steps, as they have run.
  std::vector<std::string> warnings{};  // What may go wrong in production. Each is also printed.
  boost::json::object replies{};        // The values of Flow::reply, by event: "event-1" and so on.
  boost::json::object error_replies{};  // The `code` and `message` of Flow::reply_error, likewise.
  /// The arguments of Flow::continue_as_new, if that has ended the function.
  std::optional<boost::json::object> continued{};
  /// The `function`, `instance`, `key`, `data` and any `delay` of each Flow::send. The kit delivers
  /// none.
  std::vector<boost::json::object> sent{};
  InstanceStates states{};  // They are as the run has left them.

  /// Returns the state of an instance after the run, or nothing if it has none.
  template <class State>
  [[nodiscard]] std::optional<State> state_of(const std::string& name,
                                              const std::string& instance) const {
    const auto found = states.find({name, instance});
    if (found == states.end()) return std::nullopt;
    return detail::JsonReader(detail::rules_of_own_record)
        .from_text<State>(detail::migrated_state<State>(found->second.text()));
  }
};

}  // namespace stepd::testing
