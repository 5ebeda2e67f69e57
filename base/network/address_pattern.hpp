#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "base/network/address_range.hpp"

namespace stepd::network {

/// What a step is about to connect to: a host and a port, or a Unix socket.
struct Destination {
  std::string host{};                  // It is a name or an address, as the step was given it.
  std::optional<IpAddress> address{};  // It is absent if only a proxy can resolve the name.
  std::uint16_t port = 0;
  std::string socket{};   // If it is not empty, the other fields are unused.
  bool is_local = false;  // The address belongs to this machine.
};

/// Returns "10.0.0.5:80", "[::1]:80" or "unix:/run/a.sock", with the name if there is no address.
[[nodiscard]] std::string to_text(const Destination& destination);

/// One entry of a list of allowed or denied addresses.
struct AddressPattern {
  struct Anywhere {};
  struct HostName {
    std::string name{};  // It is in lower case. ".example.com" stands for all subdomains.
  };
  struct UnixSocket {
    std::string path{};
  };

  std::string text{};  // This is the entry as it was written.
  std::variant<Anywhere, AddressRange, HostName, UnixSocket> place{};
  std::uint16_t port = 0;  // Zero matches every port.

  /// Two paths match if they name the same file, so this may look at the file system.
  [[nodiscard]] bool matches(const Destination& destination) const;
};

/// Reads "*", an address, a CIDR range, "example.com" or "*.example.com", each with an optional
/// ":PORT", or "unix:/PATH". IPv6 needs brackets before a port: "[fd00::/8]:443". For any other
/// text, it returns a message that quotes the text and says what to write.
[[nodiscard]] std::variant<AddressPattern, std::string> parse_address_pattern(
    std::string_view text);

/// Reads a decimal number from 1 to 65535.
[[nodiscard]] std::optional<std::uint16_t> parse_port(std::string_view text);

}  // namespace stepd::network
