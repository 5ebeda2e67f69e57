#pragma once

#include <map>
#include <mutex>
#include <set>
#include <stop_token>
#include <string>
#include <vector>

#include "host/runtime/host.hpp"
#include "storage/survey.hpp"

namespace stepd::daemon {

using MessageTypes = std::set<std::string, std::less<>>;

/// Returns the types that have a subscription in the tenant. Throws StoreError.
[[nodiscard]] MessageTypes subscribed_types(storage::Reader& reader, const std::string& tenant);

/// Delivers the messages that sources have stored before their types had a subscription (M35). Any
/// thread may call it.
class UnheardMessages {
 public:
  /// Both are borrowed and outlive it.
  UnheardMessages(runtime::Host& host, storage::Survey& survey) : host_(host), survey_(survey) {}

  /// Delivers them, oldest first. Returns the types whose new messages can be delivered without
  /// overtaking one. These are none if the store fails, or if the work is left to the next call.
  [[nodiscard]] MessageTypes deliver(const std::string& tenant, const std::stop_token& stop);

 private:
  struct Progress {
    std::mutex mutex;  // One thread at a time delivers a tenant's messages.
    MessageTypes types;
    engine::EventNumber seen;  // No dead letter up to this one awaits any of `types`.
  };

  [[nodiscard]] Progress& progress_of(const std::string& tenant);
  [[nodiscard]] std::vector<engine::EventNumber> letters_after(const std::string& tenant,
                                                               engine::EventNumber seen) const;
  /// Returns false if letters are left.
  [[nodiscard]] bool catch_up(const std::string& tenant, Progress& progress,
                              const std::stop_token& stop);

  runtime::Host& host_;
  storage::Survey& survey_;
  std::mutex mutex_;  // guards the map
  std::map<std::string, Progress> tenants_;
};

}  // namespace stepd::daemon
