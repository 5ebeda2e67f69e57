#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "host/core/runtime/attempt_runner.hpp"
#include "host/core/runtime/clock.hpp"
#include "host/core/runtime/committer.hpp"
#include "host/core/runtime/engine_inbox.hpp"
#include "host/core/runtime/engine_thread.hpp"
#include "host/core/runtime/host.hpp"
#include "host/core/runtime/log_follower.hpp"
#include "host/core/runtime/news_feed.hpp"
#include "host/core/runtime/progress_board.hpp"
#include "host/core/runtime/reply_desk.hpp"
#include "host/core/runtime/value_writer.hpp"
#include "host/core/runtime/verbs/tree_verbs.hpp"
#include "host/core/values/large_values.hpp"
#include "storage/store.hpp"

namespace stepd::runtime {

struct HostSettings {
  // The epoch, the highest id, the eras and how long events are kept are filled in; likewise below.
  engine::EngineSettings engine;
  CommitterSettings committer;
  std::filesystem::path files;             // This is the configured folder, or empty (J22).
  std::size_t submits_waiting_max = 8192;  // jobs; whoever brings more waits
};

/// Why the host cannot go on.
enum class HostLoss : std::uint8_t {
  storage_broken,   // another process may fare better
  fenced,           // another host has taken over
  engine_failed,    // a bug
  assertion_failed  // a bug that another process avoids by quarantining the job (D8)
};

/// What a host on a shared store needs from its membership (host/core/cluster). Any thread.
class Peers {
 public:
  virtual ~Peers() = default;

  [[nodiscard]] virtual storage::Hosts& hosts() = 0;
  /// All zero until the host has joined.
  [[nodiscard]] virtual storage::Membership membership() const = 0;
  /// See HostsChanged.
  [[nodiscard]] virtual bool shares_work() const = 0;
  /// See HostHealth.
  [[nodiscard]] virtual std::string clock_trouble() const = 0;
  /// Why the host's heartbeats or reads have been failing for seconds; empty if they work (N16).
  [[nodiscard]] virtual std::string link_trouble() const = 0;

  /// Carries out each verb on the host that holds its job (N7). One verdict for each, in order.
  [[nodiscard]] virtual std::vector<engine::Verdict> act(
      std::vector<engine::VerbRequested> verbs) = 0;
  /// Likewise, without waiting.
  virtual void tell(engine::VerbRequested verb) = 0;
  /// Waits until all hosts decide by the settings now on record (N14). Absent: they do; otherwise
  /// why that is not known.
  [[nodiscard]] virtual std::optional<std::string> wait_for_confirmation() = 0;
};

/// The running host: the engine's thread and the committer's, and what leads into them. `start`,
/// `stop` and the end of its life are one thread's business; all else any thread's.
class LiveHost final : public Host, public AttemptSink {
 public:
  /// Borrowed; all outlive the host. The store is the committer's from `start` on.
  struct Surroundings {
    storage::Store& store;
    storage::Reader& reader;
    const Clock& clock;
    const StepCounters& counters;
    JobLogs* job_logs = nullptr;        // Without it, what calls log is not kept.
    ProgressBoard* progress = nullptr;  // Without it, only followers get the progress of calls.
    ObserveCalls observe{};             // It is needed if `EngineSettings::cores_of` is set.
  };
  struct Plugins {
    std::shared_ptr<const engine::Catalogue> catalogue;  // shared with whoever asked; never changes
    std::vector<plugin::PluginLine> lines;
  };
  LiveHost(Surroundings surroundings, HostSettings settings, Plugins plugins);
  ~LiveHost() override;

  /// Called from threads of the host's; must not block.
  struct Listeners {
    // Once at most; afterwards nothing is acknowledged any more.
    std::function<void(HostLoss, const std::string&)> on_loss;
    // The disk is full, and how; or empty: it has room again. May be absent.
    std::function<void(const std::string&)> on_trouble{};
    std::function<void(const engine::StepTrouble&)> on_step_trouble{};  // may be absent
    std::function<void(std::vector<engine::TraceSpan>)> on_spans{};  // needed where traces are on
    std::function<void()> on_definitions{};  // they may have changed. May be absent
    // The database cannot be reached, and why; or empty: it is back. May be absent.
    std::function<void(const std::string&)> on_away{};
    // Retention has removed such records. May be absent.
    std::function<void(const storage::UnusedRecords&)> on_expired{};
    // Called before `on_loss`, if it was an assertion. May be absent.
    std::function<void(const engine::FailedAssertion&)> on_assertion{};
  };
  /// Takes over the jobs of the store and begins. Throws StoreError. The runner is borrowed and
  /// outlives `stop`.
  void start(AttemptRunner& runner, Listeners listeners);

  /// `start` has failed on a full disk and will be tried again. Until it succeeds, any thread may
  /// use the host: reads are answered, and changes are refused with this reason (D4).
  void wait_for_room(const std::string& reason);

  /// The plugins have changed.
  void offer(Plugins plugins);

  /// The slots of workers have changed (U3).
  void slots_changed(engine::SlotsChanged change);

  /// Asks the engine to adopt a worker's call (U12). `then` and the result are as in `save_then`.
  bool adopt_then(engine::CallNamed named, ReplyDesk::OnAdopted then);
  /// Tells the engine about the calls of workers. CallsKept must come before `stop`.
  using WorkerNews =
      std::variant<engine::CallsKept, engine::JobsWanted, engine::CallsBuried, engine::SessionLeft>;
  void tell_engine(WorkerNews news);
  /// Returns nothing if the engine does not run, or does not answer within a second.
  [[nodiscard]] std::optional<engine::OpenWorkerCalls> open_worker_calls();

  /// Returns once the commit that records this call's start has been decided, which for most calls
  /// is at once (H16). Throws StoreError while the store takes no writes.
  void await_record(const engine::CallId& call);

  /// Gives the engine new quotas of calls and of priority. See `http::TenantQuotas::replace`.
  void quotas_changed(engine::Quotas quotas);

  /// Replaces the retention of the settings, before or after `start` (D16).
  void set_retention(const Retention& kept);

  /// Saves a call's blob without waiting, before anything that is reported later. Another thread
  /// calls `then`, which must not block. Returns false instead if the host has ended.
  bool save_then(engine::BlobOffered offered, ReplyDesk::OnSaved then);

  /// See `EngineThread::skip_time`. The clock is the host's own, and the host has started.
  [[nodiscard]] std::optional<engine::Duration> skip_time(SkippingClock& clock,
                                                          engine::Duration most);

  /// Begins an orderly stop: starts no more calls, and lets the requests that may write finish.
  /// Jobs, events and messages are still recorded (A12).
  void finish_requests(engine::Duration patience);
  /// Takes in nothing new, asks the running calls to stop, waits for them for up to `grace`,
  /// records what there is and ends. False: calls are still under way; what they report is lost.
  /// May be called twice, and before `start`.
  bool stop(engine::Duration grace);

  /// One answer for each, in order; many of them cost few commits. NotPossible: the schedule has
  /// changed (`not_found`), or the store refuses one of its jobs. Throws StoreError.
  [[nodiscard]] std::vector<EventAnswer> fire(std::vector<engine::FiringAsked> firings);

  /// See `Committer::run_removal`.
  [[nodiscard]] std::optional<std::string> run_removal(std::function<void(engine::Epoch)> work);

  /// Before any other use: the store is this shared one, and `peers` joins it before `start`.
  /// `own_reader` is for the committer alone, which must not queue behind slow requests. All are
  /// borrowed. The next five functions are for `peers`.
  void share(storage::SharedStore& store, storage::Reader& own_reader, Peers& peers);
  /// Like `Peers::act`, but a job that another host holds is refused as `held_elsewhere`.
  [[nodiscard]] std::vector<engine::Verdict> act_here(std::vector<engine::VerbRequested> verbs);
  /// This and the rest only after `start`.
  void hosts_changed(const engine::HostsChanged& change);
  /// How long the engine or the committer has done nothing, if it is asked regularly (N3).
  [[nodiscard]] engine::Duration stuck_for();
  /// How long the committer's current operation has taken; zero while it transfers data.
  [[nodiscard]] engine::Duration blocked_for() const;
  /// Why the committer's last try has not reached the database; empty if it has.
  [[nodiscard]] std::string write_failure() const;
  /// To be called regularly. Once a store operation has blocked for 5 s, those who wait are told to
  /// ask again (N12). If `calls_must_end`, calls stop waiting for their records as well (N4).
  void release_waiters(bool calls_must_end);
  /// The host's epoch has ended (N2).
  void fence(const std::string& message) { lose(HostLoss::fenced, message); }

  /// See EngineThread::unresponsive_for. It is zero until the host has started.
  [[nodiscard]] engine::Duration unresponsive_for();

  /// See Store::lineage. It is known after `start`.
  [[nodiscard]] engine::StoreName lineage() const override { return settings_.engine.lineage; }
  [[nodiscard]] engine::TimePoint restored_at() const override { return at_.store.restored_at(); }

  [[nodiscard]] engine::Duration keys_kept() const override { return retention().keys; }
  [[nodiscard]] std::optional<engine::Duration> events_kept() const override {
    return retention().events;
  }
  [[nodiscard]] std::vector<SubmitAnswer> submit(std::vector<JobOffer> offers) override;
  void submit_then(JobOffer offer, const std::function<void(SubmitAnswer)>& then) override;
  [[nodiscard]] std::vector<engine::Verdict> act_on_each(std::vector<engine::JobId> jobs,
                                                         const engine::Verb& verb) override;
  [[nodiscard]] EventAnswer import_jobs(std::vector<engine::ImportedJob> jobs) override;
  [[nodiscard]] EventAnswer send(engine::SentEvent event) override;
  [[nodiscard]] EventAnswer publish(std::string tenant, engine::Publish message) override;
  [[nodiscard]] EventAnswer send_to(engine::Subscription function,
                                    engine::Publish message) override;
  void send_then(engine::SentEvent event, const std::function<void(EventAnswer)>& then) override;
  void publish_then(std::string tenant, engine::Publish message,
                    const std::function<void(EventAnswer)>& then) override;
  [[nodiscard]] EventAnswer see_to(engine::LetterAsked letter) override;
  [[nodiscard]] std::vector<EventAnswer> see_to_each(
      std::vector<engine::LetterAsked> letters) override;
  [[nodiscard]] EventAnswer edit(engine::SubscriptionEdit subscription) override;
  [[nodiscard]] EventAnswer define(engine::DefinitionEdit definitions) override;
  [[nodiscard]] EventAnswer edit_instance(engine::InstanceEdited edit) override;
  [[nodiscard]] EventAnswer try_breakers(std::vector<engine::BreakerName> breakers) override;
  void tell(engine::JobId job, engine::Verb verb, std::string tenant) override;
  [[nodiscard]] engine::StoreName store_of(engine::JobId job) const override {
    return engine::name_at(settings_.engine.eras, job);
  }
  [[nodiscard]] std::shared_ptr<const engine::Catalogue> catalogue() const override;
  [[nodiscard]] std::vector<plugin::PluginLine> plugins() const override;
  [[nodiscard]] storage::Reader& reader() override { return at_.reader; }
  [[nodiscard]] values::LargeValues& large_values() override { return large_values_; }
  void store_pieces(std::span<const engine::NewPieces> pieces) override;
  [[nodiscard]] storage::Hosts* hosts() override;
  [[nodiscard]] engine::Epoch epoch() const override;
  [[nodiscard]] HostHealth health() const override;
  void set_draining(bool draining) override;
  [[nodiscard]] bool is_draining() const override { return draining_.load(); }
  [[nodiscard]] std::vector<StepLoad> step_loads() override;
  [[nodiscard]] std::optional<engine::JobsInMemory> jobs_in_memory() override;
  [[nodiscard]] SettledJobs* settled_jobs() override { return settled_.get(); }
  [[nodiscard]] engine::CallsByTenant calls_by_tenant() override;
  void found_damage(const std::string& what) override;
  [[nodiscard]] engine::Now now() const override { return at_.clock.now(); }
  [[nodiscard]] std::unique_ptr<Subscription> subscribe(
      std::function<void(const JobNews&)> on_news) override;

  void ended(std::vector<engine::CallReported> reports) override;
  void overran(engine::CallOverran overran) override;
  [[nodiscard]] plugin::HostAnswer answer(const engine::CallRequest& call,
                                          plugin::CallQuestion question) override;
  void add_outbox_jobs(const engine::CallRequest& call, engine::Outcome& outcome) override;
  void progressed(const engine::CallRequest& call, std::uint32_t permille,
                  std::string note) override;
  /// Passes the progress of a call, which may run on another host, to this host's followers.
  void tell_followers(CallProgress progress);

 private:
  /// Stores the large values of these jobs. Returns why they cannot be recorded now, if so.
  [[nodiscard]] std::optional<std::string> prepare_submits(std::span<JobOffer> offers);
  void cut_large_values(std::span<JobOffer> offers);
  [[nodiscard]] ValueWriter::Surroundings surroundings_of_value_writer();
  /// Hands the jobs to the engine. False: the host takes no more.
  [[nodiscard]] bool enqueue(std::span<JobOffer> offers, engine::ReplyToken first);

  class Answers;

  void start_engine(std::unique_ptr<engine::Engine> engine, AttemptRunner& runner,
                    const std::function<void(const engine::FailedAssertion&)>& on_assertion);
  [[nodiscard]] Retention retention() const;
  [[nodiscard]] AskJobs ask_jobs();
  [[nodiscard]] engine::Epoch take_store();
  [[nodiscard]] engine::Epoch take_shared_store();
  /// Why a shared database takes no write now. Only once the host is up.
  [[nodiscard]] std::optional<std::string> outage() const;
  /// Waits until the engine knows the queues on record, which another host may just have defined
  /// (N14). Throws StoreError.
  void learn_queues();
  [[nodiscard]] EventAnswer confirmed(EventAnswer answer);
  [[nodiscard]] engine::BlobStatus save(engine::BlobOffered offered);
  /// `by_call`: a step's call may still send while the host ends; nobody else may.
  [[nodiscard]] EventAnswer send_of_call(engine::EventSent event);
  template <class Wish>
  [[nodiscard]] EventAnswer record(Wish wish, bool by_call);
  template <class Wish>
  [[nodiscard]] std::vector<EventAnswer> record_each(std::span<Wish> wishes, bool by_call);
  template <class Wish>
  void record_then(Wish wish, const std::function<void(EventAnswer)>& then);
  /// Why an event, a message or a setting cannot be recorded now.
  [[nodiscard]] std::optional<std::string> record_obstacle(bool by_call) const;
  void lose(HostLoss loss, const std::string& message);
  void close_doors(const std::string& why);
  [[nodiscard]] std::string refusal() const;
  [[nodiscard]] std::string damage() const;
  /// Why no request can be recorded: the store is damaged or away, or the start waits for room.
  [[nodiscard]] std::optional<std::string> write_obstacle() const;
  [[nodiscard]] std::vector<engine::Verdict> ask_engine(std::vector<engine::VerbRequested> verbs);
  [[nodiscard]] bool is_up() const { return committer_ != nullptr; }

  const Surroundings at_;
  HostSettings settings_;
  const engine::TimePoint started_at_;

  EngineInbox inbox_;
  ReplyDesk desk_;
  NewsFeed feed_;
  const std::unique_ptr<SettledJobs> settled_;

  mutable std::mutex mutex_;  // guards plugins_, refusal_, damage_, no_room_ and the retention
  Plugins plugins_;
  std::string refusal_;                // why nothing is taken in any more; empty: it is
  std::string damage_;                 // what readers met; empty: nothing
  std::string no_room_;                // why the last start failed
  std::atomic<bool> waiting_{false};   // for room: other threads must not use engine_ or committer_
  std::atomic<bool> refusing_{false};  // refusal_ is set
  std::atomic<bool> damaged_{false};   // damage_ is set
  std::atomic<bool> lost_{false};      // the listener has been told
  std::atomic<bool> closed_{false};    // what is put in now is not looked at any more
  std::atomic<bool> draining_{false};  // See `set_draining`.
  bool all_over_ = true;
  bool stopped_ = false;

  storage::SharedStore* shared_ = nullptr;  // this and the next two are set together
  storage::Reader* committer_reader_ = nullptr;
  Peers* peers_ = nullptr;

  Listeners listeners_;
  std::unique_ptr<LogFollower> log_;
  std::unique_ptr<EarlyCalls> early_;
  std::unique_ptr<Committer> committer_;
  std::unique_ptr<EngineThread> engine_;
  std::atomic<bool> has_engine_{false};  // The committer starts first, and must wait for this.
  values::LargeValues large_values_{at_.reader, settings_.engine.limits};
  ValueWriter value_writer_{surroundings_of_value_writer()};
};

}  // namespace stepd::runtime
