#include <algorithm>

#include "base/http/text.hpp"
#include "host/core/definition/ignored_settings.hpp"
#include "host/core/runtime/tenant_subscriptions.hpp"
#include "host/features/definitions/deployment.hpp"
#include "host/features/job_refused.hpp"
#include "host/features/messages/subscription_body.hpp"
#include "host/features/posting.hpp"
#include "host/features/routes.hpp"
#include "model/checksum.hpp"
#include "model/codec.hpp"

namespace stepd::http {
namespace {

using engine::Subscription;

struct Name {
  std::string_view type;
  std::string_view subscriber;
};

std::optional<Subscription> find_subscription(const Scope& scope, const std::string& tenant,
                                              const Name& name) {
  const auto all = runtime::subscriptions_of(scope.host.reader(), tenant);
  const auto found = std::ranges::find_if(all, [&](const Subscription& each) {
    return each.hears.type == name.type && each.subscriber == name.subscriber;
  });
  return found == all.end() ? std::nullopt : std::optional(*found);
}

api::SubscriptionsSubscription subscription_fields(const Subscription& subscription) {
  const bool has_job = !subscription.saga && !subscription.workflow.empty();
  const char* const plain = subscription.saga ? "saga" : "consumer";
  api::SubscriptionsSubscription fields{.type = subscription.hears.type,
                                        .subscriber = subscription.subscriber,
                                        .kind = has_job ? "workflow" : plain,
                                        .once = subscription.once,
                                        .ordered = subscription.ordered,
                                        .by_plugin = subscription.by_plugin};
  if (subscription.is_of_function() || subscription.is_of_method()) {
    fields.starts = subscription.hears.starts;
  }
  if (!has_job || engine::is_damaged(subscription.workflow)) return fields;
  auto& steps = fields.steps.emplace();
  for (const auto& step : engine::decode_definition(subscription.workflow).steps) {
    steps.push_back({.id = step.id, .step = step.type, .args = step.args});
  }
  return fields;
}

/// `job` is given for a subscription that depends on the workflows or the queue it names (V1, V6).
void edit(const Scope& scope, const engine::SubscriptionEdit& edit, const std::string& actor,
          std::string_view job = {}) {
  const Subscription& subscription = edit.subscription;
  bool is_definition = !job.empty();
  if (is_definition ||
      (edit.ends && (!subscription.workflow.empty() || subscription.is_of_method()))) {
    DeploymentPlan plan =
        deploy(scope, subscription.tenant, Storing::store, [&](Deployment& deployment) {
          deployment.force();  // These routes never replace a subscription.
          if (!edit.ends) return deployment.add_posted(subscription, job);
          is_definition = deployment.remove_subscription(subscription);
        });
    if (!plan.problems.empty()) throw Refusal(job_refused(std::move(plan.problems)));
  }
  if (!is_definition) refuse_unrecorded(scope.host, scope.host.edit(edit));
  scope.settings.note(std::string(edit.ends ? "subscription ended" : "subscription added") +
                      " type=" + subscription.hears.type +
                      " subscriber=" + in_quotes(subscription.subscriber) +
                      " tenant=" + in_quotes(subscription.tenant) + " actor=" + in_quotes(actor));
}

}  // namespace

api::Subscriptions list_subscriptions(const Scope& scope,
                                      const api::ListSubscriptionsRequest& request) {
  const auto all = runtime::subscriptions_of(scope.host.reader(), request.tenant);
  return {.subscriptions = list_of(all, subscription_fields)};
}

api::SubscriptionAdded add_subscription(const Scope& scope,
                                        const api::AddSubscriptionRequest& request) {
  const api::SubscriptionToAdd& body = request.body;
  SubscriptionWanted wanted = subscription_in(scope, body, request.tenant);
  auto unobeyed = engine::take_unobeyed(wanted.warnings, engine::stated_in(body.workflow.view()));
  if (!unobeyed.empty()) throw Refusal(job_refused(std::move(unobeyed)));
  const Subscription& subscription = wanted.subscription;
  const Name name{subscription.hears.type, subscription.subscriber};
  if (find_subscription(scope, request.tenant, name)) {
    refuse(409, "subscription_exists",
           in_quotes(name.subscriber) + " has subscribed to " + std::string(name.type) +
               " already; give the new one another name, or end that first (see: GET "
               "/v1/subscriptions)");
  }
  const bool follows = wanted.uses_definitions && !subscription.once;
  edit(scope, {.subscription = subscription}, checked_name(scope, "actor", body.actor),
       follows ? body.workflow.view() : "");
  return {.type = subscription.hears.type,
          .subscriber = subscription.subscriber,
          .once = subscription.once,
          .warnings = remarks_of(wanted.warnings)};
}

api::SubscriptionEnded end_subscription(const Scope& scope,
                                        const api::EndSubscriptionRequest& request) {
  const std::string actor = actor_of(scope, request.actor);
  auto found = find_subscription(scope, request.tenant, {request.subject, request.subscriber});
  if (!found) {
    refuse(404, "no_such_subscription",
           in_quotes(request.subscriber) + " has not subscribed to " + in_quotes(request.subject) +
               " (see: GET /v1/subscriptions)");
  }
  found->tenant = request.tenant;
  edit(scope, {.subscription = *std::move(found), .ends = true}, actor);
  return {.type = request.subject, .subscriber = request.subscriber};
}

}  // namespace stepd::http
