#pragma once

#include <array>
#include <chrono>
#include <optional>
#include <string_view>

#include "model/job_key.hpp"
#include "storage/exchange.hpp"
#include "storage/key_holder.hpp"

/// Two columns of both SQL stores hold a second fact beside their own. Only the code that reads and
/// writes their rows includes this translation.
namespace stepd::storage {

/// Once its job is gone, the row of a generated key has a `settled_at` that is so much too early.
/// The two kinds of key thus lie in separate ranges of one index, which meet at
/// `generated_keys_end` (A15).
inline constexpr engine::Duration generated_key_offset = std::chrono::years(1000);
inline constexpr TimePoint generated_keys_end = TimePoint{} - generated_key_offset / 2;

/// Returns the column `settled_at` for the row of a key whose job is being removed.
[[nodiscard]] inline TimePoint key_time_column(std::string_view key, TimePoint settled_at) {
  return engine::is_generated_key(key) ? settled_at - generated_key_offset : settled_at;
}

/// Returns when the job of a key's row has settled.
[[nodiscard]] inline std::optional<TimePoint> key_time_of(std::optional<TimePoint> column) {
  return column && *column < generated_keys_end ? *column + generated_key_offset : column;
}

/// The rows of keys whose `settled_at` is at least `from` and less than `before` have expired.
struct ExpiredKeys {
  TimePoint from{};
  TimePoint before{};
};
[[nodiscard]] inline std::array<ExpiredKeys, 2> expired_keys(const Expiry& expiry) {
  return {{{.from = generated_keys_end - generated_key_offset,
            .before = generated_keys_expire_before(expiry) - generated_key_offset},
           {.from = generated_keys_end, .before = expiry.keys_before}}};
}

/// A wait's row is known by its job and step. A multi-wait is its job's only step, so its rows have
/// steps that no job can have: this mark, the count of its keys, and the place of one (E15).
inline constexpr engine::StepIndex multi_wait_mark = 1U << 30U;
inline constexpr engine::StepIndex key_places = 256;
static_assert(engine::WantedEvents::keys_max < key_places);

/// Returns the column `step` of a wait's row.
[[nodiscard]] inline engine::StepIndex wait_step_column(const WaitSlot& slot) {
  if (!slot.multi) return slot.step;
  return multi_wait_mark + slot.multi->count * key_places + slot.multi->place;
}

[[nodiscard]] inline WaitSlot wait_slot_of(engine::StepIndex column) {
  if (column < multi_wait_mark) return {.step = column};
  const engine::StepIndex key = column - multi_wait_mark;
  return {.multi = MultiWaitKey{.place = key % key_places, .count = key / key_places}};
}

}  // namespace stepd::storage
