#include "storage/postgres/columns.hpp"

#include <iterator>
#include <utility>

#include "storage/body_marks.hpp"
#include "storage/column_forms.hpp"

namespace stepd::storage::postgres {
namespace {

/// Reads `tenant, kind, name, has_key, key`; the index of the next column.
int read_owner_and_key(const Row& row, int first, engine::SemaphoreOwner& owner,
                       std::optional<std::string>& key) {
  const int has_key = row.read(first, owner.tenant, owner.kind, owner.name);
  if (row.get<bool>(has_key)) key = row.get<std::string>(has_key + 1);
  return has_key + 2;
}

}  // namespace

std::string select_sql(std::string_view columns, std::string_view rest) {
  return std::string("SELECT ").append(columns).append(" ").append(rest);
}

engine::JobHead read_head(const Row& row, int first) {
  engine::JobHead head;
  std::vector<std::string> needs;
  row.read(first, head.word, head.due, head.wait, head.attention, head.settled_at, head.priority,
           head.target, needs);
  if (needs.empty()) return head;
  head.needs = std::move(needs.front());
  head.also_needs.assign(std::make_move_iterator(needs.begin() + 1),
                         std::make_move_iterator(needs.end()));
  return head;
}

KeyHolder read_key_holder(const Row& row, int first) {
  KeyHolder holder;
  row.read(first, holder.job.id, holder.job.content.bytes, holder.word, holder.settled_at);
  holder.settled_at = key_time_of(holder.settled_at);
  return holder;
}

EventLine read_event(const Row& row, int first) {
  EventLine line;
  const int checksum =
      row.read(first, line.number, line.id, line.key, line.data, line.at, line.job, line.given_to);
  verify(line, row.get<StoredChecksum>(checksum));
  return line;
}

engine::GivenEvent read_given_event(const Row& row, int first) {
  engine::GivenEvent given;
  engine::TakenEvent& event = given.event;
  const int checksum = row.read(first, given.step, given.call, event.number, event.id, event.key,
                                event.data, event.at);
  verify(event, row.get<StoredChecksum>(checksum));
  return given;
}

MessageLine read_message(const Row& row, int first) {
  MessageLine line;
  StoredChecksum checksum;
  row.read(first, line.number, line.id, line.type, line.correlation, line.body, line.at, line.by,
           line.to, line.headers, checksum, line.letters);
  verify(line, checksum);
  return line;
}

LetterRow read_letter_row(const Row& row, int first) {
  LetterRow letter;
  row.read(first, letter.number, letter.message, letter.subscriber, letter.starts, letter.state,
           letter.job, letter.given_call, letter.reason, letter.awaits, letter.error.code,
           letter.error.message, letter.error.details, letter.died_at, letter.replayed,
           letter.keys_spent);
  return letter;
}

engine::GivenEvent read_given_letter(const Row& row, int first) {
  engine::GivenEvent given;
  engine::TakenEvent& event = given.event;
  StoredChecksum of_message;
  StoredChecksum of_state;
  row.read(first, given.call, event.number, event.id, event.key, event.data, event.at,
           given.correlation, given.chain, given.headers, given.keyed_by_id, given.replayed,
           given.generation, of_message, of_state, given.state);
  verify(given, of_message);
  given.state = verified_state(std::move(given.state), of_state);
  return given;
}

InstanceLine read_instance(const Row& row, int first) {
  InstanceLine line;
  row.read(first, line.saga, line.correlation, line.job, line.ended_at, line.awaits_resume);
  return line;
}

StateLine read_state(const Row& row, int first) {
  StateLine line;
  const int checksum =
      row.read(first, line.saga, line.correlation, line.version, line.changed_at, line.state);
  verify(line, row.get<StoredChecksum>(checksum));
  return line;
}

Brood read_brood(const Row& row, int first) {
  Brood brood;
  engine::ChildCounts& counts = brood.counts;
  std::int64_t marks = 0;
  row.read(first, counts.step, counts.spawned, counts.settled, counts.unsuccessful, brood.beyond,
           brood.turned_back, marks, brood.has_discarded, counts.requests_until);
  brood.marks = marks_in(marks);
  return brood;
}

ChildLine read_child(const Row& row, int first) {
  ChildLine line;
  const int word =
      row.read(first, line.step, line.key, line.job, line.number, line.operation, line.discarded);
  if (!row.get<std::optional<engine::JobWord>>(word)) return line;
  engine::ChildOutcome& outcome = line.outcome.emplace();
  const int checksum = row.read(word, outcome.word, outcome.output, outcome.error.code,
                                outcome.error.message, outcome.error.details, outcome.settled_at);
  verify(line, row.get<StoredChecksum>(checksum));
  return line;
}

engine::Permit read_permit(const Row& row, int first) {
  engine::Permit permit;
  int next = row.read(first, permit.job, permit.slot, permit.ticket);
  next = read_owner_and_key(row, next, permit.owner, permit.key);
  row.read(next, permit.state, permit.since, permit.turn, permit.first, permit.patient,
           permit.cancelled, permit.round, permit.passed_at, permit.attempts, permit.place,
           permit.caller);
  return permit;
}

Semaphore read_semaphore(const Row& row, int first) {
  Semaphore semaphore;
  PermitCounts& counts = semaphore.counts;
  const int next = read_owner_and_key(row, first, semaphore.name.owner, semaphore.name.key);
  row.read(next, counts.waiting, counts.waiting_first, counts.granted, counts.used,
           counts.waiting_for_keys, counts.contending, semaphore.full_at, semaphore.failures,
           semaphore.failed_at, semaphore.open, semaphore.trial, semaphore.due, semaphore.failed_by,
           counts.vacant);
  return semaphore;
}

std::optional<Semaphore> read_semaphore_unless_blank(const Row& row, int first) {
  Semaphore semaphore = read_semaphore(row, first);
  if (semaphore == Semaphore{.name = semaphore.name}) return std::nullopt;
  return semaphore;
}

engine::SemaphorePolicy read_policy(const Row& row, int first) {
  engine::SemaphorePolicy policy;
  int next = first;
  for (engine::SemaphoreLevel* level : {&policy.overall, &policy.per_key}) {
    next = row.read(next, level->concurrency, level->interval, level->burst,
                    level->breaker_failures, level->breaker_pause);
  }
  row.read(next, policy.paused);
  return policy;
}

engine::StoredDefinition read_definition(const Row& row, int first) {
  engine::StoredDefinition stored;
  engine::DefinitionKey& key = stored.key;
  engine::ScheduleProgress& progress = stored.progress;
  StoredChecksum checksum;
  row.read(first, key.tenant, key.kind, key.name, key.version, stored.applied, stored.at,
           stored.deleted_at, stored.paused, progress.writes, progress.due, progress.last_at,
           progress.last_job, progress.unbroken_since, progress.missed, progress.error,
           progress.skipped, progress.is_retimed, checksum, stored.content);
  verify(stored, checksum);
  return stored;
}

}  // namespace stepd::storage::postgres
