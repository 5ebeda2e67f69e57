#pragma once

#include <string>
#include <vector>

#include "host/core/definition/job_parser.hpp"
#include "host/features/scope.hpp"
#include "model/stored_definition.hpp"

/// What a change of a definition does to waiting and running work (V7).
namespace stepd::http {

struct ChangeEffect {
  std::string code{};
  std::string message{};
  bool needs_force = false;  // It breaks a concurrency limit or a pause, or makes jobs fail.
};

/// One definition before and after a deployment.
struct Transition {
  engine::DefinitionKey key{};  // A subscription is named by its subscriber.
  text::JsonText before{};      // It is empty for a new definition.
  text::JsonText after{};       // It is empty for a deleted definition.
};

struct Impact {
  std::vector<ChangeEffect> effects{};
  /// The workflows that the definition runs, directly or not, in another version than before.
  std::vector<std::string> follows{};
};

/// Reads the work that the transition affects from the store. `workflows` finds the workflows as
/// they will be after the deployment.
[[nodiscard]] Impact impact_of(const Scope& scope, const Transition& transition,
                               const engine::WorkflowLookup& workflows);

}  // namespace stepd::http
