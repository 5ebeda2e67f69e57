#pragma once

#include <algorithm>
#include <array>
#include <chrono>
#include <optional>
#include <string_view>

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

/// A client marks the keys that it generates, which expire sooner (A15).
[[nodiscard]] inline bool is_generated_key(std::string_view key) {
  constexpr std::string_view mark = "auto~";
  constexpr std::size_t digits = 32;
  return key.size() == mark.size() + digits && key.starts_with(mark);
}

/// Once its job is gone, the row of a generated key has a `settled_at` that is so much too early.
/// The two kinds of key thus lie in separate ranges of one index, which meet at
/// `generated_keys_end`.
inline constexpr engine::Duration generated_key_offset = std::chrono::years(1000);
inline constexpr TimePoint generated_keys_end = TimePoint{} - generated_key_offset / 2;

/// Returns the `settled_at` for the row of a key whose job is being removed.
[[nodiscard]] inline TimePoint key_time(std::string_view key, TimePoint settled_at) {
  return is_generated_key(key) ? settled_at - generated_key_offset : settled_at;
}

/// The rows of keys whose `settled_at` is at least `from` and less than `before` have expired.
struct ExpiredKeys {
  TimePoint from{};
  TimePoint before{};
};
[[nodiscard]] inline std::array<ExpiredKeys, 2> expired_keys(const Expiry& expiry) {
  const TimePoint generated_before = std::max(expiry.generated_keys_before, expiry.keys_before);
  return {{{.from = generated_keys_end - generated_key_offset,
            .before = generated_before - generated_key_offset},
           {.from = generated_keys_end, .before = expiry.keys_before}}};
}

/// The key names nobody any more, or goes over to the new job.
[[nodiscard]] inline bool gives_way(const KeyHolder& holder, const engine::SubmitKey& key,
                                    TimePoint now) {
  if (!holder.settled_at) return false;
  if (holder.word == engine::JobWord::discarded && !key.taken_by_discarded) return true;  // (P11)
  const bool succeeded = holder.word == engine::JobWord::succeeded;
  const engine::Duration kept = succeeded ? key.kept_after_success : key.kept_otherwise;
  TimePoint settled_at = *holder.settled_at;
  if (settled_at < generated_keys_end) settled_at += generated_key_offset;
  if (now - settled_at > kept) return true;  // it may not have been removed yet
  return key.rerun_unsuccessful && !succeeded && key.content == holder.job.content;
}

/// Returns the number under which a key's expiries are counted. stepd's own keys have none.
[[nodiscard]] inline std::optional<std::int64_t> digest_of_key(std::string_view tenant,
                                                               std::string_view key) {
  if (is_generated_key(key) || key.starts_with('\x1f')) return std::nullopt;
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
