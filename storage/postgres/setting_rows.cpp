#include "storage/postgres/setting_rows.hpp"

#include "storage/postgres/columns.hpp"

namespace stepd::storage::postgres {
namespace {

constexpr std::string_view delete_subscription_sql = R"(
  DELETE FROM subscription WHERE ctid = ANY(ARRAY(
    SELECT (SELECT ctid FROM subscription WHERE tenant = gone.tenant
      AND short(subscriber) = short(gone.subscriber) AND short(type) = short(gone.type))
    FROM unnest($*) AS gone (tenant, subscriber, type))))";

constexpr std::string_view insert_subscription_sql = R"(
  INSERT INTO subscription (tenant, subscriber, type, number, starts, joins, restarts, only_there,
    named_by, observed_in, workflow, saga, once, by_plugin, silenced, ordered)
  SELECT * FROM unnest($*))";

constexpr std::string_view write_definition_sql = R"(
  INSERT INTO definition (tenant, kind, name, version, content, applied, at, deleted_at, paused,
    writes, due, last_at, last_job, unbroken_since, missed, error, skipped, retimed, checksum)
  SELECT * FROM unnest($*)
  ON CONFLICT (kind, tenant, short(name), version) DO UPDATE SET content = excluded.content,
    applied = excluded.applied, at = excluded.at, deleted_at = excluded.deleted_at,
    paused = excluded.paused, writes = excluded.writes, due = excluded.due,
    last_at = excluded.last_at, last_job = excluded.last_job,
    unbroken_since = excluded.unbroken_since, missed = excluded.missed, error = excluded.error,
    skipped = excluded.skipped, retimed = excluded.retimed, checksum = excluded.checksum)";

constexpr Lookup subscription_exists{"tenant, subscriber, type", "true", R"(
  FROM subscription WHERE tenant = wanted.tenant AND short(subscriber) = short(wanted.subscriber)
    AND short(type) = short(wanted.type))"};

constexpr Lookup definition_by_key{"tenant, kind, name, version", definition_columns, R"(
  FROM definition WHERE kind = wanted.kind AND tenant = wanted.tenant
    AND short(name) = short(wanted.name) AND version = wanted.version)"};

}  // namespace

SettingRows::SettingRows(RowBuffer& buffer)
    : buffer_(buffer),
      delete_subscription_(buffer, delete_subscription_sql),
      insert_subscription_(buffer, insert_subscription_sql),
      write_definition_(buffer, write_definition_sql),
      exists_(buffer, subscription_exists, read_column),
      written_(buffer, {}, {},
               [this](const auto& name, const auto& made) { write_subscription(name, made); }),
      definitions_(buffer, definition_by_key, read_by(read_definition),
                   [this](const DefinitionName& name, const auto& definition) {
                     if (definition) write_definition(name, *definition);
                   }) {}

void SettingRows::write(const engine::Subscription& subscription) {
  if (!last_number_) {
    const Rows highest = buffer_.query("SELECT max(number) FROM subscription");
    last_number_ = highest.front().get<std::int64_t>(0);
  }
  exists_.put(name_of(subscription), true);
  written_.put(name_of(subscription), Numbered{++*last_number_, subscription});
  ++buffer_.totals().settings_revision;
}

bool SettingRows::remove(const engine::Subscription& subscription) {
  if (!std::exchange(exists_.get(name_of(subscription)), false)) return false;
  written_.put(name_of(subscription), std::nullopt);
  ++buffer_.totals().settings_revision;
  return true;
}

std::optional<engine::StoredDefinition> SettingRows::definition(const engine::DefinitionKey& key) {
  return definitions_.get(name_of(key));
}

void SettingRows::write(const engine::StoredDefinition& definition, std::uint64_t revision) {
  definitions_.put(name_of(definition.key), definition);
  if (std::exchange(buffer_.totals().definitions_revision, revision) == revision) return;
  ++buffer_.totals().settings_revision;
}

void SettingRows::write(const engine::DefinitionKey& schedule,
                        const engine::ScheduleProgress& progress) {
  if (auto& definition = definitions_.edit(name_of(schedule))) definition->progress = progress;
}

void SettingRows::write_subscription(const SubscriptionName& name,
                                     const std::optional<Numbered>& made) {
  delete_subscription_.add(name);
  if (!made) return;
  const engine::Subscription& subscription = made->subscription;
  const engine::Hears& hears = subscription.hears;
  insert_subscription_.add(
      name, made->number, hears.starts, hears.joins, hears.restarts, hears.only_there,
      hears.named_by, hears.observed_in, engine::sealed(subscription.workflow), subscription.saga,
      subscription.once, subscription.by_plugin, subscription.silenced, subscription.ordered);
}

void SettingRows::write_definition(const DefinitionName& name,
                                   const engine::StoredDefinition& definition) {
  const engine::ScheduleProgress& progress = definition.progress;
  write_definition_.add(name, definition.content, definition.applied, definition.at,
                        definition.deleted_at, definition.paused, progress.writes, progress.due,
                        progress.last_at, progress.last_job, progress.unbroken_since,
                        progress.missed, progress.error, progress.skipped, progress.is_retimed,
                        checksum_of(definition));
}

}  // namespace stepd::storage::postgres
