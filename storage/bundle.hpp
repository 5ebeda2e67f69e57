#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "storage/store.hpp"

namespace stepd::storage {

/// Letters of one message with their jobs, as one value: that is quick to write, where a row for
/// each of very many would keep everybody else waiting (M1).
struct Bundle {
  /// To open so many takes no longer than an ordinary batch.
  static constexpr std::size_t letters_max = 64;

  engine::EventNumber message;
  JobId first_job;
  JobId last_job;
  std::uint32_t letters = 0;
  std::string bytes;
};

/// What becomes of it depends on nothing in the record, so it is the same a moment later.
[[nodiscard]] inline bool fits_bundle(const engine::Delivery& to) {
  const bool starts_at_once =
      to.job && to.job->head.word == engine::JobWord::queued && !to.job->permits;
  return starts_at_once && !to.to_instance && !to.once && to.hears.observed_in.empty();
}

/// Of some deliveries of a message, one at least. Their jobs were made at one moment, and what they
/// have in common stands once.
[[nodiscard]] Bundle bundle_of(engine::EventNumber message, const SentMessage& sent,
                               std::span<const engine::Delivery* const> deliveries);
/// Those of a damaged bundle have no job and become dead letters (D10).
[[nodiscard]] std::vector<engine::Delivery> deliveries_in(const Bundle& bundle);

/// For a host that keeps nobody waiting.
inline void open_all_bundles(Store& store, Epoch epoch) {
  while (const auto last = store.last_bundled()) store.open_bundle(epoch, *last);
}

}  // namespace stepd::storage
