#include "host/features/downgrade/hand_back.hpp"

#include <algorithm>
#include <boost/json/serialize.hpp>
#include <format>
#include <iostream>
#include <stdexcept>

#include "base/json/json_cursor.hpp"
#include "host/core/rules/why.hpp"
#include "host/executors/plugin_loader/module_record.hpp"
#include "host/features/connectors/broker_config.hpp"
#include "host/features/connectors/database_config.hpp"
#include "host/features/connectors/sources/source_position.hpp"
#include "host/features/connectors/standing_jobs.hpp"
#include "host/testing/plugin_checker/trial_process.hpp"

namespace stepd::daemon {
namespace {

/// Calls `rabbitmq.receive` of the build that the host has run last. Returns why that has failed.
std::string call_rabbitmq(const Config& config, const std::string& tenant,
                          const std::string& args) {
  const auto builds = plugin::records_in(plugin::ModuleFolder(config.state_dir / "modules"));
  const auto build = std::ranges::find_if(
      builds, [](const auto& each) { return each.id == "rabbitmq" && each.took_jobs(); });
  if (build == builds.end()) return "the plugin rabbitmq has not run in this state folder";
  const auto copy = workshop::ModuleCopy::of(build->file);
  if (const auto* refusal = std::get_if<plugin::Refusal>(&copy)) return refusal->sentence;
  auto started = workshop::TrialProcess::start(
      std::get<workshop::ModuleCopy>(copy),
      {.configuration = boost::json::serialize(plugin_tables(config).at("rabbitmq")),
       .secrets = config.secrets});
  if (const auto* fault = std::get_if<workshop::TrialProcess::Fault>(&started)) return fault->fact;
  const engine::StepType type{.name = "rabbitmq.receive"};
  workshop::TrialJob job(type, text::JsonText(args));
  engine::CallRequest request = job.next_call(engine::Phase::execute);
  request.tenant = tenant;
  job.repeat({.request = std::move(request)});
  const workshop::CallEnd end =
      std::get<0>(started)->call(job, {.limit = std::chrono::minutes(1)}, {});
  if (end.outcome() == nullptr) return "the plugin rabbitmq has crashed";
  const bool has_succeeded = end.outcome()->kind == engine::OutcomeKind::succeeded;
  return has_succeeded ? "" : engine::in_words(end.outcome()->error);
}

}  // namespace

void require_stated_sources(const Config& config, storage::Reader& reader,
                            const storage::Installation& installation) {
  std::string lines;
  for (const BrokerConfig& broker : config.brokers) {
    if (broker.receive.empty() || !broker.client.empty() || installation.client == "stepd")
      continue;
    lines += "\n  [broker." + broker.name + "] client = " + text::in_quotes(installation.client);
  }
  for (const std::string& name : claimed_outboxes(config, reader)) {
    lines += "\n  [database." + name + "] outbox = true";
  }
  if (lines.empty()) return;
  throw std::runtime_error(
      "the previous release needs these settings to go on reading, and the store was not changed. "
      "Add them to the configuration, and try again:" +
      lines);
}

void hand_back_positions(const Config& config, storage::Reader& reader) {
  for (const BrokerConfig& broker : config.brokers) {
    if (broker.driver != "rabbitmq") continue;
    for (const TenantSource& source : sources_of(broker)) {
      const text::JsonText position =
          stored_position(reader, source.tenant, position_name(broker.name, source.name));
      if (position.empty()) continue;
      const std::string place = source.name + " of the broker " + broker.name;
      const std::string fault = call_rabbitmq(config, source.tenant,
                                              R"({"hands_back":true,"until_unix_ms":0,"broker":)" +
                                                  text::in_quotes(broker.name) + R"(,"source":)" +
                                                  text::in_quotes(source.name) + R"(,"position":)" +
                                                  position.text() + "}");
      if (!fault.empty()) {
        throw std::runtime_error(std::format(
            "the position of {} cannot be saved there ({}), and the store was not changed. Let "
            "stepd configure, write and read stepd.readers.*, or remove the source, and try again",
            place, fault));
      }
      std::cout << "The previous release will find the position of " << place << ".\n";
    }
  }
}

}  // namespace stepd::daemon
