#include <algorithm>
#include <iterator>

#include "base/http/text.hpp"
#include "host/core/definition/ignored_settings.hpp"
#include "host/core/runtime/tenant_subscriptions.hpp"
#include "host/features/definitions/deployment.hpp"
#include "host/features/job_refused.hpp"
#include "host/features/jobs/render.hpp"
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

void write_steps(JsonWriter& json, const std::string& workflow) {
  json.key("steps");
  if (workflow.empty() || engine::is_damaged(workflow)) return json.null();
  json.begin_array();
  for (const engine::StepDefinition& step : engine::decode_definition(workflow).steps) {
    json.begin_object();
    json.member("id", step.id);
    json.member("step", step.type);
    json.member("args", step.args);
    json.end_object();
  }
  json.end_array();
}

void write_subscription(JsonWriter& json, const Subscription& subscription) {
  const std::string_view plain = subscription.saga ? "saga" : "consumer";
  json.begin_object();
  json.member("type", subscription.hears.type);
  json.member("subscriber", subscription.subscriber);
  json.member("kind", subscription.saga || subscription.workflow.empty() ? plain : "workflow");
  if (subscription.is_of_function()) json.member("starts", subscription.hears.starts);
  json.member("once", subscription.once);
  json.member("ordered", subscription.ordered);
  json.member("by_plugin", subscription.by_plugin);
  write_steps(json, subscription.saga ? "" : subscription.workflow);
  json.end_object();
}

/// `job` is given for a subscription that depends on the workflows or the queue it names (V1, V6).
void edit(const Scope& scope, const engine::SubscriptionEdit& edit, const std::string& actor,
          std::string_view job = {}) {
  const Subscription& subscription = edit.subscription;
  bool is_definition = !job.empty();
  if (is_definition || (edit.ends && !subscription.workflow.empty())) {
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

Answer list_subscriptions(const Scope& scope, Request& request) {
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key("subscriptions");
  json.begin_array();
  for (const Subscription& each : runtime::subscriptions_of(scope.host.reader(), request.tenant)) {
    write_subscription(json, each);
  }
  json.end_array();
  json.end_object();
  return reply;
}

Answer add_subscription(const Scope& scope, Request& request) {
  const JsonBody body(request.body.all(scope.settings.job_bytes_max), scope.settings.limits);
  body.check(request.operation.body, {"workflow"});
  SubscriptionWanted wanted = subscription_in(scope, body, request.tenant);
  auto unobeyed =
      engine::take_unobeyed(wanted.warnings, engine::stated_in(body.member("workflow")));
  if (!unobeyed.empty()) return reply_to(job_refused(std::move(unobeyed)));
  const Subscription& subscription = wanted.subscription;
  const Name name{subscription.hears.type, subscription.subscriber};
  if (find_subscription(scope, request.tenant, name)) {
    refuse(409, "subscription_exists",
           in_quotes(name.subscriber) + " has subscribed to " + std::string(name.type) +
               " already; give the new one another name, or end that first (see: GET "
               "/v1/subscriptions)");
  }
  const bool follows = wanted.uses_definitions && !subscription.once;
  edit(scope, {.subscription = subscription}, body.name("actor"),
       follows ? body.member("workflow") : "");
  Reply reply{.status = 201};
  JsonWriter json(reply.body);
  json.begin_object();
  json.member("type", name.type);
  json.member("subscriber", name.subscriber);
  json.member("once", subscription.once);
  json.key("warnings");
  write_problems(json, wanted.warnings);
  json.end_object();
  return reply;
}

Answer end_subscription(const Scope& scope, Request& request) {
  const std::string actor = actor_of(scope, request.query.one("actor"));
  const std::string subscriber = request.query.one("subscriber").value();
  auto found = find_subscription(scope, request.tenant, {request.subject, subscriber});
  if (!found) {
    refuse(404, "no_such_subscription",
           in_quotes(subscriber) + " has not subscribed to " + in_quotes(request.subject) +
               " (see: GET /v1/subscriptions)");
  }
  found->tenant = request.tenant;
  edit(scope, {.subscription = *std::move(found), .ends = true}, actor);
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.member("type", request.subject);
  json.member("subscriber", subscriber);
  json.member("verb", "delete");
  json.member("accepted", true);
  json.end_object();
  return reply;
}

}  // namespace stepd::http
