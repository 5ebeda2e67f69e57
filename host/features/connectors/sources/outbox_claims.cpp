#include "host/features/connectors/sources/outbox_claims.hpp"

#include <algorithm>

#include "base/json/json_cursor.hpp"
#include "host/config/log.hpp"
#include "host/core/rules/why.hpp"
#include "host/features/connectors/call_arguments.hpp"
#include "host/features/connectors/database_config.hpp"
#include "host/features/definitions/documents.hpp"
#include "host/features/doctor/finding_texts.hpp"

namespace stepd::daemon {
namespace {

using namespace std::chrono_literals;

/// A reader pauses for five seconds at most, so a row that lies longer than this has none.
constexpr auto unread_after = 8s;

bool is_fetch(const engine::CallRequest* call) {
  return call->job_name == "outbox" && call->type.ends_with(".fetch");
}

}  // namespace

std::vector<engine::CallRequest> OutboxClaims::due_calls() {
  const auto config = config_.snapshot();
  const auto catalogue = host_.catalogue();
  const std::scoped_lock lock(mutex_);
  if (std::exchange(looked_with_, config) != config) outboxes_.clear();
  std::vector<engine::CallRequest> calls;
  for (const DatabaseConfig& database : config->databases) {
    const engine::StepType* type = catalogue->find(database.driver + ".claim");
    if (type == nullptr || type->elsewhere || !may_have_outbox(database)) continue;
    for (const std::string& tenant : database.tenants) {
      const std::string name = engine::for_tenant(database.name, tenant);
      const Outbox& outbox = outboxes_[{tenant, name}];
      if (outbox.is_ours || Clock::now() < outbox.look_at) continue;
      engine::CallRequest call{
          .tenant = tenant,
          .job_name = "outbox",
          .step = "claim",
          .type = type->name,
          .version = type->version,
          .args = text::JsonText(R"({"database":)" + text::in_quotes(name) + "}")};
      add_argument(call, "installation", text::in_quotes(installation_));
      if (!outbox.first_row.empty() && Clock::now() - outbox.first_row_since >= unread_after) {
        add_argument(call, "unread_row", text::in_quotes(outbox.first_row));
      }
      calls.push_back(std::move(call));
    }
  }
  return calls;
}

bool OutboxClaims::look(ConnectionCheck& connections) {
  const std::vector<engine::CallRequest> calls = due_calls();
  const auto outcomes = connections.call_all(calls);
  bool has_gained = false;
  for (std::size_t at = 0; at < outcomes.size(); ++at) {
    has_gained = note(calls[at], outcomes[at]) || has_gained;
  }
  return has_gained;
}

bool OutboxClaims::note(const engine::CallRequest& call,
                        const std::optional<engine::Outcome>& outcome) {
  const std::scoped_lock lock(mutex_);
  const std::string database = http::string_member(call.args.view(), "database");
  Outbox& outbox = outboxes_[{call.tenant, database}];
  const bool was_unread = !text::child(call.args.view(), "unread_row").empty();
  if (!outcome || outcome->kind != engine::OutcomeKind::succeeded) {
    // The doctor reports a database that cannot be reached.
    if (outcome && was_unread) outbox.obstacle = engine::in_words(outcome->error);
    outbox.look_at = Clock::now() + 15s;
    return false;
  }
  const auto [is_ours, is_taken] =
      text::fields_named(outcome->output.view(), "is_ours", "is_taken");
  const std::string row = http::string_member(outcome->output.view(), "first_row");
  const bool is_same_row = std::exchange(outbox.first_row, row) == row;
  if (!is_same_row) outbox.first_row_since = Clock::now();
  if (was_unread && is_ours == "true") {
    log::info("outbox claimed" + log::field("database", database) +
              log::field("tenant", call.tenant));
  }
  outbox.is_ours = is_ours == "true";
  outbox.obstacle =
      was_unread && is_same_row && is_taken == "true" ? "another stepd has claimed it" : "";
  return outbox.is_ours;
}

bool OutboxClaims::is_ours(const std::string& tenant, const std::string& database) const {
  const std::scoped_lock lock(mutex_);
  const auto found = outboxes_.find({tenant, database});
  return found != outboxes_.end() && found->second.is_ours;
}

std::vector<http::Finding> OutboxClaims::findings() const {
  const std::scoped_lock lock(mutex_);
  std::vector<http::Finding> findings;
  for (const auto& [name, outbox] : outboxes_) {
    if (outbox.obstacle.empty()) continue;
    findings.push_back(
        finding_of("databases", found::outbox_unread,
                   {{"name", name.second}, {"tenant", name.first}, {"error", outbox.obstacle}}));
  }
  return findings;
}

engine::Outcome OutboxClaims::run(const engine::CallRequest& request, plugin::CallPorts& ports,
                                  std::stop_token stop) {
  if (!is_fetch(&request)) return caller_.run(request, ports, std::move(stop));
  engine::CallRequest call = request;
  const std::string name = http::string_member(call.args.view(), "database");
  const auto config = config_.snapshot();
  for (const DatabaseConfig& database : config->databases) {
    if (database.outbox.has_value() || !may_have_outbox(database)) continue;
    if (engine::for_tenant(database.name, call.tenant) != name) continue;
    add_argument(call, "installation", text::in_quotes(installation_));
  }
  engine::Outcome outcome = caller_.run(call, ports, std::move(stop));
  if (outcome.error.code == "outbox_taken") {
    const std::scoped_lock lock(mutex_);
    outboxes_.erase({call.tenant, name});
  }
  return outcome;
}

runtime::StepCaller::Share OutboxClaims::send_ahead(
    std::span<const engine::CallRequest* const> calls, engine::TimePoint now) {
  const auto own = std::ranges::find_if(calls, is_fetch);
  if (own == calls.begin()) return {.count = 1};
  return caller_.send_ahead({calls.begin(), own}, now);
}

}  // namespace stepd::daemon
