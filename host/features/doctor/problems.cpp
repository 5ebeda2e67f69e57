#include "host/features/doctor/problems.hpp"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "base/http/text.hpp"
#include "base/json/json_cursor.hpp"
#include "base/time/instant.hpp"
#include "host/features/backup/backup_schedule.hpp"
#include "host/features/connectors/sources/subscription_wait.hpp"
#include "host/features/connectors/standing_jobs.hpp"
#include "host/features/doctor/finding_texts.hpp"
#include "host/features/workers/worker_figures.hpp"
#include "model/quota.hpp"
#include "model/worker_label.hpp"
#include "model/worker_pool.hpp"

namespace stepd::daemon {
namespace {

std::vector<std::string> offered_backlogs(const engine::Catalogue& catalogue) {
  std::vector<std::string> backlogs;
  const auto add = [&backlogs](const engine::StepType& build) {
    if (build.pool == engine::PoolState::vacant) return;
    backlogs.push_back(build.name);
    for (const std::string& label : build.workers.labels) {
      backlogs.push_back(engine::backlog_key(build.name, label));
    }
  };
  for (const auto& [name, type] : catalogue.types) {
    add(type);
    for (const engine::EarlierBuild& build : catalogue.earlier_builds(name)) add(build.type);
  }
  return backlogs;
}

http::Finding unserved_finding(const engine::Catalogue& catalogue,
                               const storage::BacklogLine& line) {
  const std::string type(engine::needed_type(line.type));
  const std::string label(engine::needed_label(line.type));
  const bool lacks_worker = !label.empty() || catalogue.find(type) != nullptr;
  return finding_of("plugins", lacks_worker ? found::worker_missing : found::step_type_missing,
                    {{"type", type},
                     {"label", label},
                     {"needs", label.empty() ? type : type + ", runs_on: " + label},
                     {"tenant", line.tenant},
                     {"jobs", std::to_string(line.jobs)},
                     {"job", engine::to_text(line.oldest)}});
}

/// Returns one finding for each source that has a dead letter with the error `records_lost` (M28).
std::vector<http::Finding> lost_records(const Config& config, storage::Survey& survey,
                                        storage::Reader& reader) {
  constexpr std::size_t letters_read_max = 200;
  std::set<std::string> tenants;
  for (const BrokerConfig& broker : config.brokers) {
    tenants.insert(broker.tenants.begin(), broker.tenants.end());
  }
  std::set<FindingValues> sources;
  for (const std::string& tenant : tenants) {
    const storage::DeadLetterFilter filter{.tenant = tenant, .error = "records_lost"};
    for (const auto number : survey.dead_letter_numbers(filter, {}, letters_read_max)) {
      const auto letter = reader.dead_letter(tenant, number);
      if (!letter || letter->message.body.empty()) continue;
      if (!letter->message.type.ends_with(".unreadable")) continue;
      const std::string_view body = letter->message.body.view();
      const std::string_view broker = text::child(body, "broker");
      if (!broker.starts_with('"')) continue;
      sources.insert(FindingValues{{"name", text::unquoted(broker)},
                                   {"source", std::string(text::child(body, "source"))},
                                   {"tenant", tenant}});
    }
  }
  std::vector<http::Finding> findings;
  findings.reserve(sources.size());
  for (const FindingValues& source : sources) {
    findings.push_back(finding_of("brokers", found::records_lost, source));
  }
  return findings;
}

}  // namespace

bool is_offered(const engine::Catalogue& catalogue, std::string_view needs) {
  const engine::StepType* type = catalogue.find(engine::needed_type(needs));
  if (type == nullptr) return false;
  return !type->is_of_workers() ||
         engine::has_worker(catalogue, type->name, engine::needed_label(needs));
}

void Problems::start() {
  const std::scoped_lock lock(mutex_);
  started_at_ = at_.host.now().steady;
  thread_.start([this, began = *started_at_] {
    follow_catalogue();
    // A host without workers hardly wakes, once they have had time to connect.
    constexpr std::chrono::seconds connected_within(8);
    const auto catalogue = at_.host.catalogue();
    const auto is_of_workers = [](const auto& each) { return each.second.is_of_workers(); };
    const bool is_idle = at_.host.now().steady - began > connected_within &&
                         std::ranges::none_of(catalogue->types, is_of_workers);
    return engine::Duration(std::chrono::seconds(is_idle ? 20 : 1));
  });
}

std::vector<http::Finding> Problems::list(Report report) {
  std::vector<http::Finding> all;
  const auto add = [&all](std::vector<http::Finding> some) {
    constexpr std::size_t alike_max = 50;
    some.resize(std::min(some.size(), alike_max));
    std::ranges::move(some, std::back_inserter(all));
  };
  add(unserved_backlogs(report));
  add(held_slots());
  add(troubled_workers());
  add(awaited_workers());
  add(stalled_standing_jobs(*at_.config.snapshot(), at_.host.reader(), at_.host.now().wall,
                            report == Report::at_once ? 1 : 3));
  add(at_.outboxes.findings());
  add(waiting_sources(*at_.config.snapshot(), at_.host.reader()));
  add(lost_records(*at_.config.snapshot(), at_.survey, at_.host.reader()));
  add(refusing_webhooks());
  if (at_.config.snapshot()->store.url.empty()) add(overdue_backup(at_.audit, at_.host.now().wall));
  return all;
}

/// A pool stays in the catalogue for the same time after its last worker (U2).
engine::Duration Problems::restart_time() const { return 3 * at_.config.snapshot()->worker_lease; }

/// While all hosts drain, their workers take no calls, so what was offered before still counts.
void Problems::follow_catalogue() {
  const bool is_planned = at_.are_all_hosts_draining();
  const engine::SteadyPoint now = at_.host.now().steady;
  const engine::SteadyPoint long_ago = now - restart_time();
  const std::scoped_lock lock(mutex_);
  if (is_planned) {
    for (auto& [backlog, until] : offered_until_) until = now;
    return;
  }
  std::erase_if(offered_until_, [long_ago](const auto& each) { return each.second < long_ago; });
  auto current = at_.host.catalogue();
  if (current == catalogue_) return;
  for (const std::string& backlog : offered_backlogs(*catalogue_)) offered_until_[backlog] = now;
  catalogue_ = std::move(current);
}

bool Problems::was_offered_lately(std::string_view needs) {
  const std::string type(engine::needed_type(needs));
  const std::string backlog = engine::backlog_key(type, engine::needed_label(needs));
  const std::scoped_lock lock(mutex_);
  return is_offered(*catalogue_, backlog) || offered_until_.contains(backlog);
}

/// Jobs that need another build of a type that is offered are left out: they ask for attention.
std::vector<http::Finding> Problems::unserved_backlogs(Report report) {
  follow_catalogue();
  const engine::Now now = at_.host.now();
  const engine::Duration restart = restart_time();
  if (report == Report::if_lasting) {
    // The workers need a few seconds to connect to a host that has just started.
    const std::scoped_lock lock(mutex_);
    if (now.steady - started_at_.value_or(now.steady) < restart / 4) return {};
  }
  std::vector<storage::BacklogLine> lines = at_.survey.backlogs();
  std::ranges::stable_sort(lines, std::greater{}, &storage::BacklogLine::jobs);
  const auto catalogue = at_.host.catalogue();
  std::vector<http::Finding> findings;
  for (const storage::BacklogLine& line : lines) {
    if (line.type.starts_with(engine::quota_need) || is_offered(*catalogue, line.type)) continue;
    if (line.type == engine::label_choice_need || was_offered_lately(line.type)) continue;
    // An autoscaler may start the first worker only when a job waits.
    const bool is_young = now.wall - engine::created_at(line.oldest) < restart;
    if (is_young && report == Report::if_lasting) continue;
    findings.push_back(unserved_finding(*catalogue, line));
  }
  return findings;
}

/// The time is five minutes by default. Like that of the other problems, it scales with the lease.
std::vector<http::Finding> Problems::held_slots() const {
  const engine::Now now = at_.host.now();
  const engine::Duration silence = 5 * restart_time();
  const runtime::CallsByType silent = at_.runner.silent_since(now.steady - silence);
  std::size_t calls = 0;
  for (const auto& [type, count] : silent) calls += count;
  if (calls < at_.config.snapshot()->workers) return {};
  const auto in_memory = at_.host.jobs_in_memory();
  if (!in_memory) return {};
  const auto due =
      in_memory->waiting_since ? in_memory->waiting_since : at_.survey.earliest_due(in_memory->ids);
  // A job that has just become due may be on its way to a spare slot or to another host.
  if (!due || *due > now.wall - silence / 30) return {};
  const auto most = std::ranges::max_element(silent, {}, &runtime::CallsByType::value_type::second);
  return {finding_of("plugins", found::slots_held,
                     {{"calls", std::to_string(calls)},
                      {"type", most->first},
                      {"duration", http::to_text(silence)}})};
}

/// Workers that share a folder refuse the same files, so only the first of them is named.
std::vector<http::Finding> Problems::troubled_workers() const {
  const auto catalogue = at_.host.catalogue();
  std::set<std::string> refused_files;
  std::vector<http::Finding> findings;
  for (const workers::WorkerLine& line : at_.workers.list()) {
    for (const std::string& type : http::resting_types(*catalogue, line)) {
      findings.push_back(
          finding_of("plugins", found::worker_resting, {{"worker", line.name}, {"type", type}}));
    }
    for (const workers::RefusedFile& refused : line.refusals) {
      if (!refused_files.insert(refused.file).second) continue;
      findings.push_back(
          finding_of("plugins", found::worker_refuses_plugin,
                     {{"worker", line.name}, {"file", refused.file}, {"reason", refused.reason}}));
    }
  }
  return findings;
}

std::vector<http::Finding> Problems::awaited_workers() const {
  const engine::TimePoint lately = at_.host.now().wall - at_.workers.return_time();
  std::vector<http::Finding> findings;
  for (const http::AwaitedWorker& worker : http::awaited_workers(at_.workers.silent_calls())) {
    if (worker.since > lately) continue;
    const bool is_unknown = worker.name == workers::unknown_worker;
    findings.push_back(
        finding_of("plugins", is_unknown ? found::unknown_workers_awaited : found::worker_awaited,
                   {{"worker", worker.name},
                    {"calls", std::to_string(worker.calls)},
                    {"until", text::to_text(worker.until).substr(11, 8) + " UTC"}}));
  }
  return findings;
}

std::vector<http::Finding> Problems::refusing_webhooks() const {
  std::vector<http::Finding> findings;
  for (const auto& [webhook, outcome] : at_.webhooks.refusing()) {
    findings.push_back(finding_of("webhooks", found::webhook_refusing,
                                  {{"name", webhook.name},
                                   {"tenant", webhook.tenant},
                                   {"outcome", std::string(http::outcome_word(outcome))}}));
  }
  return findings;
}

}  // namespace stepd::daemon
