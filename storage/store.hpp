#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <stdexcept>
#include <string>
#include <variant>
#include <vector>

#include "model/claim_jobs.hpp"
#include "model/record.hpp"
#include "storage/job_search.hpp"
#include "storage/pieces.hpp"
#include "storage/semaphore.hpp"

/// The port to what is kept. A store keeps and finds; it decides nothing.
namespace stepd::storage {

using engine::Change;
using engine::ChildLine;
using engine::Epoch;
using engine::JobId;
using engine::LoadedJob;
using engine::Mail;
using engine::NewJob;
using engine::Posting;
using engine::SentEvent;
using engine::SentMessage;
using engine::TimePoint;

/// The world broke. Nothing of the operation was kept.
struct StoreError : std::runtime_error {
  enum class Kind {
    full,     // no room: the same will work once there is some
    refused,  // this content cannot be kept; other content can
    fenced,   // another host has taken over; this one changes nothing any more
    broken,   // a failed sync, say: nothing more is acknowledged in this process
    damaged,  // what was stored cannot be read: likewise, and an operator must see to it
    away      // the database cannot be reached or is read-only: the same may work later
  };
  [[nodiscard]] bool is_for_good() const { return kind == Kind::broken || kind == Kind::damaged; }
  StoreError(Kind kind_, const std::string& message) : std::runtime_error(message), kind(kind_) {}
  Kind kind;
};

struct Committed {
  friend bool operator==(const Committed&, const Committed&) = default;
};
/// The key already names a job; the caller compares the contents (J3).
struct Duplicate {
  JobId id;
  engine::ContentHash content;
  /// If this is set, the key is free, but an earlier job has had the new job's idempotency keys.
  std::optional<engine::KeyReused> reused{};
  friend bool operator==(const Duplicate&, const Duplicate&) = default;
};
/// The job is not there, or its journal does not end where the change expects.
struct Conflict {
  friend bool operator==(const Conflict&, const Conflict&) = default;
};
/// The job must not come from its origin as it is (J5).
struct Underivable {
  enum class Why : std::uint8_t {
    asked_before,   // `job` was made by the same request
    undone,         // `job` undoes the origin, or one that it relies on
    gone,           // `job`, the origin or one that it relies on, is not there any more
    relied_on,      // `job` keeps what the origin did, which is to be undone
    imported,       // `job`, the origin, has come from an export (R3)
    already_rerun,  // `job` is a rerun of the origin, for which a bulk rerun leaves that out (R2)
    instance_taken  // `job` is the live job of the origin's instance (I4)
  };
  Why why = Why::asked_before;
  JobId job;  // undone: the last one, where failed undos were gone on with
  engine::Origin::Kind kind = engine::Origin::Kind::rerun;  // of the one asked for before
  engine::ContentHash content;                              // likewise
  bool failed = false;                                      // the undo has, and can be gone on with
  friend bool operator==(const Underivable&, const Underivable&) = default;
};
/// The job is not removed, because an unsettled one comes from it, keeps or undoes what it did, has
/// started it, or has started what it undoes (D5).
struct Referred {
  JobId by;
  bool is_parent = false;  // or: the job runs a body of `by`, and goes only with that (F7)
  friend bool operator==(const Referred&, const Referred&) = default;
};
using SubmitResult = std::variant<Committed, Duplicate, Underivable>;
using ChangeResult = std::variant<Committed, Conflict, Referred>;

/// A job that was made from another one.
struct DerivedLine {
  engine::Origin::Kind kind = engine::Origin::Kind::rerun;
  JobId job;
  friend bool operator==(const DerivedLine&, const DerivedLine&) = default;
};

/// An event as it is kept.
struct EventLine {
  engine::EventNumber number;
  std::string id;
  std::string key;
  text::JsonText data;
  TimePoint at{};            // when it arrived
  std::optional<JobId> job;  // only a wait of this job may take it
  std::optional<JobId> given_to;
  bool damaged = false;  // The event fails its checksum, and `data` is null (D10).
  friend bool operator==(const EventLine&, const EventLine&) = default;
};
/// It is kept, and given to the wait that was the oldest on its key, if there was one.
struct EventStored {
  std::optional<JobId> given_to;
  friend bool operator==(const EventStored&, const EventStored&) = default;
};
/// The id names an event already; the caller compares the contents.
struct EventRepeated {
  EventLine first;
  friend bool operator==(const EventRepeated&, const EventRepeated&) = default;
};
/// The job it is addressed to is not there, or will not wait for anything any more.
struct EventUndeliverable {
  bool settled = false;
  bool is_ambiguous = false;  // It names no job, and several instances wait for its key.
  friend bool operator==(const EventUndeliverable&, const EventUndeliverable&) = default;
};

/// How a letter fares. The order is part of the record: append only.
enum class LetterState : std::uint8_t {
  waiting,  // for the instance to be done with those before it
  given,    // to the instance, which does not have it in its journal yet
  taken,    // its job has it, or has handled it
  dead      // its subscriber could not take it
};
/// Why a letter is dead. Likewise.
enum class DeadReason : std::uint8_t {
  none,             // it is not
  no_subscriber,    // it was sent to one that is not there
  no_instance,      // the saga has none of this correlation id yet
  already_started,  // the saga has one, which takes no second message of this type
  ended,            // the saga has had one
  gave_up,          // its handler refused it, failed for good or used up its attempts
  no_correlation,   // nothing stands where the saga looks for the correlation id
  id_taken          // a step published it under the id of a message with other content
};

/// A message as it is kept.
struct MessageLine {
  engine::EventNumber number;
  std::string id;
  std::string type;
  std::string correlation;
  text::JsonText body;  // empty: it has outlived its retention, and its id is remembered
  TimePoint at{};
  std::optional<JobId> by;    // the job that has published it
  std::string to;             // the only subscriber that it was for; empty: all
  std::uint32_t letters = 0;  // 0: nobody has heard it
  text::JsonText headers;     // empty: none, or gone with the body
  bool damaged = false;  // The message fails its checksum, and `body` is an empty object (D10).
  friend bool operator==(const MessageLine&, const MessageLine&) = default;
};
/// A letter, with what its message says.
struct LetterLine {
  engine::EventNumber number;
  MessageLine message;
  std::string subscriber;
  LetterState state = LetterState::waiting;
  std::optional<JobId> job;  // of the subscriber
  DeadReason reason = DeadReason::none;
  engine::Error error;
  std::optional<TimePoint> died_at;
  bool keys_spent = false;  // see engine::GivenUp
  friend bool operator==(const LetterLine&, const LetterLine&) = default;
};
/// An instance of a saga.
struct InstanceLine {
  std::string saga;
  std::string correlation;
  JobId job;
  std::optional<TimePoint> ended_at;
  bool awaits_resume = false;  // See engine::InstanceEnd.
  friend bool operator==(const InstanceLine&, const InstanceLine&) = default;
};
/// The stored state of an instance of a class (I11).
struct StateLine {
  std::string saga;
  std::string correlation;
  std::uint64_t version = 0;
  TimePoint changed_at{};
  text::JsonText state;  // It is empty if the row is damaged.
  bool damaged = false;  // The row fails its checksum (D10).
  friend bool operator==(const StateLine&, const StateLine&) = default;
};

/// It is kept, and so are its letters, the dead ones among them.
struct MessageStored {
  std::uint32_t letters = 0;
  std::uint32_t dead = 0;
  friend bool operator==(const MessageStored&, const MessageStored&) = default;
};
/// The id names a message already; the caller compares the contents (M2).
struct MessageRepeated {
  MessageLine first;
  friend bool operator==(const MessageRepeated&, const MessageRepeated&) = default;
};
/// There is no dead letter of this number or no subscription of this name, the definitions are no
/// longer at this revision, the schedule or the state has changed, or no instance awaits a resume.
struct NothingThere {
  friend bool operator==(const NothingThere&, const NothingThere&) = default;
};
enum class Imported : std::uint8_t {
  stored,
  repeated,      // the job is there, with the same content
  id_taken,      // by other content
  id_busy,       // by a job that is still being made or removed
  foreign_link,  // it refers to a job of another tenant
};
/// What became of each job of an import (R3).
struct JobsImported {
  std::vector<Imported> jobs;
  friend bool operator==(const JobsImported&, const JobsImported&) = default;
};
/// What became of a posting: of an event one of the first three, of a message one of the next two,
/// of a dead letter that is delivered once more MessageStored, else Committed or NothingThere.
using EventResult = std::variant<EventStored, EventRepeated, EventUndeliverable, MessageStored,
                                 MessageRepeated, Committed, NothingThere, JobsImported>;

struct BatchResult {
  std::vector<SubmitResult> submits;  // one each, in order
  std::vector<ChangeResult> changes;
  std::vector<EventResult> postings;
  std::vector<LoadedJob> started;        // the children made `claimed`, as a claim would load them
  std::vector<JobId> started_in_memory;  // Those with `is_in_memory` are listed here instead.
  std::vector<Mail> mail;  // what is new for jobs that this host has, in the order in which it came
  bool woke = false;       // there is some for others, too: they are due
  std::optional<engine::EventNumber> bundled;  // the last message whose letters lie in bundles
  std::optional<TimePoint> admit_at;           // post `AdmissionsDue` by then
};

struct Claim {
  std::vector<LoadedJob> jobs;
  std::optional<TimePoint> next_due;  // of the jobs that were not due yet
  bool is_cut_short = false;          // it has left due jobs, to stay within a limit in bytes
};

/// Counts what has expired although nobody has dealt with it (D5).
struct UnusedRecords {
  std::uint64_t events = 0;  // Those in which a DTM transaction keeps its own data do not count.
  std::uint64_t dead_letters = 0;
};

/// What has outlived its retention and may go (D5).
struct Expiry {
  TimePoint succeeded_before{};
  TimePoint unsuccessful_before{};
  TimePoint events_before{};          // that nobody took, or that stand in a journal
  TimePoint messages_before{};        // whose letters have ended: the body goes, the id stays
  TimePoint letters_before{};         // that died before this
  TimePoint keys_before{};            // keys of jobs that settled before this and are gone; ids of
                                      // messages and names of instances that ended
  TimePoint generated_keys_before{};  // This holds instead for generated keys, if it is later.
  /// If this is given, `Store::expire` sets it. It is valid only if that call has removed
  /// something.
  UnusedRecords* unused = nullptr;
  /// The pieces of an owner that no job was ever linked to go if the last was written before this,
  /// by this host or by one that has ended (Z3).
  TimePoint unlinked_before{};
};

/// How long there has been nothing to do: `moment` is too short for more than what must not pile
/// up.
enum class Lull : std::uint8_t { moment, quiet };

struct StepOfJob {
  JobId job{};
  engine::StepIndex step = 0;
};

/// The writing side. One thread, the committer's; it owns the only writing connection.
class Store {
 public:
  virtual ~Store() = default;

  /// Takes over all jobs as the only host and fences whoever held them before. The store has this
  /// name for all jobs that come from here on; `name` is random, so that a copy of the store, or
  /// one put back from a backup, shares it with nobody.
  [[nodiscard]] virtual Epoch acquire(engine::StoreName name) = 0;
  [[nodiscard]] Epoch acquire() { return acquire({}); }

  /// The names of the store as of the last acquire, as far back as there are jobs.
  [[nodiscard]] virtual std::vector<engine::Era> eras() = 0;

  /// The first of its names, which stays for good and goes into backups. It tells this store's keys
  /// from those that another makes from the same message id (A11).
  [[nodiscard]] virtual engine::StoreName lineage() = 0;

  /// Returns when the store may last have lost commits to a restore, a copy or a failover, or zero
  /// if never (H10). Any thread may ask, and the answer is as of this object's last write.
  [[nodiscard]] virtual TimePoint restored_at() const { return {}; }

  /// All or nothing, on disk (synced) when it returns. Items are applied in order: all submits,
  /// then all changes, then all postings; an item that is a duplicate or conflict is left out, the
  /// rest stands. A wait and a look at the events kept for it are one, and so are an event and a
  /// look at who waits for it.
  [[nodiscard]] virtual BatchResult commit(Epoch epoch, std::span<const NewJob> submits,
                                           std::span<const Change> changes,
                                           std::span<const Posting> postings) = 0;
  [[nodiscard]] BatchResult commit(Epoch epoch, std::span<const NewJob> submits,
                                   std::span<const Change> changes) {
    return commit(epoch, submits, changes, {});
  }

  /// Stores the pieces that their owners lack, all or none. They are on disk no later than the next
  /// commit. An owner stays while a job exists that a piece or a committed record has tied to it.
  /// `expire` removes the others (Z3).
  virtual void keep_pieces(Epoch epoch, std::span<const Piece> pieces, TimePoint now) = 0;

  /// Makes the letters and jobs of the oldest bundle (`bundle.hpp`); until then they are on disk,
  /// but neither listed nor claimed. False: none is left of the messages up to this one.
  virtual bool open_bundle(Epoch epoch, engine::EventNumber up_to) = 0;
  /// The last message that has unopened ones: a host that begins has to open what is left.
  [[nodiscard]] virtual std::optional<engine::EventNumber> last_bundled() = 0;

  /// Due jobs that this host is not already at work on, in the order of `claim_order.hpp`. They
  /// stay claimed until a change releases, settles or removes them, or a new acquire.
  [[nodiscard]] virtual Claim claim(Epoch epoch, TimePoint now, const engine::ClaimJobs& ask) = 0;
  [[nodiscard]] Claim claim(Epoch epoch, TimePoint now, std::size_t limit) {
    return claim(epoch, now, engine::ClaimJobs{.limit = limit});
  }

  /// One job, settled or not, claimed by this call when it is neither settled nor claimed yet.
  [[nodiscard]] virtual std::optional<LoadedJob> load(Epoch epoch, JobId id) = 0;

  /// The records of these steps, in the same order. A store may return none at all: the steps then
  /// use the reader.
  [[nodiscard]] virtual std::vector<engine::StepRecords> step_records(
      std::span<const StepOfJob> /*steps*/) {
    return {};
  }

  /// The wall clock has leapt by so much: the waits on record (`JobHead::wait`) end as
  /// `engine::end_after_leap` says. Jobs that were due before the clock was set back are due now.
  virtual void move_waits(Epoch epoch, TimePoint now, engine::Duration leap) = 0;

  /// Makes the jobs that wait for one of these step types due now; they need nothing any more. At
  /// most `limit` of them; the number that was found, so that the caller asks again.
  virtual std::size_t offer(Epoch epoch, const std::set<std::string>& types, TimePoint now,
                            std::size_t limit) = 0;

  /// Removes up to `limit` expired jobs, events or keys, or rows and pieces that jobs have left,
  /// but no job that an unsettled one refers to (Referred); fewer when they are large, so that it
  /// takes no longer than an ordinary batch; the number removed. 0: nothing is left to remove.
  virtual std::size_t expire(Epoch epoch, const Expiry& expiry, std::size_t limit) = 0;

  /// Work that can wait until there is none else (checkpointing); true when there is more of it to
  /// do now. Costs nothing when nothing was committed since.
  virtual bool tidy(Lull lull) = 0;

  /// Of all jobs ever recorded, removed ones and those in bundles included.
  [[nodiscard]] virtual JobId highest_id() = 0;
};

/// A place in the list of a job's children.
struct ChildPlace {
  engine::StepIndex step = 0;
  std::string key;
};

struct EventFilter {
  std::string tenant;
  std::string key;         // empty: all
  bool kept_only = false;  // those that nobody has taken
  TimePoint since{};       // those that arrived before have outlived their retention (E11)
  /// This selects the kept events that name an unsettled job. No index begins with the job, so
  /// without a key a store may search only 1,000 of the tenant's kept events.
  std::optional<JobId> kept_for{};
};

struct MessageFilter {
  std::string tenant;
  std::string type;  // empty: all; likewise below
  std::string correlation;
};
struct LetterFilter {
  std::string tenant;
  std::string subscriber;  // empty: all; likewise below
  std::string type;
};
struct InstanceFilter {
  std::string tenant;
  std::string saga;        // empty: all
  bool live_only = false;  // those that have not ended
};
/// A place in the list of instances.
struct InstancePlace {
  std::string saga;
  std::string correlation;
};

struct Count {
  engine::JobWord word = engine::JobWord::queued;
  std::uint64_t jobs = 0;
  friend bool operator==(const Count&, const Count&) = default;
};

/// What can be told of the storage itself.
struct Facts {
  std::string backend;  // "sqlite 3.40.1"
  std::string place;
  std::uint64_t bytes = 0;
  std::uint64_t attention = 0;              // jobs flagged so; a tree counts once (B2)
  std::uint64_t dead_letters = 0;           // but those that wait for their saga's instance
  std::uint64_t early_letters = 0;          // the dead letters that wait for their saga's instance
  std::optional<JobId> oldest_attention{};  // This job has the lowest id of those flagged.
  std::optional<TimePoint> oldest_dead_letter_at{};  // The first of `dead_letters` died then.
};

/// A tenant that has jobs, messages or events.
struct TenantLine {
  std::string name;
  std::uint64_t attention = 0;  // this and the next two as in Facts
  std::uint64_t dead_letters = 0;
  std::uint64_t early_letters = 0;
  friend bool operator==(const TenantLine&, const TenantLine&) = default;
};

/// These are the arguments of `Reader::read_each`, which it borrows.
struct ItemReads {
  std::size_t count;
  const std::function<void(std::size_t)>& read;
  const std::function<bool()>& is_enough;

  [[nodiscard]] bool may_stop_after(std::size_t done) const {
    return done == count || (done != 0 && is_enough && is_enough());
  }
  [[nodiscard]] std::size_t read_in_turn() const {
    std::size_t done = 0;
    while (!may_stop_after(done)) read(done++);
    return done;
  }
};

/// The reading side: committed data only, any thread.
class Reader : public PermitReader {
 public:
  /// Calls `read` for the indexes below `count`, and lets their reads share round trips. A store
  /// may interrupt `read` at any read with an exception of its own and call it again, in any order
  /// of the indexes. So `read` must change nothing before its last read. Once `is_enough` says so,
  /// it may stop early. Returns how many of the first indexes are done, which is at least one of
  /// any; later ones may be done too.
  std::size_t read_each(std::size_t count, const std::function<void(std::size_t)>& read,
                        const std::function<bool()>& is_enough = {}) {
    return read_together({.count = count, .read = read, .is_enough = is_enough});
  }

  /// Newest first; those older than `before` when given.
  [[nodiscard]] virtual std::vector<JobLine> page(const JobFilter& filter,
                                                  std::optional<JobId> before,
                                                  std::size_t limit) = 0;
  [[nodiscard]] virtual FoundJobs search(const JobSearch& search) = 0;
  [[nodiscard]] virtual std::optional<LoadedJob> find(JobId id) = 0;
  /// Rows with a number above `after`, in order.
  [[nodiscard]] virtual std::vector<engine::StoredRow> journal(JobId id, std::uint64_t after,
                                                               std::size_t limit) = 0;
  /// Checkpoints and memos of one step, all three phases, by phase, kind and key.
  [[nodiscard]] virtual std::vector<engine::StepBlob> blobs(JobId id, engine::StepIndex step) = 0;
  /// A job's children by step and key; those after `after` when given.
  [[nodiscard]] virtual std::vector<ChildLine> children(JobId parent,
                                                        const std::optional<ChildPlace>& after,
                                                        std::size_t limit) = 0;
  [[nodiscard]] virtual std::optional<ChildLine> child(JobId parent, const ChildPlace& place) = 0;
  /// A step's children that have settled, in that order; those with a number above `after`.
  [[nodiscard]] virtual std::vector<ChildLine> settled_children(JobId parent,
                                                                engine::StepIndex step,
                                                                std::uint32_t after,
                                                                std::size_t limit) = 0;
  /// A step's children that have not settled, by key. Use it for bodies, of which a step has at
  /// most `parallel` under way.
  [[nodiscard]] virtual std::vector<JobId> unsettled_children(JobId parent,
                                                              engine::StepIndex step) = 0;
  /// The same, as key and job, without those that read `waiting` and are not due by `now`.
  /// Those that wait in a quota's backlog, for a step type or for a permit are included.
  [[nodiscard]] virtual std::vector<ChildLine> busy_children(StepOfJob step, TimePoint now) = 0;
  /// The oldest body that needs attention in the tree of this outermost job (B2).
  [[nodiscard]] virtual std::optional<JobId> troubled_body(JobId outermost) = 0;
  /// Newest first; those with a number below `before` when given.
  [[nodiscard]] virtual std::vector<EventLine> events(const EventFilter& filter,
                                                      std::optional<engine::EventNumber> before,
                                                      std::size_t limit) = 0;
  /// Newest first; those with a number below `before` when given; likewise the dead letters.
  [[nodiscard]] virtual std::vector<MessageLine> messages(const MessageFilter& filter,
                                                          std::optional<engine::EventNumber> before,
                                                          std::size_t limit) = 0;
  [[nodiscard]] virtual std::optional<MessageLine> message(const std::string& tenant,
                                                           const std::string& id) = 0;
  /// Of one message, in the order of their numbers.
  [[nodiscard]] virtual std::vector<LetterLine> letters(const std::string& tenant,
                                                        const std::string& message,
                                                        std::size_t limit) = 0;
  /// Of an instance of a saga: those that it has not taken yet, in their order. Their messages come
  /// without body and headers (D14).
  [[nodiscard]] virtual std::vector<LetterLine> open_letters(JobId instance, std::size_t limit) = 0;
  [[nodiscard]] virtual std::vector<LetterLine> dead_letters(
      const LetterFilter& filter, std::optional<engine::EventNumber> before, std::size_t limit) = 0;
  /// A dead one; nothing: there is none of this number.
  [[nodiscard]] virtual std::optional<LetterLine> dead_letter(const std::string& tenant,
                                                              engine::EventNumber number) = 0;
  /// By saga and correlation id; those after `after` when given.
  [[nodiscard]] virtual std::vector<InstanceLine> instances(
      const InstanceFilter& filter, const std::optional<InstancePlace>& after,
      std::size_t limit) = 0;
  [[nodiscard]] virtual std::optional<InstanceLine> instance(const std::string& tenant,
                                                             const InstancePlace& place) = 0;
  /// By class and name; those after `after` when given. `live_only` has no effect.
  [[nodiscard]] virtual std::vector<StateLine> instance_states(
      const InstanceFilter& filter, const std::optional<InstancePlace>& after,
      std::size_t limit) = 0;
  [[nodiscard]] virtual std::optional<StateLine> instance_state(const std::string& tenant,
                                                                const InstancePlace& place) = 0;
  /// In the order in which they were made.
  [[nodiscard]] virtual std::vector<engine::Subscription> subscriptions() = 0;

  /// Grows by one with each `DefinitionEdit`.
  [[nodiscard]] virtual std::uint64_t definitions_revision() = 0;
  /// All versions, deleted ones too, by name and version, without their content.
  [[nodiscard]] virtual std::vector<engine::StoredDefinition> definitions(
      const std::string& tenant, engine::DefinitionKind kind) = 0;
  /// Of all tenants and with their content, but not deleted ones; by tenant and name.
  [[nodiscard]] virtual std::vector<engine::StoredDefinition> definitions_of_kind(
      engine::DefinitionKind kind) = 0;
  /// The schedules of all tenants that are due by `until`, the earliest first, with their content.
  [[nodiscard]] virtual std::vector<engine::StoredDefinition> due_schedules(TimePoint until,
                                                                            std::size_t limit) = 0;
  [[nodiscard]] virtual std::vector<engine::ScheduleTrouble> schedule_troubles() = 0;  // by key
  /// Version 0 finds the highest version that is not deleted; any other finds a deleted one too.
  [[nodiscard]] virtual std::optional<engine::StoredDefinition> definition(
      const engine::DefinitionKey& key) = 0;
  /// What a submit with this key would be answered with, if the key is taken (J3).
  [[nodiscard]] virtual std::optional<Duplicate> job_of_key(const std::string& tenant,
                                                            const engine::SubmitKey& key,
                                                            TimePoint now) = 0;

  /// `digests` are `engine::digest_bytes` each, and may repeat. Returns the pieces joined in that
  /// order, or nothing if one is missing, fails its checksum or is another tenant's.
  [[nodiscard]] virtual std::optional<std::string> pieces(const std::string& tenant,
                                                          engine::PieceOwner owner,
                                                          std::string_view digests) = 0;
  /// Says for each of the digests whether the owner has such a piece, and is not being removed.
  [[nodiscard]] virtual std::vector<bool> has_pieces(engine::PieceOwner owner,
                                                     std::string_view digests) = 0;

  /// The jobs made from this one, oldest first. Of those made before it was removed nothing is
  /// known.
  [[nodiscard]] virtual std::vector<DerivedLine> derived(JobId origin, std::size_t limit) = 0;
  /// The job that undoes this one; the last of them, where failed undos were gone on with.
  [[nodiscard]] virtual std::optional<JobId> undo_of(JobId origin) = 0;
  /// How many jobs read as each word; words of no job are left out.
  [[nodiscard]] virtual std::vector<Count> counts() = 0;
  [[nodiscard]] virtual Facts facts() = 0;
  /// By name, those after `after`. The tenant `default` is always among them.
  [[nodiscard]] virtual std::vector<TenantLine> tenants(const std::string& after,
                                                        std::size_t limit) = 0;
  /// The lowest id of a job that has not settled, or that one of those was made from; it tells when
  /// the job was made.
  [[nodiscard]] virtual std::optional<JobId> oldest_unsettled() = 0;

 protected:
  virtual std::size_t read_together(const ItemReads& items) { return items.read_in_turn(); }
};

}  // namespace stepd::storage
