#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/definition/job_parser.hpp"
#include "host/core/definition/queue_check.hpp"
#include "host/features/json_body.hpp"
#include "host/operations/types.hpp"

namespace stepd::http {

struct SubscriptionWanted {
  engine::Subscription subscription{};
  std::vector<text::Problem> warnings{};  // a step type that is not loaded
  bool uses_definitions = false;          // its job names workflows or a queue
};

/// A subscription's job as it is written, and where its problems stand in the request.
struct SubscribedJob {
  std::string_view job;
  std::string name;        // in place of the job's own; empty: that
  std::string pointer;     // of the job
  bool made_here = false;  // it stands for what `pointer` names, and has no places of its own
};

/// Validates the job and makes it the subscriber. Throws Refusal, as does the next.
void take_workflow(SubscriptionWanted& wanted, const Scope& scope, const SubscribedJob& workflow,
                   const engine::WorkflowLookup& lookup, engine::QueueLookup& queues);

/// This says how messages reach the instances of a workflow function (I1, I2).
struct InstanceRoute {
  std::string function{};
  bool starts = true;
  std::string named_by{};  // See `engine::Hears`.
  std::string pointer{};   // The function's name stands here in the request.
};
/// Reads the fields `start`, `join` and `correlate_by` of a subscription. Returns nothing if the
/// object has neither of the first two.
[[nodiscard]] std::optional<InstanceRoute> instance_route_in(std::string_view subscription);
/// Validates the function and makes it the subscriber. Throws Refusal.
void take_function(SubscriptionWanted& wanted, const Scope& scope, const InstanceRoute& route,
                   const engine::WorkflowLookup& lookup, engine::QueueLookup& queues);
/// Returns the recipient of a send, which acts as a subscription with `start`. Throws Refusal.
[[nodiscard]] engine::Subscription recipient_of_send(const Scope& scope, const std::string& tenant,
                                                     const InstanceRoute& route);

void require_message_type(const std::string& type);

/// The subscription that a body asks for that is as the operation takes it. What cannot be one is
/// refused by its place in the body.
[[nodiscard]] SubscriptionWanted subscription_in(const Scope& scope,
                                                 const api::SubscriptionToAdd& body,
                                                 const std::string& tenant);

}  // namespace stepd::http
