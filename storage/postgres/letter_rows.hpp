#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "storage/letter_rows.hpp"
#include "storage/postgres/event_rows.hpp"
#include "storage/postgres/job_rows.hpp"
#include "storage/postgres/setting_rows.hpp"

namespace stepd::storage::postgres {

/// Messages, letters, bundles and instances of sagas, within one transaction.
class CachedLetters final : public LetterRows {
 public:
  CachedLetters(RowBuffer& buffer, JobRows& jobs, WaitRows& waits, SettingRows& settings);

  void want_message(const std::string& tenant, const std::string& id);
  void want_letter(engine::EventNumber letter) { letters_.want(letter); }
  void want_content(engine::EventNumber message) { contents_.want(message); }
  /// Wants the waits that may get a message to a function, in a live instance or a new one.
  void want_waits(const SentMessage& message, const engine::Delivery& to);
  /// Wants the letter that this event carries, if it carries one.
  void want_carried(const std::string& tenant, const std::string& event_id);
  void want_dead_letters(const NewJob& rerun);
  void want(const engine::StateWrite& write) {
    states_.want({write.tenant, write.saga, write.correlation});
  }
  void want(const engine::InstanceReset& reset) {
    instances_.want({reset.tenant, reset.saga, reset.correlation});
  }
  /// For the instances that it may reach or begin.
  void want(const std::string& tenant, const engine::Delivery& to);
  /// For its job's letters, but not for the messages that it publishes.
  void want(const Change& change);
  /// Once that has been fetched: for the letters that its job may be given next.
  void want_next_letters(const Change& change);
  /// Gives the job's open letters to its successor, without reading them.
  void move_open_letters(JobId job, JobId successor);

  std::optional<MessageLine> message(const std::string& tenant, const std::string& id) override;
  engine::GivenEvent content(engine::EventNumber message) override {
    return contents_.get(message).heard;
  }
  TimePoint published_at(engine::EventNumber message) override;
  std::uint32_t generation_of(engine::EventNumber message) override {
    return contents_.get(message).heard.generation;
  }
  std::uint32_t expired_uses(std::int64_t digest) override { return expired_ids_.get(digest); }
  std::optional<engine::EventNumber> insert(const SentMessage& message) override;
  engine::EventNumber restore(const engine::GivenUp& given_up) override;
  void write(const LetterRow& letter) override;
  void remove_letter(engine::EventNumber number) override;
  std::optional<LetterRow> letter(engine::EventNumber number) override;
  std::optional<LetterRow> letter(const std::string& tenant, const std::string& message,
                                  const std::string& subscriber) override;
  std::vector<LetterRow> open_letters(JobId instance) override;
  std::vector<LetterRow> dead_letters(JobId job) override;
  std::vector<LetterRow> early_letters(const InstanceName& name) override;
  std::optional<engine::GivenEvent> first_letter(JobId instance) override;
  std::vector<engine::GivenEvent> given_letters(JobId instance) override;
  void give_letter(engine::EventNumber number, std::uint64_t call) override;
  void take_letter(engine::EventNumber number) override;
  void write(const Bundle& bundle) override;
  std::optional<Bundle> take_bundle(engine::EventNumber up_to) override;

  std::optional<InstanceLine> instance(const InstanceName& name) override;
  void write(const InstanceName& name, const InstanceLine& instance) override;
  void remove(const InstanceName& name) override;
  std::uint64_t state_version(const InstanceName& name) override {
    return states_.get({name.tenant, name.saga, name.correlation}).version;
  }
  void write_state(const std::string& tenant, const StateLine& line) override {
    states_.put({tenant, line.saga, line.correlation}, line.state.empty() ? StateLine{} : line);
  }
  void write(JobId instance, const engine::Observations& observed) override;
  std::vector<JobId> observers(const std::string& tenant, const std::string& saga,
                               const engine::Observed& of) override;

  void write(const engine::Subscription& subscription) override { settings_.write(subscription); }
  bool remove(const engine::Subscription& subscription) override {
    return settings_.remove(subscription);
  }
  std::uint64_t definitions_revision() override { return buffer_.totals().definitions_revision; }
  void write(const engine::StoredDefinition& definition, std::uint64_t revision) override {
    settings_.write(definition, revision);
  }
  std::optional<engine::StoredDefinition> definition(const engine::DefinitionKey& key) override {
    return settings_.definition(key);
  }
  void write(const engine::DefinitionKey& schedule,
             const engine::ScheduleProgress& progress) override {
    settings_.write(schedule, progress);
  }

 private:
  using Number = engine::EventNumber;
  using Numbers = std::set<Number>;  // as an index: some letters may have left it since
  using Name = std::tuple<std::string, std::string, std::string>;
  using Observation = std::tuple<std::string, std::string, std::string, std::string>;
  struct Content {
    std::string tenant{};
    engine::GivenEvent heard{};  // the fields that come from the message
  };
  /// An instance's given letters, and the first ones that wait for it.
  struct Inbox {
    Numbers letters{};
    int waiting_read = 0;
    std::optional<Number> read_up_to{};  // later ones may wait unread; absent: none does
  };

  [[nodiscard]] static Content read_content(const Row& row, int first);
  Number learn(const Row& row);
  void read_inbox(Inbox& inbox, const Row& row);
  void want_instance(JobId instance);
  void want_live_instance(const Name& name, JobId instance);
  Number insert(const SentMessage& message, bool keyed_by_id);
  template <class Fits>
  [[nodiscard]] std::vector<LetterRow> letters_that(const Numbers& numbers, const Fits& fits);
  [[nodiscard]] engine::GivenEvent as_heard(const LetterRow& letter, JobId instance);
  void write_letter(Number number, const std::optional<LetterRow>& letter);
  void write_instance(const Name& name, const std::optional<InstanceLine>& instance);
  void write_state_row(const Name& name, const StateLine& line);
  void write_observations(JobId instance, const engine::Observations& observed);

  RowBuffer& buffer_;
  JobRows& jobs_;
  WaitRows& waits_;
  SettingRows& settings_;
  BulkStatement insert_message_;  // before the letters, which read its tenant
  BulkStatement write_letter_;
  BulkStatement delete_letter_;
  BulkStatement insert_bundle_;
  BulkStatement write_instance_;
  BulkStatement delete_instance_;
  BulkStatement replace_state_;
  BulkStatement delete_state_;
  BulkStatement delete_observations_;
  BulkStatement insert_observation_;
  Cache<std::tuple<std::string, std::string>, std::optional<Number>> numbers_;  // by tenant and id
  Cache<Number, std::optional<MessageLine>> lines_;
  Cache<std::int64_t, std::uint32_t> expired_ids_;
  Cache<Number, Content> contents_;
  Cache<Number, std::optional<LetterRow>> letters_;
  Cache<Name, std::optional<Number>> delivered_;  // by tenant, message id and subscriber
  Cache<JobId, Inbox> inboxes_;
  Cache<JobId, Numbers> dead_;
  Cache<Name, Numbers> early_;  // by tenant, saga and correlation id, like the next
  Cache<Name, std::optional<InstanceLine>> instances_;
  Cache<Name, StateLine> states_;                    // Only the version is read.
  Cache<JobId, engine::Observations> observed_;      // only what this transaction has written
  Cache<Observation, std::set<JobId>> observers_;    // by tenant, saga, type and value
  std::map<Name, std::set<std::string>> sent_keys_;  // These go to the instances of functions.
};

}  // namespace stepd::storage::postgres
