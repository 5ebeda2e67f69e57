#include <algorithm>
#include <iterator>
#include <utility>

#include "host/core/engine/engine_state.hpp"
#include "host/core/engine/verb_answers.hpp"
#include "model/damage.hpp"

/// Jobs are claimed from the store here, within the bounds that `JobWindow` sets.
namespace stepd::engine {

void Engine::State::on(JobsClaimed& event) {
  raise_fencing_token(event.fencing_token);
  if (event.is_of_backlogs) return take_backlogs(event);
  window.claimed(event, host.now, [this](LoadedJob&& job) { take_due_job(std::move(job)); });
}

void Engine::State::on(BodiesStarted& event) {
  for (LoadedJob& body : event.jobs) take_in(std::move(body));
}

void Engine::State::ask_store() {
  if (builds.has_offers()) {
    output.requests.emplace_back(builds.take_offers());
    window.note_store_grew();
  }
  if (tenants.quotas()) {
    if (auto backlog = quotas.next_claim()) output.requests.emplace_back(*std::move(backlog));
  }
  claim_worker_backlogs();
  if (host.ending || host.draining) return;
  std::optional<ClaimJobs> ask = window.next_claim(host.now.steady);
  if (!ask) return;
  ask->held = tenants.held();
  std::ranges::set_union(builds.foreign_targets(), builds.worker_targets(),
                         std::back_inserter(ask->foreign_targets));
  for (const std::uint64_t target : stalled.targets()) {
    ask->foreign_targets.insert(std::ranges::lower_bound(ask->foreign_targets, target), target);
  }
  if (tenants.quotas()) {
    ask->quotas = std::make_shared<const ClaimQuotas>(
        ClaimQuotas{.quotas = tenants.quotas(), .steps_per_call = 0});
  }
  output.requests.emplace_back(std::move(*ask));
}

void Engine::State::claim_worker_backlogs() {
  if (workers.is_unused() || host.ending || host.draining) return;
  ClaimJobs ask{.backlogs = workers.plan_claim(host.now.steady)};
  if (ask.backlogs.empty()) return;
  for (const BacklogRoom& room : ask.backlogs) ask.limit += room.jobs;
  ask.held = tenants.held_on_workers();
  ask.quotas = quotas.begin_worker_claim();
  output.requests.emplace_back(std::move(ask));
}

void Engine::State::take_due_job(LoadedJob loaded) {
  const JobId id = loaded.id;
  const bool must_wait =
      tenants.quotas() && jobs.find(id) == nullptr && quotas.is_behind(loaded.tenant);
  take_in(std::move(loaded));
  if (ActiveJob* active = must_wait ? jobs.find(id) : nullptr) {
    active->is_over_quota = !active->state().definition->is_own;
  }
}

void Engine::State::take_backlogs(JobsClaimed& event) {
  const bool is_of_quotas = quotas.end_claim(event);
  if (!is_of_quotas) {
    workers.claimed(event);
    quotas.end_worker_claim(event);
  }
  for (LoadedJob& job : event.jobs) {
    const JobId id = job.id;
    take_in(std::move(job));
    ActiveJob* active = jobs.find(id);
    if (active == nullptr) continue;
    if (!is_of_quotas) {
      active->worker_use.keeps_place = true;
    } else if (builds.has_foreign_targets()) {
      quotas.check_hand_over(*active);
    }
  }
}

void Engine::State::raise_fencing_token(Epoch token) {
  if (token == Epoch{}) return;
  assert_that(token >= host.fencing_token, {}, "the fencing token of a host never falls");
  host.fencing_token = token;
}

void Engine::State::answer_for_unreadable(const LoadedJob& loaded, const VerbRequested& asked) {
  if (!asked.tenant.empty() && asked.tenant != loaded.tenant) {
    output.answer(asked.reply, not_found(loaded.id));
  } else if (asked.verb.kind == Verb::Kind::remove && is_settled(loaded.head.word)) {
    output.changes.push_back({.job = loaded.id, .at = host.now.wall, .remove = true});
    output.effects.push_back(
        {CommitEffect::On::change, output.changes.size() - 1, AnswerVerb{asked.reply, Accepted{}}});
  } else if (!write_off(loaded, asked)) {
    Verdict verdict = unreadable(loaded.id);
    if (const auto damage = damage_of(loaded)) std::get<Refused>(verdict).message = damage->what();
    output.answer(asked.reply, std::move(verdict));
  }
}

bool Engine::State::write_off(LoadedJob loaded, const VerbRequested& asked) {
  std::optional<ReplacementRecord> replacement = write_off_record(loaded, asked);
  if (!replacement) return false;
  const std::vector<ChildCounts> broods = loaded.mail.children;
  take_in(std::move(loaded));
  ActiveJob* active = jobs.find(asked.job);
  if (active == nullptr) return false;
  active->draft().replacement.ensure() = *std::move(replacement);
  // This takes back a pause of its bodies (B1).
  for (const ChildCounts& counts : broods) active->draft().waits.insert(counts.step);
  answer(*active, asked);
  return true;
}

}  // namespace stepd::engine
