#pragma once

#include <algorithm>
#include <optional>
#include <string_view>

#include "model/job_key.hpp"
#include "storage/expired_ids.hpp"
#include "storage/store.hpp"

/// What a submit with a key is answered with: decided here once, found by each backend (J3).
namespace stepd::storage {

/// The newest job of a key. The job itself may be gone.
struct KeyHolder {
  Duplicate job;
  engine::JobWord word = engine::JobWord::queued;
  std::optional<TimePoint> settled_at;
};

/// A generated key expires if its job is gone and has settled before this time (A15).
[[nodiscard]] inline TimePoint generated_keys_expire_before(const Expiry& expiry) {
  return std::max(expiry.generated_keys_before, expiry.keys_before);
}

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

/// Returns the number under which a key's expiries are counted. stepd's own keys have none.
[[nodiscard]] inline std::optional<std::int64_t> digest_of_key(std::string_view tenant,
                                                               std::string_view key) {
  if (engine::is_generated_key(key) || engine::is_internal_key(key)) return std::nullopt;
  return digest_of_id(tenant, "\x1fkey:" + std::string(key));  // A UUID may name a customer.
}

/// Decides whether a new job repeats another. `uses` returns the count of a digest.
template <class Uses>
[[nodiscard]] std::optional<Duplicate> answer_to_key(const std::optional<KeyHolder>& holder,
                                                     const engine::NewJob& job, const Uses& uses) {
  if (!job.key) return std::nullopt;
  const engine::SubmitKey& key = *job.key;
  if (holder && !gives_way(*holder, key, job.at)) return holder->job;
  if (!key.generation) return std::nullopt;
  engine::KeyReused reused;
  if (!holder || holder->word == engine::JobWord::discarded) {
    const auto digest = digest_of_key(job.tenant, key.key);
    reused.generation = digest ? uses(*digest) : 0;
  }
  if (reused.generation == key.generation) return std::nullopt;
  return Duplicate{.id = {}, .content = {}, .reused = reused};
}

}  // namespace stepd::storage
