#include <algorithm>
#include <iterator>
#include <span>
#include <utility>

#include "host/features/definitions/definition_verbs.hpp"
#include "host/features/definitions/deployment.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/queues/failed_calls.hpp"
#include "host/features/routes.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "storage/semaphore_rules.hpp"

namespace stepd::http {
namespace {

using engine::DefinitionKind;
using engine::SemaphoreLevel;
using storage::Semaphore;

constexpr std::size_t holders_max = 20;
constexpr std::size_t keys_max = 100;
constexpr std::size_t affected_max = 10;
constexpr std::size_t tenants_searched_max = 100;
constexpr std::size_t breakers_counted_max = 10'000;

std::vector<Semaphore> open_breakers_of(storage::Reader& reader, DefinitionKind kind) {
  if (kind != DefinitionKind::limit) return {};
  return reader.open_breakers(breakers_counted_max);
}

/// Writes the members of one queue or limit.
class SemaphoreJson {
 public:
  SemaphoreJson(JsonWriter& json, const Scope& scope, const engine::StoredDefinition& row)
      : json_(json),
        reader_(scope.host.reader()),
        row_(row),
        now_(scope.host.now().wall),
        owner_{row.key.tenant, row.key.kind, row.key.name},
        policy_(reader_.policy(owner_).value_or(engine::SemaphorePolicy{})),
        overall_(reader_.semaphore({owner_}).value_or(Semaphore{})) {}

  void write_summary(const std::vector<Semaphore>& open_breakers) {
    const auto open = std::ranges::count_if(
        open_breakers, [this](const Semaphore& each) { return each.name.owner == owner_; });
    json_.member("name", owner_.name);
    json_.member("paused", row_.paused);
    json_.member("definition", row_.content);
    write_time(json_, "applied_at", row_.at);
    write_state(overall_, policy_.overall);
    json_.member("open_breakers", open);
    json_.member("attention", open != 0 || overall_.open);
  }

  /// With a key, only its holders and its semaphore are written.
  void write_details(const std::optional<std::string>& key) {
    write_next_grant(overall_, policy_.overall);
    json_.key("holders");
    json_.begin_array();
    for (const engine::Permit& permit : reader_.holders({owner_, key}, holders_max)) {
      if (permit.slot != engine::vacancy_slot && permit.slot != engine::return_slot)
        write_holder(permit);
    }
    json_.end_array();
    std::vector<Semaphore> keys;
    if (!key) {
      keys = reader_.key_semaphores(owner_, std::nullopt, keys_max + 1);
    } else if (auto found = reader_.semaphore({owner_, key})) {
      keys.push_back(*std::move(found));
    }
    json_.member("more_keys", cut_to(keys_max, keys));
    json_.key("keys");
    json_.begin_array();
    for (const Semaphore& semaphore : keys) {
      json_.begin_object();
      json_.member("key", semaphore.name.key.value_or(""));
      write_state(semaphore, policy_.per_key);
      write_next_grant(semaphore, policy_.per_key);
      json_.end_object();
    }
    json_.end_array();
  }

  /// Writes the errors behind the open breakers and the jobs that wait at them; with a key, behind
  /// its breaker and the overall one (Q11).
  void write_affected_jobs(std::vector<Semaphore> open, const std::optional<std::string>& key) {
    std::erase_if(open, [&](const Semaphore& each) {
      return each.name.owner != owner_ || (key && each.name.key && each.name.key != key);
    });
    std::vector<engine::Permit> waiters;
    for (std::size_t at = 0; at < std::min(open.size(), affected_max); ++at) {
      const std::size_t room = affected_max - waiters.size();
      if (room != 0)
        std::ranges::move(reader_.waiters(open[at].name, room), std::back_inserter(waiters));
    }
    json_.key("failed_calls");
    json_.begin_array();
    if (!open.empty())
      write_failed_calls({owner_.name, overall_.open ? std::nullopt : key}, waiters);
    json_.end_array();
    json_.key("blocked");
    json_.begin_array();
    for (const engine::Permit& waiter : waiters) write_holder(waiter);
    json_.end_array();
  }

 private:
  void write_failed_calls(engine::BreakerName breaker, std::span<const engine::Permit> waiters) {
    FailedCallSearch search{std::move(breaker), {}, affected_max, waiters};
    for (storage::TenantLine& tenant : reader_.tenants({}, tenants_searched_max)) {
      search.tenants.push_back(std::move(tenant.name));
    }
    std::vector<FailedCall> calls = failed_calls(reader_, search);
    calls.resize(std::min(calls.size(), affected_max));
    for (const FailedCall& call : calls) {
      json_.begin_object();
      write_job_id(json_, "job", call.job);
      json_.member("tenant", call.tenant);
      json_.member("step", call.step);
      write_time(json_, "at", call.at);
      write_error(json_, "error", call.error);
      json_.end_object();
    }
  }

  void write_state(const Semaphore& semaphore, const SemaphoreLevel& level) {
    json_.member("running", semaphore.counts.running());
    json_.member("retrying", semaphore.counts.vacant);
    json_.member("granted", semaphore.counts.granted);
    json_.member("waiting", semaphore.counts.waiting + semaphore.counts.waiting_for_keys);
    json_.key("breaker");
    if (level.breaker_failures == 0) return json_.null();
    json_.begin_object();
    json_.member("open", semaphore.open);
    json_.member("failures", semaphore.failures);
    write_time(
        json_, "retry_at",
        semaphore.open ? std::optional(semaphore.failed_at + level.breaker_pause) : std::nullopt);
    json_.end_object();
  }

  void write_next_grant(const Semaphore& semaphore, const SemaphoreLevel& level) {
    auto next = storage::next_by_rate(semaphore, level);
    if (next && semaphore.counts.waiting > semaphore.counts.waiting_first) {
      next = std::max(*next, storage::quiet_until(semaphore, level));
    }
    write_time(json_, "next_at", next > now_ ? next : std::nullopt);
  }

  void write_holder(const engine::Permit& permit) {
    json_.begin_object();
    write_job_id(json_, "job", permit.job);
    if (permit.key) json_.member("key", *permit.key);
    if (const auto job = engine::is_of_call(permit.slot)
                             ? engine::unless_damaged(reader_.find(permit.job))
                             : std::nullopt) {
      const StepIds steps = step_ids(engine::decode_definition(job->definition));
      const engine::StepIndex step = engine::step_of_slot(permit.slot);
      if (step < steps.ids.size()) json_.member("step", steps.id_of(step));
      json_.member("tenant", job->tenant);
    }
    json_.end_object();
  }

  JsonWriter& json_;
  storage::Reader& reader_;
  const engine::StoredDefinition& row_;
  engine::TimePoint now_;
  engine::SemaphoreOwner owner_;
  engine::SemaphorePolicy policy_;
  Semaphore overall_;
};

Reply list_semaphores(const Scope& scope, const Request& request, DefinitionKind kind) {
  const std::vector<Semaphore> open_breakers = open_breakers_of(scope.host.reader(), kind);
  return definition_page(scope, request, kind, [&](JsonWriter& json, const auto& row) {
    SemaphoreJson(json, scope, row).write_summary(open_breakers);
  });
}

Reply show_semaphore(const Scope& scope, const Request& request, DefinitionKind kind) {
  const engine::StoredDefinition row = find_definition(scope, request, kind);
  Reply reply;
  JsonWriter json(reply.body);
  SemaphoreJson semaphore(json, scope, row);
  json.begin_object();
  std::vector<Semaphore> open_breakers = open_breakers_of(scope.host.reader(), kind);
  const std::optional<std::string> key = request.query.one("key");
  semaphore.write_summary(open_breakers);
  semaphore.write_details(key);
  if (kind == DefinitionKind::limit) semaphore.write_affected_jobs(std::move(open_breakers), key);
  json.end_object();
  return reply;
}

}  // namespace

Answer list_queues(const Scope& scope, Request& request) {
  return list_semaphores(scope, request, DefinitionKind::queue);
}

Answer show_queue(const Scope& scope, Request& request) {
  return show_semaphore(scope, request, DefinitionKind::queue);
}

Answer delete_queue(const Scope& scope, Request& request) {
  return act_on_definition(scope, request, DefinitionKind::queue, DefinitionVerb::remove);
}

Answer pause_queue(const Scope& scope, Request& request) {
  return act_on_definition(scope, request, DefinitionKind::queue, DefinitionVerb::pause);
}

Answer resume_queue(const Scope& scope, Request& request) {
  return act_on_definition(scope, request, DefinitionKind::queue, DefinitionVerb::resume);
}

Answer list_limits(const Scope& scope, Request& request) {
  return list_semaphores(scope, request, DefinitionKind::limit);
}

Answer show_limit(const Scope& scope, Request& request) {
  return show_semaphore(scope, request, DefinitionKind::limit);
}

Answer delete_limit(const Scope& scope, Request& request) {
  return act_on_definition(scope, request, DefinitionKind::limit, DefinitionVerb::remove);
}

Answer pause_limit(const Scope& scope, Request& request) {
  return act_on_definition(scope, request, DefinitionKind::limit, DefinitionVerb::pause);
}

Answer resume_limit(const Scope& scope, Request& request) {
  return act_on_definition(scope, request, DefinitionKind::limit, DefinitionVerb::resume);
}

}  // namespace stepd::http
