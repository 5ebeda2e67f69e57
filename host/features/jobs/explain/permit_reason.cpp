#include "host/features/jobs/explain/permit_reason.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/http/text.hpp"
#include "base/json/json_cursor.hpp"
#include "base/time/span.hpp"
#include "host/features/definitions/documents.hpp"
#include "host/features/queues/failed_calls.hpp"
#include "model/damage.hpp"
#include "model/names.hpp"
#include "storage/semaphore_rules.hpp"

namespace stepd::http {
namespace {

using engine::DefinitionKind;
using engine::SemaphoreLevel;
using storage::Semaphore;

constexpr std::size_t holders_read_max = 20;
constexpr std::size_t holders_named_max = 3;
constexpr std::size_t failed_jobs_read_max = 3;

/// Collects the facts about one waiting request.
class PermitFacts {
 public:
  PermitFacts(const engine::Permit& permit, const Scope& scope, const std::string& tenant)
      : reader_(scope.host.reader()),
        owner_(permit.owner),
        tenant_(tenant),
        now_(scope.host.now().wall) {
    const engine::SemaphorePolicy policy = storage::policy_in_force(reader_, owner_);
    is_paused = policy.paused;
    if (is_paused) add("the " + std::string(kind_name(owner_.kind)) + " is paused");
    const Semaphore overall = read({owner_});
    const bool is_at_key = permit.state == engine::PermitState::waiting_for_key;
    const Semaphore awaited = is_at_key ? read({owner_, permit.key}) : overall;
    const SemaphoreLevel& level = is_at_key ? policy.per_key : policy.overall;
    breaker(overall, policy.overall);
    if (is_at_key) breaker(awaited, level);
    if (overall.open || awaited.open) last_error(permit, awaited.open ? awaited : overall);
    if (!permit.first) debounce(awaited, level);
    concurrency(awaited, level);
    rate(awaited, level);
    const std::int64_t waiting = awaited.counts.waiting + awaited.counts.waiting_for_keys;
    add(std::to_string(std::max<std::int64_t>(waiting, 1)) + " waiting" +
        (is_at_key ? " for this key" : ""));
    order(permit, awaited);
    if (is_paused || is_full_) until.reset();
    if (until) add(overall.open || awaited.open ? "next trial call" : "next permit");
  }

  std::string text;
  bool is_paused = false;
  bool awaits_trial = false;                    // The pause of an open breaker has not ended.
  std::optional<engine::JobId> stopped_holder;  // one that is parked or paused
  std::optional<engine::TimePoint> until;       // when time alone allows the next grant

 private:
  Semaphore read(const storage::SemaphoreName& name) {
    return reader_.semaphore(name).value_or(Semaphore{.name = name});
  }

  void add(const std::string& fact) { text.append(text.empty() ? ": " : "; ").append(fact); }

  void not_before(engine::TimePoint time) {
    if (time > now_) until = std::max(time, until.value_or(time));
  }

  void breaker(const Semaphore& semaphore, const SemaphoreLevel& level) {
    if (!semaphore.open) return;
    add(std::string(semaphore.name.key ? "the key's" : "the") + " circuit breaker is open after " +
        std::to_string(semaphore.failures) + (semaphore.failures == 1 ? " failure" : " failures") +
        (semaphore.trial != 0 ? ", and a trial call is under way" : ""));
    if (semaphore.trial != 0) return;
    awaits_trial = awaits_trial || semaphore.failed_at + level.breaker_pause > now_;
    not_before(semaphore.failed_at + level.breaker_pause);
  }

  /// Tenants share a breaker, but see only the errors of their own jobs (Q11).
  void last_error(const engine::Permit& permit, const Semaphore& open) {
    const std::vector<FailedCall> calls = failed_calls(
        reader_, {{owner_.name, open.name.key}, {tenant_}, failed_jobs_read_max, {&permit, 1}});
    if (calls.empty()) return;
    const FailedCall& call = calls.front();
    add("last error, in " +
        (call.job == permit.job ? "this job" : "job " + engine::to_text(call.job)) + " at " +
        to_text(call.at) + ": " + engine::in_words(call.error));
  }

  void debounce(const Semaphore& semaphore, const SemaphoreLevel& level) {
    const engine::TimePoint end = storage::quiet_until(semaphore, level);
    if (end <= now_) return;
    not_before(end);
    const auto row = reader_.definition({owner_.tenant, owner_.kind, owner_.name});
    const std::string_view settings = row ? text::child(row->content.view(), "debounce") : "";
    const std::string most = settings.empty() ? "" : string_member(settings, "max_wait");
    add("debounced until no newer job has replaced it for " +
        text::to_text(storage::quiet_period(level)) +
        (most.empty() ? "" : ", or until " + most + " after the first job"));
  }

  void concurrency(const Semaphore& semaphore, const SemaphoreLevel& level) {
    if (level.concurrency == 0) return;
    const std::int64_t held = semaphore.counts.granted + semaphore.counts.running();
    is_full_ = held >= level.concurrency;
    add("concurrency " + std::to_string(level.concurrency) +
        (semaphore.name.key ? " per key" : "") + ", " + std::to_string(held) + " held" +
        (semaphore.counts.vacant == 0 ? holders(semaphore.name, held) : ""));
  }

  /// Names what lets later requests pass this one (Q2, Q9).
  void order(const engine::Permit& permit, const Semaphore& semaphore) {
    if (semaphore.counts.waiting < 2) return;
    const std::vector<engine::Permit> first = reader_.waiters(semaphore.name, 1);
    if (first.empty()) return;
    if (storage::rank_of(first.front()) < storage::rank_of(permit)) {
      add(first.front().first && !permit.first ? "compensations and undos go first"
                                               : "a higher priority goes first");
    } else if (first.front().key != permit.key) {
      add("keys take turns");
    }
  }

  /// " by job A, job B and 3 more"; empty if none can be named.
  std::string holders(const storage::SemaphoreName& name, std::int64_t held) {
    std::vector<engine::JobId> jobs;
    std::int64_t named = 0;
    std::string names;
    for (const engine::Permit& holder : reader_.holders(name, holders_read_max)) {
      if (std::ranges::count(jobs, holder.job) != 0) {
        ++named;
        continue;
      }
      const auto job = jobs.size() < holders_named_max ? reader_.find(holder.job) : std::nullopt;
      if (!job || job->tenant != tenant_) continue;
      jobs.push_back(holder.job);
      ++named;
      names.append(names.empty() ? " by job " : ", job ").append(engine::to_text(holder.job));
      const engine::JobWord word = job->head.word;
      if (word != engine::JobWord::parked && word != engine::JobWord::paused) continue;
      names.append(" (").append(engine::name_of(word)).append(")");
      stopped_holder = holder.job;
    }
    if (names.empty() || held <= named) return names;
    return names + " and " + std::to_string(held - named) + " more";
  }

  void rate(const Semaphore& semaphore, const SemaphoreLevel& level) {
    if (level.interval == engine::Duration::zero()) return;
    if (const auto next = storage::next_by_rate(semaphore, level)) not_before(*next);
    const auto row = reader_.definition({owner_.tenant, owner_.kind, owner_.name});
    if (!row) return;
    const std::string_view document = row->content.view();
    const bool is_of_key = semaphore.name.key.has_value();
    add("rate " + string_member(is_of_key ? text::child(document, "per_key") : document, "rate") +
        (is_of_key ? " per key" : "") + ", burst " + std::to_string(level.burst));
  }

  storage::Reader& reader_;
  const engine::SemaphoreOwner& owner_;
  const std::string& tenant_;
  engine::TimePoint now_;
  bool is_full_ = false;
};

engine::Hints hints_for(const engine::SemaphoreOwner& owner, const PermitFacts& facts,
                        const access::Caller& caller) {
  const bool is_paused = facts.is_paused;
  if (owner.kind == DefinitionKind::schedule) {
    return {{is_paused ? "resume_schedule" : "show_schedule", owner.name}};
  }
  if (owner.kind == DefinitionKind::queue) {
    return {{is_paused ? "resume_queue" : "show_queue", owner.name}};
  }
  if (caller.role < access::Role::administer || !caller.tenants.empty()) return {};
  if (facts.awaits_trial && !is_paused) return {{"try_limit", owner.name}};
  return {{is_paused ? "resume_limit" : "show_limit", owner.name}};
}

/// Names the job that handles the correlation id's oldest open message (M34).
engine::Reason with_predecessor(engine::Reason reason, const engine::Permit& permit,
                                storage::Reader& reader) {
  const std::vector<engine::Permit> holders = reader.holders({permit.owner, permit.key}, 1);
  if (holders.empty() || holders.front().job == permit.job) return reason;
  const std::string id = engine::to_text(holders.front().job);
  reason.message += ": job " + id + " goes first";
  const auto job = engine::unless_damaged(reader.find(holders.front().job));
  if (job &&
      (job->head.word == engine::JobWord::parked || job->head.word == engine::JobWord::paused)) {
    reason.message.append(", and is ").append(engine::name_of(job->head.word));
  }
  reason.hints = {{"show_why", id}};
  return reason;
}

}  // namespace

std::optional<engine::Permit> permit_of(const engine::Reason& reason, const engine::JobState& job,
                                        std::span<const engine::Permit> permits) {
  const bool is_of_permit =
      reason.code == "waiting_for_limit" || reason.code == "waiting_for_queue" ||
      reason.code == "waiting_for_schedule" || reason.code == "waiting_for_predecessor";
  const auto step = is_of_permit ? engine::find_step(*job.definition, reason.step) : std::nullopt;
  const engine::Permit* permit = step ? engine::awaited_permit(job, *step, permits) : nullptr;
  return permit != nullptr ? std::optional(*permit) : std::nullopt;
}

engine::Reason with_semaphore(engine::Reason reason, const engine::Permit& permit,
                              const Scope& scope, const std::string& tenant) {
  if (permit.slot == engine::order_slot) {
    return with_predecessor(std::move(reason), permit, scope.host.reader());
  }
  const PermitFacts facts(permit, scope, tenant);
  reason.message += facts.text;
  reason.until = facts.until;
  reason.hints = hints_for(permit.owner, facts, scope.caller);
  if (facts.stopped_holder && !facts.is_paused) {
    reason.hints = {{"show_why", engine::to_text(*facts.stopped_holder)}};
  }
  return reason;
}

}  // namespace stepd::http
