#pragma once

#include <cstddef>
#include <variant>

#include "model/record.hpp"

/// Estimates how many bytes an item of a commit or claim has. Only the fields that can be large
/// count.
namespace stepd::storage {

/// A claim takes about this much, and at least one job (D14).
inline constexpr std::size_t claim_bytes_max = std::size_t{2} << 20U;

[[nodiscard]] inline std::size_t bytes_in(const engine::LoadedJob& job) {
  std::size_t bytes = job.definition.size() + job.shared_values.view().size();
  for (const engine::StoredRow& row : job.rows) bytes += row.entries.size();
  for (const engine::GivenEvent& post : job.mail.posts) bytes += post.event.data.view().size();
  return bytes;
}

[[nodiscard]] inline std::size_t bytes_in(const engine::NewJob& job) {
  return job.definition.size() + job.first_row.size();
}

[[nodiscard]] inline std::size_t bytes_in(const engine::SentMessage& message) {
  std::size_t bytes = message.body.view().size();
  for (const engine::Delivery& each : message.deliveries) {
    if (each.job) bytes += bytes_in(*each.job);
    if (each.child) bytes += bytes_in(*each.child);
  }
  return bytes;
}

[[nodiscard]] inline std::size_t bytes_in(const engine::Change& change) {
  std::size_t bytes = change.entries.size();
  for (const engine::StepBlob& blob : change.blobs) bytes += blob.bytes.size();
  for (const engine::NewJob& child : change.children) bytes += bytes_in(child);
  for (const engine::SentMessage& message : change.messages) bytes += bytes_in(message);
  if (change.state) bytes += change.state->state.view().size();
  return bytes;
}

[[nodiscard]] inline std::size_t bytes_in(const engine::Posting& posting) {
  std::size_t bytes = 0;
  if (const auto* event = std::get_if<engine::SentEvent>(&posting)) {
    bytes = event->data.view().size();
  } else if (const auto* message = std::get_if<engine::SentMessage>(&posting)) {
    bytes = bytes_in(*message);
  } else if (const auto* write = std::get_if<engine::StateWrite>(&posting)) {
    bytes = write->state.view().size();
  } else if (const auto* firing = std::get_if<engine::ScheduleFiring>(&posting)) {
    for (const engine::NewJob& job : firing->jobs) bytes += bytes_in(job);
  } else if (const auto* imported = std::get_if<engine::JobImport>(&posting)) {
    for (const engine::ImportedJob& job : imported->jobs) {
      bytes += job.definition.size();
      for (const engine::StoredRow& row : job.rows) bytes += row.entries.size();
    }
  }
  return bytes;
}

}  // namespace stepd::storage
