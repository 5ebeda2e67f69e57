#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "host/core/engine/absent_workers.hpp"
#include "host/core/engine/active_job.hpp"
#include "host/core/engine/call_lanes.hpp"
#include "host/core/engine/call_table.hpp"
#include "host/core/engine/check_pace.hpp"
#include "host/core/engine/engine.hpp"
#include "host/core/engine/free_queues.hpp"
#include "host/core/engine/job_window.hpp"
#include "host/core/engine/left_sessions.hpp"
#include "host/core/engine/queues_and_limits.hpp"
#include "host/core/engine/quota_backlog.hpp"
#include "host/core/engine/subscribers.hpp"
#include "host/core/engine/tenant_table.hpp"
#include "host/core/rules/job_machine.hpp"
#include "model/shared_catalogue.hpp"

/// The inside of the engine; of no interest outside this room.
namespace stepd::engine {

struct OpenBatch {
  BatchId id = 0;
  std::vector<JobId> jobs;
  std::vector<CallId> reported;
  std::size_t near_bodies = 0;  // that it starts
};

/// Who publishes, for what a message does not say itself.
struct Publisher {
  std::string tenant;
  std::optional<JobId> job{};
  std::string correlation{};
  std::uint32_t chain = 0;
};

struct Engine::State {
  State(EngineSettings given, std::shared_ptr<const Catalogue> types);

  // Events ----------------------------------------------------------------------------------------
  void on(Submission& event);
  void on(VerbRequested& event);
  void on(CallReported& event);
  void on(CallOverran& event);
  void on(BlobOffered& event);
  void on(JobsClaimed& event);
  void on(JobLoaded& event);
  void on(WaitsMoved&);
  void on(CatalogueChanged& event);
  void on(ShutdownAsked&);
  void on(EventSent& event);
  void on(ImportAsked& event);
  void on(Mail& mail);
  void on(MessageSent& event);
  void on(LetterAsked& event);
  void on(SubscriptionAsked& event);
  void on(DefinitionsAsked& event);
  void on(FiringAsked& event);
  void on(TrialAsked& event);
  void on(SettingsChanged& event);
  void on(HostsChanged& event);
  void on(BodiesStarted& event);
  void on(SlotsChanged& event);
  void on(CallNamed& event);
  void on(CallsKept& event);
  void on(JobsWanted& event);
  void on(CallsBuried& event);
  void on(SessionLeft& event);
  void on(QuotasChanged& event);

  // What events come down to ----------------------------------------------------------------------
  void accept(Acceptance accepted);
  void submit_unclaimed(JobId id, Acceptance accepted);
  NewJob new_job(JobId id, Acceptance accepted, std::string first_row, JobHead head) const;
  static EffectAction answer_to(const Acceptance& accepted, std::size_t item);
  Decision take(ActiveJob& active, const JobEvent& event);

  /// The report is kept until its record is on disk.
  void report(ActiveJob& active, CallReported&& reported);
  void take_report(ActiveJob& active, const CallReported& reported);
  static void keep_checkpoint(ActiveJob& active, const Entry& entry, const std::string& bytes);
  void answer(ActiveJob& active, const VerbRequested& event);
  void spawn(ActiveJob& active, StepIndex step, const std::vector<Spawn>& spawns);
  void start_outbox_job(SentMessage& row, const Spawn& spawn);
  [[nodiscard]] JobDefinition define_child(const JobState& job, StepIndex step, const Spawn& spawn);
  [[nodiscard]] NewJob child_of(const JobDefinition& definition, const Spawn& spawn);
  [[nodiscard]] NewJob undo_of_child(const JobState& job, StepIndex step, const Spawn& spawn);
  /// `says_head`: it goes on, and its head is written.
  [[nodiscard]] std::optional<ForParent> for_parent(const ActiveJob& active, bool says_head) const;
  [[nodiscard]] ChildOutcome outcome_for_parent(const JobState& job) const;

  // Bodies, and the marks above them (engine_bodies.cpp)
  static void take_flow_outcome(ActiveJob& active, StepIndex step, const Outcome& answer,
                                bool goes_on);
  [[nodiscard]] static Rare<RaisedTags> raised_tags(const ActiveJob& active, const Draft& draft);
  /// Claims the new body for this host, if there is room and it needs nothing from the store.
  void start_in_memory(ActiveJob& parent, StepIndex step, const Spawn& spawn, NewJob& body);
  void note_body_left(const JobState& body);
  static void set_ancestors(ActiveJob& active, std::vector<Ancestor> ancestors);
  void tell_bodies(const Mail& mail);
  void obey_ancestors(ActiveJob& active);
  /// True: the verb is kept until the call of its step has returned.
  [[nodiscard]] static bool waits_for_flow_call(ActiveJob& active, const VerbRequested& event);

  // Commits that a body and its parent share (engine_shared_commits.cpp)
  /// Call this before the entries that start these children are applied.
  static void tally_spawns(ActiveJob& parent, StepIndex step, std::size_t count);
  /// This replaces `follow_up` for a body or a parent, which has this place in `touched`.
  void follow_up_in_tree(ActiveJob& active, std::size_t place);
  bool apply_tallies(ActiveJob& parent);  // Returns whether the job has changed.
  void admit_claimed_bodies(ActiveJob& parent);
  static void state_assumptions(ActiveJob& active, Change& change);
  static std::shared_ptr<const StepRecords> tallied_records(ActiveJob& active, StepIndex step);
  void drop_tallies_above(const JobState& lost);
  void begin_lingering(ActiveJob& wait) const;
  /// The body has just been recorded for the last time before it leaves memory.
  void release_parent_of(const ActiveJob& body);
  /// The commit that was to record the start of this early turn has failed (H16).
  void disown_turn(JobId id, CallTable::Call& turn);

  // Idempotency keys (engine_keys.cpp)
  /// Completes the parts of a request that its idempotency key is made of.
  void name_call(CallRequest& call, const JobDefinition& definition) const;
  /// Of an instance it is that of the letter in its hand.
  [[nodiscard]] std::string key_of(const JobState& job, StepIndex step, Phase phase) const;
  [[nodiscard]] std::string key_root_of(const SentMessage& message, const Subscriber& to) const;

  // Messages (engine_messages.cpp)
  void edit(SubscriptionEdit edit);
  [[nodiscard]] BadArguments bad_arguments(const SentMessage& message, const Subscriber& to,
                                           Error error, bool is_replay);
  std::uint64_t definition_edits = 0;  // accepted since the start
  void subscribe_plugins();
  [[nodiscard]] SentMessage message_of(Publish wish, const Publisher& from,
                                       const Subscription* recipient = nullptr);
  [[nodiscard]] bool continues_own_job(const SentMessage& message, const Subscriber& to);
  /// `replay` is null for a message that is published for the first time.
  [[nodiscard]] Delivery delivery_of(const SentMessage& message, const Subscriber& to,
                                     const LetterAsked* replay = nullptr);
  [[nodiscard]] JobDefinition job_for(const SentMessage& message, const Subscriber& to,
                                      const std::string& name) const;
  /// Completes the definition, and makes its job.
  [[nodiscard]] NewJob job_made(JobDefinition& definition, std::string_view message_type = {});
  void publish(ActiveJob& active, StepIndex step, const Outcome& outcome);
  void note_observed(ActiveJob& active, const std::string& state);
  void give_up(ActiveJob& active, const Letter& letter, const Error& error);
  /// Before they are applied: the letter is still in the step's hand.
  void heed_letters(ActiveJob& active, const Entries& entries);
  void end_for_message(ActiveJob& active);
  /// The store completes this job with the message that starts it (I1).
  [[nodiscard]] NewJob function_instance(JobDefinition definition, const std::string& name);
  [[nodiscard]] InstanceEnd end_of_function_instance(const JobState& job, const MessageLink& link);
  /// Returns null unless the job has failed and its tenant subscribes to failures (M22).
  [[nodiscard]] std::unique_ptr<SentMessage> failure_to_publish(const JobState& job);

  // Delays, queues and limits (engine_permits.cpp)
  using GateAnswer = std::variant<PermitRequest, Admitted, Error>;
  [[nodiscard]] Permit new_permit(const JobState& job, PermitSlot slot, SemaphoreOwner owner);
  /// Of a job that waits at the gate of its schedule or queue.
  [[nodiscard]] GateAnswer ask_at_gate(const JobState& job);
  /// Lets a new job that stays on disk wait for its start time or ask for its first permit. False:
  /// it is left as it was.
  bool hold_at_gate(NewJob& made, const JobDefinition& definition);
  /// Likewise lets a message's job wait for the earlier ones of its correlation id (M34).
  bool hold_in_order(NewJob& made, const JobDefinition& definition,
                     const Subscription& subscription);
  void wait_on_disk(NewJob& made, std::optional<Due> due, JobWord word);
  /// Lets a new job go on in this turn as if its queue had granted the permit that it asks for.
  void start_in_free_queue(NewJob& made, std::shared_ptr<const JobDefinition> definition);
  void pass_gates(ActiveJob& active);
  /// The ready step has the permit for its call, or needs none. Otherwise it is asked for.
  [[nodiscard]] bool may_call(ActiveJob& active, StepIndex step) {
    return (!semaphores.has_limits() && active.permits.empty()) || obtain_call_permit(active, step);
  }
  [[nodiscard]] bool obtain_call_permit(ActiveJob& active, StepIndex step);
  /// Leaves the job's overall place in its queue while it waits for a retry, or regains it (Q19).
  void vacate_or_return(ActiveJob& active);
  void park_at_damaged_limits(ActiveJob& active);
  [[nodiscard]] bool needs(const JobState& job, const Permit& permit) const;
  /// Gives back those that the job needs no longer, and lets the others follow its priority.
  void return_permits(ActiveJob& active);
  void hear_of_permit(ActiveJob& active, const Permit& news);
  /// Drops a job whose jitter is over if its schedule has stopped (K6). Returns whether it has.
  [[nodiscard]] bool withdraw_firing(ActiveJob& active);
  void note_admission(TimePoint due);
  void ask_for_admissions();
  /// Tags the job for each breaker that one of its calls has failed for in this change (Q5).
  void tag_for_breakers(Change& change) const;

  // Jobs that enter and leave memory (engine_claims.cpp)
  ActiveJob& add_job(JobState job, JobSize size);
  void remove_job(ActiveJob& active);
  void weigh(ActiveJob& active);
  void relieve_window(ActiveJob& active);
  /// Returns the job to the store if it would only wait for a stalled plugin (Q8).
  void pass_over_if_stalled(ActiveJob& active);
  void ask_store();
  /// Zero: the store is not shared, and the token stays the epoch.
  void raise_fencing_token(Epoch token);

  // Quotas of calls and of priority (engine_quotas.cpp)
  /// Returns the priority that the job is scheduled with (Q13).
  [[nodiscard]] std::int32_t priority_of(const JobState& job) const {
    const auto& quotas = tenants.quotas();
    return quotas ? quotas->of(job.definition->tenant).capped(job.priority) : job.priority;
  }
  /// It is called whenever the tenant's running calls or its quota have changed.
  void update_at_quota(TenantLoad& tenant);
  /// Says whether one more job of this tenant may come into memory.
  [[nodiscard]] bool has_quota_room(const std::string& tenant) const;
  /// Says whether a new job stays on disk for its tenant's quota.
  [[nodiscard]] bool waits_for_quota(const JobDefinition& job) const;
  [[nodiscard]] std::size_t steps_per_call() const { return settings.shares_work ? 1 : 2; }
  /// Returns null without quotas.
  [[nodiscard]] std::shared_ptr<const ClaimQuotas> quotas_for_claim() const;
  /// Notes the tenants of which the answered claim may have left jobs because of their quotas.
  void note_quota_backlogs(const ClaimQuotas& asked, const JobsClaimed& answer);
  void hold_for_quota(NewJob& made, const JobDefinition& definition);
  void take_due_job(LoadedJob loaded);
  [[nodiscard]] bool join_quota_backlog(ActiveJob& active);
  void review_passed_over(TenantLoad& tenant);
  void return_permits_at_quota();
  [[nodiscard]] std::size_t plan_quota_claim();
  void claim_quota_backlog();
  [[nodiscard]] bool take_quota_backlog(JobsClaimed& event);

  // Steps on workers (engine_workers.cpp)
  [[nodiscard]] bool is_for_workers(const JobState& job, StepIndex step) const;
  void leave_worker_lines(ActiveJob& active);
  [[nodiscard]] bool may_join_backlog(const ActiveJob& active,
                                      std::span<const StepIndex> steps) const;
  /// Lets these ready steps wait in memory, or else sends their job to the backlog.
  void wait_for_workers(ActiveJob& active, std::span<const StepIndex> steps);
  /// It has no pools while the step asks for a permit.
  [[nodiscard]] WorkerSlots::Demand demand_of(ActiveJob& active, StepIndex step);
  /// Returns whether a step has had its turn.
  bool start_worker_calls();
  void update_window(ActiveJob& active);
  [[nodiscard]] const WorkerSlots::Type* first_worker_type(const Acceptance& accepted);
  void watch_labelled_undos(const JobState& job, JobHead& head) const;
  void note_backlogs(const JobHead& head);
  void claim_backlogs();
  void take_backlogs(JobsClaimed& event);
  void fire_worker_timers();

  // Calls that outlive their host (engine_adoption.cpp)
  /// Counts the calls that may have outlived the job's last host as running until their lease ends.
  /// `passed_on` is the due time and the wait of the job's head; see `pass_on`.
  void inherit_calls(ActiveJob& active, const Due& passed_on);
  void adopt(ActiveJob* active, const CallNamed& named, bool is_held_elsewhere);
  void detach(const CallReported& report, CallTrack& track);
  void reserve(ActiveJob& active);
  void end_reservation(ActiveJob& active);
  /// Forgets the detached calls of a job as it is released, and says how long they may run.
  void pass_on(const ActiveJob& active, JobHead& head);
  void fire_adoption_timers();

  // Sources of brokers (engine_sources.cpp)
  /// Says whether stepd runs the job for a source in a broker's `receive` table.
  [[nodiscard]] static bool is_source(const JobState& job);
  /// Says whether the job waits between two calls, and its plugin may hold unconfirmed messages.
  [[nodiscard]] static bool owes_last_call(const ActiveJob& active);
  /// Starts the job's next or last call without waiting for a slot. Returns whether it has.
  bool call_source(ActiveJob& active);
  /// Returns whether the call has added a slot for itself.
  bool complete_source_call(ActiveJob& active, CallRequest& request, ModuleHash last_build);

  // Several hosts (engine_hosts.cpp)
  [[nodiscard]] bool is_shared() const { return settings.host_number.has_value(); }
  /// The job's steps that wait for a worker do so no longer, and the job is decided again.
  void withdraw_steps(ActiveJob& active);

  // Hosts with different plugins (engine_builds.cpp)
  /// It is left to another host, and set aside as soon as its last calls here are over.
  [[nodiscard]] bool is_handed_over(const ActiveJob& active) const {
    return draining || active.is_surplus || active.worker_use.is_wanted ||
           static_cast<bool>(active.hand_over);
  }
  /// The ready step is not left to the job's next host.
  [[nodiscard]] bool is_called_here(const ActiveJob& active, StepIndex step) const {
    if (draining || active.is_surplus || active.worker_use.reserved_until != SteadyPoint{})
      return false;
    return !active.hand_over || active.hand_over->last_calls.contains(step);
  }
  void plan_hand_over(ActiveJob& active);
  void update_foreign_targets();
  /// Makes the jobs due that wait for this type. Its backlog stays, if it is a type of workers.
  void offer_type(const std::string& name);
  /// Returns the `JobHead::needs` of a step that no present build can run.
  [[nodiscard]] std::string need_of(const JobState& job, StepIndex step) const;
  /// Lets the job of a message be made for a build that subscribes to its type.
  void prefer_subscriber(JobDefinition& definition, std::string_view message_type) const;
  /// After the subscriptions were reloaded: another host may have edited those of our plugins.
  void check_subscriptions();

  void give(ActiveJob& active, std::vector<GivenEvent> posts);
  void give(ActiveJob& active, GivenEvent post);
  void read(ActiveJob& active, Mail& mail);
  void answer_by_new_job(const ActiveJob& origin, const VerbRequested& event);

  /// Nothing more of the job's is on its way to the disk: what was asked twice is recorded once.
  void answer_repeated(ActiveJob& active);

  /// Parks a job whose record the store refused. Calls of it that go on are asked to stop, and
  /// until they are over nothing else of the job runs (A8).
  void park_refused(ActiveJob& active);

  /// A job from the store: what it was in the middle of with another host, or before a restart, is
  /// over.
  /// Returns the job if its record cannot be read.
  std::optional<LoadedJob> take_in(LoadedJob loaded);
  void defer(JobId id, Event event);
  void load(JobId id);

  // Jobs that stay out of memory (engine_quarantine.cpp)
  void set_unreadable_aside(const LoadedJob& loaded);
  /// Returns whether the verb writes the job off (D10).
  bool write_off(LoadedJob loaded, const VerbRequested& asked);
  void answer_for_unreadable(const LoadedJob& loaded, const VerbRequested& asked);
  [[nodiscard]] bool gives_up_recording(const LoadedJob& loaded);
  /// False: the job is not quarantined, or a verb that waits for it ends the quarantine.
  [[nodiscard]] bool keep_in_quarantine(const LoadedJob& loaded, JobState& job);
  [[nodiscard]] bool is_released_by_verb(const JobState& job) const;
  void refuse_deferred_verbs(const JobState& job);
  /// Logs the job once the last of `changes` is on disk.
  void report_parking(const LoadedJob& loaded, std::string_view reason, Error error);

  /// The wall clock has leapt: waits in the store are moved along.
  bool heed_clock();

  // The end of a turn -----------------------------------------------------------------------------
  void fire_timers(bool clock_leapt);
  void write_what_follows(ActiveJob& active);
  void renew_condition_budget(ActiveJob& active);
  void follow_up(ActiveJob& active);
  void start_calls();
  void start_plugin_calls();
  /// A call on a worker comes with its pool and a free slot.
  void start_call(ActiveJob& active, StepIndex step, const StepType* pool = nullptr,
                  const WorkerSlots::Slot& slot = {}, const Rare<BarredWorkers>& barred = {});
  /// Fills in the fields that depend on the clock, the catalogue or the job in memory.
  void complete_request(ActiveJob& active, CallRequest& request);
  [[nodiscard]] CallLanes::Plugin* take_lane_slot(ActiveJob& active, CallRequest& request);
  [[nodiscard]] CallLanes::Plugin* lane_plugin(std::string_view type);
  [[nodiscard]] bool lacks_spare_slot(std::string_view type);
  [[nodiscard]] bool fits_spare_slots(const JobDefinition& job);
  void record(ActiveJob& active);
  void record_new(ActiveJob& active, JobHead head, bool claimed);
  void record_change(ActiveJob& active, std::optional<JobHead> head, bool release);
  void add_effects(CommitEffect::On on, std::size_t item, std::vector<EffectAction> actions);
  static void add_stop(ActiveJob& active, const Entry& entry);
  void add_trouble(ActiveJob& active, const Entry& entry) const;
  /// Reports a job that settles with the record that was added last.
  void report_settled(const JobState& job, CommitEffect::On on);
  /// None: traces are off.
  [[nodiscard]] std::optional<JobTrace> trace_of(const JobState& job) const;
  /// Of the calls that end by these entries, before they are written; and of a job that settles.
  void add_spans(ActiveJob& active, const Entries& entries) const;
  void add_span_of_job(ActiveJob& active) const;
  JobHead head_of(const ActiveJob& active) const;

  /// Heads are not rewritten for steps, but for what an operator looks for in a list.
  static bool needs_to_be_seen(const ActiveJob& active, const JobHead& head);
  bool can_be_set_aside(const ActiveJob& active) const;
  void forget_if_settled(ActiveJob& active);
  void note_timer(ActiveJob& active);

  void free_slot(const CallTrack& track, bool has_answered);
  /// Its check-back comes to its turn later.
  void postpone_check(ActiveJob& active, Duration wait);

  // Calls whose start may not be on disk
  template <typename Condition>
  void drop(JobId id, const Condition& condition) {
    for (const CallTable::Call& call : calls.of(id)) {
      if (condition(call) && !call.track.is_over()) free_slot(call.track, true);
    }
    calls.erase_if(id, condition);
  }
  /// So many calls of the job stand on record; none, when it cannot be read or is gone.
  void settle_doubts(JobId id, std::uint64_t calls_on_record);

  // Batches ---------------------------------------------------------------------------------------
  void batch_settled(const BatchOutcome& outcome);
  void forget(JobId id);

  /// Memory ran ahead of a record that was not kept: the job is loaded anew, and reports that went
  /// into such records come again.
  void lose(JobId id, BatchId failed_batch);

  // Small questions -------------------------------------------------------------------------------
  [[nodiscard]] Rulebook rulebook() const {
    return {.now = now.wall,
            .catalogue = *catalogue,
            .defaults = settings.defaults,
            .attention_after = settings.attention_after,
            .crashes_max = settings.crashes_max,
            .args_bytes_max = settings.limits.args_bytes_max,
            .simulates_waits = settings.simulates_waits,
            .label_turns = &label_turns};
  }
  [[nodiscard]] bool has_call_alive(JobId id) const;
  /// By the wall clock as it goes now; of a job that has one.
  [[nodiscard]] TimePoint end_of_deadline(const JobState& job) const {
    // NOLINTNEXTLINE(bugprone-unchecked-optional-access)
    return leaps.end_of(with_delay(job, {*deadline_of(job), *job.definition->deadline}));
  }
  ActiveJob* find(JobId id) {
    const auto found = jobs.find(id.value);
    return found == jobs.end() ? nullptr : found->second.get();
  }
  void touch(ActiveJob& active) {
    if (std::exchange(active.touched, true)) return;
    touched.push_back(active.state().id);
  }
  static bool is_of_tenant(const VerbRequested& asked, const JobState& job) {
    return asked.tenant.empty() || asked.tenant == job.definition->tenant;
  }
  static Verdict unreadable(JobId id);
  static Verdict not_found(JobId id) {
    return Refused{Refused::Why::not_found, "there is no job " + to_text(id), {{"list_jobs"}}};
  }

  // Settings and the outside as last told
  EngineSettings settings;
  std::shared_ptr<const Catalogue> catalogue;  // shared with the readers of step types
  Now now{};
  std::optional<SteadyPoint> started_at;
  ClockLeaps leaps;
  bool ending = false;
  bool draining = false;
  Epoch fencing_token = settings.epoch;
  std::vector<std::uint64_t> foreign_targets;  // see ClaimJobs
  std::set<std::uint64_t> worker_targets;  // These count as foreign too, and name workers (U20).
  mutable LabelTurns label_turns;
  AbsentWorkers absent_workers;

  // Jobs in memory
  JobIdSource ids;
  boost::unordered_flat_map<std::int64_t, std::unique_ptr<ActiveJob>> jobs;
  TenantTable tenants;
  CallTable calls;
  CallLanes lanes;
  StalledPlugins stalled{lanes, settings.worker_lease / 4};
  JobWindow window{settings, tenants, lanes, stalled};
  WorkerSlots workers;
  std::optional<SteadyPoint> lines_check_at;  // Stalled steps then return to their backlogs.
  std::multimap<SteadyPoint, CallId> inherited_calls;  // Each is lost then, unless it is adopted.
  LeftSessions left_sessions;
  std::multimap<SteadyPoint, JobId> reservations;  // See `WorkerUse::reserved_until`.
  CheckPace checks;
  JobTimers timers;
  std::map<JobId, std::vector<Event>> deferred;  // events for jobs that are not here just now
  std::set<JobId> loading;
  std::set<JobId> refused_records;
  std::map<JobId, int> refusals;  // how often in a row the store has refused a job's record
  std::set<JobId> outdated;       // loads on their way that may have looked before the last commit
  std::set<JobId> held;           // parked beside a call that goes on
  std::deque<Duration> moves;     // leaps of the clock that waits in the store do not heed yet

  // The store as far as is known
  QuotaBacklog quota_backlog;
  std::shared_ptr<const ClaimQuotas> backlog_quotas;  // The workers' pending claim has these.
  std::set<std::string> types_to_offer{std::string(quota_need)};  // The quotas may have changed.
  Subscribers subscribers;
  std::optional<SteadyPoint> resubscribe_at;  // see check_subscriptions
  SteadyPoint pools_expected_until{};         // Further workers may be about to connect (H3).
  QueuesAndLimits semaphores;
  FreeQueues free_queues;
  std::optional<TimePoint> admit_at;  // see storage::BatchResult
  SteadyPoint admit_look_at{};
  bool doubts_admission_times = settings.has_due_semaphores;  // the clock may have been set back

  // This turn
  BatchId batch = 1;
  std::size_t near_bodies_now = 0;
  // By tenant with a quota of calls, these jobs have come into memory, and have no ready step yet.
  std::map<std::string, std::size_t> arrivals;
  std::vector<JobId> touched;
  std::vector<JobId> jobs_in_batch;
  std::vector<CallId> reported_now;
  std::vector<JobId> to_forget;
  std::vector<NewJob> submits;
  std::vector<Change> changes;
  std::vector<Posting> postings;
  std::vector<CommitEffect> effects;
  std::vector<StoreRequest> requests;
  std::deque<OpenBatch> batches;
};

}  // namespace stepd::engine
