#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "model/child.hpp"
#include "model/content_hash.hpp"
#include "model/id.hpp"
#include "model/message.hpp"
#include "model/origin.hpp"
#include "model/outcome.hpp"
#include "model/permit.hpp"
#include "model/rare.hpp"
#include "model/stored_definition.hpp"
#include "model/time.hpp"
#include "model/wait.hpp"

/// What the engine wants kept, in the words a store works with. Definitions and journal rows are
/// bytes here (see codec.hpp): a store keeps them and never looks inside.
namespace stepd::engine {

/// The one derived word for a job. `queued`: accepted and nothing of it has run.
enum class JobWord : std::uint8_t {
  prepared,
  queued,
  running,
  waiting,
  paused,
  parked,
  compensating,
  succeeded,
  compensated,
  failed,
  cancelled,
  discarded
};
[[nodiscard]] constexpr bool is_settled(JobWord word) { return word >= JobWord::succeeded; }

inline constexpr std::int32_t priority_min = -100;
inline constexpr std::int32_t priority_max = 100;

/// Among those that are due the one with the earliest turn goes first. A point of priority is worth
/// ten seconds of waiting, so that nothing waits for ever: the highest priority passes the lowest
/// by 2000 s at most.
[[nodiscard]] constexpr TimePoint turn_of(TimePoint due, std::int32_t priority) {
  return due - priority * Duration(std::chrono::seconds(10));
}

/// The columns of a job that lists and claims look at; written when the job is accepted, when it
/// is set aside to wait, and when it settles — not for each step.
struct JobHead {
  JobWord word = JobWord::queued;
  std::optional<TimePoint>
      due{};            // claimable from then on; absent: only something from outside helps
  Duration wait{};      // due is the end of a wait of this length, which never lasts longer, and
                        // nothing has been recorded since (T1); zero: due stands by the wall clock
  std::string needs{};  // a step type no plugin offers; the job is due once one does (J8)
  bool attention = false;
  std::optional<TimePoint> settled_at{};  // exactly when the word is a settled one; then no due
  std::int32_t priority = 0;
  std::vector<std::string> also_needs{};  // further such types, in order; absent in lists
  /// The build that the job was set aside for, which another host has; 0: any host will do. Only a
  /// shared store keeps it, until the next claim (N8).
  std::uint64_t target = 0;
  friend bool operator==(const JobHead&, const JobHead&) = default;
};

/// When a wait on record ends after the wall clock has leapt by so much, below zero: back. It never
/// takes longer than its length from now, and one that was over stays so (T1).
[[nodiscard]] constexpr TimePoint end_after_leap(TimePoint due, Duration wait, Duration leap,
                                                 TimePoint now) {
  const bool was_over = due <= now - std::max(leap, Duration::zero());
  return was_over ? due : std::min(due + leap, now + wait);
}

/// A key names at most one job of its tenant (J3): the last that was submitted with it, or the last
/// rerun of one of these. A rerun has the key of its origin.
struct SubmitKey {
  std::string key{};
  ContentHash content{};
  // Take the key over from a job of the same content that settled without success.
  bool rerun_unsuccessful = false;
  // How long a key stands for a job that has settled; without end unless said.
  Duration kept_after_success = Duration::max();
  Duration kept_otherwise = Duration::max();
  // A discarded job keeps the key too, so an aborted DTM message is not submitted again (Y4).
  bool taken_by_discarded = false;
  /// The job's idempotency keys derive from this key, as if it had expired so many times (A14).
  std::optional<std::uint32_t> generation{};
  friend bool operator==(const SubmitKey&, const SubmitKey&) = default;
};

/// A job must be offered again with other idempotency keys (A14).
struct KeyReused {
  std::optional<std::uint32_t> generation{};  // Without one, the job gets keys of its own.
  friend bool operator==(const KeyReused&, const KeyReused&) = default;
};

struct SentMessage;

struct NewJob {
  JobId id{};
  std::string tenant{};
  std::string name{};
  std::optional<SubmitKey> key{};
  JobHead head{};
  TimePoint at{};             // of the first journal row
  std::string definition{};   // encoded JobDefinition
  std::string first_row{};    // encoded entries of journal row 1
  bool claimed = false;       // the host goes on with it at once
  bool is_in_memory = false;  // The host has not waited for this `claimed` child's commit (B9).
  std::optional<ParentLink> parent{};
  std::optional<Derivation> derivation{};
  /// Set for a job that runs a body: it also takes events that are addressed to this job, and it is
  /// kept as long as its parent (F7).
  std::optional<JobId> outermost{};
  std::vector<std::string> tags{};  // "name=value" (R1)
  Rare<PermitChanges> permits{};    // requests only
  /// Of a child that is `claimed`: the steps above it, its parent's first. Their marks are ignored.
  std::vector<Ancestor> ancestors{};
  Rare<std::string> operation{};  // This goes into the child's row; see ChildLine.
  /// A job that has failed in its first row publishes this message (M22). All copies own it.
  std::shared_ptr<const SentMessage> failure{};
};

/// A checkpoint (`key` empty) or a memo: rows outside the fold.
struct StepBlob {
  enum class Kind : std::uint8_t { checkpoint, memo };
  Kind kind = Kind::checkpoint;
  StepIndex step = 0;
  Phase phase = Phase::execute;
  std::string key{};
  std::string bytes{};
  bool damaged = false;  // The stored row fails its checksum (D10).
  friend bool operator==(const StepBlob&, const StepBlob&) = default;
};

/// The key of a wait for letters. It is of an instance's only step, and of no event.
inline constexpr std::string_view letters_key = "letters";

/// The keys of a multi-wait, and how many more events it takes (E15).
struct WantedEvents {
  static constexpr std::size_t keys_max = 100;
  /// One commit gives a wait no further event once it has given so much data.
  static constexpr std::size_t bytes_max = std::size_t{1} << 20U;

  std::vector<std::string> keys{};
  std::uint32_t count = 1;
  friend bool operator==(const WantedEvents&, const WantedEvents&) = default;
};

/// What is to be heard for a step from here on: the next event of a key, how its children fare,
/// both, or, with neither, nothing (E5). It takes the place of what was said for the step before;
/// the same said again by the same call changes nothing.
struct StepWait {
  StepIndex step = 0;
  std::uint64_t call = 0;  // that asked for it
  std::string key{};       // of an event; empty: none
  std::optional<ChildWait> children{};
  TimePoint since{};           // an event that arrived before has outlived its retention (E11)
  bool is_new = false;         // the step has just begun to wait: nothing was given to it yet
  bool paused = false;         // an instance gets no more letters, but keeps one that it was given
  BodyMarks marks{};           // for the children, if they are bodies
  bool is_eventless = false;   // The step never waits for an event, so none is looked up.
  Rare<WantedEvents> multi{};  // The step is a multi-wait. It waits unless `key` is empty.
  friend bool operator==(const StepWait&, const StepWait&) = default;
};

/// An event on its way to the store. The id is unique within the tenant for the event's retention.
struct SentEvent {
  std::string tenant{};
  std::string id{};
  std::string key{};
  std::optional<JobId> job{};  // only a wait of this job may take it
  text::JsonText data{};
  TimePoint at{};
  TimePoint since{};          // an id that was taken before is free again
  std::optional<JobId> by{};  // the job that sent it: until that settles the id stays taken (E11)
  bool is_of_dtm = false;     // an earlier event with this id counts, however old it is (Y4)
};

/// An event that has been given to a wait of a job and does not stand in its journal yet. Of an
/// instance of a saga it is a letter: the message's id, type and body, in place of an event's.
struct GivenEvent {
  StepIndex step = 0;
  std::uint64_t call = 0;  // that asked for the wait
  TakenEvent event{};
  std::string correlation{};  // of a letter, likewise the next
  std::uint32_t chain = 0;
  std::string state{};  // of the instance that gets it, where that is no longer than this:
  static constexpr std::size_t state_bytes_max = 2048;
  text::JsonText headers{};  // this and the next two as in Letter
  bool keyed_by_id = false;
  bool replayed = false;
  std::uint32_t generation = 0;  // See `Letter`.
  friend bool operator==(const GivenEvent&, const GivenEvent&) = default;
};

/// What the record holds for a job: events given to it that its journal does not have yet, and what
/// is true of its children and its parent. All of it comes whenever the job is loaded (E6), and
/// what is new of it with the commit that brought it, to the host that has the job.
struct Mail {
  JobId job{};
  std::vector<GivenEvent> posts{};      // by number
  std::vector<ChildCounts> children{};  // of the steps that have some
  bool parent_turned_back = false;
  std::vector<Permit> permits{};  // by slot. A request of a job in memory is always answered
  /// With a loaded job, these are the steps above it, its parent's first. In news they are steps
  /// whose marks have changed; mail without a `job` is then for every body in memory (B1).
  std::vector<Ancestor> ancestors{};
  bool discarded = false;  // The parent's step has discarded this job alone (G3).
  friend bool operator==(const Mail&, const Mail&) = default;
};

/// How a job ended, for the job that started it.
struct ChildOutcome {
  JobWord word = JobWord::succeeded;
  text::JsonText output{};
  Error error{};
  std::optional<TimePoint> settled_at{};  // absent if an older version has recorded it
  friend bool operator==(const ChildOutcome&, const ChildOutcome&) = default;
};

/// A job that a step has started. Its own record may be gone; this stays as long as the parent's.
struct ChildLine {
  StepIndex step = 0;
  std::string key;  // unique within the step
  JobId job;
  std::uint32_t number = 0;  // which of the step's children to settle it was, from 1; 0: it has not
  std::optional<ChildOutcome> outcome;
  std::optional<JobWord> word;  // in a list of children, as a JobLine's head reads
  bool damaged = false;         // The stored outcome fails its checksum (D10).
  /// The digest, a space and the name of a workflow function's operation (H3); otherwise empty.
  std::string operation{};
  bool discarded = false;  // The step has discarded the child, before or after it settled (G3).
  friend bool operator==(const ChildLine&, const ChildLine&) = default;
};

/// What a step with bodies gets with its call, so that it need not read the store (B5).
struct StepRecords {
  static constexpr std::size_t children_max = 8;
  static constexpr std::size_t output_bytes_max = 4096;
  std::string checkpoint{};  // of execute
  /// The last children to settle, in that order. Some are left out if one has a larger output.
  std::vector<ChildLine> children{};
  friend bool operator==(const StepRecords&, const StepRecords&) = default;
};

/// These tags of a body's trouble also find the outermost job (B2).
struct RaisedTags {
  JobId job{};
  std::vector<std::string> tags{};
};

/// What a job says to the one that started it.
struct ForParent {
  ParentLink parent{};
  std::optional<ChildOutcome> outcome{};      // absent: it has written its head, and goes on
  bool follows_turn = true;                   // it would turn back if its parent had
  std::vector<Ancestor> ancestors{};          // of a body, with the marks that it has obeyed
  std::optional<TimePoint> requests_until{};  // See `ChildCounts`.
  friend bool operator==(const ForParent&, const ForParent&) = default;
};

struct BadArguments;

/// A subscriber that is to get a message, and what the store needs to see to it.
struct Delivery {
  std::string subscriber{};
  bool to_instance = false;  // of a saga: `hears` says what a letter meets there
  std::string name{};        // the instance's correlation id, or the value that those have which
                             // observe; empty: the message names none
  Hears hears{};
  bool once = false;  // the subscription ends with this letter; if it has before, there is none
  std::optional<NewJob> job{};  // that handles it, or the instance that it may begin; absent, and
                                // for no instance: there is no such subscriber
  std::shared_ptr<const BadArguments> bad_arguments{};  // why there is no job; owned by all copies
  /// If `name` is made from a number, these are the names to look up, in order.
  std::vector<std::string> spellings{};
  Rare<NewJob> child{};      // The first row of `job` has started this job of an outbox (Q16).
  bool to_function = false;  // The instance is a workflow function's, and gets an event (I1).
  bool to_method = false;    // The job is a request to an instance of a class (I10).
};

/// A message on its way to the store, with all who are to get it.
struct SentMessage {
  std::string tenant{};
  std::string id{};  // unique within the tenant for as long as it is remembered
  std::string type{};
  std::string correlation{};
  std::string to{};  // the only subscriber that it is for; empty: all
  text::JsonText body{};
  TimePoint at{};
  std::uint32_t chain = 0;
  std::optional<JobId> by{};  // the job that has published it
  std::vector<Delivery> deliveries{};
  text::JsonText headers{};
  bool may_repeat = false;  // `by` may publish it again: until that settles the id stays (M2)
  /// If `id` names a message of other content, it is stored under an id made of this one, and its
  /// letters are dead (M2). Empty: the publisher is told, or the id is made from the call's key.
  std::string spare_id{};
  bool inherits_correlation = false;  // then that is no part of its content (M2)
  std::uint32_t generation = 0;       // The store sets this; see `Letter`.
  bool states_correlation = false;    // Its deliveries then keep their order (M34).
};

/// A message does not yield valid arguments for a subscribed workflow: the letter is dead (V6).
struct BadArguments {
  Error error{};
  std::optional<SentMessage> fault{};  // published together with the letter's death (M13)
};

/// A dead letter that is to be delivered once more, or, to nobody, to be forgotten (M16).
struct Redelivery {
  std::string tenant{};
  EventNumber letter{};
  std::optional<Delivery> to{};
  TimePoint at{};
  /// A letter without a subscriber has no `to`, and is replaced by one for each of these (M3).
  std::vector<Delivery> subscribers{};
};

/// A subscription that is made, or ends.
struct SubscriptionEdit {
  Subscription subscription{};
  bool ends = false;
};

/// One row of a journal as it is kept.
struct StoredRow {
  std::uint64_t number = 0;
  TimePoint at{};
  std::string entries{};
  friend bool operator==(const StoredRow&, const StoredRow&) = default;
};

/// A settled job that comes from an export (R3).
struct ImportedJob {
  JobId id{};
  std::string tenant{};
  std::string name{};
  JobHead head{};
  std::string definition{};
  std::vector<StoredRow> rows{};  // by number, from 1
  std::vector<std::string> tags{};
  std::vector<ChildCounts> children{};
  std::vector<JobId> refers_to{};  // none of these may belong to another tenant
  std::optional<ParentLink> parent{};
  /// Which of its step's children it was to settle, from 1, and how. It is listed so if the parent
  /// has been imported. 0: not known.
  std::uint32_t number = 0;
  ChildOutcome outcome{};
};
struct JobImport {
  std::vector<ImportedJob> jobs{};
  TimePoint at{};  // their retention counts from here
};

/// Definitions and the subscriptions made from them, stored together or not at all (V1, V6).
struct DefinitionEdit {
  /// The revision of all definitions that the edit was computed from. If that is no longer the
  /// current one nothing is stored; otherwise the revision grows by one.
  std::uint64_t revision = 0;
  std::vector<StoredDefinition> rows{};  // at least one; each replaces the row with its key
  std::vector<SubscriptionEdit> subscriptions{};
  std::vector<PolicyEdit> policies{};  // the engine adds those of queues and limits
};

/// The jobs of a schedule's due instants and its new progress, stored together or not at all (S1).
struct ScheduleFiring {
  DefinitionKey schedule{};
  /// Nothing is stored unless the row still has these `writes`. The store sets `last_job`.
  ScheduleProgress progress{};
  std::vector<NewJob> jobs{};  // one whose key is taken is left out
};

/// What is recorded by itself, and not for a job.
using Posting =
    std::variant<SentEvent, SentMessage, Redelivery, SubscriptionEdit, JobImport, DefinitionEdit,
                 AdmissionsDue, ScheduleFiring, StateWrite, InstanceReset>;

/// A letter that its subscriber has given up. One of an instance is known by its number, that of a
/// consumer or a workflow by its message; with all that it says, should its retention be over.
struct GivenUp {
  std::string tenant{};
  std::string subscriber{};
  Letter letter{};
  Error error{};
  bool keys_spent = false;  // a replay must not use the keys of the message again (A11)
  friend bool operator==(const GivenUp&, const GivenUp&) = default;
};

/// An instance of a saga is over. Letters that wait for it go to `next`, if there is one and one of
/// them may begin it; else they are dead.
struct InstanceEnd {
  std::string tenant{};
  std::string saga{};
  std::string correlation{};
  bool has_begun = true;  // false: there was none, and its name is free (M11)
  std::optional<NewJob> next{};
  /// For a function's instance, this is the id of the message that has started the job (I3).
  std::string first_message{};
  bool awaits_resume = false;  // The function has had state, so no send starts it afresh.
};

/// What instances of the same saga are found by that observe a type of messages.
struct Observed {
  std::string type{};
  std::string value{};
  friend bool operator==(const Observed&, const Observed&) = default;
};
/// All that an instance observes from here on.
struct Observations {
  std::string tenant{};
  std::string saga{};
  std::vector<Observed> values{};
};

/// The record that takes the place of a damaged job's when an operator writes the job off (D10).
struct ReplacementRecord {
  std::string definition{};
  std::string first_row{};
};

/// What the engine has taken for granted. The change is a conflict unless all of it is true (B9).
struct Assumptions {
  /// At least so many children have settled. If that is all of them, the counts are exact.
  std::vector<ChildCounts> children{};
  std::optional<ParentLink> wanted_as{};  // Its parent has neither cancelled nor discarded the job.
  std::vector<Ancestor> unmarked{};       // These steps have no mark that a body obeys.
};

/// What one turn adds to one job.
struct Change {
  JobId job{};
  std::uint64_t row = 0;  // number of the row added; its predecessor must be the last one on
                          // record. 0: no row, blobs or removal alone
  TimePoint at{};
  std::string entries{};  // encoded; empty when row is 0
  std::optional<JobHead> head{};
  std::vector<StepBlob> blobs{};  // a checkpoint replaces, a memo is kept if already there
  std::vector<std::uint64_t> dropped_rows{};  // from the middle, never the first or last row (D6)
  // A conflict when it ends a wait that has been given an event and does not take that (E5). With a
  // head comes all that the job waits for, since a due time that news have brought is replaced
  // (E9).
  std::vector<StepWait> waits{};
  std::vector<EventNumber> taken{};  // given to this job; in its journal from here on
  // One whose parent link is there already is left out. One that must not come from its origin has
  // settled at once, as failed.
  std::vector<NewJob> children{};
  std::vector<StepIndex> cancelled_children{};  // the children of these steps are to turn back
  Rare<ForParent> for_parent{};
  bool hears_letters = false;  // an instance of a saga: its waits and what it takes are letters'
  std::vector<GivenUp> given_up{};
  std::vector<SentMessage> messages{};  // published with the outcome of a call, or not at all (M9)
  Rare<Observations> observed{};        // by an instance, as its state says
  Rare<InstanceEnd> instance_end{};
  bool release = false;  // the host sets the job aside: claimable again when head.due says so
  bool remove = false;   // the job and all that belongs to it but its key
  std::optional<TimePoint> clock{};  // the wall clock, if it has been set back behind `at` (T1)
  std::vector<std::string> tags{};   // added to the job's; one that it has is left out (R1)
  // A conflict when it uses a permit that is not granted, or no longer allowed (Q7). It is present
  // with every head of a job that has permits, because a grant's due time is replaced (E9).
  Rare<PermitChanges> permits{};
  Rare<RaisedTags> raised_tags{};
  // The store drops the job's journal and waits before it adds `row`.
  Rare<ReplacementRecord> replacement{};
  // The rows of these children, which may be among `children`, are marked as discarded. Those that
  // have not settled are told, now and whenever they are loaded (G3).
  std::vector<ParentLink> discarded{};
  std::vector<ReturnedEvent> returned{};  // Some may also be among `taken`.
  Rare<Assumptions> assumed{};
  Rare<StateWrite> state{};  // The change is a conflict if the state has another version (I11).

  /// From when the jobs are due that this change wakes.
  [[nodiscard]] TimePoint now() const { return clock.value_or(at); }
};

/// All the engine needs to go on with a job.
struct LoadedJob {
  JobId id{};
  std::string tenant{};
  std::string name{};
  std::string key{};
  JobHead head{};
  std::string definition{};
  std::vector<StoredRow> rows{};  // by number
  Mail mail{};
  std::optional<TimePoint> imported_at{};
  text::JsonText shared_values{};  // of a body: the memo of its parent's step, if there is one (B5)
  friend bool operator==(const LoadedJob&, const LoadedJob&) = default;
};

}  // namespace stepd::engine
