#pragma once

#include <cstdint>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/network/egress_rule.hpp"

namespace stepd::network {

/// The rule denies a destination, and no connection was made.
struct AddressDenied : std::runtime_error {
  using std::runtime_error::runtime_error;
  /// The error code of a step that fails for this reason.
  static constexpr const char* code = "address_denied";
};

/// Applies an EgressRule before a connection is made. It learns of a listener before that opens,
/// so a connection that was permitted may be reused. Any thread.
class EgressGuard final {
 public:
  /// Permits everything.
  EgressGuard() = default;
  explicit EgressGuard(EgressRule rule) : rule_(std::move(rule)) {}
  /// Has the rule that the daemon has passed to this plugin. Outside a daemon there is none.
  [[nodiscard]] static EgressGuard of_plugin(std::string_view plugin);

  /// False if only link-local addresses may be denied with this port. Port 0 asks about all ports.
  [[nodiscard]] bool restricts(std::uint16_t port) const;

  /// Returns those of the host's addresses that are permitted; connect to no others. Throws
  /// AddressDenied if all are denied, or if one is a listener of stepd.
  [[nodiscard]] std::vector<IpAddress> permitted(const std::string& host,
                                                 const std::vector<IpAddress>& addresses,
                                                 std::uint16_t port) const;

  /// A proxy chooses the address itself, so this throws AddressDenied unless all addresses of the
  /// host are permitted. It resolves a name only if the port is restricted.
  void check_behind_proxy(const std::string& host, std::uint16_t port) const;

  /// Throws AddressDenied if the host is a denied address, in any spelling. It resolves no name.
  void check_if_numeric(const std::string& host, std::uint16_t port) const;

  /// Throws AddressDenied.
  void check_socket(const std::string& path) const;

 private:
  [[nodiscard]] std::optional<Denial> denial_at(Destination destination) const;
  /// Returns a rule that denies only the token-free listeners of the cluster, as they are now.
  [[nodiscard]] EgressRule cluster_rule() const;

  EgressRule rule_;
  std::string cluster_file_;  // See `cluster_listeners_variable`. It is empty if there is none.
};

/// Returns the addresses of this machine, or none if its interfaces cannot be listed.
[[nodiscard]] std::vector<IpAddress> local_addresses();

/// Returns the addresses of a name in the resolver's order, or none if it does not resolve.
[[nodiscard]] std::vector<IpAddress> resolve(const std::string& host);

}  // namespace stepd::network
