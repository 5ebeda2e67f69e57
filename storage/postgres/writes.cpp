#include "storage/postgres/writes.hpp"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <limits>
#include <string>
#include <string_view>

#include "storage/column_forms.hpp"
#include "storage/expired_ids.hpp"
#include "storage/postgres/batch_writer.hpp"
#include "storage/postgres/transaction.hpp"

namespace stepd::storage::postgres {
namespace {

constexpr const char* select_offered = R"(
  SELECT found.job FROM unnest($1) AS offered (type), LATERAL (
    SELECT job FROM backlog WHERE type = offered.type
      AND (SELECT needs IS NOT NULL FROM job WHERE id = backlog.job) OFFSET 0) AS found
  LIMIT $2)";

// As `engine::end_after_leap` says. Jobs without a wait were due at once, by a clock that was ahead
// of today's, if they run or have mail; one that does wait for an instant is only set aside again.
constexpr std::string_view move_waits_sql = R"(
  UPDATE job SET due = CASE WHEN wait = 0 THEN $1 ELSE least(due + $2, $1 + wait) END
  WHERE id = ANY(ARRAY(
      SELECT id FROM job WHERE holder IS NULL AND due > $1 - greatest($2, 0)
      UNION ALL
      SELECT id FROM job WHERE holder IS NOT NULL AND due > $1 - greatest($2, 0)))
    AND CASE WHEN wait <> 0 THEN due <> least(due + $2, $1 + wait) ELSE $2 <= 0 AND (
      word IN (1, 2, 6)
      OR EXISTS (SELECT FROM letter WHERE letter.job = job.id AND state = 1 OFFSET 0)
      OR EXISTS (SELECT FROM event WHERE given_to = job.id AND NOT recorded OFFSET 0)
      OR EXISTS (SELECT FROM permit
                 WHERE permit.job = job.id AND (state IN (2, 4) OR cancelled) OFFSET 0)
      OR EXISTS (SELECT FROM brood WHERE parent = job.id OFFSET 0)
      OR EXISTS (SELECT FROM child WHERE child.job = job.id AND discarded OFFSET 0)
      OR EXISTS (SELECT FROM brood
                 WHERE parent = job.parent AND step = job.parent_step AND turned_back OFFSET 0))
    END)";

// The statements of retention (D5) take the time before which rows may go, and how many at most.
constexpr std::string_view expire_events_sql = R"(
  DELETE FROM event WHERE number = ANY(ARRAY(
    SELECT number FROM event WHERE at < $1 AND (given_to IS NULL OR recorded)
      AND (SELECT settled_at IS NULL FROM job WHERE id = event.sender) IS NOT TRUE
      AND (SELECT settled_at IS NULL FROM job WHERE id = event.addressee) IS NOT TRUE
    ORDER BY at LIMIT $2))
  RETURNING given_to IS NULL AND (sender = addressee) IS NOT TRUE)";

constexpr std::string_view expire_keys_sql = R"(
  DELETE FROM job_key WHERE ctid = ANY(ARRAY(
    SELECT ctid FROM job_key WHERE settled_at >= $1 AND settled_at < $2
    ORDER BY settled_at LIMIT $3))
  RETURNING tenant, key)";

constexpr std::string_view expire_dead_letters_sql = R"(
  DELETE FROM letter WHERE number = ANY(ARRAY(
    SELECT number FROM letter WHERE state = 3 AND died_at < $1 ORDER BY died_at LIMIT $2)))";

// A letter has ended once its job has; that of an instance once it was taken.
constexpr std::string_view message_has_ended = R"(
  NOT EXISTS (SELECT FROM bundle WHERE bundle.message = message.number OFFSET 0)
    AND NOT EXISTS (SELECT FROM letter WHERE letter.message = message.number AND (state <> 2
      OR (given_call IS NULL AND (SELECT settled_at IS NULL FROM job WHERE id = letter.job)))
      OFFSET 0))";

std::string where_body_has_expired() {
  return std::string(" WHERE (body = '') = false AND at < $1 AND ").append(message_has_ended);
}

constexpr std::string_view candidate_messages_sql = R"(
  SELECT number, (SELECT count(*) FROM letter WHERE letter.message = message.number)
  FROM unnest($2) AS candidate (id), LATERAL (
    SELECT number, body, at FROM message WHERE number = candidate.id OFFSET 0) AS message)";

constexpr std::string_view drop_body_sql = R"(
  UPDATE message SET body = '', headers = '', letters = ended.letters
  FROM unnest($*) AS ended (number, letters)
  WHERE message.number = ANY(ARRAY[ended.number]))";

constexpr std::string_view expire_message_ids_sql = R"(
  DELETE FROM message WHERE number = ANY(ARRAY(
    SELECT number FROM message WHERE (body = '') = true AND at < $1
      AND (may_repeat AND (SELECT settled_at IS NULL FROM job WHERE id = message.sender))
        IS NOT TRUE
    ORDER BY at LIMIT $2))
  RETURNING tenant, id)";

constexpr std::string_view count_expired_ids_sql = R"(
  INSERT INTO expired_id SELECT DISTINCT digest, 1 FROM unnest($*) AS expired (digest)
  ON CONFLICT (digest) DO UPDATE SET uses = expired_id.uses + 1)";

constexpr std::string_view expire_instances_sql = R"(
  DELETE FROM instance WHERE ctid = ANY(ARRAY(
    SELECT ctid FROM instance WHERE ended_at < $1 AND NOT awaits_resume
    ORDER BY ended_at LIMIT $2)))";

// The statements of an erasure (D15) take the numbers of the rows.
constexpr const char* blank_messages_sql = R"(
  WITH gone AS (DELETE FROM letter WHERE message = ANY($1) AND message <> ALL($2))
  UPDATE message SET body = '', headers = '', correlation = '', checksum = NULL,
    letters = CASE WHEN body = '' THEN letters
      ELSE (SELECT count(*) FROM letter WHERE letter.message = message.number) END
  WHERE number = ANY($1) AND number <> ALL($2))";

constexpr const char* events_in_use_sql = R"(
  SELECT number FROM event
  WHERE number = ANY($1) AND (SELECT settled_at IS NULL FROM job WHERE job.id = given_to))";

constexpr const char* blank_events_sql = R"(
  UPDATE event SET key = '', data = 'null', checksum = NULL
  WHERE number = ANY($1) AND number <> ALL($2))";

/// One call of `expire` or `erase`.
class ExpiryPass final : public ErasureRows {
 public:
  ExpiryPass(WriteTransaction& transaction, std::size_t limit)
      : buffer_(transaction), limit_(std::min<std::size_t>(limit, JobRemoval::rows_max)) {}

  /// How many jobs and other rows it has removed.
  std::size_t run(const Expiry& expiry, const ExpiryCandidates& candidates) {
    // The pieces come first, so that a steady flow of expired jobs cannot keep them.
    if (candidates.has_pieces) {
      release_unlinked(buffer_, expiry);
      removed_ += sweep_pieces(buffer_, left());
    }
    const auto jobs = std::span(candidates.jobs).first(std::min(candidates.jobs.size(), left()));
    for (const JobId id : jobs) removal_.want(id);
    JobRetention retention(derivations_, removal_);
    removed_ += retention.expire(expiry, jobs, left());
    removed_ += retention.remove_bodies(left());
    if (left() != 0) removed_ += removal_.sweep(left());
    UnusedRecords unused;
    remove(expire_events_sql, expiry.events_before, [&unused](const Row& row) {
      if (row.get<bool>(0)) ++unused.events;
    });
    for (const auto& [from, before] : expired_keys(expiry)) {
      if (left() == 0) break;
      const Rows gone = buffer_.query(std::string(expire_keys_sql), from, before, left());
      for (const Row& row : gone) {
        const auto digest = digest_of_key(row.get<std::string>(0), row.get<std::string>(1));
        if (digest) count_expired_ids_.add(*digest);
      }
      removed_ += gone.affected();
    }
    unused.dead_letters = remove(expire_dead_letters_sql, expiry.letters_before);
    if (expiry.unused != nullptr) *expiry.unused = unused;
    drop_bodies(expiry.messages_before, candidates.messages);
    remove(expire_message_ids_sql, expiry.keys_before, [this](const Row& row) {
      const auto digest = digest_of_id(row.get<std::string>(0), row.get<std::string>(1));
      if (digest) count_expired_ids_.add(*digest);
    });
    remove(expire_instances_sql, expiry.keys_before);
    buffer_.flush();
    return removed_;
  }

  [[nodiscard]] bool has_written() const { return removed_ != 0 || removal_.has_swept(); }

  ErasureProgress erase(std::span<const RecordId> records) {
    for (const RecordId& record : records) {
      if (record.kind == RecordKind::job) removal_.want({record.number});
    }
    ErasureProgress progress = erase_records(derivations_, removal_, *this, records);
    buffer_.flush();
    return progress;
  }

 private:
  std::size_t sweep(std::size_t limit) override {
    const std::size_t removed = sweep_pieces(buffer_, limit);
    return removed != 0 ? removed : removal_.sweep(limit);
  }

  Numbers blank_messages(const Numbers& messages) override {
    buffer_.flush().send("DELETE FROM letter WHERE message = ANY($1) AND state + 0 = 3", messages);
    std::string in_use = "SELECT number FROM message WHERE number = ANY($1) AND NOT (";
    return blank(messages, in_use.append(message_has_ended).append(")"), blank_messages_sql);
  }

  Numbers blank_events(const Numbers& events) override {
    return blank(events, events_in_use_sql, blank_events_sql);
  }

  /// Runs `update` on the rows that `in_use` does not select, and returns those that it does.
  Numbers blank(const Numbers& rows, const std::string& in_use, const char* update) {
    Numbers kept;
    if (rows.empty()) return kept;
    for (const Row& row : buffer_.query(in_use, rows)) kept.push_back(row.get<std::int64_t>(0));
    buffer_.flush().send(update, rows, kept);
    return kept;
  }

  [[nodiscard]] std::size_t left() const { return removal_.has_room() ? limit_ - removed_ : 0; }

  /// Returns how many rows it has removed. A statement that returns rows needs `visit`.
  std::size_t remove(std::string_view sql, TimePoint before,
                     const std::function<void(const Row&)>& visit = {}) {
    if (left() == 0) return 0;
    const Rows rows = buffer_.query(std::string(sql), before, left());
    for (const Row& row : rows) visit(row);
    removed_ += rows.affected();
    return rows.affected();
  }

  void drop_bodies(TimePoint before, const std::vector<engine::EventNumber>& candidates) {
    if (left() == 0 || candidates.empty()) return;
    const std::string sql = std::string(candidate_messages_sql).append(where_body_has_expired());
    std::int64_t letters = 0;
    for (const Row& row : buffer_.query(sql, before, candidates)) {
      if (left() == 0 || letters >= JobRemoval::rows_max) break;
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
  ChildRows children_{buffer_, jobs_};
  JobRemoval removal_{buffer_, jobs_, derivations_, waits_, children_};
  BulkStatement drop_body_{buffer_, drop_body_sql};
  BulkStatement delete_letters_{buffer_, "DELETE FROM letter WHERE message = ANY($1)"};
  BulkStatement count_expired_ids_{buffer_, count_expired_ids_sql};
  std::size_t limit_;
  std::size_t removed_ = 0;
};

}  // namespace

BatchResult write_batch(WriteTransaction& transaction, const BatchItems& items,
                        const std::vector<bool>& early) {
  return BatchWriter(transaction).write(items, early);
}

bool open_bundle(WriteTransaction& transaction, engine::EventNumber up_to) {
  up_to.value = std::min<std::uint64_t>(up_to.value, std::numeric_limits<std::int64_t>::max());
  const bool is_opened = BatchWriter(transaction).open_bundle(up_to);
  if (!is_opened) transaction.discard();
  return is_opened;
}

std::size_t offer(WriteTransaction& transaction, const std::set<std::string>& types, TimePoint now,
                  std::size_t limit) {
  limit = std::min<std::size_t>(limit, std::numeric_limits<std::int64_t>::max());
  RowBuffer buffer(transaction);
  JobRows jobs(buffer);
  std::size_t offered = 0;
  // A job that waits for several of the types fills several rows of an answer.
  for (bool has_more = true; has_more && offered < limit;) {
    const Rows rows = buffer.query(select_offered, types, limit - offered);
    has_more = rows.size() == limit - offered;
    std::set<JobId> ids;
    for (const Row& row : rows) ids.insert(row.get<JobId>(0));
    for (const JobId id : ids) jobs.want(id);
    for (const JobId id : ids) jobs.offer(id, now);
    offered += ids.size();
  }
  buffer.flush();
  const bool has_woken = offered < limit && BatchWriter(transaction).offer_to_instances(types, now);
  if (offered == 0 && !has_woken) transaction.discard();
  return offered;
}

void move_waits(WriteTransaction& transaction, TimePoint now, engine::Duration leap) {
  const std::string sql = std::string("WITH changed AS (").append(move_waits_sql).append(R"(
      RETURNING tenant, priority, target, due, holder)
    SELECT tenant, priority, target, min(due) FILTER (WHERE holder IS NULL)
    FROM changed GROUP BY tenant, priority, target)");
  const Rows groups = transaction.connection().query(sql, now, leap);
  for (const Row& row : groups) {
    ClaimGroup group;
    std::optional<TimePoint> due;
    row.read(0, group.tenant, group.priority, group.target, due);
    if (due) transaction.news().note_due(std::move(group), *due);
  }
  if (groups.empty()) transaction.discard();
}

ErasureProgress erase(WriteTransaction& transaction, std::span<const RecordId> records) {
  return ExpiryPass(transaction, records.size()).erase(records);
}

ExpiryCandidates find_expired(Connection& connection, Epoch epoch, const Expiry& expiry,
                              std::size_t limit) {
  limit = std::min<std::size_t>(limit, JobRemoval::rows_max);
  begin_transaction(connection);
  const auto jobs = JobRemoval::send_search(connection, expiry, limit);
  const Rows messages = connection.send(std::string("SELECT number FROM message")
                                            .append(where_body_has_expired())
                                            .append(" ORDER BY at LIMIT $2"),
                                        expiry.messages_before, limit);
  const Rows owners = send_piece_search(connection, epoch, expiry);
  connection.query("COMMIT");
  ExpiryCandidates found;
  found.has_pieces = !owners.empty();
  for (const Rows& rows : jobs) {
    for (const Row& row : rows) found.jobs.push_back(row.get<JobId>(0));
  }
  for (const Row& row : messages) found.messages.push_back(row.get<engine::EventNumber>(0));
  return found;
}

std::size_t expire(WriteTransaction& transaction, const Expiry& expiry,
                   const ExpiryCandidates& candidates, std::size_t limit) {
  ExpiryPass pass(transaction, limit);
  const std::size_t removed = pass.run(expiry, candidates);
  if (!pass.has_written()) transaction.discard();
  return removed;
}

}  // namespace stepd::storage::postgres
