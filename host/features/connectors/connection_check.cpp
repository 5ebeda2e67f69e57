#include "host/features/connectors/connection_check.hpp"

#include <algorithm>
#include <boost/json/parse.hpp>
#include <memory>
#include <string>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "base/system/alternate_stack.hpp"
#include "host/core/rules/why.hpp"
#include "host/features/connectors/database_config.hpp"
#include "host/features/connectors/jobless_ports.hpp"
#include "host/features/doctor/finding_texts.hpp"
#include "model/database.hpp"

namespace stepd::daemon {
namespace {

constexpr std::chrono::seconds connections_checked_within{10};
constexpr std::size_t checks_at_a_time = 16;

/// A database or a broker, as one tenant uses it.
struct Endpoint {
  std::string kind;  // "database" or "broker"; also the name of the step's argument
  std::string name;
  std::string table;  // its name in the configuration
  std::string tenant;
  std::string driver;
  std::string step_type;
  bool has_only_outbox = false;
  std::string client{};  // A broker knows stepd by this name.

  [[nodiscard]] http::Finding finding(const FindingText& text, FindingValues values = {}) const {
    values.insert({{"name", name},
                   {"tenant", tenant},
                   {"driver", driver},
                   {"section", "[" + kind + "." + text::in_quotes(table) + "]"}});
    return finding_of(kind + "s", text, std::move(values));
  }
};

std::vector<Endpoint> endpoints_of(const Config& config, const std::string& client) {
  std::vector<Endpoint> endpoints;
  for (const DatabaseConfig& database : config.databases) {
    if (is_left_to_workers(database)) continue;
    for (const std::string& tenant : database.tenants) {
      endpoints.push_back({.kind = "database",
                           .name = engine::for_tenant(database.name, tenant),
                           .table = database.name,
                           .tenant = tenant,
                           .driver = database.driver,
                           .step_type = database.driver + ".inspect",
                           // MongoDB's outbox needs stepd_once too.
                           .has_only_outbox = database.outbox == true && !database.sql_steps &&
                                              database.driver != "mongodb"});
      const bool is_shared = endpoints.back().name == database.name &&
                             database.url.find(engine::tenant_mark) == std::string::npos &&
                             database.file.find(engine::tenant_mark) == std::string::npos;
      if (is_shared) break;
    }
  }
  for (const BrokerConfig& broker : config.brokers) {
    endpoints.push_back({.kind = "broker",
                         .name = broker.name,
                         .table = broker.name,
                         .tenant = broker.tenants.front(),
                         .driver = broker.driver,
                         .step_type = broker.driver + ".check",
                         .client = broker.client.empty() ? client : broker.client});
  }
  return endpoints;
}

/// It names no build, so that a failure does not count against a build that is on trial.
engine::CallRequest request_for(const Endpoint& endpoint, const engine::StepType& type) {
  engine::CallRequest request{
      .tenant = endpoint.tenant, .job_name = "doctor", .step = "check", .type = type.name};
  request.version = type.version;
  request.args =
      text::JsonText("{\"" + endpoint.kind + "\":" + text::in_quotes(endpoint.name) + "}");
  return request;
}

bool has_plugin(const engine::Catalogue& catalogue, const std::string& driver) {
  const auto first = catalogue.types.lower_bound(driver + ".");
  return first != catalogue.types.end() && first->first.starts_with(driver + ".");
}

http::Finding without_step_type(const Endpoint& endpoint, const engine::Catalogue& catalogue) {
  if (!has_plugin(catalogue, endpoint.driver)) return endpoint.finding(found::driver_missing);
  return endpoint.finding(found::driver_outdated, {{"type", endpoint.step_type}});
}

std::string text_in_output(const engine::Outcome& outcome, std::string_view name) {
  boost::system::error_code ignored;
  const boost::json::value output = boost::json::parse(outcome.output.view(), ignored);
  const auto* found = output.is_object() ? output.get_object().if_contains(name) : nullptr;
  return found != nullptr && found->is_string() ? std::string(found->get_string()) : "";
}

http::Finding finding_from(const Endpoint& endpoint,
                           const std::optional<engine::Outcome>& outcome) {
  if (!outcome) {
    return endpoint.finding(found::connection_silent,
                            {{"seconds", std::to_string(connections_checked_within.count())}});
  }
  if (outcome->retry_after || outcome->kind != engine::OutcomeKind::succeeded) {
    return endpoint.finding(
        outcome->retry_after ? found::connection_busy : found::connection_failed,
        {{"error", engine::in_words(outcome->error)}});
  }
  const std::string problem = text_in_output(*outcome, "problem");
  if (problem.empty()) {
    const std::string server = text_in_output(*outcome, "server");
    if (server.empty()) return endpoint.finding(found::broker_ready, {{"client", endpoint.client}});
    const bool has_tables = text_in_output(*outcome, "table") != "not_needed";
    return endpoint.finding(has_tables ? found::database_ready : found::database_read_only,
                            {{"server", server}});
  }
  const bool is_harmless =
      endpoint.has_only_outbox && text_in_output(*outcome, "table") == "missing";
  return endpoint.finding(is_harmless ? found::barrier_table_missing : found::connection_failed,
                          {{"error", problem}});
}

}  // namespace

std::vector<http::Finding> ConnectionCheck::findings(const Config& config) {
  const auto catalogue = host_.catalogue();
  std::vector<http::Finding> findings;
  for (const DatabaseConfig& database : config.databases) {
    const Endpoint any{"database", database.name, database.name, "any", database.driver, {}};
    if (is_left_to_workers(database)) {
      findings.push_back(any.finding(found::database_of_workers));
    } else if (database.tenants.empty()) {
      findings.push_back(has_plugin(*catalogue, database.driver)
                             ? any.finding(found::database_without_tenants)
                             : without_step_type(any, *catalogue));
    }
  }
  std::vector<Endpoint> called;
  std::vector<engine::CallRequest> requests;
  for (Endpoint& endpoint : endpoints_of(config, client_)) {
    const engine::StepType* type = catalogue->find(endpoint.step_type);
    if (type != nullptr && type->elsewhere) {
      findings.push_back(endpoint.finding(found::driver_elsewhere));
    } else if (type != nullptr) {
      requests.push_back(request_for(endpoint, *type));
      called.push_back(std::move(endpoint));
    } else {
      findings.push_back(without_step_type(endpoint, *catalogue));
    }
  }
  const auto outcomes = call_all(std::move(requests));
  for (std::size_t at = 0; at < called.size(); ++at) {
    findings.push_back(at < outcomes.size() ? finding_from(called[at], outcomes[at])
                                            : called[at].finding(found::connection_not_reached));
  }
  return findings;
}

std::vector<std::optional<engine::Outcome>> ConnectionCheck::call_all(
    std::vector<engine::CallRequest> requests) {
  const Deadline deadline = std::chrono::steady_clock::now() + connections_checked_within;
  const std::stop_token stop = stop_.get_token();
  // Shared with the calls, which may outlast this function.
  const auto outcomes = std::make_shared<std::vector<std::optional<engine::Outcome>>>();
  std::unique_lock lock(mutex_);
  calls_.remove_if([](const std::future<void>& each) {
    return each.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
  });
  for (engine::CallRequest& request : requests) {
    const auto has_room = [this] { return running_ < checks_at_a_time; };
    if (!call_ended_.wait_until(lock, stop, deadline, has_room) || stop.stop_requested()) break;
    // No job has such an id, and each call gets an idempotency key of its own.
    request.id = {.job = {static_cast<std::int64_t>(++started_)}, .number = 1};
    calls_.push_back(
        std::async(std::launch::async,
                   [this, outcomes, deadline, at = outcomes->size(), own = std::move(request)] {
                     engine::Outcome outcome = call(own, deadline);
                     const std::scoped_lock done(mutex_);
                     outcomes->at(at) = std::move(outcome);
                     --running_;
                     call_ended_.notify_all();
                   }));
    outcomes->emplace_back();
    ++running_;
  }
  call_ended_.wait_until(lock, stop, deadline, [&outcomes] {
    return std::ranges::all_of(*outcomes, [](const auto& each) { return each.has_value(); });
  });
  return *outcomes;
}

/// Repeats a call that is put off, as it is while other calls have all the connections.
engine::Outcome ConnectionCheck::call(const engine::CallRequest& request, Deadline deadline) {
  const plugin::AlternateStack stack;
  JoblessPorts ports(host_);
  const std::stop_token stop = stop_.get_token();
  while (true) {
    engine::Outcome outcome = caller_.run(request, ports, stop);
    if (!outcome.retry_after || stop.stop_requested()) return outcome;
    const Deadline again = std::chrono::steady_clock::now() + *outcome.retry_after;
    if (again + std::chrono::seconds(1) > deadline) return outcome;
    std::unique_lock lock(mutex_);
    call_ended_.wait_until(lock, stop, again, [] { return false; });
  }
}

void ConnectionCheck::stop() { stop_.request_stop(); }

bool ConnectionCheck::wait_until_idle(engine::Duration longest) {
  std::unique_lock lock(mutex_);
  return call_ended_.wait_for(lock, longest, [this] { return running_ == 0; });
}

}  // namespace stepd::daemon
