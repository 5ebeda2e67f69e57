#include <algorithm>
#include <iterator>
#include <limits>

#include "model/flow.hpp"
#include "storage/memory/memory_edit.hpp"
#include "storage/memory/memory_permits.hpp"
#include "storage/memory/memory_store.hpp"

/// Events, the waits for them and the jobs that steps have started, in a memory store.
namespace stepd::storage {

using engine::EventNumber;
using engine::GivenEvent;
using engine::ParentLink;
using engine::StepIndex;
using engine::TakenEvent;

namespace {

TakenEvent taken(const EventLine& line) {
  return {line.number, line.id, line.key, line.data, line.at};
}

std::vector<GivenEvent> given_to(const MemoryRecord& record, JobId job) {
  std::vector<GivenEvent> given;
  for (const auto& [number, row] : record.events) {
    if (row.line.given_to != job || row.recorded) continue;
    given.push_back({row.step, row.call, taken(row.line)});
  }
  return given;
}

std::vector<JobId> unsettled_in(const MemoryRecord& record, JobId parent, StepIndex step) {
  std::vector<JobId> jobs;
  for (const auto& [name, child] : record.children) {
    const bool is_of_step = std::get<0>(name) == parent && child.step == step;
    if (is_of_step && !child.outcome) jobs.push_back(child.job);
  }
  return jobs;
}

std::uint64_t last_row_of(const MemoryRecord& record, JobId job) {
  const auto found = record.jobs.find(job);
  return found == record.jobs.end() ? 0 : found->second->kept.rows.back().number;
}

bool is_discarded_in(const MemoryRecord& record, const ParentLink& parent, JobId job) {
  const auto child = record.children.find({parent.job, parent.step, parent.key});
  return child != record.children.end() && child->second.job == job && child->second.discarded;
}

}  // namespace

Mail mail_of(const MemoryRecord& record, JobId job) {
  Mail mail{.posts = given_to(record, job), .permits = permits_in(record, job)};
  for (GivenEvent& letter : letters_given(record, job)) mail.posts.push_back(std::move(letter));
  for (auto brood = record.broods.lower_bound({job, 0});
       brood != record.broods.end() && brood->first.first == job; ++brood) {
    mail.children.push_back(brood->second.counts);
    mail.children.back().as_of_row = last_row_of(record, job);
  }
  for (auto below = record.jobs.find(job); below != record.jobs.end();) {
    const std::optional<ParentLink>& link = below->second->parent;
    if (!link) break;
    const ParentLink& parent = *link;
    const auto brood = record.broods.find({parent.job, parent.step});
    if (brood == record.broods.end()) break;
    if (mail.ancestors.empty()) {
      mail.parent_turned_back = brood->second.turned_back;
      mail.discarded = brood->second.has_discarded && is_discarded_in(record, parent, job);
    }
    mail.ancestors.push_back({parent.job, parent.step, brood->second.marks});
    if (!brood->second.marks.is_nested) break;
    below = record.jobs.find(parent.job);
  }
  return mail;
}

namespace {

class Edited final : public ExchangeRows {
 public:
  explicit Edited(MemoryEdit& edit) : edit_(edit), record_(edit.record()) {}

  PermitRows& permits() override { return permits_; }
  OwnerRows& owners() override { return edit_; }

  bool is_held(JobId job) override { return edit_.claimed().contains(job); }

  std::uint64_t last_row(JobId job) override { return last_row_of(record_, job); }

  void wake(JobId job, TimePoint now) override {
    const auto found = record_.jobs.find(job);
    if (found == record_.jobs.end()) return;
    const engine::JobHead& head = found->second->kept.head;
    if (head.settled_at || (head.due && *head.due <= now)) return;
    auto woken = std::make_shared<MemoryRecord::Job>(*found->second);
    woken->kept.head.due = now;
    woken->kept.head.wait = {};
    found->second = std::move(woken);
  }

  void add_tag(JobId job, const std::string& tag) override {
    const auto found = record_.jobs.find(job);
    if (found == record_.jobs.end()) return;
    auto tagged = std::make_shared<MemoryRecord::Job>(*found->second);
    tagged->tags.insert(tag);
    found->second = std::move(tagged);
  }

  void clear_attention(JobId job) override {
    if (record_.jobs.contains(job)) derivations().clear_attention(job);
  }

  bool make(const NewJob& child) override {
    return std::holds_alternative<Committed>(accept_job(edit_, *letter_rows(edit_), child));
  }
  bool is_duplicate(const NewJob& job) override {
    return static_cast<DerivationRows&>(edit_).duplicate_of(job).has_value();
  }

  std::optional<EventLine> event(const std::string& tenant, const std::string& id) override {
    for (const auto& [number, row] : record_.events) {
      if (row.tenant == tenant && row.line.id == id) return row.line;
    }
    return std::nullopt;
  }

  std::optional<EventUndeliverable> obstacle(const SentEvent& event) override {
    if (!event.job) return std::nullopt;
    const auto job = record_.jobs.find(*event.job);
    const bool is_there = job != record_.jobs.end() && job->second->kept.tenant == event.tenant;
    if (!is_there) return EventUndeliverable{.settled = false};
    if (job->second->kept.head.settled_at) return EventUndeliverable{.settled = true};
    return std::nullopt;
  }

  EventNumber insert(const SentEvent& event) override {
    const EventNumber number{++record_.last_number};
    record_.events[number] = {.tenant = event.tenant,
                              .line = {.number = number,
                                       .id = event.id,
                                       .key = event.key,
                                       .data = event.data,
                                       .at = event.at,
                                       .job = event.job,
                                       .given_to = {}},
                              .by = event.by};
    return number;
  }

  bool remove(EventNumber event) override {
    MemoryRecord::EventRow& row = record_.events.at(event);
    if (record_.is_unsettled(row.by)) {
      row.recorded = row.recorded || !row.line.given_to;
      if (!row.line.given_to) row.line.given_to = row.by;
      return false;
    }
    return (!row.line.given_to || row.recorded) && record_.events.erase(event) != 0;
  }

  std::optional<TakenEvent> first_event(JobId job, const std::string& key) override {
    const std::string& tenant = record_.jobs.at(job)->kept.tenant;
    for (const auto& [number, row] : record_.events) {
      const bool is_for_it = !row.line.job || hears_for(job, *row.line.job);
      const bool fits = row.tenant == tenant && row.line.key == key && !row.line.given_to;
      if (fits && is_for_it) return taken(row.line);
    }
    return std::nullopt;
  }

  void give(EventNumber event, const EventWait& to) override {
    MemoryRecord::EventRow& row = record_.events.at(event);
    row.line.given_to = to.job;
    row.step = to.slot.step;
    row.call = to.call;
  }

  void take(EventNumber event) override {
    const auto row = record_.events.find(event);
    if (row != record_.events.end()) row->second.recorded = true;
  }

  std::optional<SentEvent> put_back(const engine::ReturnedEvent& event) override {
    const auto found = record_.events.find(event.number);
    if (found == record_.events.end()) return std::nullopt;
    MemoryRecord::EventRow& row = found->second;
    if (!row.recorded || row.line.given_to != event.holder) return std::nullopt;
    row.line.given_to.reset();
    row.recorded = false;
    return SentEvent{
        .tenant = row.tenant, .id = row.line.id, .key = row.line.key, .job = row.line.job};
  }

  std::vector<GivenEvent> given(JobId job) override { return given_to(record_, job); }

  std::optional<EventWait> first_wait(const SentEvent& event) override {
    auto oldest = record_.waits.end();
    for (auto each = record_.waits.begin(); each != record_.waits.end(); ++each) {
      const MemoryRecord::WaitRow& row = each->second;
      if (row.tenant != event.tenant || row.key != event.key) continue;
      if (event.job && !hears_for(each->first.first, *event.job)) continue;
      if (oldest == record_.waits.end() || row.number < oldest->second.number) oldest = each;
    }
    if (oldest == record_.waits.end()) return std::nullopt;
    return EventWait{oldest->first.first, oldest->first.second, oldest->second.call};
  }

  std::optional<std::uint64_t> call_waiting(JobId job, const WaitSlot& slot) override {
    const auto wait = record_.waits.find({job, slot});
    return wait == record_.waits.end() ? std::nullopt : std::optional(wait->second.call);
  }

  void begin_wait(const EventWait& wait, const std::string& key) override {
    const std::string& tenant = record_.jobs.at(wait.job)->kept.tenant;
    record_.waits[{wait.job, wait.slot}] = {++record_.last_number, tenant, key, wait.call};
  }

  void end_wait(JobId job, const WaitSlot& slot) override { record_.waits.erase({job, slot}); }

  bool has_wait(JobId instance) override {
    return std::ranges::any_of(record_.waits, [&](const auto& wait) {
      return record_.jobs.at(wait.first.first)->outermost == instance;
    });
  }

  bool has_rival(const EventWait& wait) override {
    const MemoryRecord::WaitRow& first = record_.waits.at({wait.job, wait.slot});
    const std::optional<JobId> instance = instance_above(wait.job);
    return instance && std::ranges::any_of(record_.waits, [&](const auto& other) {
             return other.second.tenant == first.tenant && other.second.key == first.key &&
                    instance_above(other.first.first).value_or(*instance) != instance;
           });
  }

  std::vector<InstanceLine> instances_with_unread_events() override {
    std::vector<InstanceLine> lines;
    for (const auto& [name, line] : record_.instances) {
      const auto is_unread = [&line](const auto& event) {
        return event.second.line.job == line.job && !event.second.line.given_to;
      };
      if (has_wait(line.job) && std::ranges::any_of(record_.events, is_unread)) {
        lines.push_back(line);
      }
    }
    return lines;
  }

  void hand_on(JobId job, JobId successor) override {
    derivations().move_events(job, successor);
    for (auto& [number, letter] : record_.letters) {
      if (letter.job == job && letter.state == LetterState::waiting) letter.job = successor;
    }
    auto heir = std::make_shared<MemoryRecord::Job>(*record_.jobs.at(successor));
    std::ranges::copy_if(record_.jobs.at(job)->blobs, std::back_inserter(heir->blobs),
                         [](const auto& blob) { return blob.phase == engine::values_phase; });
    record_.jobs[successor] = std::move(heir);
  }

  std::optional<Brood> brood(JobId parent, StepIndex step) override {
    const auto found = record_.broods.find({parent, step});
    return found == record_.broods.end() ? std::nullopt : std::optional(found->second);
  }

  void write(JobId parent, const Brood& brood) override {
    record_.broods[{parent, brood.counts.step}] = brood;
  }

  bool add(const ParentLink& parent, JobId child, std::string_view operation) override {
    const ChildLine line{
        .step = parent.step, .key = parent.key, .job = child, .operation = std::string(operation)};
    return record_.children.try_emplace({parent.job, parent.step, parent.key}, line).second;
  }

  bool settle(const ParentLink& parent, std::uint32_t number,
              const engine::ChildOutcome& outcome) override {
    const auto child = record_.children.find({parent.job, parent.step, parent.key});
    if (child == record_.children.end() || child->second.outcome) return false;
    child->second.number = number;
    child->second.outcome = outcome;
    return true;
  }

  std::vector<JobId> unsettled(JobId parent, StepIndex step) override {
    return unsettled_in(record_, parent, step);
  }

  std::optional<JobId> discard(const ParentLink& parent) override {
    const auto child = record_.children.find({parent.job, parent.step, parent.key});
    if (child == record_.children.end()) return std::nullopt;
    child->second.discarded = true;
    return child->second.outcome ? std::nullopt : std::optional(child->second.job);
  }

  bool is_discarded(const ParentLink& parent, JobId child) override {
    return is_discarded_in(record_, parent, child);
  }

  std::optional<LoadedJob> load(JobId job) override {
    const auto found = record_.jobs.find(job);
    return found == record_.jobs.end() ? std::nullopt : std::optional(found->second->kept);
  }

  std::optional<std::string> tenant_of(JobId job) override {
    const auto found = record_.jobs.find(job);
    return found == record_.jobs.end() ? std::nullopt : std::optional(found->second->kept.tenant);
  }

  bool is_imported(JobId job) override {
    const auto found = record_.jobs.find(job);
    return found != record_.jobs.end() && found->second->kept.imported_at;
  }

  bool is_busy(JobId id) override {
    const auto may_hold = [id](const Bundle& bundle) {
      return bundle.first_job <= id && id <= bundle.last_job;
    };
    const auto is_its_body = [id](const auto& row) {
      const MemoryRecord::Job& job = *row.second;
      return job.outermost && job.parent && job.parent->job == id;
    };
    return std::ranges::any_of(record_.bundles, may_hold) ||
           std::ranges::any_of(record_.jobs, is_its_body);
  }

  void insert(const engine::ImportedJob& job, TimePoint now) override {
    auto made = std::make_shared<MemoryRecord::Job>();
    made->kept = {.id = job.id,
                  .tenant = job.tenant,
                  .name = job.name,
                  .head = job.head,
                  .definition = job.definition,
                  .rows = job.rows,
                  .imported_at = now};
    made->parent = job.parent;
    made->tags.insert(job.tags.begin(), job.tags.end());
    record_.jobs.emplace(job.id, std::move(made));
    record_.highest_id = std::max(record_.highest_id, job.id);
  }

  void add_settled(JobId parent, const ChildLine& child) override {
    const auto has_its_number = [&](const auto& row) {
      return std::get<0>(row.first) == parent && row.second.step == child.step &&
             row.second.number == child.number;
    };
    if (std::ranges::any_of(record_.children, has_its_number)) return;
    record_.children.try_emplace({parent, child.step, child.key}, child);
  }

 private:
  [[nodiscard]] DerivationRows& derivations() const { return edit_; }

  [[nodiscard]] std::optional<JobId> instance_above(JobId body) const {
    const std::optional<JobId> outermost = record_.jobs.at(body)->outermost;
    const auto is_its = [&](const auto& instance) { return instance.second.job == outermost; };
    return std::ranges::any_of(record_.instances, is_its) ? outermost : std::nullopt;
  }

  [[nodiscard]] bool hears_for(JobId job, JobId addressee) const {
    return job == addressee || record_.jobs.at(job)->outermost == addressee;
  }

  MemoryEdit& edit_;
  MemoryRecord& record_;
  MemoryPermits permits_{record_};
};

}  // namespace

std::unique_ptr<ExchangeRows> exchange_rows(MemoryEdit& edit) {
  return std::make_unique<Edited>(edit);
}

std::vector<ChildLine> MemoryStore::children(JobId parent, const std::optional<ChildPlace>& after,
                                             std::size_t limit) {
  const std::lock_guard lock{mutex_};
  std::vector<ChildLine> lines;
  auto child = after ? record_.children.upper_bound({parent, after->step, after->key})
                     : record_.children.lower_bound({parent, 0, {}});
  for (; child != record_.children.end() && lines.size() < limit; ++child) {
    if (std::get<0>(child->first) != parent) break;
    ChildLine& line = lines.emplace_back(child->second);
    const auto job = record_.jobs.find(line.job);
    if (line.outcome) line.word = line.outcome->word;
    if (!line.outcome && job != record_.jobs.end()) line.word = shown_word(*job->second);
  }
  return lines;
}

std::optional<ChildLine> MemoryStore::child(JobId parent, const ChildPlace& place) {
  const std::lock_guard lock{mutex_};
  const auto child = record_.children.find({parent, place.step, place.key});
  return child == record_.children.end() ? std::nullopt : std::optional(child->second);
}

std::vector<ChildLine> MemoryStore::settled_children(JobId parent, StepIndex step,
                                                     std::uint32_t after, std::size_t limit) {
  const std::lock_guard lock{mutex_};
  std::vector<ChildLine> lines;
  for (const auto& [name, child] : record_.children) {
    const bool is_of_step = std::get<0>(name) == parent && child.step == step;
    if (is_of_step && child.outcome && child.number > after) lines.push_back(child);
  }
  std::ranges::sort(lines, {}, &ChildLine::number);
  if (lines.size() > limit) lines.resize(limit);
  return lines;
}

std::vector<engine::StepRecords> MemoryStore::step_records(std::span<const StepOfJob> steps) {
  std::vector<engine::StepRecords> all;
  for (const auto& [job, step] : steps) {
    engine::StepRecords& records = all.emplace_back();
    for (engine::StepBlob& blob : blobs(job, step)) {
      if (blob.kind != engine::StepBlob::Kind::checkpoint) continue;
      if (blob.phase == engine::Phase::execute) records.checkpoint = std::move(blob.bytes);
    }
    records.children = settled_children(job, step, 0, std::numeric_limits<std::size_t>::max());
    const std::size_t count = records.children.size();
    std::erase_if(records.children, [count](const ChildLine& child) {
      return child.number + engine::StepRecords::children_max <= count || !child.outcome ||
             child.outcome->output.view().size() > engine::StepRecords::output_bytes_max;
    });
  }
  return all;
}

std::optional<JobId> troubled_body_in(const MemoryRecord& record, JobId outermost) {
  for (auto each = record.jobs.upper_bound(outermost); each != record.jobs.end(); ++each) {
    if (each->second->kept.head.attention && each->second->outermost == outermost)
      return each->first;
  }
  return std::nullopt;
}

std::optional<JobId> MemoryStore::troubled_body(JobId outermost) {
  const std::lock_guard lock{mutex_};
  return troubled_body_in(record_, outermost);
}

std::vector<JobId> MemoryStore::unsettled_children(JobId parent, StepIndex step) {
  const std::lock_guard lock{mutex_};
  return unsettled_in(record_, parent, step);
}

std::vector<ChildLine> MemoryStore::busy_children(StepOfJob step, TimePoint now) {
  const std::lock_guard lock{mutex_};
  std::vector<ChildLine> lines;
  for (const auto& [name, child] : record_.children) {
    if (std::get<0>(name) != step.job || child.step != step.step || child.outcome) continue;
    const engine::JobHead& head = record_.jobs.at(child.job)->kept.head;
    const bool awaits_call = !head.needs.empty() || !permits_in(record_, child.job).empty();
    const bool sleeps = !awaits_call && (!head.due || *head.due > now);
    if (head.word == engine::JobWord::waiting && sleeps) continue;
    lines.push_back({.step = child.step, .key = child.key, .job = child.job});
  }
  return lines;
}

}  // namespace stepd::storage
