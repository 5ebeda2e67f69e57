#include <sys/resource.h>
#include <sys/time.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "host/core/runtime/logs/job_logs.hpp"
#include "host/core/runtime/metrics/settled_jobs.hpp"
#include "host/features/definitions/admission_figures.hpp"
#include "host/features/doctor/upkeep.hpp"
#include "host/features/hosts/host_state.hpp"
#include "host/features/jobs/figures/figure_routes.hpp"
#include "host/features/monitoring/metrics_page.hpp"
#include "host/features/monitoring/waiting_times.hpp"
#include "host/features/quotas/quota_usage.hpp"
#include "host/features/routes.hpp"
#include "host/features/schedules/failed_jobs.hpp"
#include "host/features/webhooks/webhooks.hpp"
#include "host/features/workers/worker_figures.hpp"
#include "model/names.hpp"
#include "model/notice.hpp"

/// The daemon's numbers in Prometheus' text format. Labels have few values: none says whose a job
/// is or which.
namespace stepd::http {
namespace {

using Page = MetricsPage;

constexpr std::size_t types_max = 200;

void write_jobs(Page& page, runtime::Host& host) {
  const storage::Facts facts = host.reader().facts();
  page.family("jobs", "gauge", "Jobs on record, by state.");
  std::array<std::uint64_t, static_cast<std::size_t>(engine::JobWord::discarded) + 1> jobs{};
  for (const auto& [word, count] : host.reader().counts())
    jobs.at(static_cast<std::size_t>(word)) = count;
  for (std::size_t word = 0; word < jobs.size(); ++word) {
    page.sample(jobs.at(word), {{"state", engine::name_of(static_cast<engine::JobWord>(word))}});
  }
  page.gauge("jobs_attention", "Jobs that need attention.", facts.attention);
  page.gauge("dead_letters", "Failed deliveries, excluding early letters.", facts.dead_letters);
  page.gauge("early_letters", "Dead letters that wait for their saga instance to start.",
             facts.early_letters);
  page.gauge("store_size_bytes", "Size of the job store.", facts.bytes);
}

void write_jobs_without_bodies(Page& page, JobFigures& figures) {
  page.family("jobs_without_bodies", "gauge",
              "Jobs on record, by state, without bodies and successful undos.");
  for (const auto& [state, jobs] : count_without_bodies(figures)) {
    page.sample(jobs, {{"state", state}});
  }
}

void write_settled_jobs(Page& page, const runtime::SettledJobs& settled) {
  page.family("notices_total", "counter", "Notices that this host has recorded, by code.");
  for (const engine::NoticeKind& kind : engine::notice_kinds()) {
    page.sample(settled.notices(kind.name), {{"code", kind.name}});
  }
  const runtime::SettledJobs::Counts counts = settled.counts();
  page.family("jobs_settled_total", "counter",
              "Jobs and named sub-workflows that have settled on this host, by end state.");
  for (const auto& [workflow, count] : counts) {
    for (std::size_t state = 0; state < count.by_state.size(); ++state) {
      page.sample(count.by_state.at(state),
                  {{"workflow", workflow},
                   {"state", engine::name_of(static_cast<engine::SettledState>(state))}});
    }
  }
  page.family("job_duration_seconds", "histogram",
              "Time from the submit or the start time of those jobs until they settled.");
  for (const auto& [workflow, count] : counts) page.histogram(count, {"workflow", workflow});
}

using SemaphoresByName = std::map<std::string, SemaphoreFigures>;

void write_waiting_times(Page& page, const WaitingTimes& times, const SemaphoresByName& queues,
                         const SemaphoresByName& limits, engine::TimePoint now) {
  page.family("oldest_waiting_job_age_seconds", "gauge",
              "How long a job that could run has been waiting; 0 if none waits.");
  const auto write = [&](std::string_view waits_for, engine::TimePoint since) {
    const std::chrono::duration<double> age = now - std::min(since, now);
    page.sample(age.count(), {{"waits_for", waits_for}});
  };
  const auto earliest = [](const SemaphoresByName& semaphores) {
    engine::TimePoint since = engine::TimePoint::max();
    for (const auto& [name, each] : semaphores) since = std::min(since, each.waiting_since);
    return since;
  };
  if (times.for_slot) write("slot", *times.for_slot);
  write("step_type", times.for_step_type);
  write("quota", times.for_quota);
  write("queue", earliest(queues));
  write("limit", earliest(limits));
}

void write_queues(Page& page, const SemaphoresByName& queues) {
  page.family("queue_waiting", "gauge", "Jobs that wait for a permit of a queue.");
  for (const auto& [name, queue] : queues) page.sample(queue.waiting, {{"queue", name}});
  page.family("queue_running", "gauge", "Jobs that use a permit of a queue.");
  for (const auto& [name, queue] : queues) page.sample(queue.running, {{"queue", name}});
}

void write_limits(Page& page, const SemaphoresByName& limits) {
  page.family("limit_waiting", "gauge", "Calls that wait for a permit of a limit.");
  for (const auto& [name, limit] : limits) page.sample(limit.waiting, {{"limit", name}});
  page.family("limit_running", "gauge", "Calls that use a permit of a limit.");
  for (const auto& [name, limit] : limits) page.sample(limit.running, {{"limit", name}});
  page.family("breakers_open", "gauge", "Open circuit breakers of a limit and its keys.");
  for (const auto& [name, limit] : limits) page.sample(limit.breakers_open, {{"limit", name}});
}

void write_schedules(Page& page, const ScheduleFigures& figures) {
  page.family("schedule_missed_total", "counter",
              "Firings that were not caught up or were refused; absent while there are none.");
  for (const auto& [name, missed] : figures.missed) page.sample(missed, {{"schedule", name}});
  page.family("schedule_skipped_total", "counter",
              "Firings that were dropped before they started; absent while there are none.");
  for (const auto& [name, count] : figures.skipped) page.sample(count, {{"schedule", name}});
  page.gauge("schedules_failing", "Schedules whose last firing was refused.",
             figures.failing.size());
}

void write_failed_schedule_jobs(Page& page, const std::vector<FailedJobs>& schedules) {
  std::map<std::string_view, std::size_t> by_name;
  for (const FailedJobs& failed : schedules) {
    const std::string_view name = failed.schedule.name;
    const bool is_listed = by_name.size() < figure_names_max || by_name.contains(name);
    std::size_t& most = by_name[is_listed ? name : other_names];
    most = std::max(most, failed.in_a_row);
  }
  page.family("schedule_consecutive_failures", "gauge",
              "Latest jobs of a schedule that have failed in a row; absent while there are none.");
  for (const auto& [name, jobs] : by_name) page.sample(jobs, {{"schedule", name}});
}

void write_webhooks(Page& page, const Webhooks* webhooks) {
  page.family("webhook_requests_total", "counter",
              "Requests to inbound webhooks, by outcome; absent while there are none.");
  if (webhooks == nullptr) return;
  for (const auto& [webhook, outcome, requests] : webhooks->counts()) {
    page.sample(requests, {{"webhook", webhook}, {"outcome", outcome_word(outcome)}});
  }
}

/// Without samples unless the store is shared, or its only host is draining.
void write_hosts(Page& page, const Scope& scope) {
  const runtime::Host& host = scope.host;
  const bool has_samples = scope.host.hosts() != nullptr || host.is_draining();
  const storage::HostList list = has_samples ? all_hosts(scope) : storage::HostList{};
  page.family("hosts", "gauge", "Hosts of a shared store, by state.");
  for (const HostState state : host_states) {
    if (has_samples) page.sample(count_hosts(list, state), {{"state", name_of(state)}});
  }
  page.family("host_jobs_held", "gauge", "Jobs of a shared store that this host holds.");
  if (const storage::HostLine* own = host_with(list, host.epoch())) page.sample(own->jobs_held);
}

void write_workers(Page& page, const Scope& scope) {
  const std::vector<workers::WorkerLine> lines = listed_workers(scope);
  using enum workers::WorkerState;
  page.family("workers", "gauge", "Workers of all hosts, by state.");
  for (const workers::WorkerState state : {connected, draining, disconnected}) {
    page.sample(std::ranges::count(lines, state, &workers::WorkerLine::state),
                {{"state", worker_state_name(state)}});
  }
  std::size_t slots = 0;
  std::size_t calls = 0;
  std::size_t capacity = 0;
  std::size_t suspects = 0;
  for (const workers::WorkerLine& line : lines) {
    if (line.state == connected) slots += line.slots;
    calls += line.calls;
    if (line.state == connected) capacity += line.capacity;
    suspects += line.suspect_calls;
  }
  page.gauge("worker_slots", "Slots of the workers that take calls.", slots);
  page.gauge("worker_calls", "Calls that workers have been sent and have not answered.", calls);
  page.gauge("worker_capacity", "Slots of workers, without those of blocked processes.", capacity);
  page.gauge("worker_suspect_calls", "Calls of steps that may crash or block a worker.", suspects);
  std::size_t awaited = 0;
  for (const AwaitedWorker& worker : awaited_workers(silent_calls(scope))) awaited += worker.calls;
  page.gauge("worker_awaited_calls", "Calls that wait for a worker that is out of reach.", awaited);
}

/// A job may name any step type, so only the largest backlogs get a label of their own (X27).
void write_backlogs(Page& page, const std::vector<BacklogFigures>& backlogs) {
  page.family("backlog_jobs", "gauge", "Jobs that wait for a step type or for one of its workers.");
  std::map<std::string_view, std::uint64_t> others;
  for (std::size_t at = 0; at < backlogs.size(); ++at) {
    const BacklogFigures& backlog = backlogs[at];
    if (at < types_max && !backlog.label.empty()) {
      page.sample(
          backlog.jobs,
          {{"type", backlog.type}, {"waits_for", backlog.waits_for}, {"label", backlog.label}});
    } else if (at < types_max) {
      page.sample(backlog.jobs, {{"type", backlog.type}, {"waits_for", backlog.waits_for}});
    } else {
      others[backlog.waits_for] += backlog.jobs;
    }
  }
  for (const auto& [waits_for, jobs] : others) {
    page.sample(jobs, {{"type", "(others)"}, {"waits_for", waits_for}});
  }
}

void write_problem_counts(Page& page, const std::vector<Finding>& problems) {
  std::map<std::string_view, std::size_t> by_kind;
  for (const Finding& problem : problems) ++by_kind[problem.code];
  page.family("problems", "gauge", "Problems that the status lists; absent while there are none.");
  for (const auto& [kind, count] : by_kind) page.sample(count, {{"kind", kind}});
}

/// The figures that are read from the store. Absent: the database is away.
std::optional<Page> recorded_figures(const Scope& scope,
                                     const std::vector<runtime::StepLoad>& loads) try {
  runtime::Host& host = scope.host;
  Page page;
  write_jobs(page, host);
  if (JobFigures* figures = scope.settings.figures) write_jobs_without_bodies(page, *figures);
  if (runtime::SettledJobs* settled = host.settled_jobs()) settled->expect_workflows(host.reader());
  const engine::TimePoint now = host.now().wall;
  const auto queues = semaphore_figures(host.reader(), engine::DefinitionKind::queue, now);
  const auto limits = semaphore_figures(host.reader(), engine::DefinitionKind::limit, now);
  write_queues(page, queues);
  write_limits(page, limits);
  write_schedules(page, schedule_figures(host.reader()));
  write_failed_schedule_jobs(page, schedules_with_failed_jobs(scope));
  write_problem_counts(page, scope.settings.upkeep->problems());
  write_hosts(page, scope);
  write_workers(page, scope);
  const std::vector<BacklogFigures> backlogs = backlog_figures(scope, loads);
  write_backlogs(page, of_step_types(backlogs));
  write_waiting_times(page, waiting_times(scope, backlogs), queues, limits, now);
  return page;
} catch (const storage::StoreError& error) {
  if (error.kind != storage::StoreError::Kind::away) throw;
  return std::nullopt;
}

void write_health(Page& page, const runtime::HostHealth& health) {
  page.gauge("jobs_in_memory", "Jobs that the daemon is at work on.", health.jobs_in_memory);
  page.gauge("store_trouble", "1: nothing is accepted, for the store cannot be written.",
             health.storage_trouble.empty() && !health.store_away ? 0 : 1);
  page.gauge("store_away", "1: the database cannot be reached or is read-only.",
             health.store_away ? 1 : 0);
  page.family("events_expired_total", "counter", "Events that expired before a wait took them.");
  page.sample(health.expired.events);
  page.family("dead_letters_expired_total", "counter",
              "Dead letters that expired before they were replayed or discarded.");
  page.sample(health.expired.dead_letters);
  using Seconds = std::chrono::duration<double>;
  const auto& lock = health.write_lock;
  page.family("store_lock_acquisitions_total", "counter", "Times this host got the write lock.");
  if (lock) page.sample(lock->acquisitions);
  page.family("store_lock_wait_seconds_total", "counter", "Time spent waiting for the write lock.");
  if (lock) page.sample(Seconds(lock->waited).count());
  page.family("store_lock_held_seconds_total", "counter", "Time spent holding the write lock.");
  if (lock) page.sample(Seconds(lock->held).count());
  page.family("store_shared_writes_total", "counter",
              "Times this host got the write lock in shared mode, beside other hosts.");
  if (lock) page.sample(lock->shared);
  page.family("store_repeated_writes_total", "counter",
              "Shared writes that were rolled back and repeated exclusively.");
  if (lock) page.sample(lock->repeated);
}

void write_plugins(Page& page, const std::vector<plugin::PluginLine>& lines) {
  const auto count = [&lines](plugin::Standing standing) {
    return std::ranges::count(lines, standing, &plugin::PluginLine::standing);
  };
  page.family("plugins", "gauge", "Builds of plugins, by standing.");
  page.sample(count(plugin::Standing::loaded), {{"state", "loaded"}});
  page.sample(count(plugin::Standing::refused), {{"state", "refused"}});
}

std::uint64_t ended(const runtime::StepCount& count) {
  std::uint64_t sum = 0;
  for (const std::uint64_t each : count.ended) sum += each;
  return sum;
}

/// Those that were called most; a label with any number of values would fill a server.
std::vector<runtime::StepLoad> busiest(std::vector<runtime::StepLoad> loads) {
  std::ranges::stable_sort(loads, std::greater{},
                           [](const runtime::StepLoad& load) { return load.count.begun; });
  std::erase_if(loads, [](const auto& load) { return load.count.begun == 0 && load.ready == 0; });
  if (loads.size() > types_max) loads.resize(types_max);
  return loads;
}

void write_calls(Page& page, const std::vector<runtime::StepLoad>& loads) {
  page.family("step_calls_running", "gauge", "Calls of steps under way.");
  for (const auto& load : loads) {
    page.sample(load.count.begun - ended(load.count), {{"type", load.type}});
  }
  page.family("steps_waiting", "gauge", "Steps that are ready and wait for a slot.");
  for (const auto& load : loads) page.sample(load.ready, {{"type", load.type}});
  page.family("steps_waiting_for_cores", "gauge",
              "Of those, the steps whose plugin keeps all cores busy.");
  for (const auto& load : loads) page.sample(load.for_cores, {{"type", load.type}});
  page.family("step_calls_total", "counter", "Calls of steps that are over, by outcome.");
  for (const auto& load : loads) {
    for (std::size_t kind = 0; kind < load.count.ended.size(); ++kind) {
      if (load.count.ended[kind] == 0) continue;
      page.sample(load.count.ended[kind],
                  {{"type", load.type},
                   {"outcome", engine::name_of(static_cast<engine::OutcomeKind>(kind))}});
    }
  }
  page.family("step_cpu_seconds_total", "counter", "Processor time of calls.");
  for (const auto& load : loads) {
    page.sample(std::chrono::duration<double>(load.count.cpu).count(), {{"type", load.type}});
  }
  page.family("step_call_duration_seconds", "histogram", "How long calls took.");
  for (const auto& load : loads) page.histogram(load.count.ran, {"type", load.type});
  page.family("step_wait_duration_seconds", "histogram",
              "How long steps were ready before their call began.");
  for (const auto& load : loads) page.histogram(load.count.waited, {"type", load.type});
}

void write_requests(Page& page, const Scope& scope) {
  page.family("http_requests_total", "counter", "Requests, by operation and class of status.");
  for (std::size_t route = 0; route < operations::all().size(); ++route) {
    for (std::size_t digit = 1; digit < scope.requests[route].size(); ++digit) {
      const std::uint64_t count = scope.requests[route].at(digit);
      const std::string code = std::to_string(digit) + "xx";
      if (count != 0) page.sample(count, {{"route", operations::all()[route].id}, {"code", code}});
    }
  }
  page.family("access_refused_total", "counter", "Refusals for a token, role, tenant or secret.");
  page.sample(scope.access.audit.refusals());
  page.family("erased_records_total", "counter", "Jobs, messages and events that were erased.");
  page.sample(scope.settings.erased_records->load());
}

void write_connections(Page& page, const ConnectionFigures& figures) {
  page.gauge("http_connections", "Open connections of all kinds.", figures.open);
  page.gauge("http_connections_limit", "Connections that may be open.", figures.limit);
  page.gauge("http_waiting_requests", "Requests that wait for a job, a commit or their body.",
             figures.waiting);
  page.gauge("http_streams", "Open event streams.", figures.streams);
  page.family("http_refused_total", "counter", "Refusals at the limit of connections.");
  page.sample(figures.connections_refused, {{"code", "too_many_connections"}});
  page.sample(figures.streams_refused, {{"code", "too_many_streams"}});
}

void write_quotas(Page& page, const QuotaFigures& figures) {
  page.family("quota_refusals_total", "counter", "Jobs and requests that a quota has refused.");
  for (const auto& [quota, count] : figures.refusals) page.sample(count, {{"quota", quota}});
  page.family("quota_tenants_at_limit", "gauge", "Tenants that use all of a quota.");
  for (const auto& [quota, count] : figures.tenants_at_limit)
    page.sample(count, {{"quota", quota}});
}

void write_expiring_tokens(Page& page, const Scope& scope) try {
  page.family("tokens_expiring", "gauge", "Tokens near their expiry that no other has replaced.");
  if (scope.host.health().store_away) return;
  page.sample(access::expiring_tokens(scope.access.tokens.all(), scope.host.now().wall).size());
} catch (const storage::StoreError&) {
  return;  // Other metrics report the outage.
}

void write_upkeep(Page& page, const Scope& scope) {
  const Upkeep::Figures figures = scope.settings.upkeep->figures();
  const auto seconds = [](engine::TimePoint time) {
    return std::chrono::floor<std::chrono::seconds>(time.time_since_epoch()).count();
  };
  page.gauge("store_free_bytes", "Room on the disk of the state folder.", figures.free_bytes);
  // A shared store has no reserve, and is backed up with the database's own tools.
  if (scope.host.hosts() == nullptr) {
    page.gauge("store_reserve_bytes", "Space held back so that jobs can be removed on a full disk.",
               figures.reserve_bytes);
    page.gauge("backup_last_success_timestamp_seconds", "When the last backup began; 0: never.",
               seconds(figures.last_backup.value_or(engine::TimePoint{})));
  }
  page.family("certificate_expiry_timestamp_seconds", "gauge", "When the one in force ends.");
  if (figures.certificate_ends) page.sample(seconds(*figures.certificate_ends));
  page.family("client_certificate_expiry_timestamp_seconds", "gauge",
              "When a certificate expires that stepd presents to a server.");
  for (const auto& [file, end] : figures.client_certificate_ends)
    page.sample(seconds(end), {{"file", file}});
  write_expiring_tokens(page, scope);
  page.family("spans_dropped_total", "counter", "Spans that no collector has taken.");
  page.sample(figures.spans_dropped);
  page.family("source_messages_ignored_total", "counter",
              "Messages for which the condition of a broker's source was false.");
  for (const auto& [names, count] : figures.ignored_messages)
    page.sample(count, {{"broker", names.first}, {"source", names.second}});
  page.gauge("config_last_reload_successful", "0 if the last reload of the configuration failed.",
             figures.reload.has_failed ? 0 : 1);
  page.gauge("config_last_reload_success_timestamp_seconds",
             "When the configuration was last loaded or reloaded.",
             seconds(figures.reload.succeeded_at));
  page.gauge("config_keys_needing_restart", "Changed keys that the last reload could not apply.",
             figures.reload.keys_needing_restart);
}

void write_job_logs(Page& page, const runtime::JobLogs* logs) {
  const auto counts = logs != nullptr ? logs->counts() : runtime::JobLogs::Counts{};
  page.family("job_log_lines_total", "counter", "Lines of calls that were stored with their jobs.");
  page.sample(counts.written);
  page.family("job_log_lines_dropped_total", "counter",
              "Lines of calls that were never stored, because of a flood or a full disk.");
  page.sample(counts.dropped);
  const auto chunks = logs != nullptr ? logs->chunk_counts() : runtime::JobLogs::Counts{};
  page.family("stream_chunks_total", "counter", "Chunks that were stored in the streams of jobs.");
  page.sample(chunks.written);
  page.family("stream_chunks_dropped_total", "counter",
              "Chunks that the host never stored, because of a flood or a full disk.");
  page.sample(chunks.dropped);
}

void write_process(Page& page, const runtime::HostHealth& health, engine::TimePoint now) {
  rusage used{};
  ::getrusage(RUSAGE_SELF, &used);
  const auto seconds = [](const timeval& time) {
    return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
  };
  page.family("process_cpu_seconds_total", "counter",
              "Processor time of the daemon, plugins apart.");
  page.sample(seconds(used.ru_utime) + seconds(used.ru_stime));
  std::uint64_t pages = 0;
  std::ifstream("/proc/self/statm") >> pages >> pages;
  page.gauge("process_resident_memory_bytes", "Memory of the daemon, plugins apart.",
             pages * static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE)));
  std::error_code none;
  page.gauge("process_open_fds", "Open files of the daemon.",
             std::distance(std::filesystem::directory_iterator("/proc/self/fd", none), {}));
  page.gauge("uptime_seconds", "Since the daemon began.",
             std::chrono::duration<double>(now - health.started_at).count());
}

}  // namespace

Answer show_metrics(const Scope& scope, Request&) {
  runtime::HostHealth health = scope.host.health();
  std::vector<runtime::StepLoad> loads = scope.host.step_loads();
  std::optional<Page> recorded = health.store_away ? std::nullopt : recorded_figures(scope, loads);
  health.store_away = !recorded;
  Page page = std::move(recorded).value_or(Page());
  page.family("build_info", "gauge", "1; its label tells the version.");
  page.sample(1, {{"version", scope.settings.version}});
  write_health(page, health);
  if (const auto* settled = scope.host.settled_jobs()) write_settled_jobs(page, *settled);
  write_plugins(page, scope.host.plugins());
  write_calls(page, busiest(std::move(loads)));
  write_connection_usage(page, scope.settings.connection_usage());
  write_requests(page, scope);
  write_webhooks(page, scope.settings.webhooks);
  write_connections(page, scope.settings.connections());
  write_quotas(page, quota_figures(scope, health.store_away));
  write_upkeep(page, scope);
  write_job_logs(page, scope.settings.job_logs);
  write_process(page, health, scope.host.now().wall);
  return Reply{.body = std::move(page).text(),
               .content_type = "text/plain; version=0.0.4; charset=utf-8"};
}

}  // namespace stepd::http
