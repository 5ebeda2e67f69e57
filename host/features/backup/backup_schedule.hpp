#pragma once

#include <vector>

#include "host/features/doctor/upkeep.hpp"
#include "storage/access_store.hpp"

namespace stepd::daemon {

/// Returns one finding if backups are scheduled and the next is half an interval late (X40). The
/// audit has the schedule: it is the interval that a confirmation of a backup has last stated.
[[nodiscard]] std::vector<http::Finding> overdue_backup(storage::AccessStore& audit,
                                                        engine::TimePoint now);

}  // namespace stepd::daemon
