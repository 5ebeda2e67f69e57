#pragma once

#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "storage/exchange.hpp"
#include "storage/postgres/job_removal.hpp"
#include "storage/postgres/letter_rows.hpp"
#include "storage/postgres/permit_rows.hpp"
#include "storage/postgres/pieces/piece_rows.hpp"
#include "storage/postgres/sharing/batch_access.hpp"

namespace stepd::storage::postgres {

/// One batch in one transaction: it inserts and changes jobs, and is the `Exchange`'s way to all
/// other rows. Its last statements are left queued.
class BatchWriter final : public ExchangeRows {
 public:
  explicit BatchWriter(WriteTransaction& transaction) : buffer_(transaction) {}

  /// It writes the `early` items first, and takes the permit lock for the others (N21).
  [[nodiscard]] BatchResult write(const BatchItems& items, const std::vector<bool>& early);
  bool open_bundle(engine::EventNumber up_to);
  bool offer_to_instances(const std::set<std::string>& types, TimePoint now);

  PermitRows& permits() override { return permits_; }
  OwnerRows& owners() override { return pieces_; }

  bool is_held(JobId job) override;
  std::uint64_t last_row(JobId job) override;
  void wake(JobId job, TimePoint now) override { jobs_.wake(job, now); }
  void clear_attention(JobId job) override { jobs_.clear_attention(job); }
  bool make(const NewJob& child) override;
  bool is_duplicate(const NewJob& job) override { return jobs_.duplicate_of(job).has_value(); }

  std::optional<EventLine> event(const std::string& tenant, const std::string& id) override {
    return events_.find(tenant, id);
  }
  std::optional<EventUndeliverable> obstacle(const SentEvent& event) override;
  engine::EventNumber insert(const SentEvent& event) override { return events_.insert(event); }
  bool remove(engine::EventNumber event) override { return events_.remove(event); }
  std::optional<engine::TakenEvent> first_event(JobId job, const std::string& key) override {
    return events_.first(job, key);
  }
  void expect_events(JobId job, const engine::WantedEvents& wanted) override;
  void give(engine::EventNumber event, const EventWait& to) override { events_.give(event, to); }
  void take(engine::EventNumber event) override { events_.take(event); }
  std::optional<SentEvent> put_back(const engine::ReturnedEvent& event) override {
    return events_.put_back(event);
  }
  std::vector<engine::GivenEvent> given(JobId job) override { return events_.given(job); }

  std::optional<EventWait> first_wait(const SentEvent& event) override {
    return waits_.first(event);
  }
  std::optional<std::uint64_t> call_waiting(JobId job, const WaitSlot& slot) override {
    return waits_.call_waiting(job, slot);
  }
  void begin_wait(const EventWait& wait, const std::string& key) override {
    waits_.begin(wait, key);
  }
  void end_wait(JobId job, const WaitSlot& slot) override { waits_.end(job, slot); }

  bool has_wait(JobId instance) override { return waits_.has_any_below(instance); }
  bool has_rival(const EventWait& wait) override { return waits_.has_rival(wait); }
  std::vector<InstanceLine> instances_with_unread_events() override;
  void hand_on(JobId job, JobId successor) override;

  std::optional<Brood> brood(JobId parent, engine::StepIndex step) override {
    return children_.brood(parent, step);
  }
  void add_tag(JobId job, const std::string& tag) override { jobs_.add_tag(job, tag); }
  void write(JobId parent, const Brood& brood) override { children_.write(parent, brood); }
  bool add(const engine::ParentLink& parent, JobId child, std::string_view operation) override {
    return children_.add(parent, child, operation);
  }
  bool settle(const engine::ParentLink& parent, std::uint32_t number,
              const engine::ChildOutcome& outcome) override {
    return children_.settle(parent, number, outcome);
  }
  std::vector<JobId> unsettled(JobId parent, engine::StepIndex step) override;
  std::optional<JobId> discard(const engine::ParentLink& parent) override {
    return children_.discard(parent);
  }
  bool is_discarded(const engine::ParentLink& parent, JobId /*child*/) override {
    return children_.is_discarded(parent);
  }

  std::optional<LoadedJob> load(JobId job) override;
  std::optional<std::string> tenant_of(JobId job) override;
  bool is_imported(JobId job) override;
  bool is_busy(JobId id) override { return is_busy_.get(id); }
  void insert(const engine::ImportedJob& job, TimePoint now) override { jobs_.insert(job, now); }
  void add_settled(JobId parent, const ChildLine& child) override {
    children_.add_settled(parent, child);
  }

 private:
  template <class Selects>
  void write_jobs(const BatchItems& items, const Selects& selects, Exchange& exchange,
                  BatchResult& result);
  void prepare(const engine::JobImport& import);
  [[nodiscard]] SubmitResult submit(const NewJob& job);
  [[nodiscard]] ChangeResult apply(const Change& change, Exchange& exchange);

  // Which rows an item will probably read. They only save round trips.
  void want(const NewJob& job);
  void want(const Change& change);
  /// What follows from the answers to `want`.
  void want_more(const Change& change);
  void want_unread(JobId instance, const std::string& tenant);
  void want(const std::string& tenant, const engine::Delivery& to);
  void want(const SentEvent& event);
  void want(const SentMessage& message);
  void want(const engine::Redelivery& redelivery);
  void want(const engine::SubscriptionEdit& edit);
  void want(const engine::JobImport& import);
  void want(const engine::DefinitionEdit& edit);
  void want(const engine::AdmissionsDue& /*due*/) {}
  void want(const engine::ScheduleFiring& firing);
  void want(const engine::StateWrite& write) { letters_.want(write); }
  void want(const engine::InstanceReset& reset) { letters_.want(reset); }

  static constexpr Lookup busy_id{"id", "true", R"(
    WHERE EXISTS (SELECT FROM bundle WHERE wanted.id BETWEEN first_job AND last_job)
      OR EXISTS (SELECT FROM removed_parent WHERE job = wanted.id))"};

  RowBuffer buffer_;
  JobRows jobs_{buffer_};
  Derivations derivations_{buffer_, jobs_};
  EventRows events_{buffer_, jobs_, [this](const std::string& tenant, const std::string& id) {
                      letters_.want_carried(tenant, id);
                    }};
  WaitRows waits_{buffer_, jobs_};
  ChildRows children_{buffer_, jobs_};
  SettingRows settings_{buffer_};
  CachedLetters letters_{buffer_, jobs_, waits_, settings_};
  CachedPermits permits_{buffer_, jobs_};
  PieceRows pieces_{buffer_};
  JobRemoval removal_{buffer_, jobs_, derivations_, waits_, children_};
  Cache<JobId, bool> is_busy_{buffer_, busy_id, read_column};
  std::map<JobId, LoadedJob> compared_;  // The current import will load these.
};

}  // namespace stepd::storage::postgres
