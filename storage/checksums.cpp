#include "storage/checksums.hpp"

#include <utility>

#include "base/encoding/utf8.hpp"
#include "base/json/json_check.hpp"
#include "model/damage.hpp"

namespace stepd::storage {
namespace {

template <class... Fields>
std::int64_t checksum_of_fields(const Fields&... fields) {
  engine::Checksum checksum;
  (checksum.add(fields), ...);
  return checksum.value();
}

template <class Event>
std::int64_t event_checksum(const Event& event) {
  return checksum_of_fields(event.id, event.key, event.data.view());
}

template <class Message>
std::int64_t message_checksum(const Message& message) {
  return checksum_of_fields(message.id, message.type, message.correlation, message.body.view(),
                            message.headers.view());
}

template <class... Names>
void make_printable(Names&... names) {
  constexpr std::size_t bytes_max = 1024;
  ((names = text::readable(names, bytes_max)), ...);
}

template <class Event>
void verify_event(Event& event, StoredChecksum stored) {
  if (!stored || *stored == event_checksum(event)) return;
  event.damaged = true;
  event.data = text::JsonText("null");
  make_printable(event.id, event.key);
}

}  // namespace

std::int64_t checksum_of(const SentEvent& event) { return event_checksum(event); }

std::int64_t checksum_of(const SentMessage& message) { return message_checksum(message); }

std::int64_t checksum_of(const engine::Letter& message) { return message_checksum(message); }

/// It leaves out the job, because an undo takes over copies of another job's rows.
std::int64_t checksum_of(const engine::StepBlob& blob) {
  return checksum_of_fields(std::uint64_t{blob.step}, static_cast<std::uint64_t>(blob.phase),
                            static_cast<std::uint64_t>(blob.kind), blob.key, blob.bytes);
}

std::int64_t checksum_of(const engine::ChildOutcome& outcome) {
  return checksum_of_fields(static_cast<std::uint64_t>(outcome.word), outcome.output.view(),
                            outcome.error.code, outcome.error.message,
                            outcome.error.details.view());
}

std::int64_t checksum_of(const StateLine& line) {
  return checksum_of_fields(line.saga, line.correlation, line.version, line.state.view());
}

std::int64_t checksum_of(const engine::StoredDefinition& definition) {
  if (definition.damaged) return -1;
  return checksum_of_fields(definition.key.name, std::uint64_t{definition.key.version},
                            definition.content.view());
}

void verify(engine::TakenEvent& event, StoredChecksum stored) { verify_event(event, stored); }

void verify(EventLine& event, StoredChecksum stored) { verify_event(event, stored); }

void verify(MessageLine& message, StoredChecksum stored) {
  if (!stored || message.body.empty() || *stored == message_checksum(message)) return;
  message.damaged = true;
  message.body = text::JsonText("{}");
  message.headers = {};
  make_printable(message.id, message.type, message.correlation);
}

void verify(engine::GivenEvent& letter, StoredChecksum stored) {
  engine::TakenEvent& message = letter.event;
  if (!stored || *stored == checksum_of_fields(message.id, message.key, letter.correlation,
                                               message.data.view(), letter.headers.view())) {
    return;
  }
  message.damaged = true;
  message.data = text::JsonText("{}");
  letter.headers = {};
  make_printable(message.id, message.key, letter.correlation);
}

void verify(engine::StepBlob& blob, StoredChecksum stored) {
  blob.damaged = stored && *stored != checksum_of(blob);
}

void verify(ChildLine& child, StoredChecksum stored) {
  if (!stored || !child.outcome || *stored == checksum_of(*child.outcome)) return;
  child.damaged = true;
  child.outcome->output = {};
  child.outcome->error = {std::string(engine::record_damaged_code), engine::damage_of(child).fact};
}

/// The names stay as they are, because a repair and the next page find the row by them.
void verify(StateLine& line, StoredChecksum stored) {
  if (stored == checksum_of(line)) return;
  line.damaged = true;
  line.state = {};
}

void verify(engine::StoredDefinition& definition, StoredChecksum stored) {
  constexpr std::size_t depth_max = 200;
  if (!stored || definition.content.empty() || *stored == checksum_of(definition)) return;
  definition.damaged = true;
  const std::string_view content = definition.content.view();
  if (!content.starts_with('{') || text::find_fault(content, depth_max)) {
    definition.content = text::JsonText("{}");
  }
}

std::string verified_bytes(engine::StepBlob blob, StoredChecksum stored) {
  verify(blob, stored);
  return blob.damaged ? std::string(engine::seal_mark) : std::move(blob.bytes);
}

std::string verified_state(std::string state, StoredChecksum stored) {
  engine::StepBlob blob{.bytes = std::move(state)};
  verify(blob, stored);
  return blob.damaged ? std::string() : std::move(blob.bytes);
}

void unseal(LoadedJob& job) {
  engine::unseal(job.definition, {job.id, 0});
  for (engine::StoredRow& row : job.rows) engine::unseal(row.entries, {job.id, row.number});
}

}  // namespace stepd::storage
