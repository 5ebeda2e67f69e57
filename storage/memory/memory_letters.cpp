#include <algorithm>

#include "storage/expired_ids.hpp"
#include "storage/memory/memory_edit.hpp"
#include "storage/memory/memory_store.hpp"
#include "storage/pages.hpp"

/// Messages, letters, instances of sagas and subscriptions in a memory store.
namespace stepd::storage {

using engine::EventNumber;
using engine::GivenEvent;
using engine::Subscription;

namespace {

using MessageRow = MemoryRecord::MessageRow;

bool is_same(const Subscription& one, const Subscription& other) {
  return one.tenant == other.tenant && one.subscriber == other.subscriber &&
         one.hears.type == other.hears.type;
}

/// Null: there is none of this id.
const MessageRow* find_message(const MemoryRecord& record, const std::string& tenant,
                               const std::string& id) {
  for (const auto& [number, row] : record.messages) {
    if (row.tenant == tenant && row.line.id == id) return &row;
  }
  return nullptr;
}

/// In the order of their numbers, those that `fits(letter)`.
template <class Fits>
std::vector<LetterRow> letters_that(const MemoryRecord& record, const Fits& fits) {
  std::vector<LetterRow> found;
  for (const auto& [number, letter] : record.letters) {
    if (fits(letter)) found.push_back(letter);
  }
  return found;
}

std::string small_state_of(const MemoryRecord& record, JobId instance) {
  for (const engine::StepBlob& blob : record.jobs.at(instance)->blobs) {
    const bool is_state =
        blob.kind == engine::StepBlob::Kind::checkpoint && blob.phase == engine::Phase::execute;
    if (is_state && blob.bytes.size() <= GivenEvent::state_bytes_max) return blob.bytes;
  }
  return {};
}

GivenEvent as_heard(const MemoryRecord& record, const LetterRow& letter) {
  const MessageRow& message = record.messages.at(letter.message);
  const MessageLine& line = message.line;
  return {.call = letter.given_call.value_or(0),
          .event = {letter.number, line.id, line.type, line.body, line.at},
          .correlation = line.correlation,
          .chain = message.chain,
          .state = letter.job ? small_state_of(record, *letter.job) : "",
          .headers = line.headers,
          .keyed_by_id = true,
          .replayed = letter.replayed,
          .generation = message.generation};
}

std::uint32_t bundled_of(const MemoryRecord& record, EventNumber message) {
  std::uint32_t letters = 0;
  for (const Bundle& bundle : record.bundles) {
    if (bundle.message == message) letters += bundle.letters;
  }
  return letters;
}

MessageLine line_of(const MemoryRecord& record, const MessageRow& row) {
  MessageLine line = row.line;
  if (line.body.empty()) return line;
  line.letters = static_cast<std::uint32_t>(letters_that(record, [&](const LetterRow& letter) {
                                              return letter.message == line.number;
                                            }).size());
  line.letters += bundled_of(record, line.number);
  return line;
}

LetterLine line_of(const MemoryRecord& record, const LetterRow& letter) {
  return {.number = letter.number,
          .message = line_of(record, record.messages.at(letter.message)),
          .subscriber = letter.subscriber,
          .state = letter.state,
          .job = letter.job,
          .reason = letter.reason,
          .error = letter.error,
          .died_at = letter.died_at,
          .keys_spent = letter.keys_spent};
}

bool is_listed(const MemoryRecord::InstanceKey& name, const InstanceFilter& filter,
               const std::optional<InstancePlace>& after) {
  const auto& [tenant, saga, correlation] = name;
  return tenant == filter.tenant && (filter.saga.empty() || saga == filter.saga) &&
         (!after || std::tie(saga, correlation) > std::tie(after->saga, after->correlation));
}

class EditedLetters final : public LetterRows {
 public:
  explicit EditedLetters(MemoryRecord& record) : record_(record) {}

  std::optional<MessageLine> message(const std::string& tenant, const std::string& id) override {
    const MessageRow* row = find_message(record_, tenant, id);
    return row ? std::optional(line_of(record_, *row)) : std::nullopt;
  }

  GivenEvent content(EventNumber message) override {
    return as_heard(record_, {.message = message});
  }

  TimePoint published_at(EventNumber message) override {
    return record_.messages.at(message).line.at;
  }

  std::uint32_t generation_of(EventNumber message) override {
    return record_.messages.at(message).generation;
  }

  std::uint32_t expired_uses(std::int64_t digest) override {
    const auto found = record_.expired_ids.find(digest);
    return found == record_.expired_ids.end() ? 0 : found->second;
  }

  std::optional<EventNumber> insert(const SentMessage& message) override {
    if (find_message(record_, message.tenant, message.id)) return std::nullopt;
    const EventNumber number{++record_.last_number};
    record_.messages[number] = {.tenant = message.tenant,
                                .line = {.number = number,
                                         .id = message.id,
                                         .type = message.type,
                                         .correlation = message.correlation,
                                         .body = message.body,
                                         .at = message.at,
                                         .by = message.by,
                                         .to = message.to,
                                         .headers = message.headers},
                                .chain = message.chain,
                                .may_repeat = message.may_repeat,
                                .generation = message.generation};
    return number;
  }

  EventNumber restore(const engine::GivenUp& given_up) override {
    const engine::Letter& letter = given_up.letter;
    if (const MessageRow* known = find_message(record_, given_up.tenant, letter.id)) {
      MessageLine& line = record_.messages.at(known->line.number).line;
      line.type = letter.type;
      line.correlation = letter.correlation;
      line.body = letter.body;
      line.headers = letter.headers;
      return line.number;
    }
    return *insert({.tenant = given_up.tenant,
                    .id = letter.id,
                    .type = letter.type,
                    .correlation = letter.correlation,
                    .body = letter.body,
                    .at = letter.at,
                    .chain = letter.chain,
                    .headers = letter.headers,
                    .generation = letter.generation});
  }

  void write(const LetterRow& letter) override {
    LetterRow row = letter;
    if (row.number == EventNumber{}) row.number = {++record_.last_number};
    record_.letters[row.number] = row;
  }

  void remove_letter(EventNumber letter) override { record_.letters.erase(letter); }

  std::optional<LetterRow> letter(EventNumber number) override {
    const auto found = record_.letters.find(number);
    return found == record_.letters.end() ? std::nullopt : std::optional(found->second);
  }

  std::optional<LetterRow> letter(const std::string& tenant, const std::string& message,
                                  const std::string& subscriber) override {
    const MessageRow* row = find_message(record_, tenant, message);
    if (!row) return std::nullopt;
    const auto found = letters_that(record_, [&](const LetterRow& letter) {
      return letter.message == row->line.number && letter.subscriber == subscriber;
    });
    return found.empty() ? std::nullopt : std::optional(found.front());
  }

  std::vector<LetterRow> open_letters(JobId instance) override {
    return letters_that(record_, [&](const LetterRow& letter) {
      return letter.job == instance &&
             (letter.state == LetterState::waiting || letter.state == LetterState::given);
    });
  }

  std::vector<LetterRow> dead_letters(JobId job) override {
    return letters_that(record_, [&](const LetterRow& letter) {
      return letter.job == job && letter.state == LetterState::dead;
    });
  }

  std::vector<LetterRow> early_letters(const InstanceName& name) override {
    return letters_that(record_, [&](const LetterRow& letter) {
      return letter.awaits == name.correlation && !letter.awaits.empty() &&
             letter.subscriber == name.saga &&
             record_.messages.at(letter.message).tenant == name.tenant;
    });
  }

  std::optional<GivenEvent> first_letter(JobId instance) override {
    const auto waiting = letters_that(record_, [&](const LetterRow& letter) {
      return letter.job == instance && letter.state == LetterState::waiting;
    });
    return waiting.empty() ? std::nullopt : std::optional(as_heard(record_, waiting.front()));
  }

  std::vector<GivenEvent> given_letters(JobId instance) override {
    return letters_given(record_, instance);
  }

  void give_letter(EventNumber letter, std::uint64_t call) override {
    LetterRow& row = record_.letters.at(letter);
    row.state = LetterState::given;
    row.given_call = call;
  }

  void take_letter(EventNumber letter) override {
    const auto row = record_.letters.find(letter);
    if (row != record_.letters.end()) row->second.state = LetterState::taken;
  }

  void write(const Bundle& bundle) override {
    record_.bundles.push_back(bundle);
    record_.highest_id = std::max(record_.highest_id, bundle.last_job);
  }

  std::optional<Bundle> take_bundle(EventNumber up_to) override {
    if (record_.bundles.empty() || record_.bundles.front().message > up_to) return std::nullopt;
    Bundle oldest = std::move(record_.bundles.front());
    record_.bundles.erase(record_.bundles.begin());
    return oldest;
  }

  std::optional<InstanceLine> instance(const InstanceName& name) override {
    const auto found = record_.instances.find({name.tenant, name.saga, name.correlation});
    return found == record_.instances.end() ? std::nullopt : std::optional(found->second);
  }

  void write(const InstanceName& name, const InstanceLine& instance) override {
    record_.instances[{name.tenant, name.saga, name.correlation}] = instance;
  }

  void remove(const InstanceName& name) override {
    record_.instances.erase({name.tenant, name.saga, name.correlation});
  }

  std::uint64_t state_version(const InstanceName& name) override {
    const auto found = record_.states.find({name.tenant, name.saga, name.correlation});
    return found == record_.states.end() ? 0 : found->second.version;
  }

  void write_state(const std::string& tenant, const StateLine& line) override {
    const MemoryRecord::InstanceKey name{tenant, line.saga, line.correlation};
    record_.states.erase(name);
    if (!line.state.empty()) record_.states.emplace(name, line);
  }

  void write(JobId instance, const engine::Observations& observed) override {
    record_.observed.erase(instance);
    if (!observed.values.empty()) record_.observed[instance] = observed;
  }

  std::vector<JobId> observers(const std::string& tenant, const std::string& saga,
                               const engine::Observed& of) override {
    std::vector<JobId> found;
    for (const auto& [instance, observed] : record_.observed) {
      const bool is_of_saga = observed.tenant == tenant && observed.saga == saga;
      const auto& values = observed.values;
      if (is_of_saga && std::ranges::find(values, of) != values.end()) found.push_back(instance);
    }
    return found;
  }

  void write(const Subscription& subscription) override {
    static_cast<void>(remove(subscription));
    record_.subscriptions.push_back(subscription);
  }

  bool remove(const Subscription& subscription) override {
    return std::erase_if(record_.subscriptions, [&](const Subscription& each) {
             return is_same(each, subscription);
           }) != 0;
  }

  std::uint64_t definitions_revision() override { return record_.definitions_revision; }

  void write(const engine::StoredDefinition& definition, std::uint64_t revision) override {
    record_.definitions.insert_or_assign(definition.key, definition);
    record_.definitions_revision = revision;
  }

  std::optional<engine::StoredDefinition> definition(const engine::DefinitionKey& key) override {
    const auto found = record_.definitions.find(key);
    return found == record_.definitions.end() ? std::nullopt : std::optional(found->second);
  }

  void write(const engine::DefinitionKey& schedule,
             const engine::ScheduleProgress& progress) override {
    record_.definitions.at(schedule).progress = progress;
  }

 private:
  MemoryRecord& record_;
};

/// Newest first, up to `limit` of those that `line_in(row)` makes a line of.
template <class Rows, class LineIn>
auto page_of(const Rows& rows, std::optional<EventNumber> before, std::size_t limit,
             const LineIn& line_in) {
  std::vector<typename decltype(line_in(rows.begin()->second))::value_type> lines;
  auto position = before ? rows.lower_bound(*before) : rows.end();
  while (position != rows.begin() && lines.size() < limit) {
    if (auto line = line_in((--position)->second)) lines.push_back(*std::move(line));
  }
  return lines;
}

}  // namespace

std::unique_ptr<LetterRows> letter_rows(MemoryEdit& edit) {
  return std::make_unique<EditedLetters>(edit.record());
}

std::vector<GivenEvent> letters_given(const MemoryRecord& record, JobId job) {
  std::vector<GivenEvent> given;
  for (const auto& [number, letter] : record.letters) {
    if (letter.job == job && letter.state == LetterState::given) {
      given.push_back(as_heard(record, letter));
    }
  }
  return given;
}

std::size_t expire_messages(MemoryRecord& record, const Expiry& expiry, std::size_t limit) {
  std::size_t count = 0;
  const auto drop = [&](auto& rows, const auto& is_over) {
    for (auto row = rows.begin(); row != rows.end() && count < limit;) {
      row = is_over(row->second) ? (++count, rows.erase(row)) : std::next(row);
    }
  };
  drop(record.letters, [&](const LetterRow& letter) {
    return letter.state == LetterState::dead && *letter.died_at < expiry.letters_before;
  });
  if (expiry.unused != nullptr) expiry.unused->dead_letters = count;
  const auto has_ended = [&record](const LetterRow& letter) {
    if (letter.state != LetterState::taken) return false;
    const auto job = record.jobs.find(letter.job.value_or(JobId{}));
    return letter.given_call || job == record.jobs.end() || job->second->kept.head.settled_at;
  };
  for (auto& [number, row] : record.messages) {
    if (count == limit) return count;
    const bool is_needed = !letters_that(record, [&](const LetterRow& letter) {
                              return letter.message == number && !has_ended(letter);
                            }).empty();
    if (row.line.body.empty() || row.line.at >= expiry.messages_before || is_needed) continue;
    if (bundled_of(record, number) != 0) continue;
    ++count;
    row.line = line_of(record, row);  // with the count of its letters
    row.line.body = {};
    row.line.headers = {};
    std::erase_if(record.letters,
                  [&](const auto& letter) { return letter.second.message == number; });
  }
  drop(record.messages, [&](const MessageRow& row) {
    const bool is_held = row.may_repeat && record.is_unsettled(row.line.by);
    if (!row.line.body.empty() || row.line.at >= expiry.keys_before || is_held) return false;
    if (const auto digest = digest_of_id(row.tenant, row.line.id)) ++record.expired_ids[*digest];
    return true;
  });
  drop(record.instances, [&](const InstanceLine& instance) {
    return instance.ended_at && *instance.ended_at < expiry.keys_before && !instance.awaits_resume;
  });
  return count;
}

std::vector<MessageLine> MemoryStore::messages(const MessageFilter& filter,
                                               std::optional<EventNumber> before,
                                               std::size_t limit) {
  const std::lock_guard lock{mutex_};
  return page_of(record_.messages, before, limit, [&](const MessageRow& row) {
    const MessageLine& line = row.line;
    const bool fits = row.tenant == filter.tenant &&
                      (filter.type.empty() || line.type == filter.type) &&
                      (filter.correlation.empty() || line.correlation == filter.correlation);
    return fits ? std::optional(line_of(record_, row)) : std::nullopt;
  });
}

std::optional<MessageLine> MemoryStore::message(const std::string& tenant, const std::string& id) {
  const std::lock_guard lock{mutex_};
  const MessageRow* row = find_message(record_, tenant, id);
  return row ? std::optional(line_of(record_, *row)) : std::nullopt;
}

std::vector<LetterLine> MemoryStore::letters(const std::string& tenant, const std::string& message,
                                             std::size_t limit) {
  const std::lock_guard lock{mutex_};
  std::vector<LetterLine> lines;
  const MessageRow* row = find_message(record_, tenant, message);
  for (const auto& [number, letter] : record_.letters) {
    if (!row || lines.size() == limit) break;
    if (letter.message == row->line.number) lines.push_back(line_of(record_, letter));
  }
  return lines;
}

std::vector<LetterLine> MemoryStore::open_letters(JobId instance, std::size_t limit) {
  const std::lock_guard lock{mutex_};
  std::vector<LetterLine> lines;
  for (const auto& [number, letter] : record_.letters) {
    const bool is_open = letter.state == LetterState::waiting || letter.state == LetterState::given;
    if (lines.size() == limit) break;
    if (!is_open || letter.job != instance) continue;
    lines.push_back(without_content(line_of(record_, letter)));
  }
  return lines;
}

std::vector<LetterLine> MemoryStore::dead_letters(const LetterFilter& filter,
                                                  std::optional<EventNumber> before,
                                                  std::size_t limit) {
  const std::lock_guard lock{mutex_};
  return page_of(record_.letters, before, limit, [&](const LetterRow& letter) {
    const MessageRow& message = record_.messages.at(letter.message);
    const bool fits = letter.state == LetterState::dead && message.tenant == filter.tenant &&
                      (filter.subscriber.empty() || letter.subscriber == filter.subscriber) &&
                      (filter.type.empty() || message.line.type == filter.type);
    return fits ? std::optional(line_of(record_, letter)) : std::nullopt;
  });
}

std::optional<LetterLine> MemoryStore::dead_letter(const std::string& tenant, EventNumber number) {
  const std::lock_guard lock{mutex_};
  const auto letter = record_.letters.find(number);
  if (letter == record_.letters.end() || letter->second.state != LetterState::dead) {
    return std::nullopt;
  }
  if (record_.messages.at(letter->second.message).tenant != tenant) return std::nullopt;
  return line_of(record_, letter->second);
}

std::vector<InstanceLine> MemoryStore::instances(const InstanceFilter& filter,
                                                 const std::optional<InstancePlace>& after,
                                                 std::size_t limit) {
  const std::lock_guard lock{mutex_};
  std::vector<InstanceLine> lines;
  for (const auto& [name, instance] : record_.instances) {
    if (lines.size() == limit) break;
    const bool fits = !filter.live_only || !instance.ended_at;
    if (fits && is_listed(name, filter, after)) lines.push_back(instance);
  }
  return lines;
}

std::optional<InstanceLine> MemoryStore::instance(const std::string& tenant,
                                                  const InstancePlace& place) {
  const std::lock_guard lock{mutex_};
  const auto found = record_.instances.find({tenant, place.saga, place.correlation});
  return found == record_.instances.end() ? std::nullopt : std::optional(found->second);
}

std::vector<StateLine> MemoryStore::instance_states(const InstanceFilter& filter,
                                                    const std::optional<InstancePlace>& after,
                                                    std::size_t limit) {
  const std::lock_guard lock{mutex_};
  std::vector<StateLine> lines;
  for (const auto& [name, line] : record_.states) {
    if (lines.size() < limit && is_listed(name, filter, after)) lines.push_back(line);
  }
  return lines;
}

std::optional<StateLine> MemoryStore::instance_state(const std::string& tenant,
                                                     const InstancePlace& place) {
  const std::lock_guard lock{mutex_};
  const auto found = record_.states.find({tenant, place.saga, place.correlation});
  return found == record_.states.end() ? std::nullopt : std::optional(found->second);
}

std::vector<Subscription> MemoryStore::subscriptions() {
  const std::lock_guard lock{mutex_};
  return record_.subscriptions;
}

}  // namespace stepd::storage
