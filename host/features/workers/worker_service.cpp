#include "host/features/workers/worker_service.hpp"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <set>
#include <utility>

#include "host/config/log.hpp"
#include "host/core/definition/type_settings.hpp"
#include "host/executors/workers/worker_lines.hpp"
#include "host/features/files/file_plugins.hpp"
#include "host/features/workers/functions/hello_gate.hpp"

namespace stepd::daemon {
namespace {

constexpr engine::Duration drains_read_every = std::chrono::seconds(1);

}  // namespace

WorkerService::WorkerService(const Config& config, cluster::Member* member,
                             runtime::AttemptRunner& local,
                             const workers::Surroundings& surroundings)
    : host_(surroundings.host),
      member_(member),
      plugins_{host_.catalogue(), host_.plugins()},
      merged_(plugins_.catalogue),
      functions_(host_, member != nullptr),
      return_time_(config.worker_lease / 2),
      hub_(local, surroundings, settings_of(config)) {}

workers::Settings WorkerService::settings_of(const Config& config) {
  workers::Settings settings{.lease = config.worker_lease,
                             .stop_grace = config.stop_grace,
                             .limits = config.limits,
                             .budgets = config.budgets,
                             .files = files_root(config),
                             .files_groups = config.files_groups,
                             .host_state = [this] { return host_state(); },
                             .on_pools = [this](auto types) { offer_pools(std::move(types)); }};
  if (member_ == nullptr) return settings;
  settings.host_name = config.store.host_name;
  settings.shares_work = [this] { return member_->shares_work(); };
  settings.ask_for_jobs = [this](auto wanted) { member_->ask_for_jobs(std::move(wanted)); };
  settings.on_session_left = [this](const auto& left) { reports_.add(left, host_.now().wall); };
  settings.on_lines = [this](const std::vector<workers::WorkerLine>& lines) {
    member_->catalogues().offer_workers(workers::encode_lines(lines));
  };
  return settings;
}

workers::HostState WorkerService::host_state() const {
  using workers::HostState;
  const HostState state = state_;
  if (state == HostState::starting) return state;
  if (member_ != nullptr && !member_->guard().has_lease()) return HostState::without_lease;
  const bool is_draining = member_ != nullptr ? member_->is_draining() : host_.is_draining();
  return is_draining && state == HostState::serving ? HostState::draining : state;
}

void WorkerService::open() {
  follow_drains();
  state_ = workers::HostState::serving;
  if (member_ == nullptr) return;
  drains_reader_.start([this] {
    reports_.set_own(hub_.silent_calls(), host_.now().wall);
    try {
      follow_drains();
      return drains_read_every;
    } catch (const storage::StoreError&) {
      return 2 * drains_read_every;
    }
  });
}

void WorkerService::follow_drains() {
  const std::scoped_lock lock(drains_mutex_);
  const std::uint64_t revision = host_.reader().definitions_revision();
  if (revision == drains_revision_) return;
  std::set<std::string> names;
  for (auto& row : host_.reader().definitions_of_kind(engine::DefinitionKind::worker))
    names.insert(std::move(row.key.name));
  hub_.set_drained(std::move(names));
  recall_settings();
  drains_revision_ = revision;
}

void WorkerService::recall_settings() {
  decltype(last_settings_) stored;
  for (auto& row : host_.reader().definitions_of_kind(engine::DefinitionKind::settings)) {
    if (!row.damaged) stored.emplace(std::move(row.key.name), std::move(row.content));
  }
  const std::scoped_lock lock(mutex_);
  if (stored == last_settings_) return;
  last_settings_ = std::move(stored);
  merge();
  publish();
}

std::string WorkerService::worker_of(const engine::CallId& call) const {
  if (std::string name = hub_.worker_of(call); !name.empty() || member_ == nullptr) return name;
  for (const workers::WorkerLine& line : list()) {
    if (std::ranges::count(line.running, call, &workers::RunningCall::id) != 0) return line.name;
  }
  return {};
}

workers::SilentCalls WorkerService::silent_calls() {
  if (member_ == nullptr) return hub_.silent_calls();
  return reports_.completed(hub_.silent_calls(), member_->other_hosts());
}

void WorkerService::bury(std::vector<engine::CallId> calls) {
  if (member_ != nullptr) reports_.add_buried(calls);
  hub_.bury(std::move(calls));
}

void WorkerService::restart_plugin(const std::string& id) {
  if (member_ != nullptr) reports_.add_restart(id);
  hub_.restart_plugin(id);
}

std::string WorkerService::take_report(bool everything) {
  return reports_.take(member_->membership().epoch, everything);
}

std::vector<std::string> WorkerService::take_in_report(std::string_view report) {
  WorkerReports::News news = reports_.read(report);
  for (engine::SessionLeft& left : news.left) hub_.note_left(std::move(left));
  if (!news.buried.empty()) hub_.bury(std::move(news.buried));
  for (const std::string& plugin : news.restarts) hub_.restart_plugin(plugin);
  return std::move(news.restarts);
}

void WorkerService::drain() {
  state_ = workers::HostState::stopping;
  hub_.begin_stop();
}

void WorkerService::stop() {
  drains_reader_.request_stop();
  functions_.stop();
}

void WorkerService::offer(runtime::LiveHost::Plugins plugins) {
  functions_.store(*plugins.catalogue);
  const std::scoped_lock lock(mutex_);
  const auto before = std::exchange(plugins_, std::move(plugins)).catalogue;
  for (const engine::StepType& type : pool_types_) {
    const engine::StepType* owner = plugins_.catalogue->find(type.name);
    if (owner == nullptr || before->find(type.name) != nullptr) continue;
    log::warn("plugin takes a step type over from workers" + log::field("type", type.name) +
              log::field("plugin", owner->plugin) + log::field("pool", type.plugin));
  }
  if (plugins_.catalogue != before) merge();
  publish();
}

void WorkerService::offer_pools(std::vector<engine::StepType> types) {
  const std::scoped_lock lock(mutex_);
  pool_types_ = std::move(types);
  merge();
  publish();
}

void WorkerService::merge() {
  engine::Catalogue merged = engine::with_pools(*plugins_.catalogue, pool_types_);
  for (const auto& [name, type] : merged.types) {
    last_settings_.erase(name);
    text::JsonText fields = engine::job_settings_of(type);
    if (!fields.empty()) last_settings_.emplace(name, std::move(fields));
  }
  merged.last_settings = last_settings_;
  merged_ = std::make_shared<const engine::Catalogue>(std::move(merged));
}

void WorkerService::publish() {
  if (member_ != nullptr) {
    member_->offer({merged_, plugins_.lines});
  } else {
    host_.offer({merged_, plugins_.lines});
  }
  functions_.wake();
}

std::unique_ptr<workers::Receiver> WorkerService::connect(workers::Grant grant,
                                                          std::shared_ptr<workers::Link> link) {
  auto receiver = hub_.connect(grant, std::move(link));
  if (state_ != workers::HostState::serving) return receiver;
  return with_hello_gate(std::move(receiver), std::move(grant), functions_, host_);
}

std::vector<workers::WorkerLine> WorkerService::list() const {
  std::vector<workers::WorkerLine> lines = hub_.list();
  if (member_ == nullptr) return lines;
  for (const std::string& encoded : member_->catalogues().workers_elsewhere()) {
    std::ranges::move(workers::decode_lines(encoded), std::back_inserter(lines));
  }
  return lines;
}

}  // namespace stepd::daemon
