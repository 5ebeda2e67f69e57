#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tests/storage/record_builders.hpp"

/// Jobs that wait for the queue `q`, and what they do with its permits.
namespace stepd::storage::testing {

inline engine::SemaphoreOwner the_queue() {
  return {"default", engine::DefinitionKind::queue, "q"};
}

/// The job's number is its ticket, too.
inline engine::Permit permit_of(std::int64_t number, std::optional<std::string> key = {}) {
  return {.job = id_of(number),
          .slot = engine::queue_slot,
          .ticket = number,
          .owner = the_queue(),
          .key = std::move(key),
          .since = noon - 1h,
          .turn = noon - 1h};
}

inline NewJob job_asking(const engine::PermitRequest& request, TimePoint now = noon) {
  NewJob made = job(request.permit.ticket, waiting(std::nullopt));
  made.permits = engine::PermitChanges{.now = now, .requests = {request}};
  return made;
}

inline Change permit_change(std::int64_t number, engine::PermitChanges changes) {
  Change change;
  change.job = id_of(number);
  change.permits = std::move(changes);
  return change;
}
inline Change permit_use(std::int64_t number, TimePoint now = noon) {
  return permit_change(number,
                       {now, {{engine::PermitUpdate::Kind::use, engine::queue_slot, number}}});
}
inline Change permit_release(std::int64_t number, TimePoint now = noon,
                             engine::CallHealth health = engine::CallHealth::unknown) {
  return permit_change(
      number, {now, {{engine::PermitUpdate::Kind::release, engine::queue_slot, number, health}}});
}
inline Change permit_reorder(std::int64_t number, std::int32_t priority, TimePoint now = noon) {
  const engine::PermitUpdate update{.kind = engine::PermitUpdate::Kind::reorder,
                                    .slot = engine::queue_slot,
                                    .ticket = number,
                                    .priority = priority};
  return permit_change(number, {now, {update}});
}

/// Without a policy it deletes the queue.
inline Posting policy_edit(std::uint64_t revision, std::optional<engine::SemaphorePolicy> policy,
                           TimePoint now = noon) {
  const engine::SemaphoreOwner owner = the_queue();
  const engine::StoredDefinition row{
      .key = {owner.tenant, owner.kind, owner.name, 1}, .content = text::JsonText("{}"), .at = now};
  return engine::DefinitionEdit{
      .revision = revision, .rows = {row}, .policies = {{owner, policy, now}}};
}

}  // namespace stepd::storage::testing
