#pragma once

#include <cstddef>
#include <sstream>
#include <string>
#include <vector>

#include "plugins/brokers/connection.hpp"

/// A broker's `url` has one line for each of its nodes. A driver sees only one of them.
namespace brokers {

/// Returns a copy of the broker for each address, and at least one.
[[nodiscard]] inline std::vector<Broker> by_address(const Broker& broker) {
  std::vector<Broker> nodes;
  std::istringstream lines{broker.url};
  for (std::string url; std::getline(lines, url);) nodes.emplace_back(broker).url = url;
  if (nodes.empty()) nodes.push_back(broker);
  return nodes;
}

/// Calls `open` for each address, beginning at number `first`, until it throws no BrokerError.
/// Throws one with the reason of each address.
template <class Open>
auto open_in_turn(const Broker& broker, std::size_t first, const Open& open) {
  const std::vector<Broker> nodes = by_address(broker);
  std::string reasons;
  for (std::size_t tried = 0;; ++tried) {
    const Broker& node = nodes[(first + tried) % nodes.size()];
    try {
      return open(node);
    } catch (const BrokerError& error) {
      if (nodes.size() == 1) throw;
      reasons += (tried == 0 ? "" : "; ") + node.url + ": " + error.what();
      if (tried + 1 == nodes.size()) throw BrokerError{error.trouble(), reasons};
    }
  }
}

}  // namespace brokers
