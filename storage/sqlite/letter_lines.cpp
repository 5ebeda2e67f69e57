#include "storage/sqlite/letter_lines.hpp"

#include <limits>

#include "storage/checksums.hpp"
#include "storage/pages.hpp"
#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {
namespace {

using engine::EventNumber;
using engine::GivenEvent;
using engine::Subscription;

const std::string message_columns = R"sql(
SELECT message.number, message.id, message.type, message.correlation, message.body, message.at,
  message.by_job, message.addressee, coalesce(message.letters,
    (SELECT count(*) FROM letter AS each WHERE each.message = message.number) +
    (SELECT coalesce(sum(letters), 0) FROM bundle WHERE bundle.message = message.number)),
  message.headers, message.checksum)sql";

const std::string select_message = message_columns + " FROM message WHERE tenant = ? AND id = ?";

const std::string select_messages = message_columns + R"sql(
FROM message
WHERE tenant = ?1 AND number < ?2 AND (?3 = '' OR type = ?3) AND (?4 = '' OR correlation = ?4)
ORDER BY number DESC LIMIT ?5)sql";

const std::string letter_columns = message_columns + R"sql(,
  letter.number, letter.subscriber, letter.state, letter.job, letter.reason, letter.error_code,
  letter.error_message, letter.died_at, letter.keys_spent)sql";

const std::string select_letters = letter_columns + R"sql(
FROM message CROSS JOIN letter ON letter.message = message.number
WHERE message.tenant = ? AND message.id = ? ORDER BY letter.number LIMIT ?)sql";

constexpr std::string_view of_letters =
    " FROM letter CROSS JOIN message ON message.number = letter.message ";

// NOLINTNEXTLINE(bugprone-throwing-static-initialization): only without memory
const std::string select_dead = letter_columns + R"sql(
FROM letter INDEXED BY letter_tenant CROSS JOIN message ON message.number = letter.message
WHERE letter.state = 3 AND letter.tenant = ?1 AND letter.number < ?2
  AND (?3 = '' OR letter.subscriber = ?3) AND (?4 = '' OR message.type = ?4)
ORDER BY letter.number DESC LIMIT ?5)sql";

const std::string select_dead_one =
    letter_columns + std::string(of_letters) +
    "WHERE letter.number = ? AND letter.state = 3 AND message.tenant = ?";

const std::string select_open = letter_columns + std::string(of_letters) +
                                "WHERE letter.job = ? AND letter.state < 2 "
                                "ORDER BY letter.number LIMIT ?";

constexpr std::string_view select_instances = R"sql(
SELECT saga, correlation, job, ended_at, awaits_resume FROM instance
WHERE tenant = ?1 AND (saga, correlation) > (?2, ?3) AND saga <= ?4
  AND (?5 = 0 OR ended_at IS NULL)
ORDER BY saga, correlation LIMIT ?6)sql";

constexpr std::string_view select_instance = R"sql(
SELECT saga, correlation, job, ended_at, awaits_resume FROM instance
WHERE tenant = ? AND saga = ? AND correlation = ?)sql";

std::string select_states(std::string_view rest) {
  return std::string(
             "SELECT saga, correlation, version, changed_at, state, checksum FROM instance_state "
             "WHERE tenant = ? AND ")
      .append(rest);
}

constexpr std::string_view select_subscriptions = R"sql(
SELECT type, subscriber, tenant, starts, joins, restarts, only_there, saga, once, by_plugin,
  silenced, workflow, named_by, observed_in, ordered
FROM subscription ORDER BY number)sql";

const std::string heard_columns = R"sql(
SELECT letter.number, message.id, message.type, message.body, message.at, letter.given_call,
  message.correlation, message.chain, saved.bytes, message.headers, message.keyed_by_id,
  letter.replayed, message.checksum, saved.checksum, message.generation)sql" +
                                  std::string(of_letters) + R"sql(
LEFT JOIN step_blob AS saved ON saved.job = letter.job AND saved.step = 0 AND saved.phase = 0
  AND saved.kind = 0 AND saved.key = '' AND length(saved.bytes) <= )sql" +
                                  std::to_string(GivenEvent::state_bytes_max);

constexpr std::string_view newest_of_job =
    "WHERE letter.job = ? AND letter.state = 2 ORDER BY letter.number DESC LIMIT 1";

// Ranges in the order of the index. Asked for one state, SQLite 3.40 goes through all letters that
// wait for the instance, and sorts them.
const std::string select_first = heard_columns + R"sql(
WHERE letter.job = ? AND letter.state < 2 AND letter.state <> 1
ORDER BY letter.state, letter.number LIMIT 1)sql";

const std::string select_given = heard_columns + R"sql(
WHERE letter.job = ? AND letter.state < 2 AND letter.state > 0
ORDER BY letter.state, letter.number)sql";

std::optional<JobId> job_in(const Rows& found, int place) {
  const auto id = found.maybe_integer(place);
  return id ? std::optional(JobId{*id}) : std::nullopt;
}

EventNumber number_in(const Rows& found, int place) {
  return {static_cast<std::uint64_t>(found.integer(place))};
}

std::int64_t below(std::optional<EventNumber> before) {
  return before ? static_cast<std::int64_t>(before->value)
                : std::numeric_limits<std::int64_t>::max();
}

MessageLine message_in(const Rows& found) {
  MessageLine message{.number = number_in(found, 0),
                      .id = found.bytes(1),
                      .type = found.bytes(2),
                      .correlation = found.bytes(3),
                      .body = text::JsonText(found.bytes(4)),
                      .at = time_of(found.integer(5)),
                      .by = job_in(found, 6),
                      .to = found.bytes(7),
                      .letters = static_cast<std::uint32_t>(found.integer(8)),
                      .headers = text::JsonText(found.bytes(9))};
  verify(message, found.maybe_integer(10));
  return message;
}

LetterLine letter_in(const Rows& found) {
  return {.number = number_in(found, 11),
          .message = message_in(found),
          .subscriber = found.bytes(12),
          .state = static_cast<LetterState>(found.integer(13)),
          .job = job_in(found, 14),
          .reason = static_cast<DeadReason>(found.integer(15)),
          .error = {found.bytes(16), found.bytes(17), {}},
          .died_at = time_of(found.maybe_integer(18)),
          .keys_spent = found.integer(19) != 0};
}

GivenEvent heard_in(const Rows& found) {
  GivenEvent heard{.call = static_cast<std::uint64_t>(found.maybe_integer(5).value_or(0)),
                   .event = {.number = number_in(found, 0),
                             .id = found.bytes(1),
                             .key = found.bytes(2),
                             .data = text::JsonText(found.bytes(3)),
                             .at = time_of(found.integer(4))},
                   .correlation = found.bytes(6),
                   .chain = static_cast<std::uint32_t>(found.integer(7)),
                   .state = verified_state(found.bytes(8), found.maybe_integer(13)),
                   .headers = text::JsonText(found.bytes(9)),
                   .keyed_by_id = found.integer(10) != 0,
                   .replayed = found.integer(11) != 0,
                   .generation = static_cast<std::uint32_t>(found.integer(14))};
  verify(heard, found.maybe_integer(12));
  return heard;
}

InstanceLine instance_in(const Rows& found) {
  return {.saga = found.bytes(0),
          .correlation = found.bytes(1),
          .job = {found.integer(2)},
          .ended_at = time_of(found.maybe_integer(3)),
          .awaits_resume = found.integer(4) != 0};
}

StateLine state_in(const Rows& found) {
  StateLine line{.saga = found.bytes(0),
                 .correlation = found.bytes(1),
                 .version = static_cast<std::uint64_t>(found.integer(2)),
                 .changed_at = time_of(found.integer(3)),
                 .state = text::JsonText(found.bytes(4))};
  verify(line, found.maybe_integer(5));
  return line;
}

template <class Line>
std::vector<Line> all_of(Rows found, Line (*line_in)(const Rows&)) {
  std::vector<Line> lines;
  while (found.next()) lines.push_back(line_in(found));
  return lines;
}

template <class Line>
std::optional<Line> one_of(Rows found, Line (*line_in)(const Rows&)) {
  return found.next() ? std::optional(line_in(found)) : std::nullopt;
}

Subscription subscription_in(const Rows& found) {
  const auto flag = [&found](int place) { return found.integer(place) != 0; };
  std::string workflow = found.bytes(11);
  engine::unseal(workflow);
  return {.tenant = found.bytes(2),
          .subscriber = found.bytes(1),
          .hears = {.type = found.bytes(0),
                    .starts = flag(3),
                    .joins = flag(4),
                    .restarts = flag(5),
                    .only_there = flag(6),
                    .named_by = found.bytes(12),
                    .observed_in = found.bytes(13)},
          .workflow = std::move(workflow),
          .saga = flag(7),
          .once = flag(8),
          .by_plugin = flag(9),
          .silenced = flag(10),
          .ordered = flag(14)};
}

}  // namespace

LetterLines::LetterLines(Database& database)
    : message_(database, select_message),
      messages_(database, select_messages),
      letters_(database, select_letters),
      dead_(database, select_dead),
      dead_one_(database, select_dead_one),
      open_(database, select_open),
      of_job_(database, std::string(letter_columns).append(of_letters).append(newest_of_job)),
      instances_(database, select_instances),
      instance_(database, select_instance),
      states_(database,
              select_states("(saga, correlation) > (?, ?) ORDER BY saga, correlation LIMIT ?")),
      states_of_class_(database,
                       select_states("saga = ? AND correlation > ? ORDER BY correlation LIMIT ?")),
      state_(database, select_states("saga = ? AND correlation = ?")),
      subscriptions_(database, select_subscriptions),
      first_(database, select_first),
      given_(database, select_given) {}

std::optional<MessageLine> LetterLines::message(const std::string& tenant, const std::string& id) {
  return one_of(message_.query(tenant, id), message_in);
}

std::vector<MessageLine> LetterLines::messages(const MessageFilter& filter,
                                               std::optional<EventNumber> before,
                                               std::size_t limit) {
  return all_of(messages_.query(filter.tenant, below(before), filter.type, filter.correlation,
                                row_limit(limit)),
                message_in);
}

std::vector<LetterLine> LetterLines::letters(const std::string& tenant, const std::string& message,
                                             std::size_t limit) {
  std::vector<LetterLine> lines;
  for (Rows found = letters_.query(tenant, message, row_limit(limit)); found.next();) {
    lines.push_back(letter_in(found));
    if (lines.size() > 1) lines.back().message = lines.front().message;  // They share its body.
  }
  return lines;
}

std::vector<LetterLine> LetterLines::dead(const LetterFilter& filter,
                                          std::optional<EventNumber> before, std::size_t limit) {
  return all_of(
      dead_.query(filter.tenant, below(before), filter.subscriber, filter.type, row_limit(limit)),
      letter_in);
}

std::optional<LetterLine> LetterLines::dead(const std::string& tenant, EventNumber number) {
  return one_of(dead_one_.query(static_cast<std::int64_t>(number.value), tenant), letter_in);
}

std::vector<LetterLine> LetterLines::open(JobId instance, std::size_t limit) {
  std::vector<LetterLine> lines;
  for (Rows found = open_.query(instance.value, row_limit(limit)); found.next();) {
    lines.push_back(without_content(letter_in(found)));
  }
  return lines;
}

std::optional<LetterLine> LetterLines::of_job(JobId job) {
  return one_of(of_job_.query(job.value), letter_in);
}

std::vector<InstanceLine> LetterLines::instances(const InstanceFilter& filter,
                                                 const std::optional<InstancePlace>& after,
                                                 std::size_t limit) {
  InstancePlace from = after.value_or(InstancePlace{});
  if (from.saga < filter.saga) from = {.saga = filter.saga};
  const std::string last = filter.saga.empty() ? "\x7f" : filter.saga;  // Step types are ASCII.
  return all_of(instances_.query(filter.tenant, from.saga, from.correlation, last,
                                 std::int64_t{filter.live_only}, row_limit(limit)),
                instance_in);
}

std::optional<InstanceLine> LetterLines::instance(const std::string& tenant,
                                                  const InstancePlace& place) {
  return one_of(instance_.query(tenant, place.saga, place.correlation), instance_in);
}

std::vector<StateLine> LetterLines::states(const InstanceFilter& filter,
                                           const std::optional<InstancePlace>& after,
                                           std::size_t limit) {
  InstancePlace from = after.value_or(InstancePlace{});
  if (from.saga < filter.saga) from = {.saga = filter.saga};
  if (!filter.saga.empty() && from.saga != filter.saga) return {};
  Statement& select = filter.saga.empty() ? states_ : states_of_class_;
  return all_of(select.query(filter.tenant, from.saga, from.correlation, row_limit(limit)),
                state_in);
}

std::optional<StateLine> LetterLines::state(const std::string& tenant, const InstancePlace& place) {
  return one_of(state_.query(tenant, place.saga, place.correlation), state_in);
}

std::vector<Subscription> LetterLines::subscriptions() {
  return all_of(subscriptions_.query(), subscription_in);
}

std::optional<GivenEvent> LetterLines::first(JobId instance) {
  return one_of(first_.query(instance.value), heard_in);
}

std::vector<GivenEvent> LetterLines::given(JobId instance) {
  return all_of(given_.query(instance.value), heard_in);
}

}  // namespace stepd::storage::sqlite
