#pragma once

#include "tests/storage/record_builders.hpp"

namespace stepd::storage::testing {

inline engine::ClaimJobs room_for(std::vector<engine::BacklogRoom> backlogs) {
  engine::ClaimJobs ask{.backlogs = std::move(backlogs)};
  for (const engine::BacklogRoom& room : ask.backlogs) ask.limit += room.jobs;
  return ask;
}

/// Returns the numbers of the claimed jobs.
inline std::vector<std::int64_t> claim_backlogs(Store& store, Epoch epoch,
                                                std::vector<engine::BacklogRoom> backlogs) {
  return numbers_of(store.claim(epoch, noon, room_for(std::move(backlogs))).jobs);
}

inline NewJob backlog_job(std::int64_t number, const std::vector<std::string>& types,
                          std::string tenant = "default", std::int32_t priority = 0) {
  NewJob made = job(number, waiting_for_type(types.front()));
  made.head.also_needs.assign(types.begin() + 1, types.end());
  made.head.priority = priority;
  made.tenant = std::move(tenant);
  return made;
}

}  // namespace stepd::storage::testing
