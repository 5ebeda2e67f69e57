#include <map>

#include "storage/postgres/columns.hpp"
#include "storage/postgres/postgres_reader.hpp"

/// Lists of events, messages, letters, saga instances and subscriptions.
namespace stepd::storage {
namespace postgres {
namespace {

std::int64_t number_bound(std::optional<engine::EventNumber> before) {
  return before ? clamped(before->value) : above_all;
}

/// Returns `message_columns` with an empty body and empty headers.
std::string columns_without_content() {
  std::string columns(message_columns);
  for (const std::string_view content : {"message.body,", "message.headers,"}) {
    columns.replace(columns.find(content), content.size(), "''::bytea,");
  }
  return columns;
}

/// The letters that `rest` finds in the table `letter`. Each of their messages is read once.
template <class... Values>
std::vector<LetterLine> letter_lines(ReadTransaction reading, std::string_view of_message,
                                     std::string_view rest, const Values&... values) {
  const Rows letters = reading.connection().send(select_sql(letter_row_columns, rest), values...);
  const std::string of_these = "FROM message WHERE number = ANY(ARRAY(";
  std::map<engine::EventNumber, MessageLine> messages;
  for (const Row& row : reading.finish_with(
           select_sql(of_message, of_these + select_sql("letter.message", rest) + "))"),
           values...)) {
    messages.emplace(row.get<engine::EventNumber>(0), read_message(row));
  }
  std::vector<LetterLine> lines;
  lines.reserve(letters.size());
  for (LetterRow& letter : read_all(letters, read_letter_row)) {
    lines.push_back({.number = letter.number,
                     .message = messages[letter.message],
                     .subscriber = std::move(letter.subscriber),
                     .state = letter.state,
                     .job = letter.job,
                     .reason = letter.reason,
                     .error = std::move(letter.error),
                     .died_at = letter.died_at,
                     .keys_spent = letter.keys_spent});
  }
  return lines;
}

engine::Subscription read_subscription_line(const Row& row, int first) {
  engine::Subscription line;
  engine::Hears& hears = line.hears;
  row.read(first, line.tenant, line.subscriber, hears.type, hears.starts, hears.joins,
           hears.restarts, hears.only_there, hears.named_by, hears.observed_in, line.workflow,
           line.saga, line.once, line.by_plugin, line.silenced, line.ordered);
  engine::unseal(line.workflow);
  return line;
}

}  // namespace
}  // namespace postgres

using postgres::clamped;
using postgres::select_sql;

std::vector<EventLine> PostgresReader::events(const EventFilter& filter,
                                              std::optional<engine::EventNumber> before,
                                              std::size_t limit) {
  constexpr std::string_view of_tenant = R"(
    FROM event WHERE tenant BETWEEN $1 AND $1 AND number < $2
      AND (at >= $3 OR (SELECT settled_at IS NULL FROM job WHERE job.id = event.addressee))
      AND key <> '' AND ($4 = '' OR key = $4) AND (NOT $5 OR given_to IS NULL)
    ORDER BY tenant DESC, number DESC LIMIT $6)";
  // `event_kept` orders a key's events by addressee first, so they are all read and sorted.
  constexpr std::string_view kept_of_key = R"(
    FROM event WHERE number = ANY(ARRAY(
      SELECT number FROM (
        SELECT number FROM event WHERE tenant = $1 AND short(key) BETWEEN short($4) AND short($4)
          AND given_to IS NULL AND number < $2
          AND (at >= $3 OR (SELECT settled_at IS NULL FROM job WHERE job.id = event.addressee))
        ORDER BY short(key) OFFSET 0) AS kept
      ORDER BY number DESC LIMIT $6))
    ORDER BY number DESC)";
  constexpr std::string_view kept_for_job = R"(
    FROM event WHERE number = ANY(ARRAY(
      SELECT number FROM (
        SELECT number, addressee FROM event WHERE tenant = $1 AND short(key) = short($2)
          AND coalesce(addressee, 0) = $3 AND given_to IS NULL
        UNION ALL
        (SELECT number, addressee FROM event WHERE $2 = '' AND tenant = $1 AND given_to IS NULL
         ORDER BY short(key) LIMIT 1000) OFFSET 0) AS kept
      WHERE addressee = $3 AND number < $4 ORDER BY number DESC LIMIT $5))
    ORDER BY number DESC)";
  if (filter.kept_for) {
    return read_all(
        source_.query(select_sql(postgres::event_columns, kept_for_job), filter.tenant, filter.key,
                      *filter.kept_for, postgres::number_bound(before), clamped(limit)),
        postgres::read_event);
  }
  const bool is_indexed = filter.kept_only && !filter.key.empty();
  return read_all(
      source_.query(select_sql(postgres::event_columns, is_indexed ? kept_of_key : of_tenant),
                    filter.tenant, postgres::number_bound(before), filter.since, filter.key,
                    filter.kept_only, clamped(limit)),
      postgres::read_event);
}

std::vector<MessageLine> PostgresReader::messages(const MessageFilter& filter,
                                                  std::optional<engine::EventNumber> before,
                                                  std::size_t limit) {
  constexpr std::string_view of_tenant = R"(
    FROM message WHERE tenant BETWEEN $1 AND $1 AND number < $2 AND ($3 = '' OR type = $3)
    ORDER BY tenant DESC, number DESC LIMIT $5)";
  constexpr std::string_view of_correlation = R"(
    FROM message WHERE tenant = $1 AND short(correlation) BETWEEN short($4) AND short($4)
      AND number < $2 AND ($3 = '' OR type = $3)
    ORDER BY short(correlation) DESC, number DESC LIMIT $5)";
  const std::string_view rest = filter.correlation.empty() ? of_tenant : of_correlation;
  return read_all(source_.query(select_sql(postgres::message_columns, rest), filter.tenant,
                                postgres::number_bound(before), filter.type, filter.correlation,
                                clamped(limit)),
                  postgres::read_message);
}

std::optional<MessageLine> PostgresReader::message(const std::string& tenant,
                                                   const std::string& id) {
  constexpr std::string_view named = "FROM message WHERE tenant = $1 AND short(id) = short($2)";
  return read_first(source_.look_up(select_sql(postgres::message_columns, named), tenant, id),
                    postgres::read_message);
}

std::vector<LetterLine> PostgresReader::letters(const std::string& tenant,
                                                const std::string& message, std::size_t limit) {
  constexpr std::string_view of_message = R"(
    FROM message AS sent, LATERAL (
      SELECT * FROM letter WHERE message BETWEEN sent.number AND sent.number
      ORDER BY message, number LIMIT $3) AS letter
    WHERE sent.tenant = $1 AND short(sent.id) = short($2))";
  return postgres::letter_lines(source_.begin(postgres::Plans::generic), postgres::message_columns,
                                of_message, tenant, message, clamped(limit));
}

std::vector<LetterLine> PostgresReader::open_letters(JobId instance, std::size_t limit) {
  constexpr std::string_view of_instance = R"(
    FROM (VALUES (0), (1)) AS open (state), LATERAL (
      SELECT * FROM letter WHERE job = $1 AND state <> 2
        AND state BETWEEN open.state AND open.state
      ORDER BY state, number LIMIT $2) AS letter
    ORDER BY letter.number LIMIT $2)";
  return postgres::letter_lines(source_.begin(), postgres::columns_without_content(), of_instance,
                                instance, clamped(limit));
}

std::vector<LetterLine> PostgresReader::dead_letters(const LetterFilter& filter,
                                                     std::optional<engine::EventNumber> before,
                                                     std::size_t limit) {
  constexpr std::string_view dead = R"(
    FROM letter WHERE state = 3 AND tenant BETWEEN $1 AND $1 AND number < $2
      AND ($3 = '' OR subscriber = $3)
      AND ($4 = '' OR $4 = (SELECT type FROM message AS its WHERE its.number = letter.message))
    ORDER BY tenant DESC, number DESC LIMIT $5)";
  return postgres::letter_lines(source_.begin(), postgres::message_columns, dead, filter.tenant,
                                postgres::number_bound(before), filter.subscriber, filter.type,
                                clamped(limit));
}

std::optional<LetterLine> PostgresReader::dead_letter(const std::string& tenant,
                                                      engine::EventNumber number) {
  std::vector<LetterLine> found = postgres::letter_lines(
      source_.begin(), postgres::message_columns,
      "FROM letter WHERE number = $2 AND state = 3 AND tenant = $1", tenant, number);
  if (found.empty()) return std::nullopt;
  return std::move(found.front());
}

std::vector<InstanceLine> PostgresReader::instances(const InstanceFilter& filter,
                                                    const std::optional<InstancePlace>& after,
                                                    std::size_t limit) {
  constexpr std::string_view of_tenant = R"(
    FROM instance WHERE tenant = $1 AND (NOT $2 OR ended_at IS NULL)
      AND ($4 IS NULL OR (short(saga), short(correlation)) > (short($3), short($4)))
    ORDER BY short(saga), short(correlation) LIMIT $5)";
  constexpr std::string_view of_saga = R"(
    FROM instance WHERE tenant = $1 AND (NOT $2 OR ended_at IS NULL) AND short(saga) = short($3)
      AND ($4 IS NULL OR short(correlation) > short($4))
    ORDER BY short(correlation) LIMIT $5)";
  const bool has_saga = !filter.saga.empty();
  if (has_saga && after && after->saga > filter.saga) return {};
  std::string saga = filter.saga;
  std::optional<std::string> correlation;
  if (after && (!has_saga || after->saga == saga)) {
    saga = after->saga;
    correlation = after->correlation;
  }
  return read_all(
      source_.query(select_sql(postgres::instance_columns, has_saga ? of_saga : of_tenant),
                    filter.tenant, filter.live_only, saga, correlation, clamped(limit)),
      postgres::read_instance);
}

std::optional<InstanceLine> PostgresReader::instance(const std::string& tenant,
                                                     const InstancePlace& place) {
  constexpr std::string_view named = R"(
    FROM instance WHERE tenant = $1 AND short(saga) = short($2)
      AND short(correlation) = short($3))";
  return read_first(source_.query(select_sql(postgres::instance_columns, named), tenant, place.saga,
                                  place.correlation),
                    postgres::read_instance);
}

std::vector<StateLine> PostgresReader::instance_states(const InstanceFilter& filter,
                                                       const std::optional<InstancePlace>& after,
                                                       std::size_t limit) {
  constexpr std::string_view of_tenant = R"(
    FROM instance_state WHERE tenant = $1
      AND (short(saga), short(correlation)) > (short($2), short($3))
    ORDER BY short(saga), short(correlation) LIMIT $4)";
  constexpr std::string_view of_class = R"(
    FROM instance_state WHERE tenant = $1 AND short(saga) = short($2)
      AND short(correlation) > short($3)
    ORDER BY short(correlation) LIMIT $4)";
  InstancePlace from = after.value_or(InstancePlace{});
  if (from.saga < filter.saga) from = {.saga = filter.saga};
  if (!filter.saga.empty() && from.saga != filter.saga) return {};
  return read_all(
      source_.query(select_sql(postgres::state_columns, filter.saga.empty() ? of_tenant : of_class),
                    filter.tenant, from.saga, from.correlation, clamped(limit)),
      postgres::read_state);
}

std::optional<StateLine> PostgresReader::instance_state(const std::string& tenant,
                                                        const InstancePlace& place) {
  constexpr std::string_view named = R"(
    FROM instance_state WHERE tenant = $1 AND short(saga) = short($2)
      AND short(correlation) = short($3))";
  return read_first(source_.query(select_sql(postgres::state_columns, named), tenant, place.saga,
                                  place.correlation),
                    postgres::read_state);
}

std::optional<LetterLine> PostgresReader::letter_of_job(JobId job) {
  const postgres::Rows found = source_.query(R"(
    SELECT tenant, id FROM message
    WHERE number = (SELECT max(message + 0) FROM letter WHERE job = $1 AND state = $2))",
                                             job, LetterState::taken);
  if (found.empty()) return std::nullopt;
  const postgres::Row& message = found.front();
  for (LetterLine& letter :
       letters(message.get<std::string>(0), message.get<std::string>(1), postgres::above_all)) {
    if (letter.job == job && letter.state == LetterState::taken) return std::move(letter);
  }
  return std::nullopt;
}

std::vector<engine::Subscription> PostgresReader::subscriptions() {
  return read_all(source_.query(R"(
    SELECT tenant, subscriber, type, starts, joins, restarts, only_there, named_by, observed_in,
      workflow, saga, once, by_plugin, silenced, ordered
    FROM subscription ORDER BY number)"),
                  postgres::read_subscription_line);
}

}  // namespace stepd::storage
