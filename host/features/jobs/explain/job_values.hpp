#pragma once

#include <cstddef>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "host/core/rules/job_state.hpp"
#include "storage/store.hpp"

/// Reads the values that a job's workflow functions have set (H7). If two functions of a job use
/// one name, the later step's value counts.
namespace stepd::http {

/// Returns a JSON object, or an empty text if there are none. Damaged values are omitted, so that
/// the job can still be shown; reading one by its name reports the damage.
[[nodiscard]] text::JsonText values_of(storage::Reader& reader, const engine::JobState& job);

/// Finds the values that one event stream has not sent yet. One thread at a time may call it.
class ValueChanges {
 public:
  /// Learns which steps are functions. Their values may have changed.
  void note_job(const engine::JobState& job);
  void note_row(std::span<const engine::Entry> entries);
  /// Returns a JSON object, or an empty text. It reads the store only after news of a function.
  [[nodiscard]] text::JsonText take(storage::Reader& reader);

 private:
  std::vector<storage::StepOfJob> functions_;
  std::map<std::string, std::size_t> sent_;  // It has hashes, because streams are many.
  bool may_have_changed_ = false;
};

}  // namespace stepd::http
