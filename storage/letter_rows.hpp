#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "storage/bundle.hpp"
#include "storage/store.hpp"

namespace stepd::storage {

/// A letter as it lies in the record.
struct LetterRow {
  engine::EventNumber number;  // zero: it is new
  engine::EventNumber message;
  std::string subscriber;
  bool starts = false;  // it may begin an instance
  LetterState state = LetterState::waiting;
  std::optional<JobId> job;
  std::optional<std::uint64_t> given_call;  // of an instance: whose wait it has ended
  DeadReason reason = DeadReason::none;
  std::string awaits;  // the correlation id of the instance that was not there
  engine::Error error;
  std::optional<TimePoint> died_at;
  bool replayed = false;
  bool keys_spent = false;  // see engine::GivenUp
};

inline void bury(LetterRow& letter, DeadReason reason, TimePoint now) {
  letter.state = LetterState::dead;
  letter.reason = reason;
  letter.job.reset();
  letter.died_at = now;
}

inline void queue(LetterRow& letter, JobId instance) {
  letter.state = LetterState::waiting;
  letter.job = instance;
  letter.reason = DeadReason::none;
  letter.awaits.clear();
  letter.error = {};
  letter.died_at.reset();
}

/// An instance of a saga by its name.
struct InstanceName {
  std::string tenant;
  std::string saga;
  std::string correlation;
};

/// What a backend finds and writes of messages, letters, sagas and subscriptions, within the
/// transaction of one commit.
class LetterRows {
 public:
  virtual ~LetterRows() = default;

  [[nodiscard]] virtual std::optional<MessageLine> message(const std::string& tenant,
                                                           const std::string& id) = 0;
  /// Returns the message as a subscriber gets it, without the fields of a letter.
  [[nodiscard]] virtual engine::GivenEvent content(engine::EventNumber message) = 0;
  [[nodiscard]] virtual TimePoint published_at(engine::EventNumber message) = 0;
  [[nodiscard]] virtual std::uint32_t generation_of(engine::EventNumber message) = 0;
  /// Returns how many messages have expired whose id has this digest (`expired_ids.hpp`).
  [[nodiscard]] virtual std::uint32_t expired_uses(std::int64_t digest) = 0;
  /// Nothing: its id names one already.
  [[nodiscard]] virtual std::optional<engine::EventNumber> insert(const SentMessage& message) = 0;
  /// What a letter that is given up says, after its retention: the message is there again.
  [[nodiscard]] virtual engine::EventNumber restore(const engine::GivenUp& given_up) = 0;
  /// Puts a new one into the record, or changes the one of this number.
  virtual void write(const LetterRow& letter) = 0;
  virtual void remove_letter(engine::EventNumber letter) = 0;
  [[nodiscard]] virtual std::optional<LetterRow> letter(engine::EventNumber number) = 0;
  /// That one subscriber got of a message.
  [[nodiscard]] virtual std::optional<LetterRow> letter(const std::string& tenant,
                                                        const std::string& message,
                                                        const std::string& subscriber) = 0;
  /// Those of an instance that its journal does not have, by number.
  [[nodiscard]] virtual std::vector<LetterRow> open_letters(JobId instance) = 0;
  /// Those that the job has given up.
  [[nodiscard]] virtual std::vector<LetterRow> dead_letters(JobId job) = 0;
  /// Dead for want of this instance, by number.
  [[nodiscard]] virtual std::vector<LetterRow> early_letters(const InstanceName& name) = 0;
  /// The first that waits for the instance, and the one that it has been given, as it hears them.
  [[nodiscard]] virtual std::optional<engine::GivenEvent> first_letter(JobId instance) = 0;
  [[nodiscard]] virtual std::vector<engine::GivenEvent> given_letters(JobId instance) = 0;
  virtual void give_letter(engine::EventNumber letter, std::uint64_t call) = 0;
  virtual void take_letter(engine::EventNumber letter) = 0;

  virtual void write(const Bundle& bundle) = 0;
  /// Out of the record: the oldest, unless that is of a later message than this.
  [[nodiscard]] virtual std::optional<Bundle> take_bundle(engine::EventNumber up_to) = 0;

  [[nodiscard]] virtual std::optional<InstanceLine> instance(const InstanceName& name) = 0;
  /// Puts it in place of an earlier one of this name.
  virtual void write(const InstanceName& name, const InstanceLine& instance) = 0;
  virtual void remove(const InstanceName& name) = 0;

  /// Returns the version of a class instance's state, or 0 if it has none.
  [[nodiscard]] virtual std::uint64_t state_version(const InstanceName& name) = 0;
  /// Replaces the instance's state. A line with an empty state deletes it.
  virtual void write_state(const std::string& tenant, const StateLine& line) = 0;

  /// Puts these in place of what the instance observed before.
  virtual void write(JobId instance, const engine::Observations& observed) = 0;
  [[nodiscard]] virtual std::vector<JobId> observers(const std::string& tenant,
                                                     const std::string& saga,
                                                     const engine::Observed& of) = 0;

  virtual void write(const engine::Subscription& subscription) = 0;
  /// False: there is none of this type, subscriber and tenant.
  virtual bool remove(const engine::Subscription& subscription) = 0;

  [[nodiscard]] virtual std::uint64_t definitions_revision() = 0;
  /// Replaces the row with the same key, and makes `revision` the current one.
  virtual void write(const engine::StoredDefinition& definition, std::uint64_t revision) = 0;
  /// Of exactly this version, deleted or not.
  [[nodiscard]] virtual std::optional<engine::StoredDefinition> definition(
      const engine::DefinitionKey& key) = 0;
  /// Of a row that exists. The revision stays as it is.
  virtual void write(const engine::DefinitionKey& schedule,
                     const engine::ScheduleProgress& progress) = 0;
};

}  // namespace stepd::storage
