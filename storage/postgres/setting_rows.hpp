#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <tuple>

#include "storage/postgres/row_cache.hpp"

namespace stepd::storage::postgres {

/// Subscriptions and definitions, within one transaction. `LetterRows` describes the operations.
/// Every edit but that of a schedule's progress raises `Totals::settings_revision` (N14).
class SettingRows {
 public:
  explicit SettingRows(RowBuffer& buffer);

  void want(const engine::Subscription& subscription) { exists_.want(name_of(subscription)); }
  void want(const engine::DefinitionKey& key) { definitions_.want(name_of(key)); }

  void write(const engine::Subscription& subscription);
  bool remove(const engine::Subscription& subscription);

  [[nodiscard]] std::optional<engine::StoredDefinition> definition(
      const engine::DefinitionKey& key);
  void write(const engine::StoredDefinition& definition, std::uint64_t revision);
  void write(const engine::DefinitionKey& schedule, const engine::ScheduleProgress& progress);

 private:
  using SubscriptionName = std::tuple<std::string, std::string, std::string>;
  using DefinitionName =
      std::tuple<std::string, engine::DefinitionKind, std::string, std::uint32_t>;
  struct Numbered {
    std::int64_t number = 0;
    engine::Subscription subscription{};
  };

  [[nodiscard]] static SubscriptionName name_of(const engine::Subscription& subscription) {
    return {subscription.tenant, subscription.subscriber, subscription.hears.type};
  }
  [[nodiscard]] static DefinitionName name_of(const engine::DefinitionKey& key) {
    return {key.tenant, key.kind, key.name, key.version};
  }
  void write_subscription(const SubscriptionName& name, const std::optional<Numbered>& made);
  void write_definition(const DefinitionName& name, const engine::StoredDefinition& definition);

  RowBuffer& buffer_;
  BulkStatement delete_subscription_;
  BulkStatement insert_subscription_;
  BulkStatement write_definition_;
  Cache<SubscriptionName, bool> exists_;
  Cache<SubscriptionName, std::optional<Numbered>> written_;
  Cache<DefinitionName, std::optional<engine::StoredDefinition>> definitions_;
  std::optional<std::int64_t> last_number_;  // of subscriptions
};

}  // namespace stepd::storage::postgres
