#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "host/config/sign_on_settings.hpp"
#include "host/features/access/caller.hpp"

namespace stepd::access {

/// Single sign-on gives roles to the users that a proxy names (X53). Any thread may call it.
class SignOn {
 public:
  /// `secret` returns what the secret's file holds now.
  SignOn(SignOnSettings settings, std::function<std::string()> secret)
      : settings_(std::move(settings)), secret_(std::move(secret)) {}

  [[nodiscard]] const SignOnSettings& settings() const { return settings_; }

  /// Returns nothing if the secret is wrong. A user without a mapping has the role `none`.
  [[nodiscard]] std::optional<Caller> identify(const ProxyClaim& claim) const;
  /// Says whether a user would be identified with the same roles again.
  [[nodiscard]] bool still_admits(const Caller& user) const;

 private:
  const SignOnSettings settings_;
  const std::function<std::string()> secret_;
};

}  // namespace stepd::access
