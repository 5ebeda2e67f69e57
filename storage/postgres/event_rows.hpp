#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "storage/exchange.hpp"
#include "storage/postgres/job_rows.hpp"

namespace stepd::storage::postgres {

/// The waits of steps for events and letters, within one transaction. `ExchangeRows` describes the
/// operations.
class WaitRows {
 public:
  WaitRows(RowBuffer& buffer, JobRows& jobs);

  void want(JobId job, const WaitSlot& slot) { waits_.want(place_of(job, slot)); }
  void want_first(const SentEvent& event) { oldest_.want(queue_of(event)); }
  void want_below(JobId outermost) { below_.want(outermost); }

  [[nodiscard]] std::optional<EventWait> first(const SentEvent& event);
  [[nodiscard]] bool has_any_below(JobId outermost);
  [[nodiscard]] bool has_rival(const EventWait& wait);
  [[nodiscard]] std::optional<std::uint64_t> call_waiting(JobId job, const WaitSlot& slot);
  void begin(const EventWait& wait, const std::string& key);
  void end(JobId job, const WaitSlot& slot) { waits_.put(place_of(job, slot), std::nullopt); }

  /// Saves lookups: a job that has just been inserted does not wait, and has no bodies that do.
  void note_new(JobId job) {
    waits_.learn({job, 0}, std::nullopt);
    below_.learn(job, std::nullopt);
  }
  /// The job's waits are being deleted.
  void note_removed(JobId job);

 private:
  struct Wait {
    std::uint64_t call = 0;
    engine::EventNumber number{};
    std::string tenant{};
    std::string key{};
    std::optional<JobId> outermost{};
  };
  using Place = std::tuple<JobId, engine::StepIndex>;  // These are the columns job and step.
  using Queue = std::tuple<std::string, std::string, std::optional<JobId>>;  // tenant, key, job
  struct Oldest {
    Place place{};
    engine::EventNumber number{};
  };

  [[nodiscard]] static Queue queue_of(const SentEvent& event) {
    return {event.tenant, event.key, event.job};
  }
  [[nodiscard]] static Place place_of(JobId job, const WaitSlot& slot);
  [[nodiscard]] static Wait read_wait(const Row& row, int first);
  [[nodiscard]] bool names_ended_wait(const Queue& queue);
  [[nodiscard]] bool is_open(const Oldest& found);
  [[nodiscard]] Oldest learn(const Row& row);
  void read_oldest(const Queue& queue, std::optional<Oldest>& oldest, const Row& row);
  void write(const Place& place, const std::optional<Wait>& wait);

  RowBuffer& buffer_;
  JobRows& jobs_;
  BulkStatement write_;
  BulkStatement delete_;
  Cache<Place, std::optional<Wait>> waits_;
  Cache<Queue, std::optional<Oldest>> oldest_;  // the wait that it names may have ended since
  Cache<JobId, std::optional<Oldest>> below_;   // Likewise, this is any wait of a job's bodies.
  Cache<JobId, bool> is_instance_;
};

/// Events, within one transaction. `ExchangeRows` describes the operations.
class EventRows {
 public:
  /// It gets the tenant and id of each event that a wait may be about to get, and may only `want`.
  using OnOldest = std::function<void(const std::string&, const std::string&)>;

  EventRows(RowBuffer& buffer, JobRows& jobs, OnOldest on_oldest);

  void want(const std::string& tenant, const std::string& id) { numbers_.want({tenant, id}); }
  void want_given(JobId job) { given_.want(job); }
  /// Ignored unless the job has been fetched.
  void want_first(JobId job, const std::string& key);
  /// Reads the oldest events for `first` in one round trip, and returns their stored ids.
  std::vector<std::string> read_ahead(JobId job, const std::string& key, std::uint32_t count);

  [[nodiscard]] std::optional<EventLine> find(const std::string& tenant, const std::string& id);
  [[nodiscard]] engine::EventNumber insert(const SentEvent& event);
  bool remove(engine::EventNumber number);
  [[nodiscard]] std::optional<engine::TakenEvent> first(JobId job, const std::string& key);
  void give(engine::EventNumber number, const EventWait& to);
  void take(engine::EventNumber number);
  [[nodiscard]] std::optional<SentEvent> put_back(const engine::ReturnedEvent& returned);
  [[nodiscard]] std::vector<engine::GivenEvent> given(JobId job);
  /// The job's events that are given to nobody are being addressed to its successor.
  void note_moved(JobId job, JobId successor);

 private:
  using Number = engine::EventNumber;
  struct Event {
    std::string tenant{};
    std::optional<JobId> sender{};
    engine::StepIndex step = 0;  // of `line.given_to`, like the next
    std::uint64_t call = 0;
    bool recorded = false;
    EventLine line{};
    bool is_inserted = true;
  };
  /// Tenant, key, the job and its outermost.
  using Queue = std::tuple<std::string, std::string, JobId, std::optional<JobId>>;

  [[nodiscard]] static Event read_whole(const Row& row, int first);
  Number learn(const Row& row);
  void write(Number number, std::optional<Event>& event);

  RowBuffer& buffer_;
  JobRows& jobs_;
  BulkStatement delete_;  // before the insert, which may take over an id
  BulkStatement insert_;
  BulkStatement update_;
  Cache<Number, std::optional<Event>> events_;
  Cache<std::tuple<std::string, std::string>, std::optional<Number>> numbers_;  // by tenant and id
  Cache<JobId, std::set<Number>> given_;        // some may have been taken since
  Cache<Queue, std::optional<Number>> oldest_;  // it may have been given or removed since
  std::map<Queue, std::set<Number>> ahead_;     // These begin their queues, and may be gone too.
};

}  // namespace stepd::storage::postgres
