#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

struct sockaddr;  // NOLINT(readability-identifier-naming)

namespace stepd::network {

/// An IP address. An IPv4 address is held in its IPv4-mapped form (RFC 4291, 2.5.5.2), so that
/// 10.0.0.1 and ::ffff:10.0.0.1 are the same value.
struct IpAddress {
  std::array<std::uint8_t, 16> bytes{};

  [[nodiscard]] bool is_ipv4() const;
  /// True for 127.0.0.0/8 and ::1.
  [[nodiscard]] bool is_loopback() const;
  /// True for 0.0.0.0 and ::.
  [[nodiscard]] bool is_unspecified() const;
  friend bool operator==(const IpAddress&, const IpAddress&) = default;
};

/// Reads "10.0.0.1" or "fd00::1", without brackets, port or zone.
[[nodiscard]] std::optional<IpAddress> parse_ip_address(std::string_view text);
/// Returns nothing for a family other than IPv4 and IPv6.
[[nodiscard]] std::optional<IpAddress> ip_address_of(const sockaddr& address);
[[nodiscard]] std::string to_text(const IpAddress& address);

/// A CIDR range (RFC 4632), or a single address. No IPv6 range holds an IPv4 address.
struct AddressRange {
  IpAddress first{};
  unsigned prefix_bits = 128;  // It counts in the IPv6 form: 10.0.0.0/8 has 104.

  [[nodiscard]] bool contains(const IpAddress& address) const;
  friend bool operator==(const AddressRange&, const AddressRange&) = default;
};

/// Reads "10.0.0.1", "10.0.0.0/8", "::1" or "fd00::/8". For any other text, it returns a message
/// that quotes the text and says what to write.
[[nodiscard]] std::variant<AddressRange, std::string> parse_address_range(std::string_view text);
/// The result can be parsed again. A single address has no prefix length.
[[nodiscard]] std::string to_text(const AddressRange& range);

}  // namespace stepd::network
