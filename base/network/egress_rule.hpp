#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/network/address_pattern.hpp"

namespace stepd::network {

/// A list of the configuration.
struct AddressList {
  std::string key{};  // Messages name the list by it: "egress.http.deny".
  std::vector<AddressPattern> entries{};
};

/// Which destinations the steps of one plugin may connect to (X55). The default permits all.
struct EgressRule {
  std::string plugin{};
  AddressList allow{};
  AddressList deny{};
  /// stepd's listeners that need no token. "*:PORT" is one on all addresses of this machine.
  std::vector<AddressPattern> own{};
  /// Every rule that comes from a daemon has this, so `encode` leaves it out.
  bool denies_link_local = false;
};

/// Why a destination is denied.
struct Denial {
  std::string message{};  // It names the address, the list and the remedy.
  bool is_own_port = false;
};

/// Returns nothing if the destination is permitted. The first of these that applies denies it:
///
/// 1. It is one of stepd's own listeners.
/// 2. An entry of `deny` matches, and no matching entry of `allow` lies strictly within that entry.
/// 3. It is link-local, and no matching entry of `allow` lies within the link-local range.
/// 4. `allow` has entries, and none matches.
///
/// 0.0.0.0 and :: count as loopback, because a connection to them goes there. A name without
/// an address might have any, so 1 and the ranges of 2 apply to it unless `allow` has the name.
[[nodiscard]] std::optional<Denial> denial_of(const EgressRule& rule, Destination destination);

/// The daemon passes each plugin its rule in the environment variable of this name. A plugin's
/// configuration cannot carry it, because released builds refuse keys that they do not know.
[[nodiscard]] std::string egress_variable(std::string_view plugin);
/// Beside other hosts, this variable names a file with one of their token-free listeners on each
/// line. The daemon replaces the file when hosts come and go.
[[nodiscard]] std::string cluster_listeners_variable(std::string_view plugin);
/// Returns the value of `egress_variable`, with one line for each entry.
[[nodiscard]] std::string encode(const EgressRule& rule);
/// Throws std::invalid_argument if `encode` has not made the text.
[[nodiscard]] EgressRule decode_egress_rule(std::string_view plugin, std::string_view text);

}  // namespace stepd::network
