#pragma once

#include <optional>

#include "storage/store.hpp"

/// What a submit with a key is answered with: decided here once, found by each backend (J3).
namespace stepd::storage {

/// The newest job of a key. The job itself may be gone.
struct KeyHolder {
  Duplicate job;
  engine::JobWord word = engine::JobWord::queued;
  std::optional<TimePoint> settled_at;
};

/// The key names nobody any more, or goes over to the new job.
[[nodiscard]] inline bool gives_way(const KeyHolder& holder, const engine::SubmitKey& key,
                                    TimePoint now) {
  if (!holder.settled_at) return false;
  if (holder.word == engine::JobWord::discarded && !key.taken_by_discarded) return true;  // (P11)
  const bool succeeded = holder.word == engine::JobWord::succeeded;
  const engine::Duration kept = succeeded ? key.kept_after_success : key.kept_otherwise;
  if (now - *holder.settled_at > kept) return true;  // it may not have been removed yet
  return key.rerun_unsuccessful && !succeeded && key.content == holder.job.content;
}

}  // namespace stepd::storage
