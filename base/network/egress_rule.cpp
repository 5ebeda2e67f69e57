#include "base/network/egress_rule.hpp"

#include <algorithm>
#include <array>
#include <sstream>
#include <stdexcept>
#include <utility>

namespace stepd::network {
namespace {

template <class Place>
[[nodiscard]] bool is_of_kind(const AddressPattern& pattern) {
  return std::holds_alternative<Place>(pattern.place);
}

/// Whether `outer` matches all that `inner` does, given that both match one destination.
[[nodiscard]] bool lies_within(const AddressPattern& inner, const AddressPattern& outer) {
  if (outer.port != 0 && outer.port != inner.port) return false;
  if (is_of_kind<AddressPattern::Anywhere>(outer)) return true;
  if (inner.place.index() != outer.place.index()) return false;
  if (const auto* range = std::get_if<AddressRange>(&inner.place)) {
    return range->prefix_bits >= std::get<AddressRange>(outer.place).prefix_bits;
  }
  if (const auto* host = std::get_if<AddressPattern::HostName>(&inner.place)) {
    const std::string& wider = std::get<AddressPattern::HostName>(outer.place).name;
    return wider.starts_with('.') ? host->name.ends_with(wider) : host->name == wider;
  }
  return true;
}

[[nodiscard]] bool has_exception(const EgressRule& rule, const AddressPattern& denied,
                                 const Destination& destination) {
  return std::ranges::any_of(rule.allow.entries, [&](const AddressPattern& allowed) {
    return allowed.matches(destination) && lies_within(allowed, denied) &&
           !lies_within(denied, allowed);
  });
}

/// Clouds serve a machine's credentials at link-local addresses. The last range has those of AWS
/// for IPv6.
[[nodiscard]] bool is_denied_as_link_local(const EgressRule& rule, const Destination& destination) {
  static const std::array ranges{std::get<AddressPattern>(parse_address_pattern("169.254.0.0/16")),
                                 std::get<AddressPattern>(parse_address_pattern("fe80::/10")),
                                 std::get<AddressPattern>(parse_address_pattern("fd00:ec2::/112"))};
  return rule.denies_link_local && std::ranges::any_of(ranges, [&](const AddressPattern& range) {
           const auto is_exception = [&](const AddressPattern& allowed) {
             return allowed.matches(destination) && lies_within(allowed, range);
           };
           return range.matches(destination) &&
                  std::ranges::none_of(rule.allow.entries, is_exception);
         });
}

[[nodiscard]] bool is_own_listener(const EgressRule& rule, const Destination& destination) {
  return std::ranges::any_of(rule.own, [&](const AddressPattern& own) {
    return own.matches(destination) &&
           (destination.is_local || !is_of_kind<AddressPattern::Anywhere>(own));
  });
}

/// Whether the destination has an unknown address that the rule might deny.
[[nodiscard]] bool cannot_be_checked(const EgressRule& rule, const Destination& destination) {
  if (destination.address || !destination.socket.empty()) return false;
  const auto has_name = [&](const AddressPattern& allowed) {
    return is_of_kind<AddressPattern::HostName>(allowed) && allowed.matches(destination);
  };
  const auto might_match = [&](const AddressPattern& denied) {
    return is_of_kind<AddressRange>(denied) &&
           (denied.port == 0 || denied.port == destination.port);
  };
  const bool has_own_port =
      std::ranges::find(rule.own, destination.port, &AddressPattern::port) != rule.own.end();
  return (has_own_port || std::ranges::any_of(rule.deny.entries, might_match)) &&
         std::ranges::none_of(rule.allow.entries, has_name);
}

/// The first entry of `allow` would deny all else, so the remedy has "*" beside it.
[[nodiscard]] std::string how_to_allow(const AddressList& allow, const Destination& destination) {
  const std::string entry = "\"" + to_text(destination) + "\"";
  if (allow.entries.empty()) return "set " + allow.key + " = [\"*\", " + entry + "]";
  return "add " + entry + " to " + allow.key;
}

[[nodiscard]] Denial denied_because(const Destination& destination, const std::string& fact,
                                    const std::string& remedy) {
  const bool has_name = destination.address && destination.host != to_text(*destination.address);
  return {.message = to_text(destination) + (has_name ? " (" + destination.host + ") " : " ") +
                     fact + ": use another address, or " + remedy +
                     " in stepd's configuration and restart stepd"};
}

[[nodiscard]] std::string lines_of(std::string_view word,
                                   const std::vector<AddressPattern>& entries) {
  std::string lines;
  for (const AddressPattern& entry : entries) lines.append(word).append(" " + entry.text + "\n");
  return lines;
}

}  // namespace

std::optional<Denial> denial_of(const EgressRule& rule, Destination destination) {
  if (destination.address && destination.address->is_unspecified()) {
    destination.address = parse_ip_address(destination.address->is_ipv4() ? "127.0.0.1" : "::1");
  }
  if (destination.address && destination.address->is_loopback()) destination.is_local = true;
  if (is_own_listener(rule, destination)) {
    Denial denial = denied_because(destination, "is stepd's own listener, which needs no token",
                                   "set egress." + rule.plugin + ".allow_own_ports = true");
    denial.is_own_port = true;
    return denial;
  }
  for (const AddressPattern& denied : rule.deny.entries) {
    if (!denied.matches(destination) || has_exception(rule, denied, destination)) continue;
    return denied_because(destination, "is denied by \"" + denied.text + "\" in " + rule.deny.key,
                          "remove or narrow that entry");
  }
  if (is_denied_as_link_local(rule, destination)) {
    return denied_because(destination, "is link-local, where clouds serve a machine's credentials",
                          how_to_allow(rule.allow, destination));
  }
  if (cannot_be_checked(rule, destination)) {
    return denied_because(destination, "does not resolve here, so its address cannot be checked",
                          how_to_allow(rule.allow, destination));
  }
  const auto matches = [&](const AddressPattern& allowed) { return allowed.matches(destination); };
  if (rule.allow.entries.empty() || std::ranges::any_of(rule.allow.entries, matches)) {
    return std::nullopt;
  }
  return denied_because(destination, "is not in " + rule.allow.key,
                        how_to_allow(rule.allow, destination));
}

std::string egress_variable(std::string_view plugin) {
  return "STEPD_EGRESS_" + std::string(plugin);
}

std::string cluster_listeners_variable(std::string_view plugin) {
  return egress_variable(plugin) + "_cluster";
}

std::string encode(const EgressRule& rule) {
  return "allow_key " + rule.allow.key + "\ndeny_key " + rule.deny.key + "\n" +
         lines_of("allow", rule.allow.entries) + lines_of("deny", rule.deny.entries) +
         lines_of("own", rule.own);
}

EgressRule decode_egress_rule(std::string_view plugin, std::string_view text) {
  EgressRule rule{.plugin = std::string(plugin), .denies_link_local = !text.empty()};
  std::istringstream lines{std::string(text)};
  for (std::string word, value; std::getline(lines, word, ' ') && std::getline(lines, value);) {
    if (word == "allow_key" || word == "deny_key") {
      (word == "allow_key" ? rule.allow : rule.deny).key = value;
      continue;
    }
    auto parsed = parse_address_pattern(value);
    auto* const pattern = std::get_if<AddressPattern>(&parsed);
    if (pattern == nullptr || (word != "allow" && word != "deny" && word != "own")) {
      throw std::invalid_argument(egress_variable(plugin) +
                                  " cannot be read: use the plugins that came with this stepd");
    }
    auto& entries = word == "own" ? rule.own : (word == "allow" ? rule.allow : rule.deny).entries;
    entries.push_back(std::move(*pattern));
  }
  return rule;
}

}  // namespace stepd::network
