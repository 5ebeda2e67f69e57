#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "host/core/rules/step_trouble.hpp"
#include "host/core/rules/trace_span.hpp"
#include "model/assertion.hpp"
#include "model/call_request.hpp"
#include "model/catalogue.hpp"
#include "model/claim_jobs.hpp"
#include "model/definition.hpp"
#include "model/id.hpp"
#include "model/outcome.hpp"
#include "model/quota.hpp"
#include "model/record.hpp"
#include "model/step_state.hpp"
#include "model/time.hpp"
#include "model/verb.hpp"
#include "model/worker_pool.hpp"

/// The engine as one passive object: events in, records and effects out. It knows no clock, thread,
/// file or lock; the daemon, the simulation and the crash enumeration drive it alike.
namespace stepd::engine {

/// Names who waits for an answer; the driver's, opaque here.
using ReplyToken = std::uint64_t;

// Events ------------------------------------------------------------------------------------------

struct Submission {
  ReplyToken reply{};
  std::shared_ptr<const JobDefinition> definition{};  // validated, types completed where known;
                                                      // owned by the event, then by the job's state
  std::string encoded{};                              // the same, by encode()
  std::optional<SubmitKey> key{};
};

struct VerbRequested {
  ReplyToken reply{};
  JobId job{};
  Verb verb{};
  std::string tenant{};  // a job of another one is not found; empty: that was looked at before
};

/// The call may still run on a worker, but no session of this host has it (U12).
struct Detachment {
  std::optional<Duration> lease_left{};  // It is known only if the worker is out of reach.
};
/// The call has ended or is detached. A detached one has no outcome, and nothing is recorded.
struct CallReported {
  CallId call{};
  Outcome outcome{};
  Duration took{};
  Rare<Detachment> detachment{};
};
/// The call lasted longer than its time-out, or was silent for longer than its heartbeat time-out.
struct CallOverran {
  CallId call{};
  bool silent = false;
  bool is_stuck = false;  // Nothing will end the call, so it only asks for attention (A5, U5).
};
/// A call wants something on disk before it goes on: a checkpoint or a memo of its step.
struct BlobOffered {
  CallId call{};
  ReplyToken reply{};
  StepBlob::Kind kind = StepBlob::Kind::checkpoint;
  std::string key{};
  std::string bytes{};
  std::vector<Spawn> spawns{};      // These jobs start in the commit of the checkpoint (W3).
  std::vector<Publish> messages{};  // These are published in it. Each has a name.
};

/// An event is to be recorded, and given to whoever waits for it (W2).
struct EventSent {
  ReplyToken reply{};
  SentEvent event{};
  std::optional<CallId> by{};  // a step's call; fenced once that is over
};

/// A message is to be published by somebody who is no call.
struct MessageSent {
  ReplyToken reply{};
  std::string tenant{};
  Publish message{};
  Rare<Subscription> recipient{};  // A send goes to this function, and to no subscriber (I1).
};
/// A dead letter is to be delivered once more, or forgotten (M16).
struct LetterAsked {
  ReplyToken reply{};
  std::string tenant{};
  EventNumber letter{};
  std::string subscriber{};
  Publish message{};  // as it was published
  bool forget = false;
  bool keys_spent = false;  // see GivenUp
  TimePoint published_at{};
  Rare<Subscription> recipient{};  // See `MessageSent`.
};
struct SubscriptionAsked {
  ReplyToken reply{};
  SubscriptionEdit edit{};
};

/// Settled jobs are to be stored as they are (R3).
struct ImportAsked {
  ReplyToken reply{};
  std::vector<ImportedJob> jobs{};
};

/// Definitions are to be stored, unless others were since the edit's revision (V1).
struct DefinitionsAsked {
  ReplyToken reply{};
  DefinitionEdit edit{};
};

/// An operator sets or deletes the state of an instance, or resets a function's instance (I14).
struct InstanceEdited {
  ReplyToken reply{};
  std::variant<StateWrite, InstanceReset> edit{};
};

/// A schedule is to fire, unless its row has changed since it was read; see ScheduleFiring.
struct FiringAsked {
  struct Job {
    JobDefinition definition{};  // validated. The engine adds the lineage to its `key_root` (A11)
    SubmitKey key{};
  };
  ReplyToken reply{};
  DefinitionKey schedule{};
  ScheduleProgress progress{};
  std::vector<Job> jobs{};
};

/// An operator wants these open breakers to admit their trial calls now (Q5).
struct TrialAsked {
  ReplyToken reply{};
  std::vector<BreakerName> breakers{};
};

/// Answers to ClaimJobs and LoadJob.
struct JobsClaimed {
  std::vector<LoadedJob> jobs{};
  std::optional<TimePoint> next_due{};
  Epoch fencing_token{};        // of a shared store: calls are told at least this from here on (N5)
  bool is_cut_short = false;    // the store has left due jobs, to stay within a limit in bytes
  bool is_of_backlogs = false;  // The claim had `ClaimJobs::backlogs`.
};
struct JobLoaded {
  JobId id{};
  std::optional<LoadedJob> job{};  // absent: there is none, or another host holds it
  bool held_elsewhere = false;
  Epoch fencing_token{};      // as in JobsClaimed
  bool is_postponed = false;  // Other loads have used up the bytes, so the engine asks again (D14).
};

/// A commit has made these bodies, and has claimed them for this host (B5).
struct BodiesStarted {
  std::vector<LoadedJob> jobs{};
};

/// Answer to MoveWaits.
struct WaitsMoved {};

struct CatalogueChanged {
  std::shared_ptr<const Catalogue>
      catalogue{};  // shared with the readers of step types; never changes
};

/// Orderly end: nothing new starts, running calls are asked to stop, uncharged.
struct ShutdownAsked {
  bool spares_requests = false;  // Requests that may write go on until a second event (A12).
};
/// Of a shared store: what is on record after any host's edit. It replaces what the engine knew,
/// and is answered by ConfirmSettings (N14).
struct SettingsChanged {
  std::uint64_t revision = 0;
  std::vector<Subscription> subscriptions{};
  std::vector<StoredDefinition> queues_and_limits{};
};
/// Hosts have joined or ended, or one has begun or ceased to drain.
struct HostsChanged {
  bool shares_work = false;  // another host is alive and does not drain
  bool draining = false;     // this one does (N9)
  bool some_ended = false;   // what they were to do at a later time falls to the others
};

/// The slots of one worker, which calls may be barred from (U20).
struct WatchedSlots {
  WorkerKey worker{};
  std::size_t slots = 0;
  std::size_t calls = 0;  // The quick ones are not among them.
  std::size_t quick_calls = 0;
  friend auto operator<=>(const WatchedSlots&, const WatchedSlots&) = default;
};

/// What the workers of one pool on this host can take (U3).
struct PoolSlots {
  ModuleHash pool{};
  std::size_t workers = 0;  // These are connected and do not drain.
  std::size_t slots = 0;    // This is the sum over those workers.
  // The pool's other workers hold these calls, which occupy none of `slots`.
  std::size_t detached_calls = 0;
  std::size_t detached_quick_calls = 0;
  std::size_t suspects_max = 1;  // So many calls of suspects may be under way (U10).
  bool is_for_turns = false;     // A pool has a second entry if turns have their own slots (U11).
  bool has_call_leases = false;  // A worker of the pool gives each call a lease of its own (U15).
  std::vector<WatchedSlots> watched{};  // These are part of `slots`, and are sorted.
  /// This is the sum of the shares of the sessions that may get a call that starts now (U24).
  std::optional<std::uint32_t> roster{};
  friend bool operator==(const PoolSlots&, const PoolSlots&) = default;
};

/// Replaces all that the engine knew of slots. A pool that is absent has none.
struct SlotsChanged {
  std::vector<PoolSlots> pools{};
};

/// A worker says that it has this call of an earlier host (U12). If that is so, a StartCall with
/// `is_adopted` follows. Then comes an AnswerAdoption.
struct CallNamed {
  CallId call{};
  ReplyToken reply{};
  ModuleHash pool{};
  std::uint32_t session_token = 0;
  bool may_load = true;  // Otherwise the call counts as over unless its job is in memory.
};

/// These calls on workers are not to be stopped by ShutdownAsked (U12).
struct CallsKept {
  std::vector<CallId> calls{};
};

/// A worker has named calls of these jobs to another host. Their holder releases them as soon as
/// it runs none of their calls itself (U17).
struct JobsWanted {
  std::vector<JobId> jobs{};
};

/// An operator says that the workers of these calls are dead. Detached ones are lost now (U25).
struct CallsBuried {
  std::vector<CallId> calls{};
};

/// A worker has left a session for good, and has named all calls that it had in it (U24).
struct SessionLeft {
  std::uint64_t run = 0;  // The sessions of one run of a host have this in common.
  ModuleHash pool{};
  std::uint32_t share = 0;  // See `PoolSlots::roster`.
  std::vector<CallId> named{};
};

/// Replaces the quotas of all tenants. Running calls go on (Q12).
struct QuotasChanged {
  Quotas quotas{};
};

/// Answers `Engine::calls_to_observe` (Q20). Calls whose code is not running are left out.
struct CallsObserved {
  struct Thread {
    bool is_runnable = false;  // It computes, or waits for a core.
    Duration cpu{};            // The thread has used this since it began.
  };
  std::map<CallId, Thread> threads{};
};

using Event =
    std::variant<Submission, VerbRequested, CallReported, CallOverran, BlobOffered, JobsClaimed,
                 JobLoaded, WaitsMoved, CatalogueChanged, ShutdownAsked, ImportAsked, EventSent,
                 Mail, MessageSent, LetterAsked, SubscriptionAsked, DefinitionsAsked, FiringAsked,
                 SettingsChanged, HostsChanged, BodiesStarted, SlotsChanged, TrialAsked,
                 InstanceEdited, QuotasChanged, CallNamed, CallsKept, JobsWanted, CallsBuried,
                 SessionLeft, CallsObserved>;

// Effects -----------------------------------------------------------------------------------------

/// Boxed, because it is handed on from vector to vector; owned by whoever holds it.
using BoxedCall = std::unique_ptr<CallRequest>;

struct StartCall {
  BoxedCall request{};
};
struct StopCall {
  CallId call{};
  StopCause cause = StopCause::timed_out;
};
/// Answers a submit with what the store said of `Turn::submits[submit]`.
struct AnswerSubmit {
  ReplyToken reply{};
  std::size_t submit = 0;
};
struct AnswerVerb {
  ReplyToken reply{};
  Verdict verdict{};
};
enum class BlobStatus : std::uint8_t { stored, fenced };
struct AnswerBlob {
  CallId call{};
  ReplyToken reply{};
  BlobStatus status = BlobStatus::stored;
};
/// Says whether another host holds the job of a call that a worker has named.
enum class Holder : std::uint8_t { no_other_host, other_host };
struct AnswerAdoption {
  ReplyToken reply{};
  Holder holder = Holder::no_other_host;
};
/// Answers the sender of `Turn::postings[posting]` with what the store said of it, or why nothing
/// was recorded.
struct AnswerEvent {
  ReplyToken reply{};
  std::optional<std::size_t> posting{};
  std::string refusal{};  // without a posting; empty: the sending call is over
};

/// Answers a rerun or an undo with what the store said of `Turn::submits[submit]`.
struct AnswerDerived {
  ReplyToken reply{};
  std::size_t submit = 0;
};

struct TellTrouble {
  std::unique_ptr<StepTrouble> trouble{};  // boxed, because it is rare
};
struct TellSpan {
  std::unique_ptr<TraceSpan> span{};  // likewise
};

/// Reports the end of a job for the metrics.
struct JobSettled {
  std::string workflow{};  // It is empty if the job was not made from a workflow.
  SettledState state = SettledState::succeeded;
  Duration took{};
};

using EffectAction =
    std::variant<StartCall, StopCall, AnswerSubmit, AnswerVerb, AnswerBlob, AnswerEvent,
                 AnswerDerived, TellTrouble, TellSpan, JobSettled, AnswerAdoption>;

/// An effect, and the record it must not precede.
struct CommitEffect {
  enum class On : std::uint8_t { nothing, submit, change };
  On on = On::nothing;
  std::size_t item = 0;  // in Turn::submits or Turn::changes; the effect is dropped if that item is
                         // not committed (answers to submits, events and what makes jobs are
                         // always carried out)
  EffectAction action{};
};

struct LoadJob {
  JobId id{};
};
/// Make the jobs that wait for these types due.
struct OfferTypes {
  std::set<std::string> types{};
};
/// The wall clock has leapt by so much, below zero: back; waits that are on record end by as much
/// later or earlier. Until that is done no further wait is left to the store, whose due time would
/// go by the clock as it is now.
struct MoveWaits {
  Duration by{};
};
/// See SharedStore::confirm_settings.
struct ConfirmSettings {
  std::uint64_t revision = 0;
};
using StoreRequest = std::variant<ClaimJobs, LoadJob, OfferTypes, MoveWaits, ConfirmSettings>;

using BatchId = std::uint64_t;

/// What one turn wants done: first the records in one batch, then the effects. Store requests need
/// no record and are answered by events.
/// The requests are carried out after the batch of this turn and of all turns before it.
struct Turn {
  BatchId batch = 0;  // 0: there is nothing to record and no effect
  std::vector<NewJob> submits{};
  std::vector<Change> changes{};
  std::vector<Posting> postings{};  // recorded after the changes
  std::vector<CommitEffect> effects{};
  std::vector<StoreRequest> requests{};
};

/// What became of a batch: the jobs whose items were not committed (duplicates apart).
struct BatchOutcome {
  BatchId batch = 0;
  std::vector<JobId> not_committed{};  // conflicts and duplicates
  std::optional<JobId> refused{};  // the job whose record the store will not take (D1): it parks
  bool woke = false;               // jobs are due that nobody has
  std::optional<TimePoint> admit_at{};  // see storage::BatchResult
};

struct EngineSettings {
  Epoch epoch{};
  JobId highest_id{};
  std::optional<std::uint32_t> host_number{};  // present exactly if the store is shared
  bool shares_work = false;                    // see HostsChanged
  std::vector<Era> eras{};                     // of the store, by first job
  StoreName lineage{};                         // see Store::lineage
  std::size_t window = 1024;    // jobs of a backlog in memory; without one, half as many again
  std::size_t calls_max = 64;   // calls under way at most, quick ones apart
  std::size_t spare_slots = 0;  // These come on top, for plugins that have few calls (Q8).
  // It returns the cores that a plugin's calls share (Q20). If it is empty or returns zero, they
  // never wait for a core.
  std::function<std::size_t(std::string_view plugin)> cores_of{};
  std::size_t quick_calls_max = 1024;
  Duration set_aside_after = std::chrono::seconds(5);  // a job idle for longer leaves memory
  std::uint32_t attention_after = 10;                  // attempts of a compensation (C5)
  std::uint32_t crashes_max = 3;                       // in a row on one build (A7)
  Duration quick_below = std::chrono::microseconds(100);
  Duration events_kept = std::chrono::days(7);  // from when they arrived
  Limits limits{};
  PolicyDefaults defaults;
  std::vector<Subscription> subscriptions{};          // on record
  std::uint64_t definitions_revision = 0;             // likewise
  std::vector<StoredDefinition> queues_and_limits{};  // likewise
  bool has_due_semaphores = false;                    // now or later
  // Calls that are proven to have crashed the host before this one (A7).
  std::set<CallId> crashed{};
  std::vector<Suspect> suspects{};      // see D8
  std::optional<double> trace_ratio{};  // see JobTrace; none: traces are off
  Duration worker_lease = engine::worker_lease;
  Duration worker_outage{};         // A call's lease covers at most so long an outage (N4, U15).
  std::uint32_t session_token = 0;  // See WorkerCall. It is random.
  std::uint32_t place_token = 0;    // Hosts with the same one never run at the same time (N6).
  bool simulates_waits = false;     // A rehearsal answers waits like other calls, so E14 is off.
  Quotas quotas{};
};

/// What the metrics need to know of the jobs that a host has in memory.
struct JobsInMemory {
  std::vector<JobId> ids{};  // They are in ascending order.
  /// The step that has waited longest for a free slot has been ready since this time.
  std::optional<TimePoint> waiting_since{};
  std::optional<TimePoint> over_quota_since{};  // The same for a step that waits for a quota.
};

/// A call that may be running out of reach, so that its job waits for the end of its lease.
struct LeaseWait {
  TimePoint since{};
  TimePoint until{};
  bool is_of_host = false;  // It ran in a host that has ended, and not on a worker (N6).
};

/// The calls on workers whose end is not on disk yet. One that no session has comes with its wait.
using OpenWorkerCalls = std::map<CallId, std::optional<LeaseWait>>;

class Engine {
 public:
  Engine(EngineSettings settings, std::shared_ptr<const Catalogue> catalogue);
  ~Engine();
  Engine(const Engine&) = delete;
  Engine& operator=(const Engine&) = delete;

  /// Takes in what happened and whatever is due. One thread at a time, as all of the engine.
  [[nodiscard]] Turn turn(std::span<Event> events, Now now);

  /// A batch is on disk, or is not; in the order of the batches.
  void settled(const BatchOutcome& outcome);

  /// Replaces `EngineSettings::events_kept`.
  void keep_events_for(Duration period);

  /// When it wants to be asked again though nothing has happened. Wall-clock times are turned into
  /// steady ones as of the last turn.
  [[nodiscard]] std::optional<SteadyPoint> wake_at() const;

  /// If this returns a list, the next turn must have a `CallsObserved` for those calls. `wake_at`
  /// is then in the past.
  [[nodiscard]] std::optional<std::vector<CallId>> calls_to_observe() const;

  /// No call is under way and every batch has been settled.
  [[nodiscard]] bool idle() const;

  struct Load {
    std::size_t jobs = 0;
    std::size_t calls = 0;
  };
  [[nodiscard]] Load load() const;

  /// Of the jobs in memory, by step type; looks at every one of them.
  struct StepsNow {
    std::size_t ready = 0;
    std::size_t in_calls = 0;
    std::size_t over_quota = 0;  // These of `ready` wait for their tenant's quota.
    std::size_t for_cores = 0;   // These of `ready` wait for a core (Q20).
    friend bool operator==(const StepsNow&, const StepsNow&) = default;
  };
  [[nodiscard]] std::map<std::string, StepsNow, std::less<>> steps_now() const;
  /// Looks at every job in memory.
  [[nodiscard]] JobsInMemory jobs_in_memory() const;
  /// Tenants without a running call or a ready step are left out.
  [[nodiscard]] CallsByTenant calls_by_tenant() const;
  /// Looks at every call.
  [[nodiscard]] OpenWorkerCalls open_worker_calls() const;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace stepd::engine
