#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "host/core/call/plugin_line.hpp"
#include "host/core/engine/engine.hpp"
#include "host/core/runtime/step_counters.hpp"
#include "model/entry.hpp"
#include "storage/hosts.hpp"
#include "storage/store.hpp"

namespace stepd::values {
class LargeValues;
}

namespace stepd::runtime {

class SettledJobs;

/// A job as the door hands it on: validated, types completed, encoded.
struct JobOffer {
  std::shared_ptr<const engine::JobDefinition> definition;  // see engine::Submission
  std::string encoded;
  std::optional<engine::SubmitKey> key;
};

struct JobAccepted {
  engine::JobId id;
};
/// The key names this job already, and it was sent with the same content (J3).
struct JobExists {
  engine::JobId id;
};
/// The key names this job already, and its content is another.
struct KeyTaken {
  engine::JobId id;
  std::optional<engine::KeyReused> reused{};  // Only an offer with a `generation` gets this.
};
/// Nothing was recorded: the disk is full, the file damaged, the database away or the host ending.
/// The message says which.
struct NotStored {
  std::string message;
};
/// The store does not take this job, whatever room there is: sending it again changes nothing.
struct NotStorable {
  std::string message;
};
/// It is not known whether the job was recorded: ask again with the same key (D1).
struct StoreUnsure {
  std::string message;
};
using SubmitAnswer =
    std::variant<JobAccepted, JobExists, KeyTaken, NotStored, NotStorable, StoreUnsure>;

/// The event is on disk, or was before; `given_to` has a wait it went to.
struct EventAccepted {
  std::optional<engine::JobId> given_to;
  bool repeated = false;
};
/// The id names an event of other content.
struct EventIdTaken {};
/// The job it is addressed to is unknown, or has settled.
struct NoAddressee {
  bool settled = false;
};
/// The call that sent it is over; nothing was recorded.
struct SenderOver {};
/// The message is on disk with its letters, or was before.
struct MessageAccepted {
  std::string id;
  std::uint32_t letters = 0;  // 0: nobody has heard it
  std::uint32_t dead = 0;     // those of them that could not be delivered
  bool repeated = false;
};
/// What was asked for of a dead letter or a subscription is done.
struct Done {};
/// It cannot be: what it is about is not there, or it goes over a limit. The message says it.
struct NotPossible {
  std::string message;
  bool not_found = false;
};
/// What became of an event, a message, a dead letter or a subscription; the first three are of
/// events, and `EventIdTaken` is of messages, too.
using EventAnswer =
    std::variant<EventAccepted, EventIdTaken, NoAddressee, SenderOver, NotStored, StoreUnsure,
                 MessageAccepted, Done, NotPossible, storage::JobsImported>;

/// Something that happened to a job and is on disk, for those who watch.
struct JobNews {
  engine::JobId job;
  std::uint64_t row = 0;      // journal row; 0: progress, which is not recorded
  std::uint64_t dropped = 0;  // not 0: nothing but how many news were lost before this, of any job
  engine::TimePoint at{};
  std::vector<engine::Entry> entries;
  std::string step;  // progress
  std::uint32_t permille = 0;
  std::string note;
  std::size_t bytes = 0;      // The encoded row has this size.
  engine::JobId outermost{};  // The progress of a body is also news of this job (B4).
};

/// How the host is doing; `storage_trouble` is empty when all is well.
struct HostHealth {
  engine::TimePoint started_at{};
  std::size_t jobs_in_memory = 0;
  std::size_t calls_running = 0;
  std::string storage_trouble;
  bool ending = false;
  bool store_away = false;      // the trouble is that a shared database cannot be reached
  std::string clock_trouble{};  // this machine's clock is far from the database's (N11)
  bool store_damaged = false;   // the trouble is damage, which lasts until a restart
  // A shared store is neither full nor damaged, so a write that has just failed met an outage.
  bool store_has_room = false;
  storage::UnusedRecords expired{};              // This host has removed them since its start.
  std::optional<storage::LockUse> write_lock{};  // Only a shared store has one.
};

/// A step type: what its calls have come to, and how many there are now.
struct StepLoad {
  std::string type;
  std::size_t ready = 0;     // steps of the jobs in memory that wait for a slot, or for a person
  std::size_t in_calls = 0;  // likewise; those calls among them that have not begun wait, too
  StepCount count;
  std::size_t over_quota = 0;  // These of `ready` wait for their tenant's quota.
  std::size_t for_cores = 0;   // These of `ready` wait for a core (Q20).
};

/// What the outside may ask of the running host. Any thread; answers come when they are on disk.
class Host {
 public:
  virtual ~Host() = default;

  [[nodiscard]] virtual std::vector<SubmitAnswer> submit(std::vector<JobOffer> offers) = 0;
  /// Submits one job without waiting for its commit. `then` is called once, possibly before this
  /// returns or on a thread of the host's, and must not block.
  virtual void submit_then(JobOffer offer, const std::function<void(SubmitAnswer)>& then) {
    then(submit({std::move(offer)}).at(0));
  }
  /// One verdict for each, in order; many of them cost few commits.
  [[nodiscard]] virtual std::vector<engine::Verdict> act_on_each(std::vector<engine::JobId> jobs,
                                                                 const engine::Verb& verb) = 0;
  [[nodiscard]] engine::Verdict act(engine::JobId job, const engine::Verb& verb) {
    return act_on_each({job}, verb).front();
  }
  /// Asks for it, if the job is this tenant's, and waits for nothing: whether it is recorded shows
  /// in the job.
  virtual void tell(engine::JobId job, engine::Verb verb, std::string tenant) = 0;
  /// Stores settled jobs in one commit; their ids lie in the past (R3).
  [[nodiscard]] virtual EventAnswer import_jobs(std::vector<engine::ImportedJob> jobs) = 0;
  [[nodiscard]] virtual EventAnswer send(engine::SentEvent event) = 0;
  /// It was judged by `engine::problems_of` before.
  [[nodiscard]] virtual EventAnswer publish(std::string tenant, engine::Publish message) = 0;
  /// Sends the message to the instance of a function that its correlation id names (I1).
  [[nodiscard]] virtual EventAnswer send_to(engine::Subscription function,
                                            engine::Publish message) = 0;
  /// These two do not wait for the commit. They call `then` as `submit_then` does.
  virtual void send_then(engine::SentEvent event, const std::function<void(EventAnswer)>& then) {
    then(send(std::move(event)));
  }
  virtual void publish_then(std::string tenant, engine::Publish message,
                            const std::function<void(EventAnswer)>& then) {
    then(publish(std::move(tenant), std::move(message)));
  }
  /// Has a dead letter delivered once more or forgotten; its `reply` is filled in here.
  [[nodiscard]] virtual EventAnswer see_to(engine::LetterAsked letter) = 0;
  /// Returns one answer for each letter. They are recorded in this order.
  [[nodiscard]] virtual std::vector<EventAnswer> see_to_each(
      std::vector<engine::LetterAsked> letters) {
    std::vector<EventAnswer> answers;
    answers.reserve(letters.size());
    for (engine::LetterAsked& letter : letters) answers.push_back(see_to(std::move(letter)));
    return answers;
  }
  [[nodiscard]] virtual EventAnswer edit(engine::SubscriptionEdit subscription) = 0;
  /// NotPossible: the edit's revision is out of date, and nothing was stored.
  [[nodiscard]] virtual EventAnswer define(engine::DefinitionEdit definitions) = 0;
  /// NotPossible: the state has another version, or the instance awaits no resume.
  [[nodiscard]] virtual EventAnswer edit_instance(engine::InstanceEdited edit) = 0;
  /// Ends the pause of those of these breakers that are open, for all hosts (Q5).
  [[nodiscard]] virtual EventAnswer try_breakers(std::vector<engine::BreakerName> breakers) = 0;

  /// A settled job's key is kept at least so long (J3).
  [[nodiscard]] virtual engine::Duration keys_kept() const = 0;
  /// An event is over after this time (E11). Without one, events last until they are removed.
  [[nodiscard]] virtual std::optional<engine::Duration> events_kept() const { return {}; }

  /// The name that the store had when it accepted the job; it is part of its keys (P14).
  [[nodiscard]] virtual engine::StoreName store_of(engine::JobId job) const = 0;
  /// See Store::lineage.
  [[nodiscard]] virtual engine::StoreName lineage() const { return {}; }
  /// See Store::restored_at.
  [[nodiscard]] virtual engine::TimePoint restored_at() const { return {}; }

  [[nodiscard]] virtual std::shared_ptr<const engine::Catalogue> catalogue() const = 0;
  [[nodiscard]] virtual std::vector<plugin::PluginLine> plugins() const = 0;
  [[nodiscard]] virtual storage::Reader& reader() = 0;
  [[nodiscard]] virtual values::LargeValues& large_values() = 0;
  /// Stores what a `values::JobCutter` has collected, for a verb or an import. A submit does that
  /// by itself. Throws StoreError.
  virtual void store_pieces(std::span<const engine::NewPieces> pieces) = 0;
  /// The hosts that share the store; null if it is this host's alone.
  [[nodiscard]] virtual storage::Hosts* hosts() { return nullptr; }
  /// This host's, among `hosts`; zero until it has joined.
  [[nodiscard]] virtual engine::Epoch epoch() const { return {}; }
  [[nodiscard]] virtual HostHealth health() const = 0;
  /// Drains or resumes a host that has a store to itself (N9). The others go by `hosts`.
  virtual void set_draining(bool /*draining*/) {}
  [[nodiscard]] virtual bool is_draining() const { return false; }
  /// By step type, with all that are loaded or have been called since the host began.
  [[nodiscard]] virtual std::vector<StepLoad> step_loads() = 0;
  /// Returns nothing if the engine does not answer in time.
  [[nodiscard]] virtual std::optional<engine::JobsInMemory> jobs_in_memory() = 0;
  /// Counts the jobs that have settled on this host since it started. Null: it does not count them.
  [[nodiscard]] virtual SettledJobs* settled_jobs() { return nullptr; }
  /// It is empty if the engine has not started or does not answer within a second.
  [[nodiscard]] virtual engine::CallsByTenant calls_by_tenant() { return {}; }
  /// A reader met damage: from here on nothing more is taken in, and the health says why. What runs
  /// goes on for as long as the committer meets none.
  virtual void found_damage(const std::string& what) = 0;
  [[nodiscard]] virtual engine::Now now() const = 0;

  /// `on_news` is called from a thread of the host's, quickly, until the subscription ends. News
  /// may be dropped for a subscriber that lags; the journal has all of it.
  class Subscription {
   public:
    virtual ~Subscription() = default;
  };
  [[nodiscard]] virtual std::unique_ptr<Subscription> subscribe(
      std::function<void(const JobNews&)> on_news) = 0;
};

}  // namespace stepd::runtime
