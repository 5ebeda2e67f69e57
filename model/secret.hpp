#pragma once

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "model/id.hpp"

namespace stepd::engine {

/// Who may have a secret among a step's arguments: else whoever submits jobs could have it sent to
/// himself (X33).
struct SecretGrant {
  std::vector<std::string> steps{};  // their types
  std::vector<std::string> tenants{"default"};

  [[nodiscard]] bool is_for_step(std::string_view type) const {
    return std::ranges::find(steps, type) != steps.end();
  }
  [[nodiscard]] bool is_for_tenant(std::string_view tenant) const {
    return std::ranges::find(tenants, tenant) != tenants.end();
  }
  friend bool operator==(const SecretGrant&, const SecretGrant&) = default;
};

/// A place where the author of a job wrote {"$secret": NAME}. What only looks the same, in an
/// output or a message that a step is handed, stays what it is.
struct SecretUse {
  StepIndex step = 0;
  std::string pointer{};  // in its arguments
  std::string name{};
  friend bool operator==(const SecretUse&, const SecretUse&) = default;
};

inline constexpr std::string_view unknown_secret_code = "unknown_secret";
inline constexpr std::string_view secret_missing_code = "secret_missing";

}  // namespace stepd::engine
