#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "storage/checksums.hpp"
#include "storage/exchange.hpp"
#include "storage/key_holder.hpp"
#include "storage/postgres/connection.hpp"

/// Column lists, each with the function that reads it from column `first` on. The lists name their
/// tables, so they can be used in joins.
namespace stepd::storage::postgres {

[[nodiscard]] consteval int count_columns(std::string_view columns) {
  int count = 1;
  int depth = 0;
  for (const char letter : columns) {
    if (letter == '(') ++depth;
    if (letter == ')') --depth;
    if (letter == ',' && depth == 0) ++count;
  }
  return count;
}

/// "SELECT columns rest".
[[nodiscard]] std::string select_sql(std::string_view columns, std::string_view rest);

template <class Line>
[[nodiscard]] std::vector<Line> read_all(const Rows& rows, Line (*read)(const Row&, int)) {
  std::vector<Line> lines;
  lines.reserve(rows.size());
  for (const Row& row : rows) lines.push_back(read(row, 0));
  return lines;
}

template <class Line>
[[nodiscard]] std::optional<Line> read_first(const Rows& rows, Line (*read)(const Row&, int)) {
  if (rows.empty()) return std::nullopt;
  return read(rows.front(), 0);
}

inline constexpr std::string_view head_columns =
    "job.word, job.due, job.wait, job.attention, job.settled_at, job.priority, job.target, "
    "job.needs";
[[nodiscard]] engine::JobHead read_head(const Row& row, int first = 0);

/// Reads a key's job, content, word and `settled_at`.
[[nodiscard]] KeyHolder read_key_holder(const Row& row, int first = 0);

inline constexpr std::string_view event_columns =
    "event.number, event.id, event.key, event.data, event.at, event.addressee, event.given_to, "
    "event.checksum";
[[nodiscard]] EventLine read_event(const Row& row, int first = 0);

inline constexpr std::string_view given_event_columns =
    "event.step, event.call, event.number, event.id, event.key, event.data, event.at, "
    "event.checksum";
[[nodiscard]] engine::GivenEvent read_given_event(const Row& row, int first = 0);

/// It counts the message's letters, which takes as long as they are many.
inline constexpr std::string_view message_columns = R"(
  message.number, message.id, message.type, message.correlation, message.body, message.at,
  message.sender, message.recipient, message.headers, message.checksum,
  CASE WHEN message.body = '' THEN message.letters
    ELSE (SELECT count(*) FROM letter AS sent WHERE sent.message = message.number) +
      (SELECT coalesce(sum(letters), 0)::bigint FROM bundle WHERE bundle.message = message.number)
  END)";
[[nodiscard]] MessageLine read_message(const Row& row, int first = 0);

inline constexpr std::string_view letter_row_columns = R"(
  letter.number, letter.message, letter.subscriber, letter.starts, letter.state, letter.job,
  letter.given_call, letter.reason, letter.awaits, letter.error_code, letter.error_message,
  letter.error_details, letter.died_at, letter.replayed, letter.keys_spent)";
[[nodiscard]] LetterRow read_letter_row(const Row& row, int first = 0);

/// Of `letter` joined with its `message`: the letter as its saga instance gets it.
inline constexpr std::string_view given_letter_columns = R"(
  letter.given_call, letter.number, message.id, message.type, message.body, message.at,
  message.correlation, message.chain, message.headers, message.keyed_by_id, letter.replayed,
  message.generation, message.checksum,
  (SELECT checksum FROM step_blob WHERE step_blob.job = letter.job AND step = 0 AND phase = 0
     AND kind = 0 AND short(key) = ''),
  (SELECT bytes FROM step_blob WHERE step_blob.job = letter.job AND step = 0 AND phase = 0
     AND kind = 0 AND short(key) = '' AND length(bytes) <= 2048))";
static_assert(engine::GivenEvent::state_bytes_max == 2048);
[[nodiscard]] engine::GivenEvent read_given_letter(const Row& row, int first = 0);

inline constexpr std::string_view instance_columns =
    "instance.saga, instance.correlation, instance.job, instance.ended_at, instance.awaits_resume";
[[nodiscard]] InstanceLine read_instance(const Row& row, int first = 0);

inline constexpr std::string_view state_columns =
    "saga, correlation, version, changed_at, state, checksum";
[[nodiscard]] StateLine read_state(const Row& row, int first = 0);

inline constexpr std::string_view brood_columns =
    "brood.step, brood.spawned, brood.settled, brood.unsuccessful, brood.beyond, "
    "brood.turned_back, brood.marks, brood.has_discarded, brood.requests_until";
[[nodiscard]] Brood read_brood(const Row& row, int first = 0);

inline constexpr std::string_view child_columns = R"(
  child.step, child.key, child.job, child.number, child.operation, child.discarded, child.word,
  child.output, child.error_code, child.error_message, child.error_details, child.settled_at,
  child.checksum)";
[[nodiscard]] ChildLine read_child(const Row& row, int first = 0);
inline constexpr std::string_view unsettled_children_sql =
    "SELECT job FROM child WHERE parent = $1 AND step = $2 AND word IS NULL ORDER BY key";

inline constexpr std::string_view permit_columns = R"(
  permit.job, permit.slot, permit.ticket, permit.tenant, permit.kind, permit.name, permit.has_key,
  permit.key, permit.state, permit.since, permit.turn, permit.first, permit.patient,
  permit.cancelled, permit.round, permit.passed_at, permit.attempts, permit.place, permit.caller)";
[[nodiscard]] engine::Permit read_permit(const Row& row, int first = 0);

inline constexpr std::string_view semaphore_columns = R"(
  semaphore.tenant, semaphore.kind, semaphore.name, semaphore.has_key, semaphore.key,
  semaphore.waiting, semaphore.waiting_first, semaphore.granted, semaphore.used,
  semaphore.waiting_for_keys, semaphore.contending, semaphore.full_at, semaphore.failures,
  semaphore.failed_at, semaphore.open, semaphore.trial, semaphore.due, semaphore.failed_by,
  semaphore.vacant)";
[[nodiscard]] Semaphore read_semaphore(const Row& row, int first = 0);
/// A row in the default state counts as absent.
[[nodiscard]] std::optional<Semaphore> read_semaphore_unless_blank(const Row& row, int first = 0);

inline constexpr std::string_view policy_columns = R"(
  semaphore_policy.concurrency, semaphore_policy.spacing, semaphore_policy.burst,
  semaphore_policy.breaker_failures, semaphore_policy.breaker_pause,
  semaphore_policy.key_concurrency, semaphore_policy.key_spacing, semaphore_policy.key_burst,
  semaphore_policy.key_breaker_failures, semaphore_policy.key_breaker_pause,
  semaphore_policy.paused)";
[[nodiscard]] engine::SemaphorePolicy read_policy(const Row& row, int first = 0);

/// The content comes last, so that a list can leave it out.
inline constexpr std::string_view definition_columns = R"(
  definition.tenant, definition.kind, definition.name, definition.version, definition.applied,
  definition.at, definition.deleted_at, definition.paused, definition.writes, definition.due,
  definition.last_at, definition.last_job, definition.unbroken_since, definition.missed,
  definition.error, definition.skipped, definition.retimed, definition.checksum,
  definition.content)";
[[nodiscard]] engine::StoredDefinition read_definition(const Row& row, int first = 0);

}  // namespace stepd::storage::postgres
