#include "host/core/engine/subscribers.hpp"

#include <algorithm>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/definition/argument_syntax.hpp"
#include "model/checksum.hpp"
#include "model/codec.hpp"
#include "model/shared_catalogue.hpp"

namespace stepd::engine {
namespace {

bool is_of(const Subscription& subscription, std::string_view tenant) {
  return subscription.tenant.empty() || subscription.tenant == tenant;
}

bool is_same(const Subscription& one, const Subscription& other) {
  return one.tenant == other.tenant && one.subscriber == other.subscriber &&
         one.hears.type == other.hears.type;
}

bool has_type(const std::vector<Hears>& all, const std::string& type) {
  return std::ranges::find(all, type, &Hears::type) != all.end();
}

/// What the loaded build subscribes to, and what instances that stay on an earlier build may still
/// wait for. Those types start no instance (M17).
std::vector<Hears> heard_by(const StepType& loaded, const Catalogue& catalogue) {
  std::vector<Hears> all = loaded.hears;
  if (!loaded.message_saga) return all;
  for (const auto& [earlier, withdrawn, loaded_elsewhere] : catalogue.earlier_builds(loaded.name)) {
    const bool is_taken_over =
        loaded.accepts_from <= earlier.accepts_from && earlier.version <= loaded.version;
    if (withdrawn || is_taken_over) continue;
    for (Hears hears : earlier.hears) {
      if (!hears.joins || has_type(all, hears.type)) continue;
      hears.starts = false;
      hears.restarts = false;
      hears.only_there = true;
      all.push_back(std::move(hears));
    }
  }
  return all;
}

}  // namespace

Subscriber subscriber_of(const Subscription& subscription) {
  Subscriber subscriber{subscription, {}, is_damaged(subscription.workflow)};
  if (!subscription.workflow.empty() && !subscriber.is_damaged) {
    subscriber.workflow = decode_definition(subscription.workflow);
    // The subscription may have been stored by release 1.4.
    subscriber.workflow->escapes_insertions = needs_escaping(*subscriber.workflow);
  }
  return subscriber;
}

void Subscribers::put(const Subscription& subscription) {
  std::vector<Subscriber>& all = by_type_[subscription.hears.type];
  std::erase_if(all, [&](const Subscriber& one) { return is_same(one.as, subscription); });
  all.push_back(subscriber_of(subscription));
}

void Subscribers::end(const Subscription& subscription) {
  std::erase_if(by_type_[subscription.hears.type],
                [&](const Subscriber& one) { return is_same(one.as, subscription); });
}

std::vector<const Subscriber*> Subscribers::of(std::string_view type, std::string_view tenant,
                                               std::string_view only) const {
  std::vector<const Subscriber*> found;
  const auto all = by_type_.find(type);
  if (all == by_type_.end()) return found;
  // What a tenant says of a subscriber counts there, and not what its plugin says for every one.
  const auto is_overruled = [&](const Subscriber& one) {
    return one.as.tenant.empty() && std::ranges::any_of(all->second, [&](const Subscriber& other) {
             return other.as.tenant == tenant && other.as.subscriber == one.as.subscriber;
           });
  };
  for (const Subscriber& one : all->second) {
    const bool is_meant = only.empty() || one.as.subscriber == only;
    if (!is_meant || one.as.silenced || !is_of(one.as, tenant) || is_overruled(one)) continue;
    found.push_back(&one);
  }
  return found;
}

std::vector<SubscriptionEdit> Subscribers::edits_for(const Catalogue& catalogue) const {
  std::vector<SubscriptionEdit> edits;
  for (const auto& [name, type] : catalogue.types) {
    if (!is_leading(type, catalogue)) continue;
    for (const Hears& hears : heard_by(type, catalogue)) {
      Subscription wanted{
          .subscriber = name, .hears = hears, .saga = type.message_saga, .by_plugin = true};
      wanted.hears.body = {};
      wanted.ordered =
          !type.declared || text::child(type.declared->settings.view(), "ordered") != "false";
      const Subscriber* known = find(wanted);
      if (!known || known->as != wanted) edits.push_back({std::move(wanted)});
    }
  }
  for (const auto& [type, all] : by_type_) {
    for (const Subscriber& one : all) {
      const StepType* loaded = one.as.by_plugin ? catalogue.find(one.as.subscriber) : nullptr;
      if (!loaded || !is_leading(*loaded, catalogue)) continue;
      if (!has_type(heard_by(*loaded, catalogue), type)) edits.push_back({one.as, true});
    }
  }
  return edits;
}

const Subscriber* Subscribers::find(const Subscription& subscription) const {
  const auto all = by_type_.find(subscription.hears.type);
  if (all == by_type_.end()) return nullptr;
  const auto found = std::ranges::find_if(
      all->second, [&](const Subscriber& one) { return is_same(one.as, subscription); });
  return found == all->second.end() ? nullptr : &*found;
}

std::vector<const Hears*> Subscribers::observing(std::string_view saga) const {
  std::vector<const Hears*> found;
  for (const auto& [type, all] : by_type_) {
    for (const Subscriber& one : all) {
      const Hears& hears = one.as.hears;
      if (one.as.subscriber == saga && !hears.observed_in.empty()) found.push_back(&hears);
    }
  }
  return found;
}

bool Subscribers::restarts(std::string_view saga) const {
  return std::ranges::any_of(by_type_, [saga](const auto& type) {
    return std::ranges::any_of(type.second, [saga](const Subscriber& one) {
      return one.as.subscriber == saga && one.as.hears.restarts;
    });
  });
}

}  // namespace stepd::engine
