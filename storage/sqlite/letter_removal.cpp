#include "storage/sqlite/letter_removal.hpp"

#include <vector>

#include "storage/expired_ids.hpp"
#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {
namespace {

constexpr std::string_view delete_dead = R"sql(
DELETE FROM letter WHERE number IN (
  SELECT number FROM letter WHERE state = 3 AND died_at < ? LIMIT ?)
RETURNING number)sql";

// A letter has ended once its job has; that of an instance once it was taken.
constexpr const char* message_has_ended = R"sql((NOT EXISTS (
    SELECT 1 FROM letter WHERE letter.message = message.number AND (letter.state <> 2
      OR (letter.given_call IS NULL AND EXISTS (
        SELECT 1 FROM job WHERE job.id = letter.job AND job.settled_at IS NULL))))
    AND number NOT IN (SELECT message FROM bundle)))sql";

constexpr const char* drop_message_body = R"sql(
UPDATE message SET body = NULL, headers = NULL,
  letters = coalesce(letters, (SELECT count(*) FROM letter WHERE letter.message = message.number))
)sql";

std::string drop_bodies_of_ended() {
  return std::string(drop_message_body) +
         "WHERE number IN (SELECT number FROM message WHERE body IS NOT NULL AND at < ? AND " +
         message_has_ended + " LIMIT ?) RETURNING number";
}

constexpr std::string_view delete_letters_of = "DELETE FROM letter WHERE message = ?";

constexpr std::string_view delete_messages = R"sql(
DELETE FROM message WHERE number IN (
  SELECT number FROM message WHERE body IS NULL AND at < ? AND NOT (may_repeat AND EXISTS (
    SELECT 1 FROM job WHERE job.id = message.by_job AND job.settled_at IS NULL))
  LIMIT ?)
RETURNING tenant, id)sql";

constexpr std::string_view count_expired_id =
    "INSERT INTO expired_id VALUES (?, 1) ON CONFLICT DO UPDATE SET uses = uses + 1";

constexpr std::string_view delete_instances = R"sql(
DELETE FROM instance WHERE (tenant, saga, correlation) IN (
  SELECT tenant, saga, correlation FROM instance
  WHERE ended_at < ? AND NOT awaits_resume LIMIT ?))sql";

}  // namespace

LetterRemoval::LetterRemoval(Database& database)
    : database_(database),
      dead_(database, delete_dead),
      bodies_(database, drop_bodies_of_ended()),
      letters_of_(database, delete_letters_of),
      messages_(database, delete_messages),
      count_id_(database, count_expired_id),
      expired_uses_(database, "SELECT uses FROM expired_id WHERE digest = ?"),
      instances_(database, delete_instances) {}

std::size_t LetterRemoval::expire(const Expiry& expiry, std::size_t limit) {
  std::size_t dead = 0;  // counted here, because rows_changed() includes the work of triggers
  {
    Rows gone = dead_.query(column(expiry.letters_before), row_limit(limit));
    while (gone.next()) ++dead;
  }
  if (expiry.unused != nullptr) expiry.unused->dead_letters = dead;
  const std::uint64_t before = database_.rows_changed() - dead;
  const auto removed = [&] { return database_.rows_changed() - before; };
  if (removed() < limit) drop_bodies(expiry.messages_before, limit - removed());
  if (removed() < limit) {
    instances_.run(column(expiry.keys_before), row_limit(limit - removed()));
  }
  const std::size_t count = removed();
  return count < limit ? count + drop_ids(expiry.keys_before, limit - count) : count;
}

std::vector<std::int64_t> LetterRemoval::blank(const std::vector<std::int64_t>& messages) {
  Statement drop_dead(database_, "DELETE FROM letter WHERE message = ? AND +state = 3");
  Statement in_use(database_, std::string("SELECT 1 FROM message WHERE number = ? AND NOT ") +
                                  message_has_ended);
  Statement clear(database_, std::string(drop_message_body) +
                                 ", correlation = '', checksum = NULL WHERE number = ?");
  std::vector<std::int64_t> kept;
  for (const std::int64_t message : messages) {
    drop_dead.run(message);
    if (in_use.query(message).next()) {
      kept.push_back(message);
      continue;
    }
    clear.run(message);
    letters_of_.run(message);
  }
  return kept;
}

std::uint32_t LetterRemoval::expired_uses(std::int64_t digest) {
  Rows found = expired_uses_.query(digest);
  return found.next() ? static_cast<std::uint32_t>(found.integer(0)) : 0;
}

std::size_t LetterRemoval::drop_ids(TimePoint before, std::size_t limit) {
  std::size_t count = 0;
  std::vector<std::int64_t> digests;
  for (Rows gone = messages_.query(column(before), row_limit(limit)); gone.next(); ++count) {
    if (const auto digest = digest_of_id(gone.bytes(0), gone.bytes(1))) digests.push_back(*digest);
  }
  for (const std::int64_t digest : digests) count_id_.run(digest);
  return count;
}

void LetterRemoval::drop_bodies(TimePoint before, std::size_t limit) {
  std::vector<std::int64_t> dropped;
  {
    Rows found = bodies_.query(column(before), row_limit(limit));
    while (found.next()) dropped.push_back(found.integer(0));
  }
  for (const std::int64_t message : dropped) letters_of_.run(message);
}

}  // namespace stepd::storage::sqlite
