#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "model/id.hpp"

namespace stepd::workers {

/// A worker names a call to a later host by this (U12).
struct CallTicket {
  engine::CallId call{};
  /// A restored store gives the same numbers to other calls, but records another token with them.
  std::uint32_t session_token = 0;
  /// It is zero without secrets. A host can hide only those that it reads itself, so they must be
  /// the ones that the call was given.
  std::uint64_t secrets_digest = 0;
};

[[nodiscard]] std::string ticket_text(const CallTicket& ticket);
[[nodiscard]] std::optional<CallTicket> read_ticket(std::string_view text);

/// Returns the `secrets_digest` of arguments that contain their secrets.
[[nodiscard]] std::uint64_t digest_of_arguments(std::string_view arguments);

}  // namespace stepd::workers
