#pragma once

#include <string>

#include "base/network/egress_guard.hpp"

namespace rpc {

/// What the gRPC library is told to connect to.
struct CheckedTarget {
  std::string target{};
  /// If it is not empty, `target` lists IP addresses that must be reached without a proxy, and this
  /// is the "host:port" that they stand for in TLS and in requests.
  std::string authority{};
  friend bool operator==(const CheckedTarget&, const CheckedTarget&) = default;
};

/// The library resolves names itself and has no hook before it connects. So if the guard restricts
/// the target's port, this resolves the name and returns the permitted addresses in its place.
/// Throws CallFailed: denied, or the status `unavailable` if the name does not resolve.
[[nodiscard]] CheckedTarget checked_target(const std::string& target,
                                           const stepd::network::EgressGuard& guard);

}  // namespace rpc
