#include "storage/sqlite/exchange_rows.hpp"

#include "model/flow.hpp"
#include "storage/checksums.hpp"
#include "storage/column_forms.hpp"
#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {
namespace {

using engine::EventNumber;
using engine::ParentLink;
using engine::StepIndex;

// One that is due already keeps its row, and with it its place in the index.
constexpr std::string_view wake_job = R"sql(
UPDATE job SET due = ?2, wait = 0
WHERE id = ?1 AND settled_at IS NULL AND (due IS NULL OR due > ?2))sql";

constexpr std::string_view select_addressee =
    "SELECT settled_at IS NOT NULL FROM job WHERE id = ? AND tenant = ?";

constexpr std::string_view insert_event = R"sql(
INSERT INTO event (tenant, id, key, job, data, at, by_job, checksum)
VALUES (?, ?, ?, ?, ?, ?, ?, ?))sql";

constexpr std::string_view remove_event = R"sql(
DELETE FROM event WHERE number = ? AND (given_to IS NULL OR recorded = 1)
  AND NOT EXISTS (SELECT 1 FROM job WHERE job.id = event.by_job AND job.settled_at IS NULL))sql";

// As if its sender had taken it: the id stays, and no wait finds it.
constexpr std::string_view retire_event = R"sql(
UPDATE event SET given_to = by_job, given_step = 0, given_call = 0, recorded = 1
WHERE number = ? AND given_to IS NULL)sql";

constexpr std::string_view give_event =
    "UPDATE event SET given_to = ?, given_step = ?, given_call = ? WHERE number = ?";

constexpr std::string_view take_event = "UPDATE event SET recorded = 1 WHERE number = ?";

constexpr std::string_view put_event_back = R"sql(
UPDATE event SET given_to = NULL, given_step = NULL, given_call = NULL, recorded = 0
WHERE number = ? AND given_to = ? AND recorded = 1 RETURNING tenant, key, job, id)sql";

constexpr std::string_view select_first_wait = R"sql(
SELECT job, step, call FROM wait WHERE tenant = ? AND key = ? ORDER BY number LIMIT 1)sql";

// Its own waits, and those of the jobs that run its bodies (F7).
constexpr std::string_view select_first_wait_of_job = R"sql(
SELECT job, step, call, number FROM wait WHERE job = ?1 AND key = ?2
UNION ALL
SELECT * FROM (
  SELECT job, step, call, number FROM wait WHERE outermost = ?1 AND key = ?2
  ORDER BY number LIMIT 1)
ORDER BY number LIMIT 1)sql";

constexpr std::string_view select_call_waiting = "SELECT call FROM wait WHERE job = ? AND step = ?";

// In place of what the step waited for before.
constexpr std::string_view insert_wait = R"sql(
REPLACE INTO wait (job, step, call, tenant, key, number, outermost)
VALUES (?1, ?2, ?3, (SELECT tenant FROM job WHERE id = ?1), ?4, (
  SELECT coalesce(max(number), 0) + 1 FROM wait
  WHERE tenant = (SELECT tenant FROM job WHERE id = ?1) AND key = ?4),
  (SELECT outermost FROM body_job WHERE job = ?1)))sql";

// Likewise. REPLACE would have SQLite copy each page first, to be able to take the statement back.
constexpr std::string_view insert_wait_for_letter = R"sql(
INSERT INTO wait (job, step, call) VALUES (?1, ?2, ?3) ON CONFLICT DO UPDATE SET call = ?3)sql";

constexpr std::string_view delete_wait = "DELETE FROM wait WHERE job = ? AND step = ?";

constexpr std::string_view select_wait_below = "SELECT 1 FROM wait WHERE outermost = ?";

constexpr std::string_view select_rival = R"sql(
SELECT 1 FROM wait AS first
  CROSS JOIN instance ON instance.job = first.outermost AND instance.ended_at IS NULL
  CROSS JOIN wait AS other ON other.tenant = first.tenant AND other.key = first.key
  CROSS JOIN instance AS rival ON rival.job = other.outermost AND rival.ended_at IS NULL
WHERE first.job = ? AND first.step = ? AND other.outermost <> first.outermost)sql";

constexpr std::string_view select_instances_with_unread_events = R"sql(
SELECT saga, correlation, instance.job
FROM (SELECT DISTINCT job FROM event WHERE job IS NOT NULL AND given_to IS NULL) AS unread
  CROSS JOIN instance ON instance.job = unread.job AND ended_at IS NULL
WHERE EXISTS (SELECT 1 FROM wait WHERE outermost = instance.job))sql";

constexpr std::string_view move_open_letters =
    "UPDATE letter SET job = ?2 WHERE job = ?1 AND state < 2";

// Kind 0 is the checkpoint.
constexpr std::string_view copy_values = R"sql(
INSERT INTO step_blob (job, step, phase, kind, key, bytes, checksum)
SELECT ?2, step, phase, kind, key, bytes, checksum FROM step_blob
WHERE job = ?1 AND step = 0 AND phase = ?3 AND kind = 0)sql";

constexpr std::string_view insert_child = R"sql(
INSERT INTO child (parent, step, key, job, operation) VALUES (?, ?, ?, ?, ?)
ON CONFLICT DO NOTHING)sql";

constexpr std::string_view discard_child =
    "UPDATE child SET discarded = 1 WHERE parent = ? AND step = ? AND key = ? AND discarded = 0";

constexpr std::string_view select_unsettled_child =
    "SELECT job FROM child WHERE parent = ? AND step = ? AND key = ? AND number IS NULL";

constexpr std::string_view settle_child = R"sql(
UPDATE child SET number = ?4, word = ?5, output = ?6, error_code = ?7, error_message = ?8,
  error_details = ?9, settled_at = ?10, checksum = ?11
WHERE parent = ?1 AND step = ?2 AND key = ?3 AND number IS NULL)sql";

constexpr std::string_view select_tenant_of_job = "SELECT tenant FROM job WHERE id = ?";

constexpr std::string_view select_busy = R"sql(
SELECT 1 WHERE EXISTS (SELECT 1 FROM bundle WHERE ?1 BETWEEN first_job AND last_job)
  OR EXISTS (SELECT 1 FROM removed_parent WHERE job = ?1)
  OR EXISTS (SELECT 1 FROM removed_body_parent WHERE job = ?1))sql";

constexpr std::string_view insert_settled_child = R"sql(
INSERT INTO child (parent, step, key, job, number, word, output, error_code, error_message,
  error_details, settled_at, checksum)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT DO NOTHING)sql";

std::int64_t column(EventNumber number) { return static_cast<std::int64_t>(number.value); }

class Written final : public ExchangeRows {
 public:
  Written(Database& database, JobWriter& jobs, JobRows& rows, LetterRows& letters)
      : database_(database), jobs_(jobs), rows_(rows), letters_(letters) {}

  PermitRows& permits() override { return rows_.permits(); }
  OwnerRows& owners() override { return jobs_.pieces(); }

  bool is_held(JobId job) override { return jobs_.claimed().find(job) != nullptr; }

  std::uint64_t last_row(JobId job) override {
    const auto standing = jobs_.standing(job);
    return standing ? standing->last_row : 0;
  }

  void wake(JobId job, TimePoint now) override {
    const Standing* held = jobs_.claimed().find(job);
    if (held != nullptr && held->due_by <= now) return;
    if (wake_.run(job.value, sqlite::column(now))) jobs_.due().note(job);
  }

  void add_tag(JobId job, const std::string& tag) override { jobs_.add_tag(job, tag); }

  void clear_attention(JobId job) override { derivations().clear_attention(job); }

  bool make(const NewJob& child) override {
    return std::holds_alternative<Committed>(accept_job(jobs_, letters_, child));
  }
  bool is_duplicate(const NewJob& job) override {
    return static_cast<DerivationRows&>(jobs_).duplicate_of(job).has_value();
  }

  std::optional<EventLine> event(const std::string& tenant, const std::string& id) override {
    return rows_.events().find(tenant, id);
  }

  std::optional<EventUndeliverable> obstacle(const SentEvent& event) override {
    if (!event.job) return std::nullopt;
    Rows found = addressee_.query(event.job->value, event.tenant);
    if (!found.next()) return EventUndeliverable{.settled = false};
    if (found.integer(0) != 0) return EventUndeliverable{.settled = true};
    return std::nullopt;
  }

  EventNumber insert(const SentEvent& event) override {
    const auto job = event.job ? std::optional(event.job->value) : std::nullopt;
    insert_event_.run(event.tenant, event.id, event.key, job, event.data.view(),
                      sqlite::column(event.at),
                      event.by ? std::optional(event.by->value) : std::nullopt, checksum_of(event));
    return {database_.last_row_inserted()};
  }

  bool remove(EventNumber event) override {
    if (remove_event_.run(column(event))) return true;
    retire_event_.run(column(event));
    return false;
  }

  std::optional<engine::TakenEvent> first_event(JobId job, const std::string& key) override {
    return rows_.events().first(job, key);
  }

  void give(EventNumber event, const EventWait& to) override {
    give_.run(to.job.value, std::int64_t{to.slot.step}, static_cast<std::int64_t>(to.call),
              column(event));
  }

  void take(EventNumber event) override { take_.run(column(event)); }

  std::optional<SentEvent> put_back(const engine::ReturnedEvent& event) override {
    Rows found = put_back_.query(column(event.number), event.holder.value);
    if (!found.next()) return std::nullopt;
    SentEvent sent{.tenant = found.bytes(0), .id = found.bytes(3), .key = found.bytes(1)};
    if (const auto job = found.maybe_integer(2)) sent.job = JobId{*job};
    return sent;
  }

  std::vector<engine::GivenEvent> given(JobId job) override { return rows_.events().given(job); }

  std::optional<EventWait> first_wait(const SentEvent& event) override {
    Rows found = event.job ? first_wait_of_job_.query(event.job->value, event.key)
                           : first_wait_.query(event.tenant, event.key);
    if (!found.next()) return std::nullopt;
    return EventWait{{found.integer(0)},
                     wait_slot_of(static_cast<StepIndex>(found.integer(1))),
                     static_cast<std::uint64_t>(found.integer(2))};
  }

  std::optional<std::uint64_t> call_waiting(JobId job, const WaitSlot& slot) override {
    Rows found = call_waiting_.query(job.value, std::int64_t{wait_step_column(slot)});
    if (!found.next()) return std::nullopt;
    return static_cast<std::uint64_t>(found.integer(0));
  }

  void begin_wait(const EventWait& wait, const std::string& key) override {
    const std::int64_t step = wait_step_column(wait.slot);
    const auto call = static_cast<std::int64_t>(wait.call);
    if (key.empty()) {
      insert_wait_for_letter_.run(wait.job.value, step, call);
    } else {
      insert_wait_.run(wait.job.value, step, call, key);
    }
  }

  void end_wait(JobId job, const WaitSlot& slot) override {
    delete_wait_.run(job.value, std::int64_t{wait_step_column(slot)});
  }

  bool has_wait(JobId instance) override { return wait_below_.query(instance.value).next(); }

  bool has_rival(const EventWait& wait) override {
    return rival_.query(wait.job.value, std::int64_t{wait_step_column(wait.slot)}).next();
  }

  std::vector<InstanceLine> instances_with_unread_events() override {
    std::vector<InstanceLine> lines;
    for (Rows found = with_unread_events_.query(); found.next();) {
      lines.push_back({found.bytes(0), found.bytes(1), {found.integer(2)}, {}});
    }
    return lines;
  }

  void hand_on(JobId job, JobId successor) override {
    derivations().move_events(job, successor);
    move_letters_.run(job.value, successor.value);
    copy_values_.run(job.value, successor.value, static_cast<std::int64_t>(engine::values_phase));
  }

  std::optional<Brood> brood(JobId parent, StepIndex step) override {
    if (const Brood* recent = jobs_.broods().find(parent, step)) return *recent;
    return rows_.children().brood(parent, step);
  }

  void write(JobId parent, const Brood& brood) override { jobs_.broods().put(parent, brood); }

  bool add(const ParentLink& parent, JobId child, std::string_view operation) override {
    return insert_child_.run(parent.job.value, std::int64_t{parent.step}, parent.key, child.value,
                             operation);
  }

  bool settle(const ParentLink& parent, std::uint32_t number,
              const engine::ChildOutcome& outcome) override {
    return settle_child_.run(
        parent.job.value, std::int64_t{parent.step}, parent.key, std::int64_t{number},
        code_of(outcome.word), outcome.output.view(), outcome.error.code, outcome.error.message,
        outcome.error.details.view(), sqlite::column(outcome.settled_at), checksum_of(outcome));
  }

  std::vector<JobId> unsettled(JobId parent, StepIndex step) override {
    return rows_.children().unsettled(parent, step);
  }

  std::optional<JobId> discard(const ParentLink& parent) override {
    discard_child_.run(parent.job.value, std::int64_t{parent.step}, parent.key);
    return first_job_in(
        unsettled_child_.query(parent.job.value, std::int64_t{parent.step}, parent.key));
  }

  bool is_discarded(const ParentLink& /*parent*/, JobId child) override {
    return rows_.children().is_discarded(child);
  }

  std::optional<LoadedJob> load(JobId job) override {
    jobs_.broods().write();
    return rows_.load(job);
  }

  std::optional<std::string> tenant_of(JobId job) override {
    Rows found = tenant_.query(job.value);
    return found.next() ? std::optional(found.bytes(0)) : std::nullopt;
  }

  bool is_imported(JobId job) override { return jobs_.kept().is_imported(job); }

  bool is_busy(JobId id) override { return busy_.query(id.value).next(); }

  void insert(const engine::ImportedJob& job, TimePoint now) override { jobs_.insert(job, now); }

  void add_settled(JobId parent, const ChildLine& child) override {
    if (!child.outcome) return;
    const engine::ChildOutcome& outcome = *child.outcome;
    insert_settled_child_.run(parent.value, std::int64_t{child.step}, child.key, child.job.value,
                              std::int64_t{child.number}, code_of(outcome.word),
                              outcome.output.view(), outcome.error.code, outcome.error.message,
                              outcome.error.details.view(), sqlite::column(outcome.settled_at),
                              checksum_of(outcome));
  }

 private:
  [[nodiscard]] DerivationRows& derivations() const { return jobs_; }

  Database& database_;
  JobWriter& jobs_;
  JobRows& rows_;
  LetterRows& letters_;
  Statement wake_{database_, wake_job};
  Statement addressee_{database_, select_addressee};
  Statement insert_event_{database_, insert_event};
  Statement remove_event_{database_, remove_event};
  Statement retire_event_{database_, retire_event};
  Statement give_{database_, give_event};
  Statement take_{database_, take_event};
  Statement put_back_{database_, put_event_back};
  Statement first_wait_{database_, select_first_wait};
  Statement first_wait_of_job_{database_, select_first_wait_of_job};
  Statement call_waiting_{database_, select_call_waiting};
  Statement insert_wait_{database_, insert_wait};
  Statement insert_wait_for_letter_{database_, insert_wait_for_letter};
  Statement delete_wait_{database_, delete_wait};
  Statement wait_below_{database_, select_wait_below};
  Statement rival_{database_, select_rival};
  Statement with_unread_events_{database_, select_instances_with_unread_events};
  Statement move_letters_{database_, move_open_letters};
  Statement copy_values_{database_, copy_values};
  Statement insert_child_{database_, insert_child};
  Statement settle_child_{database_, settle_child};
  Statement discard_child_{database_, discard_child};
  Statement unsettled_child_{database_, select_unsettled_child};
  Statement tenant_{database_, select_tenant_of_job};
  Statement busy_{database_, select_busy};
  Statement insert_settled_child_{database_, insert_settled_child};
};

}  // namespace

std::unique_ptr<ExchangeRows> exchange_rows(Database& database, JobWriter& jobs, JobRows& rows,
                                            LetterRows& letters) {
  return std::make_unique<Written>(database, jobs, rows, letters);
}

}  // namespace stepd::storage::sqlite
