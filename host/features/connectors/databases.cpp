#include <algorithm>
#include <chrono>
#include <iterator>
#include <memory>

#include "base/http/problem.hpp"
#include "base/json/json_cursor.hpp"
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

const engine::Database& database_in(const api::Target& request,
                                    const engine::Catalogue& catalogue) {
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
                             const api::Target& request) {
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

/// `reply` makes the response from the database's name and the step that has run there.
template <class Response>
Eventual<Response> run(const Errand& errand, const Scope& scope, const api::Target& request,
                       Response (*reply)(const std::string&, const engine::StepState&)) {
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
  return respond_after_job<Response>(scope, {.job = accepted->id, .longest = longest}, then);
}

api::DatabaseTest test_reply(const std::string& database, const engine::StepState& look) {
  auto test = look.output.empty() ? api::DatabaseTest{.problem = engine::in_words(look.last_error)}
                                  : api::from_json<api::DatabaseTest>(look.output.view());
  test.name = database;
  // The plugin leaves the table's state empty if the database has not answered.
  if (test.table == "") test.table.reset();
  return test;
}

api::DatabaseTidied tidy_reply(const std::string& database, const engine::StepState& tidied) {
  if (tidied.output.empty()) refuse(409, "not_tidied", engine::in_words(tidied.last_error));
  auto response = api::from_json<api::DatabaseTidied>(tidied.output.view());
  response.name = database;
  return response;
}

}  // namespace

api::Databases list_databases(const Scope& scope, const api::ListDatabasesRequest& /*request*/) {
  api::Databases list;
  const auto catalogue = scope.host.catalogue();
  for (const engine::Database& database : catalogue->databases) {
    std::vector<std::string> tenants = database.tenants;
    std::erase_if(tenants, [&](const std::string& each) { return !scope.caller.has_tenant(each); });
    if (tenants.empty() && !database.tenants.empty()) continue;
    list.databases.push_back({.name = database.name,
                              .driver = database.driver,
                              .loaded = catalogue->find(database.driver + ".committed") != nullptr,
                              .tenants = std::move(tenants)});
  }
  return list;
}

api::Brokers list_brokers(const Scope& scope, const api::ListBrokersRequest& /*request*/) {
  const auto is_visible = [&](const std::string& tenant) {
    return scope.caller.has_tenant(tenant);
  };
  const auto catalogue = scope.host.catalogue();
  api::Brokers list;
  for (const BrokerLine& broker : scope.settings.brokers) {
    if (std::ranges::none_of(broker.tenants, is_visible)) continue;
    const auto type = catalogue->types.lower_bound(broker.driver + ".");
    api::BrokersBroker line{
        .name = broker.name,
        .driver = broker.driver,
        .loaded = type != catalogue->types.end() && type->first.starts_with(broker.driver + ".")};
    std::ranges::copy_if(broker.tenants, std::back_inserter(line.tenants), is_visible);
    for (const std::string& source : broker.sources) {
      const bool is_of_each = source.contains(engine::tenant_mark);
      if (is_of_each || is_visible(broker.tenants.front())) line.sources.push_back(source);
    }
    list.brokers.push_back(std::move(line));
  }
  return list;
}

/// As the plugin that speaks to it finds it: a problem is part of the answer.
Eventual<api::DatabaseTest> test_database(const Scope& scope,
                                          const api::TestDatabaseRequest& request) {
  return run({"database test", "inspect"}, scope, request, test_reply);
}

/// A row is needed for as long as a transaction may still insert one of its key, or a job that has
/// not settled may ask for it (P12).
Eventual<api::DatabaseTidied> tidy_database(const Scope& scope,
                                            const api::TidyDatabaseRequest& request) {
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
