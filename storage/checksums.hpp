#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "model/checksum.hpp"
#include "storage/store.hpp"

/// What the checksums of the SQL stores cover (D10). Encoded records are sealed
/// (`model/checksum.hpp`); the other records have a column `checksum`. Both stores compute the
/// same values, so a move copies them.
namespace stepd::storage {

/// The column `checksum`. It is NULL in rows from before there were checksums, which pass.
using StoredChecksum = std::optional<std::int64_t>;

[[nodiscard]] std::int64_t checksum_of(const SentEvent& event);
[[nodiscard]] std::int64_t checksum_of(const SentMessage& message);
[[nodiscard]] std::int64_t checksum_of(const engine::Letter& message);
[[nodiscard]] std::int64_t checksum_of(const engine::StepBlob& blob);
[[nodiscard]] std::int64_t checksum_of(const engine::ChildOutcome& outcome);
[[nodiscard]] std::int64_t checksum_of(const StateLine& line);
/// A damaged definition gets a checksum that fails again.
[[nodiscard]] std::int64_t checksum_of(const engine::StoredDefinition& definition);

/// These set `damaged` if the checksum fails, and replace what could not be shown as JSON. A
/// message whose body has expired passes, and so does a definition that was read without content.
void verify(engine::TakenEvent& event, StoredChecksum stored);
void verify(EventLine& event, StoredChecksum stored);
void verify(MessageLine& message, StoredChecksum stored);
void verify(engine::GivenEvent& letter, StoredChecksum stored);
void verify(engine::StepBlob& blob, StoredChecksum stored);
void verify(ChildLine& child, StoredChecksum stored);
void verify(StateLine& line, StoredChecksum stored);
void verify(engine::StoredDefinition& definition, StoredChecksum stored);

/// The bytes of a blob that travels with a job or a call. Those of a damaged one are replaced by
/// the mark of a broken seal.
[[nodiscard]] std::string verified_bytes(engine::StepBlob blob, StoredChecksum stored);
/// The state of a saga instance for its letter. A damaged one is left out, so that the call reads
/// it and parks.
[[nodiscard]] std::string verified_state(std::string state, StoredChecksum stored);

/// Unseals the definition and the journal of a job as it was read.
void unseal(LoadedJob& job);

}  // namespace stepd::storage
