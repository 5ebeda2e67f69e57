#pragma once

#include <algorithm>
#include <iterator>
#include <string>
#include <vector>

#include "storage/store.hpp"

namespace stepd::runtime {

/// Returns the subscriptions that count for a tenant. Its own entry for a subscriber, also an ended
/// one, replaces the one that a plugin has for every tenant (M17). Throws StoreError.
[[nodiscard]] inline std::vector<engine::Subscription> subscriptions_of(storage::Reader& reader,
                                                                        const std::string& tenant) {
  const auto all = reader.subscriptions();
  const auto counts = [&](const engine::Subscription& each) {
    if (each.silenced || !(each.tenant.empty() || each.tenant == tenant)) return false;
    return !each.tenant.empty() ||
           std::ranges::none_of(all, [&](const engine::Subscription& other) {
             return other.tenant == tenant && other.hears.type == each.hears.type &&
                    other.subscriber == each.subscriber;
           });
  };
  std::vector<engine::Subscription> found;
  std::ranges::copy_if(all, std::back_inserter(found), counts);
  return found;
}

}  // namespace stepd::runtime
