#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "host/core/call/secrets.hpp"
#include "host/core/runtime/host.hpp"
#include "host/features/webhooks/webhook_activity.hpp"
#include "host/features/webhooks/webhook_definition.hpp"

namespace stepd::http {

inline constexpr std::string_view webhook_path_prefix = "/hooks/";

/// `/hooks/TENANT/NAME`.
[[nodiscard]] std::string webhook_path(const engine::DefinitionKey& webhook);

/// One stored webhook, parsed. An edit replaces it, and the successor takes over its history.
struct LoadedWebhook {
  LoadedWebhook(engine::StoredDefinition stored, WebhookDefinition parsed, DeliveryCounts& totals)
      : row(std::move(stored)),
        definition(std::move(parsed)),
        rate(definition.rate),
        counts(totals) {}

  engine::StoredDefinition row;
  WebhookDefinition definition;
  std::string fault;  // If it is set, this host cannot use the definition.
  DeliveryRate rate;
  std::shared_ptr<DeliveryHistory> history;  // It is shared with earlier versions.
  DeliveryCounts& counts;                    // They are shared by the tenants' namesakes (X27).
};

/// The webhooks of all tenants and their secrets, cached so that a request reads neither the store
/// nor a file. Any thread.
class Webhooks {
 public:
  /// The host is borrowed.
  Webhooks(runtime::Host& host, plugin::SecretPlaces places)
      : host_(host), places_(std::move(places)) {}

  /// The configuration has been reloaded. Each webhook is checked against these places again.
  void replace_secrets(plugin::SecretPlaces places);

  /// The stored definitions may have changed. This does not block.
  void invalidate() { ++changes_; }
  /// Says whether `find` can answer without reading the store.
  [[nodiscard]] bool is_current() const { return loaded_.load() == changes_.load(); }
  /// The result is shared with the requests under way, and is null if the path names no webhook.
  /// Throws StoreError.
  [[nodiscard]] std::shared_ptr<LoadedWebhook> find(std::string_view path);
  /// These are the two halves of `find`. The second does not read the store.
  void reload();
  [[nodiscard]] std::shared_ptr<LoadedWebhook> cached(std::string_view path) const;

  /// Parses a document with the secrets that the configuration gives to this tenant's webhooks.
  [[nodiscard]] ParsedWebhook parse(const engine::StoredDefinition& row) const;

  struct Secrets {
    std::vector<std::string> values{};
    std::string fault{};  // It is set if one of the secrets cannot be read.
  };
  [[nodiscard]] Secrets secrets_of(const WebhookDefinition& definition);

  /// The URL of the listener without a path; empty if this host has none.
  [[nodiscard]] std::string base_url() const;
  void set_base_url(std::string url);

  void count_unknown(DeliveryOutcome outcome) { ++unknown_.at(static_cast<std::size_t>(outcome)); }
  struct Count {
    std::string webhook;
    DeliveryOutcome outcome;
    std::uint64_t requests;
  };
  /// The counts that are not zero, under a bounded number of names (X27).
  [[nodiscard]] std::vector<Count> counts() const;
  /// Returns the webhooks that refuse their senders, and why. Throws StoreError.
  [[nodiscard]] std::map<engine::DefinitionKey, DeliveryOutcome> refusing();
  using LastPosts = std::map<std::string, LastPost>;
  /// Returns the latest POST to each path that has had one. It does not read the store.
  [[nodiscard]] LastPosts last_posts() const;

 private:
  using ByPath = std::map<std::string, std::shared_ptr<LoadedWebhook>, std::less<>>;

  [[nodiscard]] std::shared_ptr<LoadedWebhook> load(engine::StoredDefinition row);
  [[nodiscard]] DeliveryCounts& counts_of(const std::string& name);
  [[nodiscard]] std::string secret(const std::string& name);

  runtime::Host& host_;
  std::atomic<std::uint64_t> changes_ = 1;
  std::atomic<std::uint64_t> loaded_ = 0;  // This was `changes_` when the last reload began.
  DeliveryCounts unknown_{};
  std::mutex reloading_;  // It guards the next.
  bool has_new_places_ = false;

  mutable std::mutex mutex_;  // It guards what follows.
  plugin::SecretPlaces places_;
  ByPath by_path_;
  std::map<std::string, DeliveryCounts> counts_;
  std::string base_url_;
};

}  // namespace stepd::http
