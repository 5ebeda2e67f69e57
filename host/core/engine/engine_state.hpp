#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <vector>

#include "host/core/engine/active_job.hpp"
#include "host/core/engine/admission_timer.hpp"
#include "host/core/engine/admissions.hpp"
#include "host/core/engine/builds.hpp"
#include "host/core/engine/call_lanes.hpp"
#include "host/core/engine/call_quotas.hpp"
#include "host/core/engine/call_table.hpp"
#include "host/core/engine/check_pace.hpp"
#include "host/core/engine/child_jobs.hpp"
#include "host/core/engine/core_shares.hpp"
#include "host/core/engine/detached_calls.hpp"
#include "host/core/engine/engine.hpp"
#include "host/core/engine/host_context.hpp"
#include "host/core/engine/job_loads.hpp"
#include "host/core/engine/job_table.hpp"
#include "host/core/engine/job_window.hpp"
#include "host/core/engine/large_calls.hpp"
#include "host/core/engine/message_router.hpp"
#include "host/core/engine/quarantine.hpp"
#include "host/core/engine/tenant_table.hpp"
#include "host/core/engine/turn_output.hpp"
#include "host/core/engine/worker_steps.hpp"
#include "host/core/rules/job_machine.hpp"

/// The inside of the engine; of no interest outside this room.
namespace stepd::engine {

struct OpenBatch {
  BatchId id = 0;
  std::vector<JobId> jobs;
  std::vector<CallId> reported;
  std::size_t near_bodies = 0;  // that it starts
};

/// Runs a turn: it takes in the events, decides the jobs that they have touched, starts calls and
/// writes the records. Each feature is a member that owns its data. A member refers only to members
/// that are declared before it, and none calls back into this struct. The methods here pass an
/// event to its feature or join several features, and a new feature gets a class of its own.
struct Engine::State {
  State(EngineSettings given, std::shared_ptr<const Catalogue> types);

  // Requests, results and mail (engine_events.cpp)
  void on(Submission& event);
  void on(VerbRequested& event);
  void on(CallReported& event);
  void on(CallOverran& event);
  void on(BlobOffered& event);
  void on(JobLoaded& event);
  void on(EventSent& event);
  void on(ImportAsked& event);
  void on(FiringAsked& event);
  void on(TrialAsked& event);
  void on(InstanceEdited& event);
  void on(MessageSent& event);
  void on(LetterAsked& event);
  void on(Mail& mail);
  void read(ActiveJob& active, Mail& mail);
  void accept(Acceptance accepted);
  void submit_unclaimed(JobId id, Acceptance accepted);
  /// Lets the rules decide the event, and writes their entries.
  Decision take(ActiveJob& active, const JobEvent& event);
  /// The report is kept until its record is on disk.
  void report(ActiveJob& active, CallReported&& reported);
  void take_report(ActiveJob& active, const CallReported& reported);
  void answer(ActiveJob& active, const VerbRequested& event);
  void answer_by_new_job(const ActiveJob& origin, const VerbRequested& event);
  /// Parks a job whose record the store refused. Calls of it that go on are asked to stop, and
  /// until they are over nothing else of the job runs (A8).
  void park_refused(ActiveJob& active);
  /// A job from the store: what it was in the middle of with another host, or before a restart, is
  /// over.
  /// Returns the job if its record cannot be read.
  std::optional<LoadedJob> take_in(LoadedJob loaded);
  /// Keeps the event until its job has been loaded.
  void defer(JobId id, Event event);

  // What the store has given to waits (engine_waits.cpp)
  void give(ActiveJob& active, std::vector<GivenEvent> posts);
  void give(ActiveJob& active, GivenEvent post);
  void hear_of_permit(ActiveJob& active, const Permit& news);

  // Changes of the host and its settings (engine_hosts.cpp)
  void on(CatalogueChanged& event);
  void on(SlotsChanged& event);
  void on(QuotasChanged& event);
  void on(SubscriptionAsked& event);
  void on(DefinitionsAsked& event);
  void on(SettingsChanged& event);
  void on(HostsChanged& event);
  void on(ShutdownAsked& event);
  void on(WaitsMoved&);
  /// Returns whether the wall clock has leapt. The waits in the store are then moved along.
  bool heed_clock();

  // Jobs that come from the store (engine_claims.cpp)
  void on(JobsClaimed& event);
  void on(BodiesStarted& event);
  void ask_store();
  void claim_worker_backlogs();
  void take_due_job(LoadedJob loaded);
  void take_backlogs(JobsClaimed& event);
  /// Zero: the store is not shared, and the token stays the epoch.
  void raise_fencing_token(Epoch token);
  void answer_for_unreadable(const LoadedJob& loaded, const VerbRequested& asked);
  /// Returns whether the verb writes the job off (D10).
  bool write_off(LoadedJob loaded, const VerbRequested& asked);

  // Deciding a touched job, until its ready steps wait for slots (engine_follow_up.cpp)
  void fire_timers(bool clock_leapt);
  void fire_feature_timers();
  void follow_up(ActiveJob& active);
  void queue_ready_steps(ActiveJob& active);
  void pass_gates(ActiveJob& active);
  [[nodiscard]] bool join_quota_backlog(ActiveJob& active);
  /// Returns the job to the store if it would only wait for a stalled plugin (Q8).
  void pass_over_if_stalled(ActiveJob& active);

  // Jobs that steps start (engine_children.cpp)
  void write_what_follows(ActiveJob& active);
  void spawn(ActiveJob& active, StepIndex step, const std::vector<Spawn>& spawns);
  /// Claims the new body for this host, if there is room and it needs nothing from the store.
  void start_in_memory(ActiveJob& parent, StepIndex step, const Spawn& spawn, NewJob& body);

  // Commits that a body and its parent share (engine_shared_commits.cpp)
  /// This replaces `follow_up` for a body or a parent, which has this place in `jobs.touched()`.
  void follow_up_in_tree(ActiveJob& active, std::size_t place);
  bool apply_tallies(ActiveJob& parent);  // Returns whether the job has changed.
  void admit_claimed_bodies(ActiveJob& parent);
  /// The body has just been recorded for the last time before it leaves memory.
  void release_parent_of(const ActiveJob& body);

  // Starting calls (engine_calls.cpp)
  void on(CallsObserved& event) { cores.observe(event, host.now.steady); }
  void start_calls();
  void start_plugin_calls();
  /// Returns whether a step has had its turn.
  bool start_worker_calls();
  void return_permits_at_quota();
  /// Starts a source's next or last call without waiting for a slot. Returns whether it has.
  bool call_source(ActiveJob& active);
  /// A call on a worker comes with its pool and a free slot.
  void start_call(ActiveJob& active, StepIndex step, const StepType* pool = nullptr,
                  const WorkerSlots::Slot& slot = {}, const Rare<BarredWorkers>& barred = {});
  void free_slot(const CallId& id, const CallTrack& track, bool has_answered);

  // Calls that outlive their host (engine_adoption.cpp)
  void on(CallsKept& event);
  void on(SessionLeft& event);
  void on(JobsWanted& event);
  void on(CallsBuried& event);
  void on(CallNamed& event);
  void adopt(ActiveJob* active, const CallNamed& named, bool is_held_elsewhere);

  // The records of a turn (engine_records.cpp)
  void record(ActiveJob& active);
  void record_new(ActiveJob& active, JobHead head, bool claimed);
  void record_change(ActiveJob& active, std::optional<JobHead> head, bool release);
  [[nodiscard]] bool can_be_set_aside(const ActiveJob& active) const;
  void renew_condition_budget(ActiveJob& active);
  void forget_if_settled(ActiveJob& active);

  // The outcome of a batch (engine.cpp)
  void batch_settled(const BatchOutcome& outcome);
  void forget(JobId id);
  /// Memory ran ahead of a record that was not kept: the job is loaded anew, and reports that went
  /// into such records come again.
  void lose(JobId id, BatchId failed_batch);
  /// So many calls of the job stand on record; none, when it cannot be read or is gone.
  void settle_doubts(JobId id, std::uint64_t calls_on_record);
  /// Forgets those calls of the job whose start is not on disk, and frees their slots.
  template <typename Condition>
  void drop(JobId id, const Condition& condition);

  HostContext host;
  TurnOutput output;

  // The jobs and calls in memory, and the room for more
  JobIdSource ids{host.settings.highest_id, host.settings.host_number};
  TenantTable tenants;
  CallTable calls;
  LargeCalls large_calls;
  CoreShares cores{host.settings};
  CallLanes lanes{{host.settings.calls_max, host.settings.quick_calls_max,
                   host.settings.quick_below, host.settings.spare_slots}};
  StalledPlugins stalled{lanes, host.settings.worker_lease / 4};
  JobWindow window{host.settings, tenants, lanes, stalled};
  WorkerSlots workers;
  JobLoads loads{output};
  JobTable jobs{host, ids, tenants, calls, lanes, workers, window, loads};

  // The features
  Builds builds{host, window};
  CallQuotas quotas{host, jobs, tenants, lanes, workers, window, builds};
  Admissions admissions{host, ids, jobs, tenants, calls, window, quotas};
  AdmissionTimer admission_timer{host.settings.has_due_semaphores};
  WorkerSteps worker_steps{host, jobs, tenants, calls, workers, admissions};
  DetachedCalls detached_calls{host, jobs, calls};
  ChildJobs children{host, ids, admissions};
  MessageRouter messages{host, ids, jobs, window, admissions, children, output};
  Quarantine quarantine{host, calls, loads, output};
  CheckPace checks{host.settings.calls_max};
  std::uint64_t definition_edits = 0;  // So many have been accepted since the start.

  // This turn's batch, and the earlier ones that are not settled
  std::size_t near_bodies_now = 0;
  std::vector<JobId> jobs_in_batch;
  std::vector<CallId> reported_now;
  std::vector<JobId> to_forget;
  std::deque<OpenBatch> batches;
};

}  // namespace stepd::engine
