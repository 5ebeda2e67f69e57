#pragma once

#include <map>
#include <mutex>
#include <set>
#include <stop_token>
#include <string>

#include "host/core/runtime/host.hpp"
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

  /// Delivers those of the `subscribed` types, oldest first. Returns the types whose new messages
  /// overtake none. The rest of the work may be left to a later call. Throws StoreError.
  [[nodiscard]] MessageTypes deliver(const std::string& tenant, const MessageTypes& subscribed,
                                     const std::stop_token& stop);
  /// Whether the last `deliver` has returned this type.
  [[nodiscard]] bool is_heard(const std::string& tenant, const std::string& type);

 private:
  struct Progress {
    MessageTypes heard;     // `mutex_` guards this.
    std::timed_mutex work;  // One thread at a time delivers a tenant's messages, and has the rest.
    MessageTypes types;
    engine::EventNumber seen;  // No dead letter up to this one awaits any of `types`.
  };

  /// Returns false if letters are left.
  [[nodiscard]] bool catch_up(const std::string& tenant, Progress& progress,
                              const std::stop_token& stop);

  runtime::Host& host_;
  storage::Survey& survey_;
  std::mutex mutex_;  // guards the map
  std::map<std::string, Progress> tenants_;
};

}  // namespace stepd::daemon
