#include "host/features/schedules/blocking_job.hpp"

#include <algorithm>
#include <array>
#include <string_view>

#include "host/features/jobs/explain/blocking_child.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"

namespace stepd::http {
namespace {

bool is_stuck_holder(const Scope& scope, engine::JobId id) try {
  constexpr std::array<std::string_view, 5> codes{"parked", "retrying", "waiting_for_type",
                                                  "waiting_for_build", "waiting_for_worker"};
  const auto loaded = scope.host.reader().find(id);
  if (!loaded) return false;
  if (loaded->head.attention || engine::damage_of(*loaded)) return true;
  if (scope.host.reader().troubled_body(id)) return true;
  const auto reasons = why_with_bodies(scope, engine::fold(*loaded), loaded->mail);
  return std::ranges::any_of(reasons, [&codes](const engine::Reason& reason) {
    return std::ranges::count(codes, reason.code) != 0;
  });
} catch (const engine::UnreadableRecord&) {
  return true;  // Such a job is parked.
}

}  // namespace

std::optional<engine::JobId> blocking_job_of(const Scope& scope,
                                             const engine::StoredDefinition& schedule) {
  if (!schedule.progress.last_job) return std::nullopt;
  const engine::DefinitionKey& key = schedule.key;
  const auto holders = scope.host.reader().holders({.owner = {key.tenant, key.kind, key.name}}, 1);
  if (holders.empty()) return std::nullopt;
  const engine::JobId id = holders.front().job;
  const bool blocks = id < *schedule.progress.last_job && is_stuck_holder(scope, id);
  return blocks ? std::optional(id) : std::nullopt;
}

}  // namespace stepd::http
