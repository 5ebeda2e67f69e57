#include "base/network/address_range.hpp"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstring>
#include <system_error>

namespace stepd::network {
namespace {

constexpr unsigned ipv6_bits = 128;
constexpr unsigned ipv4_bits = 32;
constexpr std::size_t ipv4_offset = 12;
constexpr IpAddress any_ipv4{{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0, 0, 0, 0}};
constexpr IpAddress loopback_ipv6{{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1}};

/// Clears all bits after the prefix.
[[nodiscard]] IpAddress masked(IpAddress address, unsigned prefix_bits) {
  for (std::uint8_t& byte : address.bytes) {
    const unsigned kept = std::min(prefix_bits, 8U);
    byte = static_cast<std::uint8_t>(byte & (0xff00U >> kept));
    prefix_bits -= kept;
  }
  return address;
}

}  // namespace

bool IpAddress::is_ipv4() const { return masked(*this, ipv6_bits - ipv4_bits) == any_ipv4; }

bool IpAddress::is_loopback() const {
  return is_ipv4() ? bytes[ipv4_offset] == 127 : *this == loopback_ipv6;
}

bool IpAddress::is_unspecified() const { return *this == any_ipv4 || *this == IpAddress{}; }

std::optional<IpAddress> parse_ip_address(std::string_view text) {
  if (text.find('\0') != std::string_view::npos) return std::nullopt;
  const std::string terminated(text);
  IpAddress address = any_ipv4;
  if (::inet_pton(AF_INET, terminated.c_str(), &address.bytes[ipv4_offset]) == 1) return address;
  if (::inet_pton(AF_INET6, terminated.c_str(), address.bytes.data()) == 1) return address;
  return std::nullopt;
}

std::optional<IpAddress> ip_address_of(const sockaddr& address) {
  IpAddress found = any_ipv4;
  if (address.sa_family == AF_INET) {
    const in_addr& ipv4 = reinterpret_cast<const sockaddr_in&>(address).sin_addr;
    std::memcpy(&found.bytes[ipv4_offset], &ipv4, sizeof ipv4);
    return found;
  }
  if (address.sa_family != AF_INET6) return std::nullopt;
  const in6_addr& ipv6 = reinterpret_cast<const sockaddr_in6&>(address).sin6_addr;
  std::memcpy(found.bytes.data(), &ipv6, sizeof ipv6);
  return found;
}

std::string to_text(const IpAddress& address) {
  std::array<char, INET6_ADDRSTRLEN> text{};
  const bool is_ipv4 = address.is_ipv4();
  ::inet_ntop(is_ipv4 ? AF_INET : AF_INET6, address.bytes.data() + (is_ipv4 ? ipv4_offset : 0),
              text.data(), INET6_ADDRSTRLEN);
  return text.data();
}

bool AddressRange::contains(const IpAddress& address) const {
  return address.is_ipv4() == first.is_ipv4() && masked(address, prefix_bits) == first;
}

std::variant<AddressRange, std::string> parse_address_range(std::string_view text) {
  const std::string quoted = "\"" + std::string(text) + "\"";
  const std::size_t slash = text.find('/');
  const std::string_view base = text.substr(0, slash);
  const auto address = parse_ip_address(base);
  if (!address) {
    return quoted + " is not an IP address or a CIDR range: write 10.0.0.5, 10.0.0.0/8 or fd00::/8";
  }
  if (slash == std::string_view::npos) return AddressRange{.first = *address};
  const unsigned bits_max = base.find(':') == std::string_view::npos ? ipv4_bits : ipv6_bits;
  const char* const end = text.data() + text.size();
  unsigned bits = 0;
  const auto read = std::from_chars(text.data() + slash + 1, end, bits);
  if (read.ec != std::errc{} || read.ptr != end || bits > bits_max) {
    return quoted + " has a bad prefix length: write a number from 0 to " +
           std::to_string(bits_max) + " after the slash";
  }
  bits += ipv6_bits - bits_max;
  const AddressRange range{.first = masked(*address, bits), .prefix_bits = bits};
  if (range.first == *address) return range;
  return quoted + " has bits set after its prefix: write " + to_text(range) +
         " for the range, or " + to_text(*address) + " for the single address";
}

std::string to_text(const AddressRange& range) {
  if (range.prefix_bits == ipv6_bits) return to_text(range.first);
  const unsigned implied = range.first.is_ipv4() ? ipv6_bits - ipv4_bits : 0;
  return to_text(range.first) + "/" + std::to_string(range.prefix_bits - implied);
}

}  // namespace stepd::network
