#include "host/executors/plugin_process/process_module.hpp"

#include <algorithm>
#include <exception>
#include <utility>

#include "model/no_process.hpp"

namespace stepd::contained {
namespace {

using engine::OutcomeKind;

constexpr std::chrono::milliseconds until_a_process_may_be_had{1000};

/// A process can end or refuse a line before it begins a call, which is then placed again.
constexpr int placements_max = 4;

/// Of jobs that never call again, too; the oldest are forgotten.
constexpr std::size_t suspects_max = 10'000;

engine::Outcome unsuccessful(OutcomeKind kind, engine::Error error) {
  engine::Outcome outcome;
  outcome.kind = kind;
  outcome.error = std::move(error);
  return outcome;
}

engine::Outcome without_process(NotNow refusal) {
  auto outcome = unsuccessful(OutcomeKind::not_started,
                              {std::string(engine::no_process_code), std::move(refusal.why), {}});
  outcome.retry_after = refusal.again_after;
  return outcome;
}

}  // namespace

ProcessModule::ProcessModule(const ProcessSettings& settings, std::string plugin,
                             std::shared_ptr<ProcessPool> pool, ProcessPool::SharedBuild build,
                             std::shared_ptr<LiveProcess> opened)
    : settings_(settings),
      plugin_(std::move(plugin)),
      pool_(std::move(pool)),
      build_(std::move(build)),
      opened_(std::move(opened)) {}

engine::Outcome ProcessModule::run(const engine::CallRequest& request, plugin::CallPorts& ports,
                                   std::stop_token stop) try {
  for (int placements = 0; placements < placements_max; ++placements) {
    auto placed = pool_->acquire(build_, demand_of(request), stop);
    if (auto* refusal = std::get_if<NotNow>(&placed)) return without_process(std::move(*refusal));
    auto& lease = std::get<ProcessPool::Lease>(placed);
    const auto printed = lease.seat().process().prints_for(&ports);
    auto heard = converse(lease.seat(), request, ports, stop, settings_.limits);
    if (auto outcome = judged(std::move(heard), lease, request, ports)) return *std::move(outcome);
    if (!lease.seat().was_refused()) static_cast<void>(lease.seat().process().death());
    if (stop.stop_requested()) break;
  }
  return without_process(
      {"no process of plugin " + plugin_ + " began the call", until_a_process_may_be_had});
} catch (const std::exception& error) {
  return without_process(
      {"the host has no means to call plugin " + plugin_ + " now: " + error.what(),
       until_a_process_may_be_had});
}

ProcessPool::Demand ProcessModule::demand_of(const engine::CallRequest& request) {
  const bool has_heartbeat = request.heartbeat != engine::Duration::zero();
  ProcessPool::Demand demand{.timeout = has_heartbeat ? request.heartbeat : request.timeout};
  if (request.is_function) demand.function = request.id.job;
  if (!request.is_suspect && !has_suspects_) return demand;
  const ProcessPool::StepKey step{request.id.job, request.step_index};
  const std::scoped_lock lock(mutex_);
  if (request.is_suspect || suspects_.contains(step)) demand.suspect = step;
  return demand;
}

void ProcessModule::set_suspect(const engine::CallRequest& request, bool is_suspect) {
  if (!is_suspect && !has_suspects_) return;
  const ProcessPool::StepKey step{request.id.job, request.step_index};
  const std::scoped_lock lock(mutex_);
  suspects_.erase(step);
  if (is_suspect) {
    if (suspects_.size() == suspects_max) suspects_.erase(suspects_.begin());
    suspects_.insert(step);
  }
  has_suspects_ = !suspects_.empty();
}

/// Nothing: the process has ended before it began with the call.
std::optional<engine::Outcome> ProcessModule::judged(std::variant<engine::Outcome, Unheard> heard,
                                                     ProcessPool::Lease& lease,
                                                     const engine::CallRequest& request,
                                                     plugin::CallPorts& ports) {
  if (auto* outcome = std::get_if<engine::Outcome>(&heard)) {
    lease.note_answered(*outcome);
    set_suspect(request, false);
    return std::move(*outcome);
  }
  const auto& unheard = std::get<Unheard>(heard);
  if (!unheard.has_begun) return std::nullopt;
  LiveProcess& process = lease.seat().process();
  const auto culprit = blamed(process.death(), lease.is_alone());
  const bool is_at_fault = culprit == lease.seat().number();
  // Resolving a trace may take seconds, in which an innocent call could time out.
  Death death =
      culprit && !is_at_fault ? without_trace(process.death()) : process.diagnosed_death();
  death.printed.insert(0, unheard.printed);
  // A sanitizer's report may show values of another tenant's call.
  if (!is_at_fault && death.in_flight.size() > 1) death.sanitizer_report.clear();
  engine::Outcome outcome = outcome_of(death, lease, request);
  if (!has_suspects(death)) return outcome;
  set_suspect(request, true);
  outcome.is_suspect = !is_at_fault;
  if (culprit && !is_at_fault) {
    ports.log(STEPD_LOG_INFO, outcome.error.message, {});
    return outcome;
  }
  ports.log(STEPD_LOG_ERROR, in_words(death, "the process of plugin " + plugin_), {});
  for (const std::string& block : crash_report(death)) ports.log(STEPD_LOG_ERROR, block, {});
  return outcome;
}

engine::Outcome ProcessModule::outcome_of(const Death& death, const ProcessPool::Lease& lease,
                                          const engine::CallRequest& request) const {
  const std::uint32_t line = lease.seat().number();
  const auto culprit = blamed(death, lease.is_alone());
  const std::string fact = in_words(death, "the process of plugin " + plugin_);
  if (culprit == line && death.by_host == Death::ByHost::overran) {
    // Nobody knows what it has done until then.
    auto killed = unsuccessful(
        OutcomeKind::effect_unknown,
        {"killed",
         "did not stop within " + std::to_string(lease.seat().process().kill_after().count()) +
             " ms after it was asked to, so its process was killed" + in_place(death),
         details_of(death)});
    killed.used = death.used;
    return killed;
  }
  if (culprit == line) {
    auto crashed =
        unsuccessful(OutcomeKind::crashed,
                     {"crashed", with_print(fact + " in a call of " + request.type, death.printed),
                      details_of(death)});
    crashed.used.memory_kib = death.used.memory_kib;
    if (death.culprit == line) crashed.used.cpu = death.used.cpu;
    return crashed;
  }
  if (culprit) {
    text::JsonText details;
    if (death.by_host == Death::ByHost::overran) details = text::JsonText(R"({"killed":true})");
    return unsuccessful(
        OutcomeKind::interrupted,
        {"interrupted", fact + ", through a call of another step; this one runs alone next time",
         details});
  }
  if (!has_suspects(death)) {
    return unsuccessful(OutcomeKind::interrupted, {"interrupted", fact + ", through no call", {}});
  }
  return unsuccessful(
      OutcomeKind::interrupted,
      {"interrupted",
       with_print(fact + ", and it is not known which call ended it: this one runs alone next time",
                  death.printed),
       {}});
}

}  // namespace stepd::contained
