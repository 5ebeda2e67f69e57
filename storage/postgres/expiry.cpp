#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "storage/postgres/job_removal.hpp"
#include "storage/postgres/writes.hpp"

/// Retention (D5). Each statement takes the time before which rows may go, and how many at most.
namespace stepd::storage::postgres {
namespace {

constexpr std::string_view expire_events_sql = R"(
  DELETE FROM event WHERE number = ANY(ARRAY(
    SELECT number FROM event WHERE at < $1 AND (given_to IS NULL OR recorded)
      AND (SELECT settled_at IS NULL FROM job WHERE id = event.sender) IS NOT TRUE
    ORDER BY at LIMIT $2)))";

constexpr std::string_view expire_keys_sql = R"(
  DELETE FROM job_key WHERE ctid = ANY(ARRAY(
    SELECT ctid FROM job_key WHERE settled_at < $1 ORDER BY settled_at LIMIT $2)))";

constexpr std::string_view expire_dead_letters_sql = R"(
  DELETE FROM letter WHERE number = ANY(ARRAY(
    SELECT number FROM letter WHERE state = 3 AND died_at < $1 ORDER BY died_at LIMIT $2)))";

// A letter has ended once its job has; that of an instance once it was taken.
constexpr std::string_view ended_messages_sql = R"(
  SELECT number, (SELECT count(*) FROM letter WHERE letter.message = message.number)
  FROM message WHERE (body = '') = false AND at < $1
    AND NOT EXISTS (SELECT FROM bundle WHERE bundle.message = message.number OFFSET 0)
    AND NOT EXISTS (SELECT FROM letter WHERE letter.message = message.number AND (state <> 2
      OR (given_call IS NULL AND (SELECT settled_at IS NULL FROM job WHERE id = letter.job)))
      OFFSET 0)
  ORDER BY at LIMIT $2)";

constexpr std::string_view drop_body_sql = R"(
  UPDATE message SET body = '', headers = '', letters = ended.letters
  FROM unnest($*) AS ended (number, letters)
  WHERE message.number = ANY(ARRAY[ended.number]))";

constexpr std::string_view expire_message_ids_sql = R"(
  DELETE FROM message WHERE number = ANY(ARRAY(
    SELECT number FROM message WHERE (body = '') = true AND at < $1
      AND (may_repeat AND (SELECT settled_at IS NULL FROM job WHERE id = message.sender))
        IS NOT TRUE
    ORDER BY at LIMIT $2)))";

constexpr std::string_view expire_instances_sql = R"(
  DELETE FROM instance WHERE ctid = ANY(ARRAY(
    SELECT ctid FROM instance WHERE ended_at < $1 ORDER BY ended_at LIMIT $2)))";

/// One call of `expire`.
class ExpiryPass {
 public:
  ExpiryPass(WriteTransaction& transaction, std::size_t limit)
      : buffer_(transaction), limit_(std::min<std::size_t>(limit, JobRemoval::rows_max)) {}

  /// How many jobs and other rows it has removed.
  std::size_t run(const Expiry& expiry) {
    removed_ += removal_.expire_jobs(expiry, left());
    removed_ += removal_.remove_bodies(left());
    if (left() != 0) removed_ += removal_.sweep(left());
    remove(expire_events_sql, expiry.events_before);
    remove(expire_keys_sql, expiry.keys_before);
    remove(expire_dead_letters_sql, expiry.letters_before);
    drop_bodies(expiry.messages_before);
    remove(expire_message_ids_sql, expiry.keys_before);
    remove(expire_instances_sql, expiry.keys_before);
    buffer_.flush();
    return removed_;
  }

  [[nodiscard]] bool has_written() const { return removed_ != 0 || removal_.has_swept(); }

 private:
  [[nodiscard]] std::size_t left() const { return removal_.has_room() ? limit_ - removed_ : 0; }

  void remove(std::string_view sql, TimePoint before) {
    if (left() != 0) removed_ += buffer_.query(std::string(sql), before, left()).affected();
  }

  void drop_bodies(TimePoint before) {
    if (left() == 0) return;
    std::int64_t letters = 0;
    for (const Row& row : buffer_.query(std::string(ended_messages_sql), before, left())) {
      if (letters >= JobRemoval::rows_max) break;
      drop_body_.add(row.get<engine::EventNumber>(0), row.get<std::int64_t>(1));
      delete_letters_.add(row.get<engine::EventNumber>(0));
      letters += row.get<std::int64_t>(1);
      ++removed_;
    }
  }

  RowBuffer buffer_;
  JobRows jobs_{buffer_};
  Derivations derivations_{buffer_, jobs_};
  WaitRows waits_{buffer_, jobs_};
  ChildRows children_{buffer_};
  JobRemoval removal_{buffer_, jobs_, derivations_, waits_, children_};
  BulkStatement drop_body_{buffer_, drop_body_sql};
  BulkStatement delete_letters_{buffer_, "DELETE FROM letter WHERE message = ANY($1)"};
  std::size_t limit_;
  std::size_t removed_ = 0;
};

}  // namespace

std::size_t expire(WriteTransaction& transaction, const Expiry& expiry, std::size_t limit) {
  ExpiryPass pass(transaction, limit);
  const std::size_t removed = pass.run(expiry);
  if (!pass.has_written()) transaction.discard();
  return removed;
}

}  // namespace stepd::storage::postgres
