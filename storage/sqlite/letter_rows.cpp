#include "storage/sqlite/letter_rows.hpp"

#include "storage/checksums.hpp"
#include "storage/sqlite/definition_rows.hpp"
#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {
namespace {

using engine::EventNumber;
using engine::Subscription;

constexpr std::string_view insert_message = R"sql(
INSERT INTO message (tenant, id, type, correlation, addressee, body, at, chain, by_job, headers,
  may_repeat, keyed_by_id, checksum, generation)
VALUES (?, ?, ?, ?, nullif(?, ''), ?, ?, ?, ?, nullif(?, ''), ?, 1, ?, ?)
ON CONFLICT DO NOTHING)sql";

constexpr std::string_view restore_message = R"sql(
INSERT INTO message (tenant, id, type, correlation, body, at, chain, headers, keyed_by_id, checksum,
  generation)
VALUES (?, ?, ?, ?, ?, ?, ?, nullif(?, ''), ?, ?, ?)
ON CONFLICT (tenant, id) DO UPDATE
SET body = excluded.body, headers = excluded.headers, letters = NULL, type = excluded.type,
  correlation = excluded.correlation, checksum = excluded.checksum
RETURNING number)sql";

constexpr std::string_view select_content = R"sql(
SELECT id, type, body, at, correlation, chain, headers, generation, checksum
FROM message WHERE number = ?)sql";

constexpr std::string_view select_published_at = "SELECT at FROM message WHERE number = ?";

constexpr std::string_view select_generation = "SELECT generation FROM message WHERE number = ?";

constexpr std::string_view select_expired_uses = "SELECT uses FROM expired_id WHERE digest = ?";

constexpr std::string_view insert_letter = R"sql(
INSERT INTO letter (message, subscriber, starts, state, job, given_call)
VALUES (?, ?, ?, ?, ?, ?))sql";

constexpr std::string_view update_letter = R"sql(
UPDATE letter SET state = ?2, job = ?3, given_call = ?4, reason = ?5, awaits = nullif(?6, ''),
  error_code = nullif(?7, ''), error_message = nullif(?8, ''), died_at = ?9, replayed = ?10,
  keys_spent = ?11, tenant = (SELECT tenant FROM message WHERE number = letter.message)
WHERE number = ?1)sql";

constexpr std::string_view delete_letter = "DELETE FROM letter WHERE number = ?";

const std::string letter_columns = R"sql(
SELECT letter.number, letter.message, letter.subscriber, letter.starts, letter.state, letter.job,
  letter.given_call, letter.reason, letter.awaits, letter.error_code, letter.error_message,
  letter.died_at, letter.replayed, letter.keys_spent
FROM )sql";

const std::string select_letter = letter_columns + "letter WHERE number = ?";

const std::string select_letter_of = letter_columns + R"sql(
message CROSS JOIN letter ON letter.message = message.number
WHERE message.tenant = ? AND message.id = ? AND letter.subscriber = ?)sql";

const std::string select_open =
    letter_columns + "letter WHERE job = ? AND state < 2 ORDER BY number";

// NOLINTNEXTLINE(bugprone-throwing-static-initialization): only without memory
const std::string select_given_up = letter_columns + "letter WHERE job = ? AND state = 3";

const std::string select_early = letter_columns + R"sql(
letter CROSS JOIN message ON message.number = letter.message
WHERE letter.subscriber = ? AND letter.awaits = ? AND letter.awaits IS NOT NULL
  AND message.tenant = ?
ORDER BY letter.number)sql";

constexpr std::string_view give_letter =
    "UPDATE letter SET state = 1, given_call = ?2 WHERE number = ?1";

constexpr std::string_view take_letter = "UPDATE letter SET state = 2 WHERE number = ?";

constexpr std::string_view insert_bundle =
    "INSERT INTO bundle (message, first_job, last_job, letters, bytes) VALUES (?, ?, ?, ?, ?)";

constexpr std::string_view delete_bundle = R"sql(
DELETE FROM bundle WHERE number = (SELECT min(number) FROM bundle) AND message <= ?
RETURNING message, first_job, last_job, letters, bytes)sql";

constexpr std::string_view write_instance = R"sql(
INSERT INTO instance (tenant, saga, correlation, job, ended_at, awaits_resume)
VALUES (?, ?, ?, ?, ?, ?)
ON CONFLICT DO UPDATE
SET job = excluded.job, ended_at = excluded.ended_at, awaits_resume = excluded.awaits_resume)sql";

constexpr std::string_view delete_instance =
    "DELETE FROM instance WHERE tenant = ? AND saga = ? AND correlation = ?";

constexpr std::string_view select_state_version =
    "SELECT version FROM instance_state WHERE tenant = ? AND saga = ? AND correlation = ?";

constexpr std::string_view replace_state = R"sql(
INSERT INTO instance_state (tenant, saga, correlation, version, changed_at, checksum, state)
VALUES (?, ?, ?, ?, ?, ?, ?)
ON CONFLICT DO UPDATE SET version = excluded.version, changed_at = excluded.changed_at,
  checksum = excluded.checksum, state = excluded.state)sql";

constexpr std::string_view delete_state =
    "DELETE FROM instance_state WHERE tenant = ? AND saga = ? AND correlation = ?";

constexpr std::string_view delete_observed = "DELETE FROM observed WHERE job = ?";

constexpr std::string_view insert_observed =
    "INSERT INTO observed (saga, type, value, tenant, job) VALUES (?, ?, ?, ?, ?)";

constexpr std::string_view select_observers = R"sql(
SELECT job FROM observed WHERE saga = ? AND type = ? AND value = ? AND tenant = ?)sql";

constexpr std::string_view write_subscription = R"sql(
REPLACE INTO subscription (type, subscriber, tenant, starts, joins, restarts, only_there, named_by,
  observed_in, saga, once, by_plugin, silenced, ordered, workflow)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, nullif(?, x'')))sql";

constexpr std::string_view delete_subscription =
    "DELETE FROM subscription WHERE type = ? AND subscriber = ? AND tenant = ?";

std::int64_t column(EventNumber number) { return static_cast<std::int64_t>(number.value); }

std::optional<std::int64_t> column(const std::optional<JobId>& job) {
  return job ? std::optional(job->value) : std::nullopt;
}

std::optional<std::int64_t> column(const std::optional<std::uint64_t>& number) {
  return number ? std::optional(static_cast<std::int64_t>(*number)) : std::nullopt;
}

LetterRow letter_in(const Rows& found) {
  LetterRow letter{.number = {static_cast<std::uint64_t>(found.integer(0))},
                   .message = {static_cast<std::uint64_t>(found.integer(1))},
                   .subscriber = found.bytes(2),
                   .starts = found.integer(3) != 0,
                   .state = static_cast<LetterState>(found.integer(4)),
                   .reason = static_cast<DeadReason>(found.integer(7)),
                   .awaits = found.bytes(8),
                   .error = {found.bytes(9), found.bytes(10), {}},
                   .died_at = time_of(found.maybe_integer(11)),
                   .replayed = found.integer(12) != 0,
                   .keys_spent = found.integer(13) != 0};
  if (const auto job = found.maybe_integer(5)) letter.job = JobId{*job};
  if (const auto call = found.maybe_integer(6)) {
    letter.given_call = static_cast<std::uint64_t>(*call);
  }
  return letter;
}

std::optional<LetterRow> one_of(Rows found) {
  return found.next() ? std::optional(letter_in(found)) : std::nullopt;
}

std::vector<LetterRow> all_of(Rows found) {
  std::vector<LetterRow> letters;
  while (found.next()) letters.push_back(letter_in(found));
  return letters;
}

class Written final : public LetterRows {
 public:
  Written(Database& database, LetterLines& lines) : database_(database), lines_(lines) {}

  std::optional<MessageLine> message(const std::string& tenant, const std::string& id) override {
    return lines_.message(tenant, id);
  }

  engine::GivenEvent content(EventNumber message) override {
    Rows found = content_.query(column(message));
    if (!found.next()) return {.event = {.damaged = true}};
    engine::GivenEvent content{.event = {.id = found.bytes(0),
                                         .key = found.bytes(1),
                                         .data = text::JsonText(found.bytes(2)),
                                         .at = time_of(found.integer(3))},
                               .correlation = found.bytes(4),
                               .chain = static_cast<std::uint32_t>(found.integer(5)),
                               .headers = text::JsonText(found.bytes(6)),
                               .generation = static_cast<std::uint32_t>(found.integer(7))};
    verify(content, found.maybe_integer(8));
    return content;
  }

  TimePoint published_at(EventNumber message) override {
    Rows found = published_at_.query(column(message));
    return time_of(found.next() ? found.integer(0) : 0);
  }

  std::uint32_t generation_of(EventNumber message) override {
    Rows found = generation_.query(column(message));
    return found.next() ? static_cast<std::uint32_t>(found.integer(0)) : 0;
  }

  std::uint32_t expired_uses(std::int64_t digest) override {
    Rows found = expired_uses_.query(digest);
    return found.next() ? static_cast<std::uint32_t>(found.integer(0)) : 0;
  }

  std::optional<EventNumber> insert(const SentMessage& message) override {
    const bool is_new = insert_message_.run(
        message.tenant, message.id, message.type, message.correlation, message.to,
        message.body.view(), sqlite::column(message.at), std::int64_t{message.chain},
        column(message.by), message.headers.view(), std::int64_t{message.may_repeat},
        checksum_of(message), std::int64_t{message.generation});
    if (!is_new) return std::nullopt;
    return EventNumber{database_.last_row_inserted()};
  }

  EventNumber restore(const engine::GivenUp& given_up) override {
    const engine::Letter& letter = given_up.letter;
    Rows there = restore_message_.query(
        given_up.tenant, letter.id, letter.type, letter.correlation, letter.body.view(),
        sqlite::column(letter.at), std::int64_t{letter.chain}, letter.headers.view(),
        std::int64_t{letter.keyed_by_id}, checksum_of(letter), std::int64_t{letter.generation});
    return {there.next() ? static_cast<std::uint64_t>(there.integer(0)) : 0};
  }

  void write(const LetterRow& letter) override {
    EventNumber number = letter.number;
    if (number == EventNumber{}) {
      // Dead letters are counted by a trigger on the update below.
      const bool is_dead = letter.state == LetterState::dead;
      insert_letter_.run(column(letter.message), letter.subscriber, std::int64_t{letter.starts},
                         static_cast<std::int64_t>(is_dead ? LetterState::taken : letter.state),
                         column(letter.job), column(letter.given_call));
      if (!is_dead) return;
      number = {database_.last_row_inserted()};
    }
    update_letter_.run(column(number), static_cast<std::int64_t>(letter.state), column(letter.job),
                       column(letter.given_call), static_cast<std::int64_t>(letter.reason),
                       letter.awaits, letter.error.code, letter.error.message,
                       sqlite::column(letter.died_at), std::int64_t{letter.replayed},
                       std::int64_t{letter.keys_spent});
  }

  void remove_letter(EventNumber letter) override { delete_letter_.run(column(letter)); }

  std::optional<LetterRow> letter(EventNumber number) override {
    return one_of(letter_.query(column(number)));
  }

  std::optional<LetterRow> letter(const std::string& tenant, const std::string& message,
                                  const std::string& subscriber) override {
    return one_of(letter_of_.query(tenant, message, subscriber));
  }

  std::vector<LetterRow> open_letters(JobId instance) override {
    return all_of(open_.query(instance.value));
  }

  std::vector<LetterRow> dead_letters(JobId job) override {
    return all_of(given_up_.query(job.value));
  }

  std::vector<LetterRow> early_letters(const InstanceName& name) override {
    return all_of(early_.query(name.saga, name.correlation, name.tenant));
  }

  std::optional<engine::GivenEvent> first_letter(JobId instance) override {
    return lines_.first(instance);
  }

  std::vector<engine::GivenEvent> given_letters(JobId instance) override {
    return lines_.given(instance);
  }

  void give_letter(EventNumber letter, std::uint64_t call) override {
    give_.run(column(letter), static_cast<std::int64_t>(call));
  }

  void take_letter(EventNumber letter) override { take_.run(column(letter)); }

  void write(const Bundle& bundle) override {
    insert_bundle_.run(column(bundle.message), bundle.first_job.value, bundle.last_job.value,
                       std::int64_t{bundle.letters}, Bytes{bundle.bytes});
  }

  std::optional<Bundle> take_bundle(EventNumber up_to) override {
    Rows gone = delete_bundle_.query(column(up_to));
    if (!gone.next()) return std::nullopt;
    return Bundle{.message = {static_cast<std::uint64_t>(gone.integer(0))},
                  .first_job = {gone.integer(1)},
                  .last_job = {gone.integer(2)},
                  .letters = static_cast<std::uint32_t>(gone.integer(3)),
                  .bytes = gone.bytes(4)};
  }

  std::optional<InstanceLine> instance(const InstanceName& name) override {
    return lines_.instance(name.tenant, {name.saga, name.correlation});
  }

  void write(const InstanceName& name, const InstanceLine& instance) override {
    write_instance_.run(name.tenant, name.saga, name.correlation, instance.job.value,
                        sqlite::column(instance.ended_at), std::int64_t{instance.awaits_resume});
  }

  void remove(const InstanceName& name) override {
    delete_instance_.run(name.tenant, name.saga, name.correlation);
  }

  std::uint64_t state_version(const InstanceName& name) override {
    Rows found = state_version_.query(name.tenant, name.saga, name.correlation);
    return found.next() ? static_cast<std::uint64_t>(found.integer(0)) : 0;
  }

  void write_state(const std::string& tenant, const StateLine& line) override {
    if (line.state.empty()) {
      delete_state_.run(tenant, line.saga, line.correlation);
      return;
    }
    replace_state_.run(tenant, line.saga, line.correlation, static_cast<std::int64_t>(line.version),
                       sqlite::column(line.changed_at), checksum_of(line), line.state.view());
  }

  void write(JobId instance, const engine::Observations& observed) override {
    delete_observed_.run(instance.value);
    for (const engine::Observed& each : observed.values) {
      insert_observed_.run(observed.saga, each.type, each.value, observed.tenant, instance.value);
    }
  }

  std::vector<JobId> observers(const std::string& tenant, const std::string& saga,
                               const engine::Observed& of) override {
    std::vector<JobId> instances;
    Rows found = observers_.query(saga, of.type, of.value, tenant);
    while (found.next()) instances.push_back({found.integer(0)});
    return instances;
  }

  void write(const Subscription& subscription) override {
    const engine::Hears& hears = subscription.hears;
    write_subscription_.run(hears.type, subscription.subscriber, subscription.tenant,
                            std::int64_t{hears.starts}, std::int64_t{hears.joins},
                            std::int64_t{hears.restarts}, std::int64_t{hears.only_there},
                            hears.named_by, hears.observed_in, std::int64_t{subscription.saga},
                            std::int64_t{subscription.once}, std::int64_t{subscription.by_plugin},
                            std::int64_t{subscription.silenced}, std::int64_t{subscription.ordered},
                            Bytes{engine::sealed(subscription.workflow)});
  }

  bool remove(const Subscription& subscription) override {
    return delete_subscription_.run(subscription.hears.type, subscription.subscriber,
                                    subscription.tenant);
  }

  std::uint64_t definitions_revision() override { return definitions_.revision(); }

  void write(const engine::StoredDefinition& definition, std::uint64_t revision) override {
    definitions_.write(definition, revision);
  }

  std::optional<engine::StoredDefinition> definition(const engine::DefinitionKey& key) override {
    return definitions_.find(key);
  }

  void write(const engine::DefinitionKey& schedule,
             const engine::ScheduleProgress& progress) override {
    definitions_.write(schedule, progress);
  }

 private:
  Database& database_;
  LetterLines& lines_;
  Statement insert_message_{database_, insert_message};
  Statement restore_message_{database_, restore_message};
  Statement content_{database_, select_content};
  Statement published_at_{database_, select_published_at};
  Statement generation_{database_, select_generation};
  Statement expired_uses_{database_, select_expired_uses};
  Statement insert_letter_{database_, insert_letter};
  Statement update_letter_{database_, update_letter};
  Statement delete_letter_{database_, delete_letter};
  Statement letter_{database_, select_letter};
  Statement letter_of_{database_, select_letter_of};
  Statement open_{database_, select_open};
  Statement given_up_{database_, select_given_up};
  Statement early_{database_, select_early};
  Statement give_{database_, sqlite::give_letter};
  Statement take_{database_, sqlite::take_letter};
  Statement insert_bundle_{database_, insert_bundle};
  Statement delete_bundle_{database_, delete_bundle};
  Statement write_instance_{database_, write_instance};
  Statement delete_instance_{database_, delete_instance};
  Statement state_version_{database_, select_state_version};
  Statement replace_state_{database_, replace_state};
  Statement delete_state_{database_, delete_state};
  Statement delete_observed_{database_, delete_observed};
  Statement insert_observed_{database_, insert_observed};
  Statement observers_{database_, select_observers};
  Statement write_subscription_{database_, write_subscription};
  Statement delete_subscription_{database_, delete_subscription};
  DefinitionRows definitions_{database_};
};

}  // namespace

std::unique_ptr<LetterRows> letter_rows(Database& database, LetterLines& lines) {
  return std::make_unique<Written>(database, lines);
}

}  // namespace stepd::storage::sqlite
