#include <algorithm>
#include <chrono>
#include <memory>

#include "base/http/problem.hpp"
#include "base/json/json_children.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_writer.hpp"
#include "host/core/definition/validate.hpp"
#include "host/core/rules/why.hpp"
#include "host/features/job_refused.hpp"
#include "host/features/job_wait.hpp"
#include "host/features/posting.hpp"
#include "host/features/routes.hpp"
#include "model/codec.hpp"

/// The databases of applications and the brokers that the configuration names.
namespace stepd::http {
namespace {

const engine::Database& database_in(const Request& request, const engine::Catalogue& catalogue) {
  const auto* found = engine::find_database(catalogue.databases, request.subject, request.tenant);
  if (found) return *found;
  refuse(404, "not_found",
         "the tenant " + text::in_quotes(request.tenant) + " has no database " +
             text::in_quotes(request.subject) +
             "; if it belongs to another tenant, send the request as that tenant (see: GET "
             "/v1/databases)");
}

/// What the plugin of a database is to do there, in a job of its own.
struct Errand {
  std::string_view name;
  std::string_view step;    // behind the driver's name
  std::string more_args{};  // ",\"name\":value"
};

/// Its only step is tried once.
engine::JobDefinition job_of(const Errand& errand, const engine::Database& database,
                             const Request& request) {
  engine::JobDefinition job{
      .name = std::string(errand.name), .tenant = request.tenant, .is_own = true};
  job.args = text::JsonText("{}");
  engine::StepDefinition step{.id = std::string(errand.step),
                              .type = database.driver + "." + std::string(errand.step)};
  step.args =
      text::JsonText("{\"database\":" + text::in_quotes(request.subject) + errand.more_args + "}");
  step.retry.attempts_max = 1;
  job.steps.push_back(std::move(step));
  return job;
}

/// The reply for a database, made of the step that has run there.
using ErrandReply = Reply (*)(const std::string& name, const engine::StepState& step);

Answer run(const Errand& errand, const Scope& scope, const Request& request, ErrandReply reply) {
  constexpr std::chrono::seconds longest{30};
  const auto catalogue = scope.host.catalogue();
  const engine::Database& database = database_in(request, *catalogue);
  if (catalogue->find(database.driver + ".committed") == nullptr) {
    refuse(409, "no_driver",
           "no loaded plugin " + text::in_quotes(database.driver) + " speaks to the database " +
               text::in_quotes(request.subject) +
               ": put it into the plugins folder, or start its worker");
  }
  const std::string type = database.driver + "." + std::string(errand.step);
  if (catalogue->find(type) == nullptr) {
    refuse(409, "no_driver",
           "no plugin or worker offers the step " + type + ", so stepd cannot reach the database " +
               text::in_quotes(request.subject) + ": create and tidy its table yourself");
  }
  engine::Validated judged = engine::validate(job_of(errand, database, request), *catalogue,
                                              scope.settings.defaults, scope.settings.limits);
  if (!judged.problems.empty()) throw Refusal(job_refused(std::move(judged.problems)));
  runtime::JobOffer offer{.encoded = engine::encode(judged.definition)};
  offer.definition = std::make_shared<const engine::JobDefinition>(std::move(judged.definition));
  std::vector<runtime::JobOffer> offers;
  offers.push_back(std::move(offer));
  const auto answers = scope.host.submit(std::move(offers));
  const auto* accepted = std::get_if<runtime::JobAccepted>(&answers.at(0));
  if (!accepted) refuse_for_now(scope.host, "the job for the database could not be recorded");
  const auto then = [reply, id = accepted->id, name = request.subject](
                        const Scope&, const std::optional<engine::JobState>& job) {
    if (job && job->settled) return reply(name, job->steps.front());
    refuse(504, "no_answer",
           "the database " + text::in_quotes(name) + " has not answered yet; job " +
               engine::to_text(id) + " tells when it does");
  };
  return after_job(scope, {.job = accepted->id, .longest = longest}, then);
}

Reply test_reply(const std::string& database, const engine::StepState& look) {
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.member("name", database);
  text::JsonChildren members;
  const auto member = [&](std::string_view name) {
    const std::string_view value =
        look.output.empty() ? "" : members.child(look.output.view(), name);
    json.member(name, text::JsonText(std::string(value.empty() ? "null" : value)));
  };
  member("server");
  // The plugin leaves the table's state empty if the database has not answered.
  const bool is_unknown =
      !look.output.empty() && members.child(look.output.view(), "table") == R"("")";
  is_unknown ? json.member("table", text::JsonText("null")) : member("table");
  member("sql");
  if (look.output.empty()) {
    json.member("problem", engine::in_words(look.last_error));
  } else {
    member("problem");
  }
  json.end_object();
  return reply;
}

Reply tidy_reply(const std::string& database, const engine::StepState& tidied) {
  if (tidied.output.empty()) refuse(409, "not_tidied", engine::in_words(tidied.last_error));
  text::JsonChildren members;
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.member("name", database);
  json.member("removed",
              text::JsonText(std::string(members.child(tidied.output.view(), "removed"))));
  json.end_object();
  return reply;
}

}  // namespace

Answer list_databases(const Scope& scope, Request&) {
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key("databases");
  json.begin_array();
  const auto catalogue = scope.host.catalogue();
  for (const engine::Database& database : catalogue->databases) {
    std::vector<std::string> tenants = database.tenants;
    std::erase_if(tenants, [&](const std::string& each) { return !scope.caller.has_tenant(each); });
    if (tenants.empty() && !database.tenants.empty()) continue;
    json.begin_object();
    json.member("name", database.name);
    json.member("driver", database.driver);
    json.member("loaded", catalogue->find(database.driver + ".committed") != nullptr);
    json.key("tenants");
    json.begin_array();
    for (const std::string& tenant : tenants) json.text(tenant);
    json.end_array();
    json.end_object();
  }
  json.end_array();
  json.end_object();
  return reply;
}

Answer list_brokers(const Scope& scope, Request&) {
  const auto is_visible = [&](const std::string& tenant) {
    return scope.caller.has_tenant(tenant);
  };
  const auto catalogue = scope.host.catalogue();
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key("brokers");
  json.begin_array();
  for (const BrokerLine& broker : scope.settings.brokers) {
    if (std::ranges::none_of(broker.tenants, is_visible)) continue;
    json.begin_object();
    json.member("name", broker.name);
    json.member("driver", broker.driver);
    const auto type = catalogue->types.lower_bound(broker.driver + ".");
    json.member("loaded",
                type != catalogue->types.end() && type->first.starts_with(broker.driver + "."));
    json.key("tenants");
    json.begin_array();
    for (const std::string& tenant : broker.tenants) {
      if (is_visible(tenant)) json.text(tenant);
    }
    json.end_array();
    json.key("sources");
    json.begin_array();
    for (const std::string& source : broker.sources) {
      const bool is_of_each = source.find(engine::tenant_mark) != std::string::npos;
      if (is_of_each || is_visible(broker.tenants.front())) json.text(source);
    }
    json.end_array();
    json.end_object();
  }
  json.end_array();
  json.end_object();
  return reply;
}

/// As the plugin that speaks to it finds it: a problem is part of the answer.
Answer test_database(const Scope& scope, Request& request) {
  return run({"database test", "inspect"}, scope, request, test_reply);
}

/// A row is needed for as long as a transaction may still insert one of its key, or a job that has
/// not settled may ask for it (P12).
Answer tidy_database(const Scope& scope, Request& request) {
  constexpr std::chrono::days kept{90};
  const engine::TimePoint now = scope.host.now().wall;
  const auto oldest = scope.host.reader().oldest_unsettled();
  const engine::TimePoint before =
      std::min(now - kept, oldest ? engine::created_at(*oldest) : engine::TimePoint::max());
  const auto since_1970 =
      std::chrono::floor<std::chrono::milliseconds>(before.time_since_epoch()).count();
  return run({"database tidy", "tidy", ",\"before_unix_ms\":" + std::to_string(since_1970)}, scope,
             request, tidy_reply);
}

}  // namespace stepd::http
