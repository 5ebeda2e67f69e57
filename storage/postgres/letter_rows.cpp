#include "storage/postgres/letter_rows.hpp"

#include <algorithm>
#include <utility>

#include "model/function_instance.hpp"
#include "storage/delivery_names.hpp"
#include "storage/expired_ids.hpp"
#include "storage/postgres/letter_statements.hpp"

namespace stepd::storage::postgres {
namespace {

bool is_open_letter(const LetterRow& letter) {
  return letter.state == LetterState::waiting || letter.state == LetterState::given;
}

auto letter_of_job(JobId job, LetterState state) {
  return [=](const LetterRow& letter) { return letter.job == job && letter.state == state; };
}

}  // namespace

CachedLetters::CachedLetters(RowBuffer& buffer, JobRows& jobs, WaitRows& waits,
                             SettingRows& settings)
    : buffer_(buffer),
      jobs_(jobs),
      waits_(waits),
      settings_(settings),
      insert_message_(buffer, letter_sql::insert_message, of_events),
      write_letter_(buffer, letter_sql::write_letter, of_events),
      delete_letter_(buffer, "DELETE FROM letter WHERE number = ANY($1)"),
      insert_bundle_(buffer, letter_sql::insert_bundle),
      write_instance_(buffer, letter_sql::write_instance, of_events),
      delete_instance_(buffer, letter_sql::delete_instance),
      replace_state_(buffer, letter_sql::replace_state, of_events),
      delete_state_(buffer, letter_sql::delete_state, of_events),
      delete_observations_(buffer, "DELETE FROM observation WHERE job = ANY($1)"),
      insert_observation_(buffer, letter_sql::insert_observation),
      numbers_(buffer, letter_sql::message_number,
               [this](const auto&, std::optional<Number>& number, const Row& row) {
                 lines_.want(number.emplace(row.get<Number>(1)));
               }),
      lines_(buffer, letter_sql::message_line, read_by(read_message)),
      expired_ids_(buffer, letter_sql::expired_id, read_column),
      contents_(buffer, letter_sql::message_content, read_by(read_content)),
      letters_(buffer, letter_sql::by_number, read_by(read_letter_row),
               [this](Number number, const auto& letter) { write_letter(number, letter); }),
      delivered_(buffer, letter_sql::by_subscriber,
                 [this](const Name&, auto& number, const Row& row) { number = learn(row); }),
      inboxes_(buffer, letter_sql::inbox,
               [this](JobId, Inbox& inbox, const Row& row) { read_inbox(inbox, row); }),
      dead_(buffer, letter_sql::dead,
            [this](JobId, Numbers& dead, const Row& row) { dead.insert(learn(row)); }),
      early_(buffer, letter_sql::early,
             [this](const Name&, Numbers& early, const Row& row) { early.insert(learn(row)); }),
      instances_(
          buffer, letter_sql::instance,
          [this](const Name& name, std::optional<InstanceLine>& line, const Row& row) {
            const InstanceLine& instance = line.emplace(read_instance(row, 1));
            if (!instance.ended_at) want_live_instance(name, instance.job);
          },
          [this](const Name& name, const auto& line) { write_instance(name, line); }),
      states_(
          buffer, letter_sql::state_version,
          [](const Name&, StateLine& line, const Row& row) { row.read(1, line.version); },
          [this](const Name& name, const StateLine& line) { write_state_row(name, line); }),
      observed_(buffer, {}, {},
                [this](JobId job, const auto& observed) { write_observations(job, observed); }),
      observers_(buffer, letter_sql::observers,
                 [this](const Observation&, std::set<JobId>& observers, const Row& row) {
                   want_instance(*observers.insert(row.get<JobId>(1)).first);
                 }) {}

CachedLetters::Content CachedLetters::read_content(const Row& row, int first) {
  Content content;
  engine::GivenEvent& heard = content.heard;
  const int checksum = row.read(first, content.tenant, heard.event.id, heard.event.key,
                                heard.event.data, heard.event.at, heard.correlation, heard.chain,
                                heard.headers, heard.keyed_by_id, heard.generation);
  verify(heard, row.get<StoredChecksum>(checksum));
  return content;
}

engine::EventNumber CachedLetters::learn(const Row& row) {
  LetterRow letter = read_letter_row(row, 1);
  const Number number = letter.number;
  letters_.learn(number, std::move(letter));
  return number;
}

void CachedLetters::read_inbox(Inbox& inbox, const Row& row) {
  const LetterRow letter = read_letter_row(row, 1);
  letters_.learn(letter.number, letter);
  inbox.letters.insert(letter.number);
  if (letter.state != LetterState::waiting) return;
  if (++inbox.waiting_read == letter_sql::inbox_waiting_max) inbox.read_up_to = letter.number;
}

void CachedLetters::want_message(const std::string& tenant, const std::string& id) {
  numbers_.want({tenant, id});
  if (const auto digest = digest_of_id(tenant, id)) expired_ids_.want(*digest);
}

/// For handing it a letter.
void CachedLetters::want_instance(JobId instance) {
  jobs_.want(instance);
  jobs_.want_saga_state(instance);
  waits_.want(instance, {.step = 0});
  inboxes_.want(instance);
}

/// A function's instance gets its letters as events, which need only its waits.
void CachedLetters::want_live_instance(const Name& name, JobId instance) {
  const auto sent = sent_keys_.find(name);
  if (sent == sent_keys_.end()) return want_instance(instance);
  waits_.want_below(instance);
  for (const std::string& key : sent->second) {
    waits_.want_first({.tenant = std::get<0>(name), .key = key, .job = instance});
  }
}

void CachedLetters::want_waits(const SentMessage& message, const engine::Delivery& to) {
  for (const std::string& name : names_of(to)) {
    sent_keys_[{message.tenant, to.subscriber, name}].insert(message.type);
  }
  if (to.job) waits_.want_first({.tenant = message.tenant, .key = message.type, .job = to.job->id});
}

void CachedLetters::want_carried(const std::string& tenant, const std::string& event_id) {
  if (auto carried = engine::letter_carried_by(event_id)) {
    delivered_.want({tenant, std::move(carried->message), std::move(carried->function)});
  }
}

void CachedLetters::want(const std::string& tenant, const engine::Delivery& to) {
  for (const std::string& name : names_of(to)) {
    if (!to.hears.observed_in.empty()) {
      observers_.want({tenant, to.subscriber, to.hears.type, name});
    } else if (to.to_instance) {
      instances_.want({tenant, to.subscriber, name});
      if (to.hears.starts) early_.want({tenant, to.subscriber, name});
    }
  }
}

void CachedLetters::want(const Change& change) {
  if (change.hears_letters || change.instance_end) inboxes_.want(change.job);
  if (change.state) want(*change.state);
  for (const auto& [tenant, subscriber, letter, error, keys_spent] : change.given_up) {
    if (letter.number != Number{}) {
      letters_.want(letter.number);
    } else {
      delivered_.want({tenant, letter.id, subscriber});
    }
  }
  if (change.instance_end && change.instance_end->next) {
    const engine::InstanceEnd& end = *change.instance_end;
    early_.want({end.tenant, end.saga, end.correlation});
  }
}

void CachedLetters::want_next_letters(const Change& change) {
  const Inbox* inbox = inboxes_.peek(change.job);
  if (inbox == nullptr || change.waits.empty()) return;
  const auto is_next = [&change](const LetterRow& letter) {
    return std::ranges::find(change.taken, letter.number) == change.taken.end();
  };
  const std::vector<LetterRow> next = letters_that(inbox->letters, is_next);
  if (next.empty()) return;
  contents_.want(next.front().message);
  jobs_.want_saga_state(change.job);
}

std::optional<MessageLine> CachedLetters::message(const std::string& tenant,
                                                  const std::string& id) {
  const std::optional<Number> number = numbers_.get({tenant, id});
  return number ? lines_.get(*number) : std::nullopt;
}

std::optional<engine::EventNumber> CachedLetters::insert(const SentMessage& message) {
  if (numbers_.get({message.tenant, message.id})) return std::nullopt;
  return insert(message, true);
}

engine::EventNumber CachedLetters::insert(const SentMessage& message, bool keyed_by_id) {
  const Number number = buffer_.next_number();
  insert_message_.add(number, message.tenant, message.id, message.type, message.correlation,
                      message.body, message.headers, message.at, message.by, message.to,
                      message.chain, message.may_repeat, keyed_by_id, checksum_of(message),
                      message.generation);
  numbers_.put({message.tenant, message.id}, number);
  contents_.put(number, {message.tenant,
                         {.event = {{}, message.id, message.type, message.body, message.at},
                          .correlation = message.correlation,
                          .chain = message.chain,
                          .headers = message.headers,
                          .keyed_by_id = keyed_by_id,
                          .generation = message.generation}});
  return number;
}

engine::EventNumber CachedLetters::restore(const engine::GivenUp& given_up) {
  const engine::Letter& letter = given_up.letter;
  if (const std::optional<Number> known = numbers_.get({given_up.tenant, letter.id})) {
    buffer_.flush().send(std::string(letter_sql::restore_body), *known, letter.body, letter.headers,
                         letter.type, letter.correlation, checksum_of(letter));
    lines_.forget(*known);
    contents_.forget(*known);
    return *known;
  }
  return insert({.tenant = given_up.tenant,
                 .id = letter.id,
                 .type = letter.type,
                 .correlation = letter.correlation,
                 .body = letter.body,
                 .at = letter.at,
                 .chain = letter.chain,
                 .headers = letter.headers,
                 .generation = letter.generation},
                letter.keyed_by_id);
}

void CachedLetters::write(const LetterRow& letter) {
  LetterRow row = letter;
  if (row.number == Number{}) {
    row.number = buffer_.next_number();
    lines_.forget(row.message);
  }
  const Number number = row.number;
  letters_.put(number, std::move(row));
  if (letter.job && is_open_letter(letter)) {
    if (Inbox* inbox = inboxes_.peek(*letter.job)) inbox->letters.insert(number);
  }
  if (letter.job && letter.state == LetterState::dead) {
    if (Numbers* dead = dead_.peek(*letter.job)) dead->insert(number);
  }
  if (letter.awaits.empty() || early_.known().empty()) return;
  const Name awaited{contents_.get(letter.message).tenant, letter.subscriber, letter.awaits};
  if (Numbers* early = early_.peek(awaited)) early->insert(number);
}

void CachedLetters::remove_letter(Number number) {
  std::optional<LetterRow>& letter = letters_.edit(number);
  if (letter) lines_.forget(letter->message);
  letter.reset();
}

void CachedLetters::want_dead_letters(const NewJob& rerun) {
  if (!rerun.derivation) return;
  const engine::Derivation& from = *rerun.derivation;
  dead_.want(from.origin);
  if (from.message_id.empty()) return;
  delivered_.want({rerun.tenant, from.message_id, from.subscriber});
  numbers_.want({rerun.tenant, from.message_id});
}

TimePoint CachedLetters::published_at(Number message) {
  const std::optional<MessageLine>& line = lines_.get(message);
  return line ? line->at : TimePoint{};
}

std::optional<LetterRow> CachedLetters::letter(Number number) { return letters_.get(number); }

std::optional<LetterRow> CachedLetters::letter(const std::string& tenant,
                                               const std::string& message,
                                               const std::string& subscriber) {
  const Name name{tenant, message, subscriber};
  const auto find = [&] {
    const std::optional<Number> number = delivered_.get(name);
    return number ? letters_.get(*number) : std::nullopt;
  };
  if (auto found = find()) return found;
  delivered_.forget(name);  // this transaction may have added or removed one
  return find();
}

template <class Fits>
std::vector<LetterRow> CachedLetters::letters_that(const Numbers& numbers, const Fits& fits) {
  std::vector<LetterRow> found;
  for (const Number number : numbers) {
    const std::optional<LetterRow>& letter = letters_.get(number);
    if (letter && fits(*letter)) found.push_back(*letter);
  }
  return found;
}

std::vector<LetterRow> CachedLetters::open_letters(JobId instance) {
  Inbox& inbox = inboxes_.get(instance);
  if (inbox.read_up_to) {
    const Rows all = buffer_.query(select_sql(letter_row_columns, letter_sql::all_open), instance);
    for (const LetterRow& letter : read_all(all, read_letter_row)) {
      letters_.learn(letter.number, letter);
      inbox.letters.insert(letter.number);
    }
    inbox.read_up_to.reset();
  }
  return letters_that(inbox.letters, [instance](const LetterRow& letter) {
    return letter.job == instance && is_open_letter(letter);
  });
}

void CachedLetters::move_open_letters(JobId job, JobId successor) {
  buffer_.flush().send(std::string(letter_sql::move_open), job, successor);
  for (const auto& known : letters_.known()) {
    std::optional<LetterRow>& letter = letters_.get(known.first);
    if (letter && letter->job == job && is_open_letter(*letter)) letter->job = successor;
  }
}

std::vector<LetterRow> CachedLetters::dead_letters(JobId job) {
  return letters_that(dead_.get(job), letter_of_job(job, LetterState::dead));
}

std::vector<LetterRow> CachedLetters::early_letters(const InstanceName& name) {
  return letters_that(early_.get({name.tenant, name.saga, name.correlation}),
                      [&](const LetterRow& letter) { return letter.awaits == name.correlation; });
}

std::optional<engine::GivenEvent> CachedLetters::first_letter(JobId instance) {
  while (true) {
    const Inbox& inbox = inboxes_.get(instance);
    const auto waiting = letters_that(inbox.letters, letter_of_job(instance, LetterState::waiting));
    if (waiting.empty() && !inbox.read_up_to) return std::nullopt;
    if (!waiting.empty() && (!inbox.read_up_to || waiting.front().number <= *inbox.read_up_to)) {
      return as_heard(waiting.front(), instance);
    }
    inboxes_.forget(instance);
  }
}

std::vector<engine::GivenEvent> CachedLetters::given_letters(JobId instance) {
  std::vector<engine::GivenEvent> given;
  for (const LetterRow& letter :
       letters_that(inboxes_.get(instance).letters, letter_of_job(instance, LetterState::given))) {
    given.push_back(as_heard(letter, instance));
  }
  return given;
}

engine::GivenEvent CachedLetters::as_heard(const LetterRow& letter, JobId instance) {
  jobs_.want_saga_state(instance);
  engine::GivenEvent heard = contents_.get(letter.message).heard;
  heard.call = letter.given_call.value_or(0);
  heard.event.number = letter.number;
  heard.state = jobs_.saga_state(instance);
  heard.replayed = letter.replayed;
  return heard;
}

void CachedLetters::give_letter(Number number, std::uint64_t call) {
  std::optional<LetterRow>& letter = letters_.edit(number);
  if (!letter) return;
  letter->state = LetterState::given;
  letter->given_call = call;
}

void CachedLetters::take_letter(Number number) {
  if (std::optional<LetterRow>& letter = letters_.edit(number)) letter->state = LetterState::taken;
}

void CachedLetters::write(const Bundle& bundle) {
  insert_bundle_.add(bundle.message, bundle.first_job, bundle.last_job, bundle.letters,
                     bundle.bytes);
  buffer_.totals().highest_id = std::max(buffer_.totals().highest_id, bundle.last_job);
}

std::optional<Bundle> CachedLetters::take_bundle(Number up_to) {
  const Rows taken = buffer_.query(std::string(letter_sql::take_bundle), up_to);
  if (taken.empty()) return std::nullopt;
  Bundle bundle;
  taken.front().read(0, bundle.message, bundle.first_job, bundle.last_job, bundle.letters,
                     bundle.bytes);
  return bundle;
}

std::optional<InstanceLine> CachedLetters::instance(const InstanceName& name) {
  return instances_.get({name.tenant, name.saga, name.correlation});
}

void CachedLetters::write(const InstanceName& name, const InstanceLine& instance) {
  instances_.put({name.tenant, name.saga, name.correlation}, instance);
}

void CachedLetters::remove(const InstanceName& name) {
  instances_.put({name.tenant, name.saga, name.correlation}, std::nullopt);
}

void CachedLetters::write(JobId instance, const engine::Observations& observed) {
  observed_.put(instance, observed);
}

std::vector<JobId> CachedLetters::observers(const std::string& tenant, const std::string& saga,
                                            const engine::Observed& of) {
  std::set<JobId> found = observers_.get({tenant, saga, of.type, of.value});
  for (const auto& [instance, observed] : observed_.known()) {
    const bool observes = observed.tenant == tenant && observed.saga == saga &&
                          std::ranges::find(observed.values, of) != observed.values.end();
    if (observes) {
      found.insert(instance);
    } else {
      found.erase(instance);
    }
  }
  return {found.begin(), found.end()};
}

void CachedLetters::write_letter(Number number, const std::optional<LetterRow>& letter) {
  if (!letter) return delete_letter_.add(number);
  write_letter_.add(number, letter->message, letter->state, letter->subscriber, letter->starts,
                    letter->job, letter->given_call, letter->reason, letter->awaits,
                    letter->error.code, letter->error.message, letter->error.details,
                    letter->died_at, letter->replayed, letter->keys_spent);
}

void CachedLetters::write_instance(const Name& name, const std::optional<InstanceLine>& instance) {
  if (!instance) return delete_instance_.add(name);
  write_instance_.add(name, instance->job, instance->ended_at, instance->awaits_resume);
}

void CachedLetters::write_state_row(const Name& name, const StateLine& line) {
  if (line.state.empty()) return delete_state_.add(name);
  replace_state_.add(name, line.version, line.changed_at, checksum_of(line), line.state);
}

void CachedLetters::write_observations(JobId instance, const engine::Observations& observed) {
  delete_observations_.add(instance);
  for (const auto& [type, value] : observed.values) {
    insert_observation_.add(instance, observed.tenant, observed.saga, type, value);
  }
}

}  // namespace stepd::storage::postgres
