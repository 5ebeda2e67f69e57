#pragma once

#include <string_view>

#include "storage/postgres/columns.hpp"
#include "storage/postgres/row_cache.hpp"

/// The SQL of `CachedLetters`.
namespace stepd::storage::postgres::letter_sql {

static_assert(static_cast<int>(LetterState::waiting) == 0 &&
              static_cast<int>(LetterState::given) == 1 &&
              static_cast<int>(LetterState::dead) == 3);

inline constexpr std::string_view insert_message = R"(
  INSERT INTO message (number, tenant, id, type, correlation, body, headers, at, sender, recipient,
    chain, may_repeat, keyed_by_id, checksum, generation, letters)
  SELECT *, 0 FROM unnest($*))";

inline constexpr std::string_view restore_body = R"(
  UPDATE message SET body = $2, headers = $3, type = $4, correlation = $5, checksum = $6,
    letters = 0
  WHERE number = $1)";

inline constexpr std::string_view write_letter = R"(
  INSERT INTO letter (number, message, state, subscriber, starts, job, given_call, reason, awaits,
    error_code, error_message, error_details, died_at, replayed, keys_spent, tenant)
  SELECT *, CASE WHEN state = 3 THEN (SELECT tenant FROM message WHERE number = new.message) END
  FROM unnest($*) AS new (number, message, state)
  ON CONFLICT (number) DO UPDATE SET state = excluded.state, job = excluded.job,
    given_call = excluded.given_call, reason = excluded.reason, awaits = excluded.awaits,
    error_code = excluded.error_code, error_message = excluded.error_message,
    error_details = excluded.error_details, died_at = excluded.died_at,
    replayed = excluded.replayed, keys_spent = excluded.keys_spent, tenant = excluded.tenant)";

inline constexpr std::string_view insert_bundle =
    "INSERT INTO bundle (message, first_job, last_job, letters, bytes) SELECT * FROM unnest($*)";

inline constexpr std::string_view take_bundle = R"(
  DELETE FROM bundle WHERE (message, first_job) = (
    SELECT message, first_job FROM bundle WHERE message <= $1 ORDER BY message, first_job LIMIT 1)
  RETURNING message, first_job, last_job, letters, bytes)";

inline constexpr std::string_view write_instance = R"(
  INSERT INTO instance (tenant, saga, correlation, job, ended_at, awaits_resume)
  SELECT * FROM unnest($*)
  ON CONFLICT (tenant, short(saga), short(correlation))
  DO UPDATE SET job = excluded.job, ended_at = excluded.ended_at,
    awaits_resume = excluded.awaits_resume)";

inline constexpr std::string_view delete_instance = R"(
  DELETE FROM instance WHERE ctid = ANY(ARRAY(
    SELECT (SELECT ctid FROM instance WHERE tenant = gone.tenant AND short(saga) = short(gone.saga)
      AND short(correlation) = short(gone.correlation))
    FROM unnest($*) AS gone (tenant, saga, correlation))))";

inline constexpr std::string_view replace_state = R"(
  INSERT INTO instance_state (tenant, saga, correlation, version, changed_at, checksum, state)
  SELECT * FROM unnest($*)
  ON CONFLICT (tenant, short(saga), short(correlation))
  DO UPDATE SET version = excluded.version, changed_at = excluded.changed_at,
    checksum = excluded.checksum, state = excluded.state)";

inline constexpr std::string_view delete_state = R"(
  DELETE FROM instance_state WHERE ctid = ANY(ARRAY(
    SELECT (SELECT ctid FROM instance_state WHERE tenant = gone.tenant
      AND short(saga) = short(gone.saga) AND short(correlation) = short(gone.correlation))
    FROM unnest($*) AS gone (tenant, saga, correlation))))";

inline constexpr std::string_view insert_observation =
    "INSERT INTO observation (job, tenant, saga, type, value) SELECT * FROM unnest($*)";

inline constexpr Lookup message_number{
    "tenant, id", "number",
    "FROM message WHERE tenant = wanted.tenant AND short(id) = short(wanted.id)", of_events};

inline constexpr Lookup expired_id{"digest", "uses", "FROM expired_id WHERE digest = wanted.digest",
                                   of_events};

inline constexpr Lookup message_line{"number", message_columns,
                                     "FROM message WHERE number = wanted.number", of_events};

inline constexpr Lookup message_content{
    "number",
    "tenant, id, type, body, at, correlation, chain, headers, keyed_by_id, generation, checksum",
    "FROM message WHERE number = wanted.number", of_events};

inline constexpr Lookup by_number{"number", letter_row_columns,
                                  "FROM letter WHERE number = wanted.number", of_events};

/// `+ 0` keeps the planner from scanning the primary key for its order.
inline constexpr Lookup by_subscriber{"tenant, id, subscriber", letter_row_columns, R"(
  FROM letter WHERE subscriber = wanted.subscriber AND message = (
    SELECT number FROM message WHERE tenant = wanted.tenant AND short(id) = short(wanted.id))
  ORDER BY number + 0 LIMIT 1)",
                                      of_events};

/// So many waiting letters the next reads. It orders by the state, too, so that no index but
/// `letter_open` can give the order.
inline constexpr int inbox_waiting_max = 2;
inline constexpr Lookup inbox{"job", letter_row_columns, R"(
  FROM (
    (SELECT * FROM letter WHERE job = wanted.job AND state = 1)
    UNION ALL
    (SELECT * FROM letter WHERE job = wanted.job AND state < 1 ORDER BY state, number LIMIT 2)
  ) AS letter)"};

inline constexpr std::string_view all_open = "FROM letter WHERE job = $1 AND state < 2";

inline constexpr std::string_view move_open =
    "UPDATE letter SET job = $2 WHERE job = $1 AND state < 2";

inline constexpr Lookup dead{"job", letter_row_columns,
                             "FROM letter WHERE job = wanted.job AND state > 2"};

inline constexpr Lookup early{"tenant, saga, correlation", letter_row_columns, R"(
  FROM letter WHERE awaits <> '' AND short(subscriber) = short(wanted.saga)
    AND short(awaits) = short(wanted.correlation) AND tenant = wanted.tenant)",
                              of_events};

inline constexpr Lookup instance{"tenant, saga, correlation", instance_columns, R"(
  FROM instance WHERE tenant = wanted.tenant AND short(saga) = short(wanted.saga)
    AND short(correlation) = short(wanted.correlation))",
                                 of_events};

inline constexpr Lookup state_version{"tenant, saga, correlation", "version", R"(
  FROM instance_state WHERE tenant = wanted.tenant AND short(saga) = short(wanted.saga)
    AND short(correlation) = short(wanted.correlation))",
                                      of_events};

inline constexpr Lookup observers{"tenant, saga, type, value", "job", R"(
  FROM observation WHERE tenant = wanted.tenant AND short(saga) = short(wanted.saga)
    AND short(type) = short(wanted.type) AND short(value) = short(wanted.value))"};

}  // namespace stepd::storage::postgres::letter_sql
