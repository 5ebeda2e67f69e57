#include "host/daemon/daemon.hpp"

#include <algorithm>
#include <filesystem>
#include <functional>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "host/access/secret_text.hpp"
#include "host/api/figures/job_figures.hpp"
#include "host/api/http_server.hpp"
#include "host/contained/process_containment.hpp"
#include "host/daemon/connection_check.hpp"
#include "host/daemon/end_watch.hpp"
#include "host/daemon/exit_codes.hpp"
#include "host/daemon/live_upkeep.hpp"
#include "host/daemon/log.hpp"
#include "host/daemon/monitoring/startup_probes.hpp"
#include "host/daemon/open_files.hpp"
#include "host/daemon/open_store.hpp"
#include "host/daemon/other_hosts.hpp"
#include "host/daemon/remembered_store.hpp"
#include "host/daemon/settings.hpp"
#include "host/daemon/standing_jobs.hpp"
#include "host/daemon/step_server_watch.hpp"
#include "host/daemon/suspect_file.hpp"
#include "host/daemon/token_file.hpp"
#include "host/daemon/trouble_log.hpp"
#include "host/daemon/worker_service.hpp"
#include "host/dtm_grpc/dtm_grpc_service.hpp"
#include "host/http/listener.hpp"
#include "host/plugin/folder_watch.hpp"
#include "host/plugin/plugin_registry.hpp"
#include "host/rehearsal/called_code.hpp"
#include "host/runtime/call_runner.hpp"
#include "host/runtime/crash_mark.hpp"
#include "host/runtime/flow_caller.hpp"
#include "host/runtime/live_host.hpp"
#include "host/runtime/logs/job_logs.hpp"
#include "host/runtime/module_caller.hpp"
#include "host/runtime/scheduler.hpp"
#include "host/runtime/secret_caller.hpp"
#include "host/runtime/store_name.hpp"
#include "host/version/version.hpp"

namespace stepd::daemon {

namespace {

constexpr std::chrono::seconds plugins_end_within{5};
constexpr std::chrono::minutes house_is_kept_every{10};

using log::field;

std::optional<engine::TimePoint> oldest_job(storage::Reader& reader) {
  const auto id = reader.oldest_unsettled();
  return id ? std::optional(engine::created_at(*id)) : std::nullopt;
}

void log_trouble(const std::string& trouble) {
  if (trouble.empty()) return log::info("storage goes on");
  log::error("storage held" + field("reason", trouble));
}

void log_troubles(const std::vector<std::string>& troubles) {
  for (const auto& trouble : troubles) log::warn("plugins not watched" + field("reason", trouble));
}

void log_summary_failure(const std::string& reason) {
  log::warn("job summary not renewed" + field("reason", reason));
}

/// The folder within the state is stepd's own to make. Any other is there, or misspelt.
std::vector<std::filesystem::path> plugins_folders(const Config& config) {
  const auto own = config.state_dir / "plugins";
  std::error_code trouble;  // what is wrong with the folder is told by the watch
  if (std::ranges::find(config.plugins, own) != config.plugins.end()) {
    std::filesystem::create_directories(own, trouble);
  }
  return config.plugins;
}

/// All of it, in the order it depends on each other; taken down in the reverse order.
class Daemon {
 public:
  Daemon(const Config& config, const RaisedFileLimit& files, EndWatch& ends, OpenStore& storage)
      : config_(config),
        files_(files),
        ends_(ends),
        storage_(storage),
        reader_(storage.reader()),
        clock_(storage.clock()),
        access_(storage.access(), clock_,
                config.token_file.empty() ? "" : read_token(config.token_file), log::warn),
        secrets_(secrets_of(config, access_.audit)),
        certificate_(certificate_of(config, access_.audit)),
        builds_(access_, *secrets_),
        spans_(config.traces, reader_),
        mark_(config.state_dir / "crash"),
        containment_(process_settings(config, files.before(), secrets_)),
        folders_(plugins_folders(config)),
        registry_(registry_settings()),
        job_logs_({storage.log_writer(), storage.log_reader(), *secrets_, clock_}),
        host_({.store = storage.store(),
               .reader = reader_,
               .clock = clock_,
               .counters = counters_,
               .job_logs = &job_logs_},
              host_settings(config, mark_.found().call), load_plugins()),
        member_(storage.member_for(host_, [this] { look_at_refused_plugins(); })),
        modules_(registry_, config.limits),
        caller_(modules_, *secrets_),
        flows_(caller_, reader_, clock_, config.limits),
        runner_({.caller = flows_,
                 .sink = sink(),
                 .clock = clock_,
                 .counters = counters_,
                 .log = job_logs_.adding_before(log_of_calls(secrets_))},
                {.workers = config.workers, .quick = {}, .budgets = config.budgets}),
        workers_(config, member_.get(), runner_,
                 {.host = host_,
                  .sink = sink(),
                  .clock = clock_,
                  .counters = counters_,
                  .secrets = *secrets_,
                  .log_call = log_of_calls(secrets_),
                  .job_logs = job_logs_,
                  .log = log_line}),
        tested_(caller_, {.store = runtime::random_store_name()}),
        connections_(config, host_, caller_),
        step_servers_(config, host_, modules_),
        standing_jobs_(config, host_),
        scheduler_(host_, scheduler_settings(config)),
        upkeep_({config, host_, storage.access(), spans_, connections_, certificate_.get()}),
        figures_(storage.survey(), clock_, log_summary_failure),
        webhooks_(host_, secrets_->places(), webhook_settings(config, certificate_.get())),
        server_(host_, access_, server_settings()) {
    if (member_) member_->guard().wrap(workers_.hub());
  }
  ~Daemon();
  Daemon(const Daemon&) = delete;
  Daemon& operator=(const Daemon&) = delete;

  Ended run(StartupProbes& probes);

 private:
  plugin::RegistrySettings registry_settings();
  http::HttpSettings server_settings();
  runtime::LiveHost::Plugins load_plugins();
  runtime::LiveHost::Plugins plugins() {
    return {.catalogue = registry_.catalogue(), .lines = builds_.blotted(registry_.lines())};
  }
  void offer_plugins() { workers_.offer(plugins()); }
  runtime::AttemptSink& sink() {
    return member_ ? static_cast<runtime::AttemptSink&>(member_->guard()) : host_;
  }
  void forget_builds();
  void look_at_refused_plugins();
  void on_away(const std::string& reason);
  void keep_audit();
  void on_trouble(const std::string& trouble);
  void on_plugin_files(const plugin::FolderWatch::News& news);
  void on_description(const std::string& server, const plugin::ServerDescription& description);
  [[nodiscard]] bool start_host();
  void listen();
  void log_listening();
  Ended serve();
  Ended end(const End& end);

  const Config& config_;
  const RaisedFileLimit& files_;
  EndWatch& ends_;
  OpenStore& storage_;
  storage::Reader& reader_;
  const runtime::Clock& clock_;
  access::Access access_;
  const SharedSecrets secrets_;
  const std::unique_ptr<http::Certificate> certificate_;
  BuildLog builds_;
  SpanExport spans_;
  runtime::CrashMark mark_;  // the store has made sure that the folder is ours
  contained::ProcessContainment containment_;
  plugin::FolderWatch folders_;
  plugin::PluginRegistry registry_;
  std::mutex offering_;  // held from a change of the registry until the host has heard of it
  runtime::StepCounters counters_;
  TroubleLog troubles_;  // the host's to write
  runtime::JobLogs job_logs_;
  runtime::LiveHost host_;
  const std::unique_ptr<cluster::Member> member_;  // null on SQLite
  runtime::ModuleCaller modules_;
  runtime::SecretCaller caller_;
  runtime::FlowCaller flows_;
  runtime::CallRunner runner_;
  WorkerService workers_;
  rehearsal::CalledCode tested_;
  ConnectionCheck connections_;
  StepServerWatch step_servers_;
  StandingJobs standing_jobs_;
  runtime::Scheduler scheduler_;
  LiveUpkeep upkeep_;
  http::JobFigures figures_;
  http::WebhookServer webhooks_;
  http::HttpServer server_;
  std::unique_ptr<dtm_grpc::DtmGrpcService> dtm_grpc_;  // null unless it listens
  StartupProbes* startup_probes_ = nullptr;             // borrowed during `run`
  bool is_listening_ = false;
  std::string audit_head_;  // as the log has it
};

/// Also after an exception: the threads of the host and the member use what is destroyed first.
Daemon::~Daemon() {
  step_servers_.stop();
  host_.stop(engine::Duration::zero());
  if (member_) static_cast<void>(member_->stop());
}

plugin::RegistrySettings Daemon::registry_settings() {
  auto settings = daemon::registry_settings(config_, containment_, secrets_);
  settings.oldest_job = oldest_job(reader_);
  settings.oldest_job_now = [this]() -> std::optional<engine::TimePoint> {
    try {
      return oldest_job(reader_);
    } catch (const storage::StoreError&) {
      return engine::TimePoint{};  // nobody knows: there may be one of any age
    }
  };
  if (storage::Hosts* hosts = storage_.hosts()) {
    settings.other_hosts = [this, hosts] { return other_hosts(*hosts, storage_.place()); };
  }
  settings.crashed = mark_.found().build;
  settings.now = [this] { return clock_.now().wall; };
  settings.look_again = [this](const auto& file) { folders_.look_again(file); };
  return settings;
}

http::HttpSettings Daemon::server_settings() {
  http::HttpSettings settings = http_settings(config_, tested_, upkeep_, certificate_.get());
  settings.connections_max = connections_within(files_.now(), config_, registry_.lines().size());
  if (settings.connections_max < config_.connections_max) {
    log::warn("connections_max lowered to=" + std::to_string(settings.connections_max) +
              field("reason", "the limit of open files allows no more"));
  }
  settings.api.survey = &storage_.survey();
  settings.api.figures = &figures_;
  settings.api.job_logs = &job_logs_;
  settings.api.workers = &workers_;
  settings.api.host_state = [this] { return workers_.host_state(); };
  settings.api.unresponsive_for = [this] { return host_.unresponsive_for(); };
  settings.api.webhooks = &webhooks_.webhooks();
  return settings;
}

runtime::LiveHost::Plugins Daemon::load_plugins() {
  if (!config_.trust.lock.empty()) folders_.watch_lock(config_.trust.lock);
  const auto listing = folders_.list();
  log_troubles(listing.troubles);
  builds_.tell(registry_.load(listing.files));
  builds_.tell(registry_.restore());
  registry_.retire_replaced();
  log_what_lacks(config_, registry_);
  const auto few = too_few_files(files_.now(), files_at_most(config_, registry_.lines().size()));
  if (!few.empty()) log::warn("open files may run out" + field("reason", few));
  return plugins();
}

void Daemon::on_plugin_files(const plugin::FolderWatch::News& news) {
  log_troubles(news.troubles);
  {
    const std::lock_guard one_after_the_other(offering_);
    builds_.tell(registry_.load(news.files));
    offer_plugins();
    registry_.retire_replaced();
  }
  forget_builds();
}

void Daemon::on_description(const std::string& server,
                            const plugin::ServerDescription& description) {
  const std::lock_guard one_after_the_other(offering_);
  const auto loading = registry_.describe_server(server, description);
  if (!loading) return;
  builds_.tell(*loading);
  offer_plugins();
}

/// Jobs that are on their way to the disk are not seen, and are no older than the look at it.
void Daemon::forget_builds() {
  const auto now = clock_.now().wall;
  try {
    const auto oldest = std::min(oldest_job(reader_).value_or(now), now);
    const std::lock_guard one_after_the_other(offering_);
    if (registry_.forget_builds(oldest)) offer_plugins();
  } catch (const std::exception& error) {
    log::warn("replaced builds not looked at" + field("reason", error.what()));
  }
}

/// Whoever can write the audit can compute its hashes anew: only one that was kept elsewhere proves
/// anything (X13).
void Daemon::keep_audit() {
  if (host_.health().store_away) return;
  try {
    access_.store.remove_before(clock_.now().wall - config_.audit.kept);
    const auto last = access_.store.last();
    if (!last || std::exchange(audit_head_, last->hash) == last->hash) return;
    log::info("audit head row=" + std::to_string(last->number) + field("hash", last->hash));
  } catch (const storage::StoreError& error) {
    log::warn("audit not looked at" + field("reason", error.what()));
  }
}

void Daemon::on_trouble(const std::string& trouble) {
  log_trouble(trouble);
  if (!trouble.empty()) return;
  scheduler_.wake();
  look_at_refused_plugins();
}

void Daemon::on_away(const std::string& reason) {
  if (!reason.empty()) return log::error("database unreachable" + field("reason", reason));
  log::info("database reachable again");
  scheduler_.wake();
}

/// A plugin may have been refused for lack of room, or because another host had one of its types.
void Daemon::look_at_refused_plugins() {
  const auto lines = registry_.lines();
  const bool some_refused = std::ranges::any_of(lines, [](const plugin::PluginLine& line) {
    return line.standing == plugin::Standing::refused;
  });
  if (some_refused) folders_.look_again();
}

void Daemon::log_listening() {
  std::string addresses;
  for (const auto& address : server_.addresses()) {
    addresses += (addresses.empty() ? "" : " ") + address;
  }
  const std::string grpc = dtm_grpc_ ? field("dtm_grpc", dtm_grpc_->address()) : "";
  const std::string hooks = webhooks_.address();
  log::info("listening" + field("on", addresses) + grpc +
            (hooks.empty() ? "" : field("webhooks", hooks)) +
            field("state_dir", config_.state_dir.string()) + " step_types=" +
            std::to_string(registry_.catalogue()->types.size()) + " version=" + program_version());
}

/// Throws ListenError.
void Daemon::listen() {
  if (std::exchange(is_listening_, true)) return;
  if (!config_.listen_dtm_grpc.empty()) {
    http::HttpSettings settings = http_settings(config_, tested_, upkeep_, certificate_.get());
    dtm_grpc_ = std::make_unique<dtm_grpc::DtmGrpcService>(
        host_, access_, config_.listen_dtm_grpc, std::move(settings.api), settings.report);
  }
  webhooks_.start();
  startup_probes_->stop();
  server_.start();
  log_listening();
}

/// False: it cannot join the other hosts yet.
bool Daemon::start_host() {
  if (member_ && !member_->try_join()) return false;
  host_.start(
      member_ ? static_cast<runtime::AttemptRunner&>(member_->guard()) : workers_.hub(),
      {.on_loss = [this](runtime::HostLoss loss,
                         const std::string& message) { ends_.lost(loss, message); },
       .on_trouble = [this](const std::string& trouble) { on_trouble(trouble); },
       .on_step_trouble =
           [this](const engine::StepTrouble& trouble) { troubles_.tell(trouble, clock_.steady()); },
       .on_spans = [this](auto spans) { spans_.add(std::move(spans)); },
       .on_definitions =
           [this] {
             webhooks_.webhooks().invalidate();
             scheduler_.wake();
           },
       .on_away = [this](const std::string& reason) { on_away(reason); },
       .on_assertion = std::bind_front(&SuspectFile::add, SuspectFile(config_.state_dir))});
  if (member_) member_->start();
  remember_store(config_, host_.lineage());
  return true;
}

Ended Daemon::run(StartupProbes& probes) {
  startup_probes_ = &probes;
  try {
    return serve();
  } catch (const http::ListenError& error) {
    log::error("cannot listen" + field("reason", error.what()));
    dtm_grpc_.reset();
    webhooks_.stop();
    host_.stop(config_.stop_grace);
    standing_jobs_.stop();
    scheduler_.stop();
    return Ended::failed;
  }
}

Ended Daemon::serve() {
  // Taking over the jobs needs a write. Reads do not, and are answered meanwhile (D4).
  const auto answer_reads = [this](const std::string& reason) {
    host_.wait_for_room(reason);
    listen();
  };
  auto asked = repeat_until_done(
      ends_, [this] { return start_host(); }, answer_reads);
  if (!asked && member_) asked = repeat_until_done(ends_, [this] { return member_->is_ready(); });
  if (asked) return end(*asked);
  const bool has_waited = is_listening_;
  access_.audit.note({.actor = "stepd",
                      .verb = "start",
                      .details = "version=" + program_version() +
                                 " configuration=" + access::hash_of(to_toml(config_)),
                      .outcome = access::outcome_done});
  keep_audit();
  workers_.functions().start();
  folders_.start([this](const plugin::FolderWatch::News& news) { on_plugin_files(news); });
  step_servers_.start(std::bind_front(&Daemon::on_description, this));
  if (has_waited) on_trouble({});
  standing_jobs_.start();
  scheduler_.start();
  workers_.open();
  listen();
  while (true) {
    if (const auto asked_to_end = ends_.wait(house_is_kept_every)) return end(*asked_to_end);
    keep_audit();
    forget_builds();
  }
}

Ended Daemon::end(const End& end) {
  const bool asked = end.why == End::Why::signal;
  if (asked) {
    log::info("ending" + field("reason", end.message));
  } else {
    log::error("cannot go on" + field("reason", end.message));
  }
  ends_.let_signals_kill();
  workers_.drain();
  if (member_) member_->stop_waiting();
  folders_.stop();
  step_servers_.stop();
  const bool tests_over = tested_.end(config_.stop_grace);
  upkeep_.stop();
  connections_.stop();
  dtm_grpc_.reset();
  webhooks_.stop();
  server_.stop();
  keep_audit();
  const bool calls_over = host_.stop(config_.stop_grace);
  workers_.hub().end_sessions();
  server_.close_workers();
  standing_jobs_.stop();
  scheduler_.stop();
  workers_.functions().stop();
  const bool all_over =
      calls_over && tests_over && connections_.wait_until_idle(config_.stop_grace);
  if (end.why == End::Why::assertion_failed) return Ended::assertion_failed;
  if (!asked) return end.why == End::Why::storage_broken ? Ended::storage_broken : Ended::failed;
  if (!all_over) {
    log::warn(
        "ended while calls were running; they are called again, told that their outcome is "
        "unknown");
    log::flush();
    runtime::exit_blaming_nobody(exit_ok);
  }
  if (member_ && !member_->stop()) {
    log::warn("ended while the database did not answer");
    log::flush();
    runtime::exit_blaming_nobody(exit_ok);
  }
  workers_.hub().shut_down();
  for (const auto& plugin : registry_.quiesce(plugins_end_within)) {
    log::warn("plugin did not end in time plugin=" + plugin);
  }
  SuspectFile(config_.state_dir).remove();
  log::info("ended");
  return Ended::in_order;
}

}  // namespace

Ended run_daemon(const Config& config, const RaisedFileLimit& files) {
  // All are leaked on every way out but the orderly one: with calls under way nothing can be taken
  // down.
  auto ends = std::make_unique<EndWatch>();
  StartupProbes probes(config);
  std::unique_ptr<OpenStore> storage;
  std::unique_ptr<Daemon> daemon;
  const auto construct = [&] {
    if (!storage) storage = std::make_unique<OpenStore>(config);
    daemon = std::make_unique<Daemon>(config, files, *ends, *storage);
    return true;
  };
  const auto asked = repeat_until_done(*ends, construct);
  if (asked) {
    log::info("ending" + field("reason", asked->message));
    return Ended::in_order;
  }
  const auto ended = daemon->run(probes);
  if (ended != Ended::in_order) {
    (void)daemon.release();
    (void)storage.release();
    (void)ends.release();
  }
  return ended;
}

}  // namespace stepd::daemon
