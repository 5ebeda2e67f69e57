#include "host/features/hosts/host_reasons.hpp"

#include <algorithm>
#include <array>

#include "base/http/text.hpp"
#include "host/core/rules/job_machine.hpp"
#include "host/features/hosts/host_state.hpp"
#include "host/features/jobs/render.hpp"
#include "model/shared_catalogue.hpp"

namespace stepd::http {
namespace {

constexpr std::size_t steps_placed_max = 100;

/// Any host that a worker connects to may run such a step, so it waits for no particular one.
bool awaits_worker(const engine::Reason& reason) {
  return reason.code == "waiting_for_worker" || reason.code == "waiting_for_slot";
}

/// The reasons of a step that is ready and lacks only a thread or a plugin.
bool awaits_call(const engine::Reason& reason) {
  constexpr std::array<std::string_view, 4> codes{"ready", "waiting_for_type",
                                                  "waiting_for_version", "waiting_for_build"};
  return std::ranges::count(codes, reason.code) > 0;
}

void add_draining(std::vector<engine::Reason>& reasons, std::string message, bool is_ready) {
  const bool is_cause = is_ready || std::ranges::any_of(reasons, awaits_worker);
  reasons.insert(
      is_cause ? reasons.begin() : reasons.end(),
      {.code = "all_hosts_draining", .message = std::move(message), .hints = {{"list_hosts"}}});
}

}  // namespace

void add_only_host_draining(std::vector<engine::Reason>& reasons, const engine::JobState& job) {
  if (job.settled) return;
  add_draining(reasons, "stepd is draining, so no call starts: resume or restart it",
               std::ranges::any_of(reasons, awaits_call));
}

std::vector<engine::Reason> why_on_any_host(const engine::JobState& job,
                                            const engine::Catalogue& catalogue,
                                            const engine::Mail& mail) {
  auto reasons = engine::why(job, catalogue, mail.children, mail.permits);
  if (std::ranges::count(reasons, "waiting_for_host", &engine::Reason::code) == 0) return reasons;
  engine::Catalogue all_here = catalogue;
  for (auto& [name, type] : all_here.types) type.elsewhere = false;
  for (auto& [name, builds] : all_here.earlier) {
    for (engine::EarlierBuild& build : builds) build.type.elsewhere = false;
  }
  return engine::why(job, all_here, mail.children, mail.permits);
}

HostReasons::HostReasons(storage::Hosts& hosts, const engine::JobState& job)
    : hosts_(hosts), job_(job) {
  if (job.settled) return;
  holder_ = hosts.holder(job.id);
  list_ = hosts.list();
}

const storage::HostLine* HostReasons::holder() const {
  return holder_ ? host_with(list_, *holder_) : nullptr;
}

std::optional<api::WhyHolder> HostReasons::holder_field() const {
  const storage::HostLine* host = holder();
  if (host == nullptr) return std::nullopt;
  return api::WhyHolder{.name = host->identity.name,
                        .epoch = host->epoch.value,
                        .silent_for = unless_zero(silence_of(*host, list_))};
}

HostReasons::Group HostReasons::read_group(bool draining) const {
  Group group;
  for (const storage::HostLine& host : list_.hosts) {
    if (host.draining != draining) continue;
    const auto encoded = hosts_.catalogue(host.epoch);
    if (!encoded) continue;
    group.hosts.push_back(&host);
    group.catalogues.push_back(engine::decode_catalogue(*encoded));
  }
  return group;
}

std::optional<engine::Reason> HostReasons::awaited_host(engine::StepIndex step,
                                                        const Group& working) const {
  const auto awaited = engine::awaited_hosts(job_, step, working.catalogues);
  if (!awaited || awaited->hosts.empty()) return std::nullopt;
  std::string names;
  for (const std::size_t at : awaited->hosts) {
    if (working.hosts[at] == holder()) return std::nullopt;
    names.append(names.empty() ? "" : ", ").append(working.hosts[at]->identity.name);
  }
  const storage::HostLine& first = *working.hosts[awaited->hosts.front()];
  return engine::Reason{.step = job_.definition->steps[step].id,
                        .code = "waiting_for_host",
                        .message = awaited->message + ": " + names,
                        .hints = {{"show_host", reference_to(first, list_)}}};
}

std::optional<engine::Reason> HostReasons::awaited_resume(engine::StepIndex step,
                                                          const Group& working,
                                                          const Group& draining) const {
  const auto can_run = [&](const engine::Catalogue& catalogue) {
    return engine::obstacle(job_, step, catalogue) == engine::Obstacle::none;
  };
  if (std::ranges::any_of(working.catalogues, can_run)) return std::nullopt;
  for (std::size_t at = 0; at < draining.hosts.size(); ++at) {
    if (!can_run(draining.catalogues[at])) continue;
    const engine::StepDefinition& definition = job_.definition->steps[step];
    std::string message = "waiting for host ";
    message.append(draining.hosts[at]->identity.name).append(", which has step type ");
    message.append(definition.type).append(" and is draining: resume it");
    return engine::Reason{.step = definition.id,
                          .code = "waiting_for_host",
                          .message = std::move(message),
                          .hints = {{"resume_host", reference_to(*draining.hosts[at], list_)}}};
  }
  return std::nullopt;
}

std::optional<engine::Reason> HostReasons::silent_holder() const {
  const storage::HostLine* host = holder();
  if (host == nullptr || state_of(*host, list_) != HostState::silent) return std::nullopt;
  const auto silence = std::chrono::floor<std::chrono::seconds>(silence_of(*host, list_));
  return engine::Reason{.code = "holder_silent",
                        .message = "host " + host->identity.name +
                                   " holds the job and has been silent for " + to_text(silence) +
                                   "; another host takes over when its lease ends",
                        .until = host->beat_at + host->identity.lease,
                        .hints = {{"show_host", reference_to(*host, list_)}}};
}

std::vector<engine::Reason> HostReasons::added_to(std::vector<engine::Reason> reasons) const {
  if (job_.settled) return reasons;
  const bool is_ready = std::ranges::any_of(reasons, awaits_call);
  const Group working = is_ready ? read_group(false) : Group{};
  const Group draining = is_ready ? read_group(true) : Group{};
  std::size_t placed = 0;
  for (engine::Reason& reason : reasons) {
    if (reason.child || !awaits_call(reason) || ++placed > steps_placed_max) continue;
    const auto step = engine::find_step(*job_.definition, reason.step);
    if (!step) continue;
    auto awaited = awaited_host(*step, working);
    if (!awaited) awaited = awaited_resume(*step, working, draining);
    if (awaited) reason = *std::move(awaited);
  }
  if (!list_.hosts.empty() && std::ranges::all_of(list_.hosts, &storage::HostLine::draining)) {
    add_draining(reasons,
                 "all hosts are draining, so no call starts: resume a host or start another",
                 is_ready);
  }
  if (auto silent = silent_holder()) reasons.insert(reasons.begin(), *std::move(silent));
  return reasons;
}

}  // namespace stepd::http
