#include "host/features/webhooks/webhooks.hpp"

#include "host/features/definitions/admission_figures.hpp"
#include "model/damage.hpp"

namespace stepd::http {

std::string webhook_path(const engine::DefinitionKey& webhook) {
  return std::string(webhook_path_prefix) + webhook.tenant + "/" + webhook.name;
}

std::shared_ptr<LoadedWebhook> Webhooks::find(std::string_view path) {
  if (!is_current()) reload();
  return cached(path);
}

std::shared_ptr<LoadedWebhook> Webhooks::cached(std::string_view path) const {
  const std::scoped_lock lock(mutex_);
  const auto found = by_path_.find(path);
  return found == by_path_.end() ? nullptr : found->second;
}

void Webhooks::replace_secrets(plugin::SecretPlaces places) {
  const std::scoped_lock both(reloading_, mutex_);
  places_ = std::move(places);
  has_new_places_ = true;
  invalidate();
}

void Webhooks::reload() {
  const std::scoped_lock one_at_a_time(reloading_);
  const std::uint64_t changes = changes_.load();
  if (loaded_.load() == changes) return;
  ByPath all;
  for (auto& row : host_.reader().definitions_of_kind(engine::DefinitionKind::webhook)) {
    std::string path = webhook_path(row.key);
    all.emplace(std::move(path), load(std::move(row)));
  }
  const std::scoped_lock lock(mutex_);
  by_path_.swap(all);
  has_new_places_ = false;
  loaded_.store(changes);
}

std::shared_ptr<LoadedWebhook> Webhooks::load(engine::StoredDefinition row) {
  auto old = cached(webhook_path(row.key));
  const bool is_unedited = old && old->row == row;
  if (is_unedited && !has_new_places_) return old;
  ParsedWebhook parsed = row.damaged ? ParsedWebhook{} : parse(row);
  std::string fault = row.damaged ? engine::damage_of(row.key).what() : "";
  if (!parsed.problems.empty()) {
    fault = parsed.problems.front().pointer + " " + parsed.problems.front().message;
    parsed.definition = {};
  }
  if (is_unedited && old->fault == fault) return old;
  DeliveryCounts& counts = counts_of(row.key.name);
  auto webhook =
      std::make_shared<LoadedWebhook>(std::move(row), std::move(parsed.definition), counts);
  webhook->fault = std::move(fault);
  webhook->history = old ? old->history : std::make_shared<DeliveryHistory>();
  return webhook;
}

ParsedWebhook Webhooks::parse(const engine::StoredDefinition& row) const {
  return parse_webhook(row.content.view(), [&](const std::string& name) {
    const std::scoped_lock lock(mutex_);
    const auto place = places_.find(name);
    return place != places_.end() && place->second.is_for_webhooks &&
           place->second.grant.is_for_tenant(row.key.tenant);
  });
}

/// The first names keep their labels, so that no counter ever falls.
DeliveryCounts& Webhooks::counts_of(const std::string& name) {
  const std::scoped_lock lock(mutex_);
  const bool is_listed = counts_.size() < figure_names_max || counts_.contains(name);
  return counts_[is_listed ? name : other_names];
}

std::vector<Webhooks::Count> Webhooks::counts() const {
  std::vector<Count> all;
  const auto add = [&all](const std::string& name, const DeliveryCounts& counts) {
    for (std::size_t outcome = 0; outcome < counts.size(); ++outcome) {
      const std::uint64_t requests = counts.at(outcome).load();
      if (requests != 0) all.push_back({name, static_cast<DeliveryOutcome>(outcome), requests});
    }
  };
  add("(unknown)", unknown_);
  const std::scoped_lock lock(mutex_);
  for (const auto& [name, counts] : counts_) add(name, counts);
  return all;
}

std::map<engine::DefinitionKey, DeliveryOutcome> Webhooks::refusing() {
  if (!is_current()) reload();
  const engine::TimePoint now = host_.now().wall;
  std::map<engine::DefinitionKey, DeliveryOutcome> found;
  const std::scoped_lock lock(mutex_);
  for (const auto& [path, webhook] : by_path_) {
    if (const auto why = webhook->history->refusing(now)) found.emplace(webhook->row.key, *why);
  }
  return found;
}

Webhooks::LastPosts Webhooks::last_posts() const {
  LastPosts posts;
  const std::scoped_lock lock(mutex_);
  for (const auto& [path, webhook] : by_path_) {
    if (const LastPost post = webhook->history->last_post(); post != LastPost{}) posts[path] = post;
  }
  return posts;
}

Webhooks::Secrets Webhooks::secrets_of(const WebhookDefinition& definition) {
  Secrets secrets;
  for (const std::string& name : definition.secrets) {
    std::string value = secret(name);
    if (value.empty()) {
      secrets.fault = "the secret " + name + " cannot be read (see: stepctl doctor)";
    } else {
      secrets.values.push_back(std::move(value));
    }
  }
  return secrets;
}

std::string Webhooks::secret(const std::string& name) {
  plugin::SecretPlace place;
  {
    const std::scoped_lock lock(mutex_);
    if (!places_.contains(name)) return {};  // A reload has removed it since the request began.
    place = places_.at(name);
  }
  const auto read = plugin::read_secret(name, place);
  const auto* value = std::get_if<std::string>(&read);
  return value != nullptr ? *value : std::string();
}

std::string Webhooks::base_url() const {
  const std::scoped_lock lock(mutex_);
  return base_url_;
}

void Webhooks::set_base_url(std::string url) {
  const std::scoped_lock lock(mutex_);
  base_url_ = std::move(url);
}

}  // namespace stepd::http
