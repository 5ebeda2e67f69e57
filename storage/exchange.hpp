#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "storage/letter_rows.hpp"
#include "storage/permits.hpp"
#include "storage/piece_rules.hpp"
#include "storage/store.hpp"

/// How a job hears of anything (E1 to E11). Who gets what is decided here, once for all backends; a
/// backend finds and writes rows.
namespace stepd::storage {

/// One key of a multi-wait, by its place from 0 among so many keys (E15).
struct MultiWaitKey {
  std::uint32_t place = 0;
  std::uint32_t count = 0;
  friend auto operator<=>(const MultiWaitKey&, const MultiWaitKey&) = default;
};

/// Names a wait within its job. A step has one at most, but a multi-wait has one for each key.
struct WaitSlot {
  engine::StepIndex step = 0;
  std::optional<MultiWaitKey> multi{};
  friend auto operator<=>(const WaitSlot&, const WaitSlot&) = default;
};

/// A step's wait for an event.
struct EventWait {
  JobId job;
  WaitSlot slot{};
  std::uint64_t call = 0;
};

/// What is counted of the jobs that a step has started.
struct Brood {
  engine::ChildCounts counts;           // `as_of_row` is not kept
  std::optional<std::uint32_t> beyond;  // the parent hears once more than so many have settled;
                                        // absent: once all have
  bool turned_back = false;             // the parent has, and so are they to do
  engine::BodyMarks marks{};
  bool has_discarded = false;  // Unless this is set, no child's row is read for its mark (G3).

  /// A parent that is due may start further bodies, so none stands for it meanwhile (Q19).
  [[nodiscard]] engine::BodyMarks with_open_bodies(engine::BodyMarks said) const {
    said.has_one_open = said.is_idle && counts.spawned == counts.settled + 1 &&
                        !(beyond && counts.settled > *beyond);
    return said;
  }
};

/// A backend's part: single finds and writes, within the transaction of one commit.
class ExchangeRows {
 public:
  virtual ~ExchangeRows() = default;

  [[nodiscard]] virtual PermitRows& permits() = 0;
  [[nodiscard]] virtual OwnerRows& owners() = 0;

  // Jobs
  [[nodiscard]] virtual bool is_held(JobId job) = 0;  // by this host
  [[nodiscard]] virtual std::uint64_t last_row(JobId job) = 0;
  /// Unless it has settled it is due from `now` on, if it was not before.
  virtual void wake(JobId job, TimePoint now) = 0;
  /// A tag that the job has is left out, and so is a job that is missing.
  virtual void add_tag(JobId job, const std::string& tag) = 0;
  virtual void clear_attention(JobId job) = 0;
  /// False: it must not come from its origin, and is not made.
  [[nodiscard]] virtual bool make(const NewJob& child) = 0;
  /// Says whether the job has a key that names another one (J3).
  [[nodiscard]] virtual bool is_duplicate(const NewJob& job) = 0;

  // Events
  [[nodiscard]] virtual std::optional<EventLine> event(const std::string& tenant,
                                                       const std::string& id) = 0;
  /// Why the job it is for will never take it.
  [[nodiscard]] virtual std::optional<EventUndeliverable> obstacle(const SentEvent& event) = 0;
  [[nodiscard]] virtual engine::EventNumber insert(const SentEvent& event) = 0;
  /// False: it stays, for it was given and is not taken yet, or its sender has not settled. No wait
  /// finds it any more in either case.
  virtual bool remove(engine::EventNumber event) = 0;
  /// The oldest of this key that is given to nobody and that the job may take (E4, F7).
  [[nodiscard]] virtual std::optional<engine::TakenEvent> first_event(JobId job,
                                                                      const std::string& key) = 0;
  /// A backend may read ahead what a multi-wait of the job is about to be given.
  virtual void expect_events(JobId /*job*/, const engine::WantedEvents& /*wanted*/) {}
  virtual void give(engine::EventNumber event, const EventWait& to) = 0;
  virtual void take(engine::EventNumber event) = 0;
  /// Makes a taken event available again, and returns its tenant, id, key and addressee. Absent:
  /// the holder does not have it.
  [[nodiscard]] virtual std::optional<SentEvent> put_back(const engine::ReturnedEvent& event) = 0;
  /// To the job, and not taken yet; by number.
  [[nodiscard]] virtual std::vector<engine::GivenEvent> given(JobId job) = 0;

  // Waits for events
  /// The oldest that may get it.
  [[nodiscard]] virtual std::optional<EventWait> first_wait(const SentEvent& event) = 0;
  [[nodiscard]] virtual std::optional<std::uint64_t> call_waiting(JobId job,
                                                                  const WaitSlot& slot) = 0;
  virtual void begin_wait(const EventWait& wait, const std::string& key) = 0;
  virtual void end_wait(JobId job, const WaitSlot& slot) = 0;

  // Instances of workflow functions
  /// Says whether a body of the instance's job waits for an event of any key.
  [[nodiscard]] virtual bool has_wait(JobId instance) = 0;
  /// Says whether the wait is a live instance's, and another live instance waits for its key too.
  [[nodiscard]] virtual bool has_rival(const EventWait& wait) = 0;
  /// Returns the live instances that have a wait, and an event that is given to nobody.
  [[nodiscard]] virtual std::vector<InstanceLine> instances_with_unread_events() = 0;
  /// Gives the successor the job's open letters, the events that name the job and are given to
  /// nobody, and a copy of its values. It neither reads nor copies the data of those events.
  virtual void hand_on(JobId job, JobId successor) = 0;

  // Jobs that steps have started
  [[nodiscard]] virtual std::optional<Brood> brood(JobId parent, engine::StepIndex step) = 0;
  virtual void write(JobId parent, const Brood& brood) = 0;
  /// False: the step has a child of this name already.
  [[nodiscard]] virtual bool add(const engine::ParentLink& parent, JobId child,
                                 std::string_view operation) = 0;
  /// As the step's `number`th. False: it has before.
  [[nodiscard]] virtual bool settle(const engine::ParentLink& parent, std::uint32_t number,
                                    const engine::ChildOutcome& outcome) = 0;
  [[nodiscard]] virtual std::vector<JobId> unsettled(JobId parent, engine::StepIndex step) = 0;
  /// Marks the child's row, if there is one. Returns the child unless it has settled.
  [[nodiscard]] virtual std::optional<JobId> discard(const engine::ParentLink& parent) = 0;
  [[nodiscard]] virtual bool is_discarded(const engine::ParentLink& parent, JobId child) = 0;

  // Imports
  [[nodiscard]] virtual std::optional<LoadedJob> load(JobId job) = 0;
  [[nodiscard]] virtual std::optional<std::string> tenant_of(JobId job) = 0;
  [[nodiscard]] virtual bool is_imported(JobId job) = 0;
  /// No job has this id, but one in a bundle may, or rows of a removed one are left.
  [[nodiscard]] virtual bool is_busy(JobId id) = 0;
  /// The job, its journal and its tags.
  virtual void insert(const engine::ImportedJob& job, TimePoint now) = 0;
  /// Left out if the step has a child of this name or number.
  virtual void add_settled(JobId parent, const ChildLine& child) = 0;
};

/// The same message again, and not another one under its id. Headers are not compared, because
/// brokers change them on redelivery (M2).
[[nodiscard]] bool is_repeat(const MessageLine& first, const SentMessage& message);

/// Says whether the step has neither a wait nor a given event or letter on record. That is so for
/// an instance that begins to wait, or takes the one letter that has ended its wait.
[[nodiscard]] inline bool has_no_wait(const Change& change, const engine::StepWait& said) {
  return change.hears_letters ? said.is_new || !change.taken.empty() : said.is_eventless;
}

/// Returns the slot of the wait, or of the first key of a multi-wait.
[[nodiscard]] WaitSlot first_slot(const engine::StepWait& said);

/// Says whether the instance's function has continued as new (I7).
[[nodiscard]] bool continues_as_new(const engine::InstanceEnd& end);

/// One for each commit. What asks nothing of it costs nothing.
class Exchange {
 public:
  Exchange(ExchangeRows& rows, LetterRows& letters)
      : rows_(rows), letters_(letters), owners_(rows.owners()), permits_(rows.permits()) {}

  /// Of a job that was just inserted.
  void accepted(const NewJob& job, engine::EventNumber message = {}) {
    link_values(job, message);
    if (job.permits) permits_.apply(job.id, *job.permits, message);
    if (job.failure) record_of_call(*job.failure);
    if (job.derivation && !job.derivation->instance.empty())
      take_over_instance(job, *job.derivation);
  }
  /// False: the change ends a wait that has been given an event, and does not take that (E5); or
  /// it uses a permit that it does not have; or what it has assumed is not true (B9); or the
  /// state that it writes has another version (I16).
  [[nodiscard]] bool allows(const Change& change);
  /// Of a change that was just allowed, once its row and head are written.
  void apply(const Change& change);
  [[nodiscard]] EventResult post(const Posting& posting);
  /// See Store::open_bundle.
  bool open_bundle(engine::EventNumber up_to);
  /// Wakes the instances that a new build of their function may let read an event (I20), and
  /// returns whether there are any. `types` are those of Store::offer.
  bool offer_to_instances(const std::set<std::string>& types, TimePoint now);
  /// What has come of all that, for the end of the commit.
  void tell(BatchResult& result);

 private:
  /// An event that is committed with a call's outcome has no sender who could hear of a refusal.
  [[nodiscard]] EventResult record(const SentEvent& sent, bool may_refuse = true);
  [[nodiscard]] EventResult record(const engine::AdmissionsDue& due);
  /// False: the job is a duplicate, or must not come from its origin.
  [[nodiscard]] bool make(const NewJob& job, engine::EventNumber message = {});
  void link_values(const NewJob& job, engine::EventNumber message);
  void count_skipped(const engine::SemaphoreOwner& schedule, std::uint64_t firings);
  void tell_of_permits(BatchResult& result);
  void listen_for_event(const Change& change, const engine::StepWait& said);
  void listen_for_children(const Change& change, const engine::StepWait& said);
  [[nodiscard]] std::optional<engine::TakenEvent> first_kept(JobId job, const std::string& key,
                                                             TimePoint since);
  void give(engine::TakenEvent event, const EventWait& to, TimePoint now);
  void return_events(const Change& change);
  void return_letter(engine::EventNumber number);
  [[nodiscard]] bool names_unsettled_job(const std::string& tenant, const std::string& id);

  // Multi-waits (multi_waits.cpp)
  void listen_for_events(const Change& change, const engine::StepWait& said);
  /// Ends the wait, and with one key of a multi-wait all others.
  void end_wait(JobId job, const WaitSlot& slot);

  // Imports (imports.cpp)
  [[nodiscard]] EventResult record(const engine::JobImport& asked);
  [[nodiscard]] Imported store(const engine::ImportedJob& job, TimePoint now);

  // Schedules (schedules.cpp)
  [[nodiscard]] EventResult record(const engine::ScheduleFiring& firing);
  /// The edited row of a schedule, with the progress that is on record.
  [[nodiscard]] engine::StoredDefinition with_progress(engine::StoredDefinition edited);

  // Messages (letters.cpp)
  [[nodiscard]] EventResult record(const SentMessage& sent);
  [[nodiscard]] EventResult record(const engine::Redelivery& asked);
  [[nodiscard]] EventResult record(const engine::SubscriptionEdit& edit);
  [[nodiscard]] EventResult record(const engine::DefinitionEdit& edit);
  /// Of a call, which cannot be told any more that the id is taken.
  void record_of_call(const SentMessage& sent);
  /// How many of its letters: all that fit a bundle, or none where they are few.
  [[nodiscard]] std::uint32_t bundle(engine::EventNumber message, const SentMessage& sent);
  struct Address {
    std::string tenant;
    TimePoint now{};
  };
  /// Makes the letters of one subscriber from `letter`, and returns `stored` with them counted.
  [[nodiscard]] MessageStored add_letters(MessageStored stored, LetterRow letter,
                                          const engine::Delivery& to, const Address& address);
  /// False: it was nobody's business, and there is no letter.
  bool deliver(LetterRow& letter, const engine::Delivery& to, const Address& address);
  bool deliver_to_instance(LetterRow& letter, const engine::Delivery& to, const Address& address);
  [[nodiscard]] std::uint32_t tell_observers(LetterRow letter, const engine::Delivery& to,
                                             const Address& address);
  void begin_instance(LetterRow& letter, const InstanceName& name, const NewJob& job);
  void hand_over(LetterRow& letter, JobId instance, TimePoint now);
  void give_letter(engine::GivenEvent letter, JobId instance, TimePoint now);
  void give_up(JobId job, const engine::GivenUp& given_up, TimePoint now);
  void end_instance(JobId job, const engine::InstanceEnd& end, TimePoint now);

  // Instances of workflow functions (function_instances.cpp)
  [[nodiscard]] EventResult record(const engine::InstanceReset& reset);
  void begin_function_instance(LetterRow& letter, const InstanceName& name, NewJob job,
                               TimePoint now);
  void send_to_live_instance(LetterRow& letter, JobId instance, const Address& address);
  void take_over_instance(const NewJob& rerun, const engine::Derivation& from);
  void end_function_instance(JobId job, const engine::InstanceEnd& end, TimePoint now);
  void send_as_event(LetterRow& letter, JobId instance, const Address& address);
  void bury_unread(LetterRow& letter, JobId instance, const Address& address);
  /// These keep the state of a letter in step with the event that carries it, if there is one.
  void note_given(std::string_view event_id, JobId to);
  void note_returned(const SentEvent& event, const Change& change);

  // The states of the instances of classes (instance_states.cpp)
  [[nodiscard]] EventResult record(const engine::StateWrite& write);
  [[nodiscard]] bool is_current(const engine::StateWrite& write);
  void write_state(const engine::StateWrite& write);

  // The marks of steps with bodies (body_marks.cpp)
  void mark(JobId parent, Brood& brood, const engine::BodyMarks& marks, TimePoint now);
  void check_marks(JobId body, std::vector<engine::Ancestor> known, TimePoint now);
  void tell_of_marks(BatchResult& result);

  [[nodiscard]] bool confirms(JobId job, const engine::Assumptions& assumed);
  void start(const NewJob& child);
  void tell_of_started(BatchResult& result);
  void turn_back(JobId parent, engine::StepIndex step, TimePoint now);
  void discard(const engine::ParentLink& parent, TimePoint now);
  void hear(JobId child, const engine::ForParent& said, TimePoint now);
  [[nodiscard]] bool settle(Brood& brood, const engine::ParentLink& parent,
                            const engine::ChildOutcome& outcome);
  void tell_parent(JobId parent, const Brood& brood, TimePoint now);
  [[nodiscard]] Brood brood_of(JobId parent, engine::StepIndex step);
  [[nodiscard]] std::optional<Brood> find_brood(JobId parent, engine::StepIndex step);
  void keep_brood(JobId parent, const Brood& brood);
  void flush_brood();
  void send(Mail mail, TimePoint now);

  struct UnwrittenBrood {
    JobId parent;
    Brood brood;
    [[nodiscard]] bool is_of(JobId job, engine::StepIndex step) const {
      return parent == job && brood.counts.step == step;
    }
  };

  ExchangeRows& rows_;
  LetterRows& letters_;
  OwnerRows& owners_;
  Permits permits_;
  std::vector<engine::GivenEvent> given_;  // of the change: those whose wait it says again
  std::vector<Mail> mail_;
  std::vector<LoadedJob> started_;
  std::vector<JobId> started_in_memory_;
  std::set<JobId> discarded_;
  std::optional<UnwrittenBrood> unwritten_brood_;
  std::vector<engine::Ancestor> marked_;  // the steps whose new marks every host must learn
  bool made_jobs_ = false;                // that nobody has in memory
  std::optional<engine::EventNumber> bundled_;
};

}  // namespace stepd::storage
