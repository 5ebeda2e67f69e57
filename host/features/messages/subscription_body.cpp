#include "host/features/messages/subscription_body.hpp"

#include <Poco/Exception.h>
#include <Poco/URI.h>

#include <algorithm>
#include <array>
#include <utility>

#include "base/http/text.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "base/json/json_writer.hpp"
#include "host/core/definition/arguments.hpp"
#include "host/core/definition/job_parser.hpp"
#include "host/core/definition/message_check.hpp"
#include "host/core/flow/functions/instance_classes.hpp"
#include "host/core/runtime/stored_workflows.hpp"
#include "host/core/runtime/workflow_cache.hpp"
#include "host/features/definitions/workflow_calls.hpp"
#include "host/features/job_refused.hpp"
#include "model/codec.hpp"
#include "model/function_instance.hpp"

namespace stepd::http {
namespace {

using Problems = std::vector<text::Problem>;

Problems placed(Problems problems, const SubscribedJob& workflow) {
  for (text::Problem& problem : problems) {
    if (problem.pointer == "/name" && !workflow.name.empty()) continue;
    problem.pointer = workflow.pointer + (workflow.made_here ? "" : problem.pointer);
  }
  return problems;
}

/// The message is its args, and tells its jobs apart.
void refuse_own(const engine::JobDefinition& job, const std::string& pointer) {
  if (!job.args.empty()) {
    invalid("not_allowed", pointer + "/args",
            "must be left out: the message is the args of each job, for references to /args/id, "
            "/args/type, /args/correlation and /args/body/NAME");
  }
  if (job.transaction) {
    invalid("not_allowed", pointer + "/transaction",
            "must be left out: the job belongs to the message");
  }
  if (job.admission && (job.admission->run_at || job.admission->delay)) {
    invalid("not_allowed", pointer + (job.admission->run_at ? "/run_at" : "/delay"),
            "must be left out: a message's job starts when the message arrives; begin it with a "
            "step that waits");
  }
  if (!job.key.empty()) {
    invalid("not_allowed", pointer + "/key",
            "must be left out: it would name one job, and each message makes one; the message's id "
            "tells them apart");
  }
}

/// The host and port of a URL that http.request takes: what the subscriber is called by default.
std::optional<std::string> address_in(const std::string& url) {
  try {
    const Poco::URI parsed(url);
    const bool is_web = parsed.getScheme() == "http" || parsed.getScheme() == "https";
    const bool fits = is_web && !parsed.getHost().empty() && parsed.getUserInfo().empty();
    return fits ? std::optional(parsed.getAuthority()) : std::nullopt;
  } catch (const Poco::SyntaxException&) {
    return std::nullopt;
  }
}

/// Posts the whole message, for about three days: 12 waits up to an hour, then one an hour. The
/// message's id goes along as the idempotency key, so that a replay is the same request.
std::string job_that_posts(const std::string& url, const std::string& secret) {
  std::string job;
  JsonWriter json(job);
  json.begin_object();
  json.key("steps");
  json.begin_array();
  json.begin_object();
  json.member("id", "post");
  json.member("step", "http.request");
  json.member("retry", text::JsonText(R"({"attempts_max":84,"initial":"1s","max":"1h"})"));
  json.key("args");
  json.begin_object();
  json.member("method", "POST");
  json.member("url", url);
  json.member("headers", text::JsonText(R"({"Idempotency-Key":{"$ref":"/args/id"}})"));
  json.member("json", text::JsonText(R"({"$ref":"/args"})"));
  json.member("webhook", true);
  if (!secret.empty()) json.member("sign", secret);
  json.end_object();
  json.end_object();
  json.end_array();
  json.end_object();
  return job;
}

/// A saga hears what its plugin says, and can only be given back what a tenant has ended.
bool can_come_back(const Scope& scope, const engine::Subscription& wanted,
                   const std::string& saga) {
  return std::ranges::any_of(scope.host.reader().subscriptions(), [&](const auto& each) {
    return each.silenced && each.tenant == wanted.tenant && each.subscriber == saga &&
           each.hears.type == wanted.hears.type;
  });
}

/// The message's body is the step's args. One that is not loaded may come later (J8).
void take_step(SubscriptionWanted& wanted, const Scope& scope, const std::string& step) {
  const auto catalogue = scope.host.catalogue();
  const engine::StepType* type = catalogue->find(step);
  const bool is_saga = type != nullptr && type->message_saga;
  if (is_saga && !can_come_back(scope, wanted.subscription, step)) {
    invalid("not_allowed", "/step",
            "is a message saga, which declares its own subscriptions: the plugin subscribes it");
  }
  const bool may_come = engine::is_dotted_name(step);
  if (type == nullptr && !may_come) {
    invalid("bad_name", "/step",
            "is " + in_quotes(step) + ", not a step type (see: GET /v1/step-types)");
  }
  if (type == nullptr) {
    wanted.warnings.push_back(
        {std::string(engine::unknown_step_type_code), "/step",
         "no loaded plugin offers the step type " + in_quotes(step) +
             ": messages would wait until a worker, plugin or step server offers it"});
  }
  wanted.subscription.subscriber = step;
}

/// Returns the field that names the subscriber.
std::string_view kind_in(const api::SubscriptionToAdd& body) {
  const std::array<std::pair<std::string_view, bool>, 5> kinds{
      {{"workflow", !body.workflow.empty() && body.workflow.view() != "null"},
       {"step", body.step.has_value()},
       {"post", body.post.has_value()},
       {"start", body.start.has_value()},
       {"join", body.join.has_value()}}};
  std::string_view found;
  for (const auto& [kind, is_given] : kinds) {
    if (!is_given) continue;
    if (!found.empty()) {
      invalid("not_allowed", "/" + std::string(kind),
              "cannot be combined with " + std::string(found) +
                  ": a subscription has one subscriber; create two subscriptions");
    }
    found = kind;
  }
  if (found.empty()) {
    invalid("missing_member", "",
            "a subscription needs its subscriber: a workflow (a job), a step (a step type), post "
            "(a URL), or start or join (a workflow function)");
  }
  return found;
}

/// Returns false unless the route names a class or one of its methods.
bool take_method(engine::Subscription& subscription, storage::Reader& reader,
                 const InstanceRoute& route) {
  const std::string& name = route.function;
  if (flow::instance_class(reader, name)) {
    invalid("not_allowed", route.pointer,
            "names the class " + name + "; name one of its methods, as " + name + ".KEY");
  }
  const auto row = route.pointer.empty()
                       ? std::nullopt
                       : flow::instance_class(reader, engine::class_of_method(name));
  const std::string key = name.substr(name.rfind('.') + 1);
  if (!row || text::child(text::child(row->content.view(), "methods"), key).empty()) return false;
  if (!route.starts) {
    invalid("not_allowed", route.pointer,
            "names a method, whose instance needs no start; use start instead");
  }
  subscription.subscriber = name;
  subscription.hears.starts = true;
  subscription.hears.named_by = route.named_by;
  return true;
}

}  // namespace

void take_workflow(SubscriptionWanted& wanted, const Scope& scope, const SubscribedJob& workflow,
                   const engine::WorkflowLookup& lookup, engine::QueueLookup& queues) {
  const ApiSettings& settings = scope.settings;
  engine::ParsedJob parsed = engine::parse_job(workflow.job, settings.limits, lookup);
  if (!parsed.problems.empty()) {
    throw Refusal(job_refused(placed(std::move(parsed.problems), workflow)));
  }
  engine::JobDefinition& job = parsed.definition;
  wanted.uses_definitions =
      !parsed.workflows.empty() || (job.admission && !job.admission->queue.empty());
  if (job.workflow) {  // its arguments are a template over the message (V6)
    job.args_template = std::exchange(job.args, {});
    if (text::child(workflow.job, "args").empty()) {
      job.args_template = text::JsonText(R"({"$ref":"/args"})");
    }
  }
  refuse_own(job, workflow.pointer);
  if (!workflow.name.empty()) job.name = workflow.name;
  if (job.name.empty()) {
    invalid("missing_member", "/name",
            "is required because the job has no name: it names the subscriber");
  }
  job.tenant = wanted.subscription.tenant;
  if (!job.workflow) job.message = engine::MessageLink{};
  engine::Validated validated = engine::validate(std::move(job), *scope.host.catalogue(),
                                                 settings.defaults, inline_limits(settings));
  if (!validated.problems.empty()) {
    throw Refusal(job_refused(placed(std::move(validated.problems), workflow)));
  }
  Problems unfit = check_workflow_calls(validated.definition);
  if (unfit.empty()) unfit = engine::check_queues(validated.definition, queues);
  if (!unfit.empty()) throw Refusal(job_refused(placed(std::move(unfit), workflow)));
  wanted.subscription.subscriber = validated.definition.name;
  wanted.subscription.workflow = engine::encode(validated.definition);
  wanted.warnings = placed(std::move(validated.warnings), workflow);
}

std::optional<InstanceRoute> instance_route_in(std::string_view subscription) {
  const auto [start, join, named_by] =
      text::fields_named(subscription, "start", "join", "correlate_by");
  const bool starts = start.starts_with('"');
  if (!starts && !join.starts_with('"')) return std::nullopt;
  return InstanceRoute{.function = text::unquoted(starts ? start : join),
                       .starts = starts,
                       .named_by = named_by.starts_with('"') ? text::unquoted(named_by) : "",
                       .pointer = starts ? "/start" : "/join"};
}

void take_function(SubscriptionWanted& wanted, const Scope& scope, const InstanceRoute& route,
                   const engine::WorkflowLookup& lookup, engine::QueueLookup& queues) {
  const std::string name = text::in_quotes(route.function);
  const auto refuse_function = [&](const std::string& code, const std::string& fact) {
    invalid(code, route.pointer,
            (route.pointer.empty() ? "the send names " : "names ") + name + fact);
  };
  if (!wanted.subscription.ordered) {
    invalid("not_allowed", "/ordered",
            "must be left out: an instance always takes its messages in order");
  }
  if (!text::pointer_tokens(route.named_by)) {
    invalid("wrong_value", "/correlate_by",
            "must be a JSON pointer into the message's body, such as /order_id");
  }
  if (!lookup({.name = route.function})) {
    if (take_method(wanted.subscription, scope.host.reader(), route)) return;
    refuse_function(
        "unknown_workflow",
        ", which is no known class or workflow function; correct the name, or start the worker "
        "or plugin that has it (see: GET /v1/workflows)");
  }
  const std::string job = R"({"workflow":)" + name + '}';
  take_workflow(wanted, scope,
                {.job = job, .name = route.function, .pointer = route.pointer, .made_here = true},
                lookup, queues);
  engine::Subscription& subscription = wanted.subscription;
  engine::JobDefinition definition = engine::decode_definition(subscription.workflow);
  const engine::StepDefinition& step = definition.steps.front();
  if (definition.steps.size() != 1 || step.type != route.function ||
      (step.snapshot && !step.snapshot->is_function)) {
    refuse_function("not_allowed",
                    ", which is not a workflow function; only functions have instances");
  }
  definition.args_template = {};
  const Problems unbound = engine::bind_arguments(definition, text::JsonText("{}"));
  if (!unbound.empty()) {
    refuse_function("not_allowed", ", which needs the argument " + unbound.front().pointer +
                                       "; an instance gets none, so give it a default, or read "
                                       "flow.instance");
  }
  subscription.workflow = engine::encode(definition);
  subscription.saga = true;
  subscription.hears.starts = subscription.hears.restarts = route.starts;
  subscription.hears.joins = true;
  subscription.hears.only_there = !route.starts && engine::is_fault(subscription.hears.type);
  subscription.hears.named_by = route.named_by;
  wanted.uses_definitions = false;  // Each job takes the function as it is then.
}

engine::Subscription recipient_of_send(const Scope& scope, const std::string& tenant,
                                       const InstanceRoute& route) {
  SubscriptionWanted wanted{.subscription = {.tenant = tenant}};
  runtime::WorkflowCache of_request;
  runtime::WorkflowCache* kept = scope.settings.workflows;
  const auto lookup = (kept != nullptr ? *kept : of_request).of(scope.host.reader(), tenant);
  engine::QueueLookup queues = runtime::stored_queues(scope.host.reader(), tenant);
  take_function(wanted, scope, route, lookup, queues);
  return std::move(wanted.subscription);
}

void require_message_type(const std::string& type) {
  if (!engine::is_message_type(type)) {
    invalid("bad_name", "/type",
            "is " + in_quotes(type) +
                ", not a message type: use lowercase words separated by dots, such as "
                "\"site.registered\"");
  }
}

SubscriptionWanted subscription_in(const Scope& scope, const api::SubscriptionToAdd& body,
                                   const std::string& tenant) {
  constexpr std::size_t url_bytes_max = 8192;
  SubscriptionWanted wanted;
  engine::Subscription& subscription = wanted.subscription;
  subscription.tenant = tenant;
  subscription.hears.type = required_name(scope, "type", body.type);
  subscription.once = body.once == true;
  subscription.ordered = body.ordered != false;
  require_message_type(subscription.hears.type);
  const auto lookup = [&](const engine::WorkflowName& name) {
    return runtime::find_workflow(scope.host.reader(), tenant, name);
  };
  engine::QueueLookup queues = runtime::stored_queues(scope.host.reader(), tenant);
  const std::string_view kind = kind_in(body);
  if (body.sign && !body.post) {
    invalid("not_allowed", "/sign", "requires post: only a POST can be signed");
  }
  if (body.start || body.join) {
    if (body.name) {
      invalid("not_allowed", "/name", "must be left out: a function is called by its own name");
    }
    const InstanceRoute route{.function = body.start.value_or(body.join.value_or("")),
                              .starts = body.start.has_value(),
                              .named_by = body.correlate_by.value_or(""),
                              .pointer = "/" + std::string(kind)};
    take_function(wanted, scope, route, lookup, queues);
  } else if (body.correlate_by) {
    invalid("not_allowed", "/correlate_by", "requires start or join: it names an instance");
  } else if (kind == "step") {
    if (body.name) {
      invalid("not_allowed", "/name", "must be left out: a step type is called by its own name");
    }
    take_step(wanted, scope, checked_name(scope, "step", body.step));
  } else if (kind == "workflow") {
    take_workflow(wanted, scope,
                  {.job = body.workflow.view(),
                   .name = checked_name(scope, "name", body.name),
                   .pointer = "/workflow"},
                  lookup, queues);
  } else {
    const std::string url = checked_text("post", body.post, url_bytes_max);
    const auto address = address_in(url);
    if (!address) {
      invalid("wrong_value", "/post",
              "must be a URL that begins with http:// or https://, without a password");
    }
    const std::string job = job_that_posts(url, checked_name(scope, "sign", body.sign));
    std::string name = checked_name(scope, "name", body.name);
    if (name.empty()) name = *address;
    take_workflow(wanted, scope,
                  {.job = job, .name = std::move(name), .pointer = "/post", .made_here = true},
                  lookup, queues);
  }
  return wanted;
}

}  // namespace stepd::http
