#include "host/daemon/daemon.hpp"

#include <functional>
#include <memory>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "base/http/listener.hpp"
#include "base/version/version.hpp"
#include "host/api/http_server.hpp"
#include "host/config/log.hpp"
#include "host/core/engine/call_lanes.hpp"
#include "host/core/runtime/call_runner.hpp"
#include "host/core/runtime/flow_caller.hpp"
#include "host/core/runtime/live_host.hpp"
#include "host/core/runtime/logs/job_logs.hpp"
#include "host/core/runtime/scheduler.hpp"
#include "host/core/runtime/secret_caller.hpp"
#include "host/core/runtime/store_name.hpp"
#include "host/core/runtime/workflow_cache.hpp"
#include "host/daemon/end_watch.hpp"
#include "host/daemon/exit_codes.hpp"
#include "host/daemon/host_reports.hpp"
#include "host/daemon/live_upkeep.hpp"
#include "host/daemon/open_files.hpp"
#include "host/daemon/open_store.hpp"
#include "host/daemon/plugin_service.hpp"
#include "host/daemon/reload/config_reloader.hpp"
#include "host/daemon/service_manager.hpp"
#include "host/daemon/settings.hpp"
#include "host/daemon/startup_probes.hpp"
#include "host/daemon/suspect_file.hpp"
#include "host/daemon/time_skipper.hpp"
#include "host/executors/plugin_loader/crash_mark.hpp"
#include "host/executors/plugin_loader/module_caller.hpp"
#include "host/features/access/secret_text.hpp"
#include "host/features/access/sso_config.hpp"
#include "host/features/access/token_file.hpp"
#include "host/features/backup/remembered_store.hpp"
#include "host/features/connectors/connection_check.hpp"
#include "host/features/connectors/connection_config.hpp"
#include "host/features/connectors/sources/source_router.hpp"
#include "host/features/connectors/standing_jobs.hpp"
#include "host/features/doctor/problems.hpp"
#include "host/features/dtm/grpc/dtm_grpc_service.hpp"
#include "host/features/egress/egress_config.hpp"
#include "host/features/egress/token_free_listeners.hpp"
#include "host/features/erasure/erasure.hpp"
#include "host/features/erasure/erasure_marks.hpp"
#include "host/features/files/job_folders.hpp"
#include "host/features/jobs/figures/job_figures.hpp"
#include "host/features/monitoring/trouble_log.hpp"
#include "host/features/plugins/step_server_watch.hpp"
#include "host/features/quotas/tenant_quotas.hpp"
#include "host/features/retention/store_retention.hpp"
#include "host/features/workers/worker_service.hpp"
#include "host/testing/job_simulator/called_code.hpp"
#include "storage/pages.hpp"

namespace stepd::daemon {

namespace {

constexpr const char* mark_verb = "mark_erasure";

runtime::FunctionSubmits::Reservation reserve_submit(http::TenantQuotas& quotas,
                                                     const std::string& tenant,
                                                     std::size_t factor) {
  const std::size_t max = quotas.of(tenant).unsettled_jobs_max;
  if (max == 0) return std::shared_ptr<const void>();
  std::shared_ptr<const void> reservation = quotas.unsettled().reserve(tenant, factor * max);
  if (reservation == nullptr) return std::nullopt;
  return reservation;
}

/// The calls of brokers' sources run beside the configured slots (M26). Threads start on demand.
std::size_t call_threads(const Config& config) {
  return config.workers + config.spare_slots +
         (config.brokers.empty() ? 0 : engine::source_calls_max);
}

constexpr std::chrono::minutes house_is_kept_every{10};

using log::field;

void log_trouble(const std::string& trouble) {
  if (trouble.empty()) return log::info("storage goes on");
  log::error("storage held" + field("reason", trouble));
}

void log_summary_failure(const std::string& reason) {
  log::warn("job summary not renewed" + field("reason", reason));
}

/// All of it, in the order it depends on each other; taken down in the reverse order.
class Daemon {
 public:
  Daemon(const Config& config, const ConfigSource& source, const RaisedFileLimit& files,
         const TokenFreeListeners& listeners, EndWatch& ends, OpenStore& storage)
      : config_(config),
        current_config_(config),
        files_(files),
        listeners_(listeners),
        ends_(ends),
        storage_(storage),
        reader_(storage.reader()),
        clock_(storage.clock()),
        access_(storage.access(), clock_, logged_source(config.token_source), log::warn),
        secrets_(secrets_of(config, access_.audit)),
        certificate_(certificate_of(config, access_.audit)),
        spans_(config.traces, reader_),
        mark_(config.state_dir / "crash"),
        plugins_(
            {.config = config,
             .files = files,
             .storage = storage,
             .access = access_,
             .secrets = secrets_,
             .crashed = mark_.found().build,
             .offer = [this](runtime::LiveHost::Plugins all) { workers_.offer(std::move(all)); }}),
        job_logs_({storage.log_writer(), storage.log_reader(), *secrets_, clock_}),
        host_({.store = storage.store(),
               .reader = reader_,
               .clock = clock_,
               .counters = counters_,
               .job_logs = &job_logs_,
               .progress = &progress_,
               .observe = plugins_.call_observer()},
              host_settings(config, mark_.found().call), plugins_.load()),
        retention_(config, host_, access_.audit),
        member_(
            storage.member_for(host_, retention_, [this] { plugins_.look_at_refused_plugins(); })),
        modules_(plugins_.registry(), config.limits),
        caller_(modules_, *secrets_),
        outboxes_(caller_, current_config_, host_, storage.installation().id),
        sources_(outboxes_, host_, storage.survey(), config),
        quotas_(config.quotas, storage.survey(), clock_,
                std::bind_front(&runtime::LiveHost::quotas_changed, &host_)),
        flows_(sources_, host_.large_values(), clock_, config.limits,
               {host_, config_.limits, config_.retry,
                std::bind_front(reserve_submit, std::ref(quotas_))}),
        runner_({.caller = flows_,
                 .sink = sink(),
                 .clock = clock_,
                 .counters = counters_,
                 .log = job_logs_.adding_before(log_of_calls(secrets_)),
                 .connection_counters = &connection_counters_,
                 .stream = [this](const runtime::CallChunk& each) { job_logs_.add_chunk(each); },
                 .large_values = &host_.large_values()},
                {.workers = call_threads(config), .quick = {}, .budgets = config.budgets}),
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
        connections_(host_, caller_, storage.installation().client),
        step_servers_(host_, modules_, std::bind_front(&PluginService::on_description, &plugins_)),
        standing_jobs_(current_config_, host_, outboxes_, connections_),
        scheduler_(host_, scheduler_settings(config)),
        figures_(storage.survey(), clock_, log_summary_failure),
        webhooks_(host_, secrets_->places(),
                  webhook_settings(config, listeners.webhooks(), certificate_.get())),
        job_folders_({current_config_, host_, retention_, member_.get()}),
        reloader_({source, current_config_, storage, member_.get(), *secrets_, plugins_,
                   step_servers_, standing_jobs_, webhooks_.webhooks(), quotas_, access_,
                   job_folders_}),
        problems_({current_config_, host_, storage.survey(), storage.access(), webhooks_.webhooks(),
                   workers_, runner_, outboxes_, [this] { return are_all_hosts_draining(); }}),
        reports_({member_.get(), host_, progress_, webhooks_.webhooks(), job_logs_.signals(),
                  workers_, plugins_}),
        upkeep_({current_config_, reloader_, host_, retention_, storage.access(), spans_,
                 connections_, problems_, job_folders_, sources_, certificate_.get()}),
        server_(host_, access_, server_settings()) {
    access_.replace_sign_on(sign_on_of(config));
    if (!member_) return;
    member_->guard().wrap(workers_.hub());
    member_->on_jobs_wanted(std::bind_front(&workers::WorkerHub::release_jobs, &workers_.hub()));
  }
  ~Daemon();
  Daemon(const Daemon&) = delete;
  Daemon& operator=(const Daemon&) = delete;

  Ended run(StartupProbes& probes, bool skips_time);

 private:
  http::HttpSettings server_settings();
  runtime::AttemptSink& sink() {
    return member_ ? static_cast<runtime::AttemptSink&>(member_->guard()) : host_;
  }
  [[nodiscard]] bool are_all_hosts_draining() const {
    return member_ ? member_->is_draining() && !member_->shares_work() : host_.is_draining();
  }
  void on_away(const std::string& reason);
  void keep_audit();
  void keep_erasures();
  void on_trouble(const std::string& trouble);
  [[nodiscard]] bool start_host();
  void listen();
  void log_listening();
  Ended serve(bool skips_time);
  Ended end(const End& end);

  const Config& config_;  // It is that of the start.
  CurrentConfig current_config_;
  const RaisedFileLimit& files_;
  const TokenFreeListeners& listeners_;
  EndWatch& ends_;
  OpenStore& storage_;
  storage::Reader& reader_;
  const runtime::Clock& clock_;
  access::Access access_;
  const SharedSecrets secrets_;
  const std::unique_ptr<http::Certificate> certificate_;
  SpanExport spans_;
  runtime::CrashMark mark_;  // the store has made sure that the folder is ours
  PluginService plugins_;
  runtime::StepCounters counters_;
  runtime::StepCounters connection_counters_;
  TroubleLog troubles_;  // the host's to write
  runtime::JobLogs job_logs_;
  runtime::ProgressBoard progress_;
  runtime::WorkflowCache workflows_;
  runtime::LiveHost host_;
  StoreRetention retention_;
  const std::unique_ptr<cluster::Member> member_;  // null on SQLite
  runtime::ModuleCaller modules_;
  runtime::SecretCaller caller_;
  OutboxClaims outboxes_;
  SourceRouter sources_;
  http::TenantQuotas quotas_;
  runtime::FlowCaller flows_;
  runtime::CallRunner runner_;
  WorkerService workers_;
  rehearsal::CalledCode tested_;
  ConnectionCheck connections_;
  StepServerWatch step_servers_;
  StandingJobs standing_jobs_;
  runtime::Scheduler scheduler_;
  http::JobFigures figures_;
  http::WebhookServer webhooks_;
  JobFolders job_folders_;
  http::ErasureMarks erasure_marks_{
      config_.state_dir, [this](const std::string& mark) {
        if (!member_) return;
        access_.audit.note(
            {.actor = "stepd", .verb = mark_verb, .object = mark, .outcome = access::outcome_done});
      }};
  http::ApiSettings api_;  // This is a copy of the server's.
  ConfigReloader reloader_;
  Problems problems_;
  HostReports reports_;
  LiveUpkeep upkeep_;
  http::HttpServer server_;
  std::unique_ptr<dtm_grpc::DtmGrpcService> dtm_grpc_;  // null unless it listens
  StartupProbes* startup_probes_ = nullptr;             // borrowed during `run`
  bool is_listening_ = false;
  std::string audit_head_;  // as the log has it
};

/// Also after an exception: the threads of the host and the member use what is destroyed first.
Daemon::~Daemon() {
  plugins_.stop();
  step_servers_.stop();
  host_.stop(engine::Duration::zero());
  if (member_) static_cast<void>(member_->stop());
}

http::HttpSettings Daemon::server_settings() {
  http::HttpSettings settings = http_settings(config_, tested_, upkeep_, certificate_.get());
  settings.listen_dtm = listeners_.dtm();
  settings.connections_max =
      connections_within(files_.now(), config_, plugins_.registry().lines().size());
  if (settings.connections_max < config_.connections_max) {
    log::warn("connections_max lowered to=" + std::to_string(settings.connections_max) +
              field("reason", "the limit of open files allows no more"));
  }
  settings.api.survey = &storage_.survey();
  settings.api.links = &storage_.links();
  settings.api.with_eraser = [this](const http::ApiSettings::ErasureWork& work) {
    return host_.run_removal([&](engine::Epoch epoch) { work(storage_.eraser(), epoch); });
  };
  settings.api.erasure_marks = &erasure_marks_;
  settings.api.figures = &figures_;
  settings.api.job_files = &job_folders_;
  settings.api.connection_usage = [this] {
    return connection_usage(*current_config_.snapshot(), connection_counters_);
  };
  settings.api.job_logs = &job_logs_;
  settings.api.progress = &progress_;
  // Only a shared store reports every commit of definitions, and only its reads take long.
  if (member_) settings.api.workflows = &workflows_;
  settings.api.quotas = &quotas_;
  settings.api.plugins = &plugins_;
  settings.api.rescans_plugins = config_.dev;
  settings.api.workers = &workers_;
  settings.api.host_name = config_.store.host_name;
  settings.api.calls_max = config_.workers;
  settings.api.host_state = [this] { return workers_.host_state(); };
  settings.api.unresponsive_for = [this] { return host_.unresponsive_for(); };
  settings.api.webhooks = &webhooks_.webhooks();
  api_ = settings.api;
  return settings;
}

/// The hosts of a shared store learn of each other's marks through the audit log (D19).
void Daemon::keep_erasures() try {
  if (host_.health().store_away) return;
  http::ErasureMarks::Names marks;
  for (storage::AuditFilter filter{.verb = mark_verb}; member_;) {
    const auto rows = access_.store.deeds(filter, storage::lines_per_read);
    if (rows.empty()) break;
    for (const storage::AuditRow& row : rows) marks.insert(row.deed.object);
    filter.before = rows.back().number;
  }
  erasure_marks_.adopt(marks);
  http::repeat_lost_erasures(host_, api_);
} catch (const std::exception& error) {
  log::warn("erasures not repeated yet" + field("reason", error.what()));
}

/// Whoever can write the audit can compute its hashes anew: only one that was kept elsewhere proves
/// anything (X13).
void Daemon::keep_audit() {
  if (host_.health().store_away) return;
  try {
    access_.store.remove_before(clock_.now().wall - retention_.audit_kept());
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
  plugins_.look_at_refused_plugins();
}

void Daemon::on_away(const std::string& reason) {
  if (!reason.empty()) return log::error("database unreachable" + field("reason", reason));
  log::info("database reachable again");
  scheduler_.wake();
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
            field("state_dir", config_.state_dir.string()) +
            " step_types=" + std::to_string(plugins_.registry().catalogue()->types.size()) +
            " version=" + program_version());
}

/// Throws ListenError.
void Daemon::listen() {
  if (std::exchange(is_listening_, true)) return;
  if (!config_.listen_dtm_grpc.empty()) {
    http::HttpSettings settings = http_settings(config_, tested_, upkeep_, certificate_.get());
    settings.api.quotas = &quotas_;
    dtm_grpc_ = std::make_unique<dtm_grpc::DtmGrpcService>(
        host_, access_, listeners_.dtm_grpc(), std::move(settings.api), settings.report);
  }
  webhooks_.start();
  startup_probes_->stop();
  server_.start();
  log_listening();
  notify_service_manager("READY=1\nSTATUS=");
}

/// False: it cannot join the other hosts yet.
bool Daemon::start_host() {
  if (member_ && !member_->try_join()) return false;
  retention_.start(member_ ? member_->membership().retention
                           : storage_.adopt_retention(config_.retention));
  workers_.recall_settings();
  job_folders_.claim({});  // Jobs may expire as soon as the host starts.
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
             workflows_.invalidate();
             webhooks_.webhooks().invalidate();
             scheduler_.wake();
           },
       .on_away = [this](const std::string& reason) { on_away(reason); },
       .on_expired =
           [](const storage::UnusedRecords& unused) {
             log::warn("unused records expired" + field("events", std::to_string(unused.events)) +
                       field("dead_letters", std::to_string(unused.dead_letters)));
           },
       .on_assertion = std::bind_front(&SuspectFile::add, SuspectFile(config_.state_dir))});
  job_folders_.start();
  if (member_) member_->start();
  remember_store(config_, host_.lineage());
  return true;
}

Ended Daemon::run(StartupProbes& probes, bool skips_time) {
  startup_probes_ = &probes;
  try {
    return serve(skips_time);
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

Ended Daemon::serve(bool skips_time) {
  // Taking over the jobs needs a write. Reads do not, and are answered meanwhile (D4).
  const auto answer_reads = [this](const std::string& reason) {
    host_.wait_for_room(reason);
    listen();
  };
  auto asked = repeat_until_done(
      ends_, [this] { return start_host(); }, answer_reads);
  if (!asked && member_) asked = repeat_until_done(ends_, [this] { return member_->is_ready(); });
  if (!asked && member_ && !member_->membership().alone && listeners_.has_ports()) {
    // The other hosts learn of these ports from their next heartbeat (X55).
    asked = ends_.wait(std::chrono::seconds(1));
  }
  if (asked) return end(*asked);
  const bool has_waited = is_listening_;
  access_.audit.note({.actor = "stepd",
                      .verb = "start",
                      .details = "version=" + program_version() +
                                 " configuration=" + access::hash_of(to_toml(config_)),
                      .outcome = access::outcome_done});
  keep_audit();
  keep_erasures();
  workers_.functions().start();
  plugins_.start();
  step_servers_.watch_only(step_server_names(config_));
  if (has_waited) on_trouble({});
  standing_jobs_.start();
  scheduler_.start();
  workers_.open();
  problems_.start();
  reports_.start();
  reloader_.start();
  listen();
  std::optional<TimeSkipper> skipper;
  if (skips_time) skipper.emplace(host_, scheduler_, storage_.own_clock());
  while (true) {
    if (const auto asked_to_end = ends_.wait(house_is_kept_every)) return end(*asked_to_end);
    keep_audit();
    keep_erasures();
    plugins_.forget_builds();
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
  const auto grace_left = [until = std::chrono::steady_clock::now() + config_.stop_grace] {
    const auto left = until - std::chrono::steady_clock::now();
    return std::max(std::chrono::ceil<engine::Duration>(left), engine::Duration::zero());
  };
  workers_.drain();
  if (member_) member_->stop_waiting();
  plugins_.cancel_starts();
  reloader_.stop();
  plugins_.stop();
  step_servers_.stop();
  static_cast<void>(tested_.end({}));  // The calls of tests end beside those of jobs.
  // The listeners stay open meanwhile: scripts call the API, and few senders repeat a webhook.
  host_.finish_requests(grace_left() - config_.stop_grace / 5);
  upkeep_.stop();
  job_folders_.stop();
  connections_.stop();
  dtm_grpc_.reset();
  webhooks_.stop();
  server_.stop();
  keep_audit();
  const bool calls_over = host_.stop(grace_left());
  if (calls_over) workers_.hub().acknowledge_all();
  workers_.hub().end_sessions();
  server_.close_workers();
  standing_jobs_.stop();
  scheduler_.stop();
  workers_.stop();
  const bool all_over =
      calls_over && tested_.end(grace_left()) && connections_.wait_until_idle(grace_left());
  if (end.why == End::Why::assertion_failed) return Ended::assertion_failed;
  if (!asked) return end.why == End::Why::storage_broken ? Ended::storage_broken : Ended::failed;
  if (!all_over) {
    log::warn(
        "ended while calls were running; they are called again, told that their outcome is "
        "unknown");
    log::flush();
    runtime::exit_blaming_nobody(exit_ok);
  }
  if (member_ && !(reports_.stop() && member_->stop())) {
    log::warn("ended while the database did not answer");
    log::flush();
    runtime::exit_blaming_nobody(exit_ok);
  }
  workers_.hub().shut_down();
  plugins_.quiesce(std::chrono::ceil<std::chrono::milliseconds>(grace_left()));
  SuspectFile(config_.state_dir).remove();
  log::info("ended");
  return Ended::in_order;
}

}  // namespace

Ended run_daemon(const Config& config, const ConfigSource& source, const RaisedFileLimit& files,
                 bool skips_time) {
  const TokenFreeListeners listeners(config);
  export_egress_rules(config, listeners);
  // All are leaked on every way out but the orderly one: with calls under way nothing can be taken
  // down.
  auto ends = std::make_unique<EndWatch>();
  StartupProbes probes(config);
  std::unique_ptr<OpenStore> storage;
  std::unique_ptr<Daemon> daemon;
  const auto construct = [&] {
    if (!storage) storage = std::make_unique<OpenStore>(config, listeners);
    daemon = std::make_unique<Daemon>(config, source, files, listeners, *ends, *storage);
    return true;
  };
  const auto asked = repeat_until_done(*ends, construct);
  if (asked) {
    log::info("ending" + field("reason", asked->message));
    return Ended::in_order;
  }
  const auto ended = daemon->run(probes, skips_time);
  if (ended != Ended::in_order) {
    (void)daemon.release();
    (void)storage.release();
    (void)ends.release();
  }
  return ended;
}

}  // namespace stepd::daemon
