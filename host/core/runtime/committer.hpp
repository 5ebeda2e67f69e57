#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <deque>
#include <functional>
#include <future>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <thread>
#include <vector>

#include "host/core/engine/clock_leaps.hpp"
#include "host/core/engine/engine.hpp"
#include "host/core/runtime/attempt_runner.hpp"
#include "host/core/runtime/batch.hpp"
#include "host/core/runtime/clock.hpp"
#include "host/core/runtime/engine_inbox.hpp"
#include "host/core/runtime/expiry_pace.hpp"
#include "host/core/runtime/log_follower.hpp"
#include "host/core/runtime/news_feed.hpp"
#include "host/core/runtime/reply_desk.hpp"
#include "storage/store.hpp"

namespace stepd::runtime {

class SettledJobs;

/// How long settled jobs and keys are kept (D5, J3).
struct Retention {
  std::chrono::seconds succeeded = std::chrono::days(7);
  std::chrono::seconds unsuccessful = std::chrono::days(7);
  std::chrono::seconds events = std::chrono::days(7);  // from when they arrived
  std::chrono::seconds keys = std::chrono::days(90);
  std::chrono::seconds messages = std::chrono::days(7);  // from when they were published
  std::chrono::seconds dead_letters = std::chrono::years(100);
  friend bool operator==(const Retention&, const Retention&) = default;
};

/// How long after nothing was left to remove it is looked for again.
[[nodiscard]] engine::Duration expiry_interval(const Retention& retention);

struct CommitterSettings {
  engine::Epoch epoch;
  std::optional<engine::EventNumber> bundled;  // see Store::last_bundled
  Retention retention;
  // In one transaction, unless a single turn brings more. So many jobs as the engine holds keep the
  // workers and the engine busy while this is written.
  std::size_t items_max = 256;
  std::size_t expire_max = 200;  // jobs or keys removed at a time; more where more are recorded
  std::size_t offer_max = 500;   // jobs made due at a time
  std::chrono::milliseconds pause_first = std::chrono::seconds(1);  // on a full disk; then doubled
  std::chrono::milliseconds pause_max = std::chrono::seconds(15);
};

/// Why nothing can be recorded any more in this process.
enum class StoreLoss : std::uint8_t { broken, fenced };

/// Owns the writing side of the store: records what the engine decides, several turns in one
/// transaction, and only then lets it happen (D1). It takes whatever has collected as soon as it is
/// free; it never waits for more. A full disk is waited out: submits are answered at once, changes
/// are held until there is room (D4). So is a shared database that cannot be reached.
class Committer {
 public:
  /// Borrowed; all outlive the committer.
  struct Surroundings {
    storage::Store& store;
    AttemptRunner& runner;
    ReplyDesk& desk;
    NewsFeed& feed;
    EngineInbox& inbox;
    const Clock& clock;
    LogFollower* log = nullptr;              // present exactly if the store is shared
    JobLogs* job_logs = nullptr;             // Without it, what calls log is not kept.
    SettledJobs* settled = nullptr;          // Without it, settled jobs are not counted.
    std::function<Retention()> retention{};  // Without it, that of the settings holds for good.
    /// See `EngineThread::turn_here`. Without it, the engine's thread is always woken.
    std::function<bool()> run_engine{};
  };

  /// Called on the committer's thread; must not block.
  struct Listeners {
    std::function<void(StoreLoss, const std::string&)> on_loss;  // once at most
    // The disk is full, and how; or empty: it has room again. May be absent.
    std::function<void(const std::string&)> on_trouble;
    std::function<void(const engine::StepTrouble&)> on_step_trouble{};  // may be absent
    std::function<void(std::vector<engine::TraceSpan>)> on_spans{};  // needed where traces are on
    // The database cannot be reached, and why; or empty: it is back. May be absent.
    std::function<void(const std::string&)> on_away{};
    // Retention has removed such records. May be absent.
    std::function<void(const storage::UnusedRecords&)> on_expired{};
    // Called before `on_loss`, if it was an assertion. May be absent.
    std::function<void(const engine::FailedAssertion&)> on_assertion{};
  };
  Committer(Surroundings surroundings, CommitterSettings settings, Listeners listeners);
  ~Committer();
  Committer(const Committer&) = delete;
  Committer& operator=(const Committer&) = delete;

  /// The engine's thread. Always taken: the engine's window bounds what can be on its way.
  void post(engine::Turn turn);
  /// Does the same for turns that are to share a commit.
  void post(std::vector<engine::Turn> turns);

  /// Any thread. If the committer is idle, it takes in the engine's mail before anything else, and
  /// this returns true. That saves a hand-off on the way to the commit.
  [[nodiscard]] bool stand_in_for_engine();
  /// Any thread. Says whether it sleeps, and so has told the engine all that it has to tell.
  [[nodiscard]] bool is_idle() const { return mailbox_.is_idle(); }

  /// Any thread. Records a turn that only removes settled jobs, ahead of those that a full disk
  /// holds (D12). It waits and returns the turn's replies, or none if nothing was recorded.
  [[nodiscard]] std::vector<ReplyDesk::Delivery> remove_ahead(engine::Turn turn);
  /// Any thread. Runs a write that only removes data in the same way. It returns why that failed.
  [[nodiscard]] std::optional<std::string> run_removal(std::function<void(engine::Epoch)> work);

  /// Any thread. Stores pieces between two batches, and waits for that. Throws StoreError, also
  /// while changes are held.
  void keep_pieces(std::span<const storage::Piece> pieces);

  /// Records what has been posted and ends. Nobody posts any more; may be called twice. It gives up
  /// on a shared database that does not answer.
  void stop();
  /// Before `stop`, if no call runs: its last write frees the host's jobs in a shared store.
  void leave_at_end() { leaves_ = true; }

  /// Any thread. Another host may have left message bundles unopened.
  void look_for_bundles() { looks_for_bundles_ = true; }

  /// Any thread. The last try has not reached the shared database.
  [[nodiscard]] bool is_away() const { return away_.load(); }
  /// Any thread. The disk is full, as far as is known.
  [[nodiscard]] bool is_full() const { return full_.load(); }
  /// Any thread. With a shared store, how long the current store operation has taken, to within a
  /// second.
  [[nodiscard]] engine::Duration blocked_for() const;

  /// Any thread. Returns what has expired on this host since its start.
  [[nodiscard]] storage::UnusedRecords expired() const {
    return {.events = events_expired_.load(), .dead_letters = dead_letters_expired_.load()};
  }

  /// Any thread. What is wrong with the storage; empty when all is well.
  [[nodiscard]] std::string trouble() const;

  /// Any thread. The disk is full and changes are held until there is room. Those who ask for a
  /// change open their question first and look at this afterwards; then they are never left
  /// waiting.
  [[nodiscard]] bool holding() const { return holding_.load(); }

 private:
  struct Waiting {
    engine::Turn turn;
    std::vector<engine::JobId> lost;  // see Batch::add
  };

  struct Removal {
    std::function<void(engine::Epoch)> work;
    std::promise<std::optional<std::string>> failure;
  };

  void run();
  void rouse_engine();
  void serve_removals();
  void expire_while_held();
  /// Held changes are tried again at once if `remove` returns true.
  void make_room(const std::function<bool()>& remove);
  std::size_t expire(bool is_alone);
  void absorb(std::vector<engine::Turn>& turns);
  void refuse_submits(Waiting& waiting);
  void work(bool last);
  void commit_next();
  void write_job_logs(bool last);
  void carry_out(Consequences consequences);
  void serve_requests();
  [[nodiscard]] bool serve(const engine::StoreRequest& request);
  void load(engine::JobId id);
  void load_first_jobs();
  void follow_log();
  void adopt_bundles();
  void leave();
  void open_later(Unbundling bundles);
  void open_bundle();
  void answer_publishers();
  [[nodiscard]] bool lacks_room_for_upkeep() const { return lacks_room_to_tidy_ || unbundle_at_; }
  [[nodiscard]] bool has_work() const;
  void keep_house();
  void tidy_soon();
  void tidy(storage::Lull lull);
  void on_error(const storage::StoreError& error);
  void hold(const std::string& message);
  void wait_for_database(const std::string& message);
  void database_is_back();
  void answer_open_submits(const std::string& message);
  void give_up_waiters(const std::string& message);
  void lose(StoreLoss loss, const std::string& message);
  void recovered();
  void say_full(const std::string& message);
  void say_trouble(const std::string& message);
  [[nodiscard]] bool busy() const;
  [[nodiscard]] std::optional<engine::SteadyPoint> wake_at() const;
  void put_event(engine::Event event);

  const Surroundings at_;
  const CommitterSettings settings_;
  const Listeners listeners_;

  Mailbox<std::vector<engine::Turn>> mailbox_;
  Mailbox<std::vector<Removal>> removals_{64};

  // The committer's thread alone:
  std::deque<Waiting> turns_;
  Batch batch_;  // not empty while the disk is full: held
  std::deque<engine::StoreRequest> requests_;
  std::size_t loaded_bytes_ = 0;  // The requests since the last commit have loaded so much.
  std::deque<Unbundling> unbundlings_;
  std::optional<engine::SteadyPoint> unbundle_at_;  // the last try found no room
  bool blocked_ = false;  // something is held until `retry_at_`; a try at it is made unblocked
  std::optional<engine::SteadyPoint> retry_at_;
  std::chrono::milliseconds pause_;
  std::optional<engine::SteadyPoint> tidy_at_{engine::SteadyPoint{}};  // steady; none: all is tidy
  ExpiryPace expiry_;
  engine::SteadyPoint sweeps_unlinked_at_{};  // Held changes may name unlinked pieces until then.
  engine::ClockLeaps leaps_;
  bool lacks_room_to_tidy_ = false;
  bool lost_ = false;
  bool told_engine_ = false;

  std::atomic<std::uint64_t> events_expired_{0};
  std::atomic<std::uint64_t> dead_letters_expired_{0};
  std::atomic<bool> holding_{false};
  std::atomic<bool> away_{false};
  std::atomic<bool> full_{false};
  std::atomic<bool> leaves_{false};
  std::atomic<bool> stands_in_{false};
  std::atomic<bool> looks_for_bundles_{false};
  std::atomic<engine::SteadyPoint> progress_at_;  // kept only with a shared store
  std::promise<void> ended_;
  mutable std::mutex trouble_mutex_;  // guards trouble_
  std::string trouble_;

  std::jthread thread_;
};

}  // namespace stepd::runtime
