#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "storage/body_marks.hpp"
#include "tests/storage/record_builders.hpp"
#include "tests/support/chance.hpp"

namespace stepd::storage::testing {

/// Batches with every kind of item but bundles, over so few jobs, keys and names that items of one
/// batch often meet. Most changes fit the record that `reader` shows.
class RandomBatches {
 public:
  struct Batch {
    std::vector<NewJob> submits;
    std::vector<Change> changes;
    std::vector<Posting> postings;
  };

  RandomBatches(std::uint64_t seed, Reader& reader) : chance_(seed), reader_(reader) {}

  [[nodiscard]] Batch next() {
    now_ += 1s;
    rows_.clear();
    Batch batch;
    for (auto left = below(4); left != 0; --left) batch.submits.push_back(new_job());
    for (const NewJob& job : batch.submits) rows_[job.id] = 1;
    for (auto left = below(12); left != 0; --left) batch.changes.push_back(change());
    for (auto left = below(6); left != 0; --left) batch.postings.push_back(posting());
    return batch;
  }

  [[nodiscard]] TimePoint now() const { return now_; }
  [[nodiscard]] static engine::SemaphoreOwner queue() {
    return {"default", engine::DefinitionKind::queue, "q"};
  }

 private:
  std::uint32_t below(std::uint64_t bound) {
    return static_cast<std::uint32_t>(chance_.below(bound));
  }
  bool one_in(std::uint64_t count) { return below(count) == 0; }
  /// One in three is too long for an index, and differs from the others only at its end.
  std::string name(std::uint64_t count) {
    const std::uint32_t which = below(count);
    return (which % 3 == 2 ? std::string(500, '\0') : "n") + std::to_string(which);
  }
  text::JsonText json() { return text::JsonText("{\"a\":" + std::to_string(below(3)) + "}"); }
  JobId recent_job() { return id_of(jobs_ + 1 - below(one_in(4) ? 60 : 16)); }

  JobHead head() {
    if (one_in(4)) return settled(one_in(2) ? JobWord::succeeded : JobWord::failed, now_);
    if (one_in(8)) return {.word = JobWord::waiting, .needs = name(3), .also_needs = {name(3)}};
    if (one_in(8)) return {.word = JobWord::waiting, .due = now_ + 1min, .wait = 1min};
    return one_in(2) ? queued(now_ + 1s * below(3)) : waiting(std::nullopt);
  }

  engine::PermitRequest request(JobId job) {
    return {.permit = {.job = job,
                       .slot = below(2),
                       .ticket = ++tickets_,
                       .owner = queue(),
                       .key = one_in(4) ? std::nullopt : std::optional(name(3)),
                       .since = now_,
                       .turn = now_ - 1s * below(3),
                       .first = one_in(8)},
            .overlap = one_in(10) ? engine::Overlap::cancel : engine::Overlap::queue_all};
  }

  NewJob plain_job() {
    NewJob made = job(++jobs_, queued(now_));
    made.at = now_;
    return made;
  }

  NewJob new_job() {
    const JobId origin = recent_job();
    const JobId relied_on = recent_job();
    NewJob made = plain_job();
    made.claimed = one_in(2);
    if (one_in(4)) made.tags = {name(3), name(3)};
    if (one_in(4)) made.permits = engine::PermitChanges{now_, {}, {request(made.id)}};
    if (one_in(3)) {
      made.key = SubmitKey{name(9), content(one_in(2) ? 'a' : 'b'), one_in(2), 5s, 9s};
    } else if (one_in(3)) {
      using Kind = engine::Origin::Kind;
      made.derivation = {origin, one_in(2) ? Kind::rerun : Kind::undo, name(3), content('c')};
      if (one_in(2)) made.derivation->relies_on = {relied_on};
      if (one_in(2)) made.derivation->later_definition = "later";
      made.derivation->goes_on = one_in(4);
    }
    return made;
  }

  engine::Delivery delivery() {
    if (one_in(4)) return {.subscriber = name(2), .once = one_in(3), .job = plain_job()};
    engine::Delivery to{.subscriber = "saga", .to_instance = true, .name = name(4)};
    to.hears = {.starts = one_in(2), .joins = !one_in(6), .restarts = one_in(2)};
    if (one_in(6)) to.hears.observed_in = "/a";
    if (!to.hears.starts) return to;
    to.job = plain_job();
    instances_[to.job->id] = to.name;
    return to;
  }

  SentMessage message(std::optional<JobId> by) {
    SentMessage sent{.tenant = "default", .id = name(150), .type = "t", .body = json(), .at = now_};
    sent.by = by;
    sent.may_repeat = one_in(2);
    if (by) sent.spare_id = "spare";
    for (auto left = below(3); left != 0; --left) sent.deliveries.push_back(delivery());
    return sent;
  }

  engine::StateWrite state_write() {
    engine::StateWrite write{"default", "class", name(3), 0, {}, now_};
    const auto stored = reader_.instance_state(write.tenant, {write.saga, write.correlation});
    write.version = (stored ? stored->version : 0) + (one_in(6) ? 1 : 0);
    if (!one_in(4)) write.state = json();
    return write;
  }

  Change change() {
    const auto instance = reader_.instance("default", {"saga", name(4)});
    Change change{.job = instance && one_in(3) ? instance->job : recent_job(), .at = now_};
    const LoadedJob job = reader_.find(change.job).value_or(LoadedJob{.rows = {{.number = 1}}});
    change.hears_letters = instances_.contains(change.job);
    if (one_in(job.head.settled_at ? 3 : 40)) {
      change.remove = true;
      return change;
    }
    change.row = ++rows_.try_emplace(change.job, job.rows.back().number).first->second;
    change.entries = name(9);
    if (!job.head.settled_at && one_in(2)) change.head = head();
    change.release = one_in(4);
    if (one_in(8)) change.tags = {name(3)};
    if (one_in(8) && change.row > 3) change.dropped_rows = {change.row - 1};
    if (one_in(3)) change.blobs.push_back({.bytes = std::string(one_in(4) ? 3000 : below(9), 's')});
    if (one_in(4)) {
      change.blobs.push_back({StepBlob::Kind::memo, 0, Phase::compensate, name(3), name(9)});
    }
    if (one_in(12)) change.state = state_write();
    if (one_in(6)) change.messages.push_back(message(change.job));
    for (const engine::GivenEvent& post : job.mail.posts) {
      if (!one_in(4)) change.taken.push_back(post.event.number);
    }
    change.hears_letters ? add_letters(change) : add_children_and_waits(change);
    if (one_in(2)) add_permits(change, job.mail.permits);
    return change;
  }

  void add_letters(Change& change) {
    if (one_in(5)) change.observed = engine::Observations{"default", "saga", {{"", name(4)}}};
    if (!one_in(8)) {
      change.waits = {{.call = change.row, .key = "letters"}};
      return;
    }
    engine::InstanceEnd end{"default", "saga", instances_.at(change.job), !one_in(4)};
    if (one_in(2)) instances_[end.next.emplace(plain_job()).id] = end.correlation;
    change.instance_end = std::move(end);
  }

  void add_children_and_waits(Change& change) {
    if (one_in(2)) {
      change.waits = {{.step = below(2), .call = below(2), .key = one_in(6) ? "" : name(3)}};
      change.waits[0].since = now_ - 20s;
      if (one_in(3)) change.waits[0].children = {engine::ChildWait::Until::another_settled, 0};
      if (change.row % 2 == 0)
        change.waits[0].marks = marks_in(static_cast<std::int64_t>(change.job.value % 32 + 1));
    }
    for (auto left = one_in(5) ? 2 : 0; left != 0; --left) {
      NewJob& child = change.children.emplace_back(new_job());
      child.parent = parents_[child.id] = {change.job, below(2), name(3)};
      if (one_in(2)) child.outermost = change.job;
      if (one_in(2)) child.operation = name(9);
    }
    for (const auto& [child, link] : parents_) {
      if (link.job == change.job && one_in(4)) change.discarded.push_back(link);
    }
    if (one_in(12)) change.cancelled_children = {below(2)};
    if (const auto link = parents_.find(change.job); link != parents_.end()) {
      engine::ForParent& said = change.for_parent.ensure();
      said.parent = link->second;
      if (change.head && change.head->settled_at) said.outcome = {change.head->word, json()};
    }
    if (!one_in(10)) return;
    const engine::Letter letter{.id = name(150), .body = json(), .at = now_, .keyed_by_id = true};
    change.given_up = {{"default", name(2), letter, {"code", "message"}}};
  }

  void add_permits(Change& change, const std::vector<engine::Permit>& permits) {
    using Kind = engine::PermitUpdate::Kind;
    engine::PermitChanges& changes = change.permits.ensure();
    changes.now = now_;
    for (const engine::Permit& permit : permits) {
      const bool is_granted = permit.state == engine::PermitState::granted;
      const Kind kind = is_granted ? Kind::use : one_in(4) ? Kind::reorder : Kind::release;
      changes.updates.push_back({.kind = kind,
                                 .slot = permit.slot,
                                 .ticket = permit.ticket,
                                 .priority = static_cast<std::int32_t>(below(2)),
                                 .owner = permit.owner,
                                 .key = permit.key});
    }
    if (one_in(3)) changes.requests = {request(change.job)};
  }

  Posting posting() {
    if (one_in(8)) return state_write();
    if (one_in(2)) return message(std::nullopt);
    if (one_in(2)) {
      SentEvent event{"default", name(40), name(3), {}, json(), now_, now_ - 20s};
      if (one_in(3)) event.job = recent_job();
      if (one_in(4)) event.by = recent_job();
      return event;
    }
    if (one_in(4)) return engine::AdmissionsDue{now_ - 2s * below(2), one_in(2)};
    if (one_in(3)) return engine::SubscriptionEdit{{"default", name(2)}, one_in(3)};
    const auto dead = reader_.dead_letters({.tenant = "default"}, {}, 5);
    if (!dead.empty() && one_in(2)) {
      const LetterLine& letter = dead.at(below(dead.size()));
      engine::Redelivery again{.tenant = "default", .letter = letter.number, .at = now_};
      if (!one_in(3)) again.to = {.subscriber = letter.subscriber, .job = plain_job()};
      return again;
    }
    const engine::SemaphorePolicy policy{.overall = {.concurrency = 3 + below(30)},
                                         .per_key = {.concurrency = 1 + below(9)}};
    return engine::DefinitionEdit{.revision = reader_.definitions_revision(),
                                  .rows = {{.key = {"default", queue().kind, "q", 1}, .at = now_}},
                                  .policies = {{queue(), policy, now_}}};
  }

  tests::Chance chance_;
  Reader& reader_;
  TimePoint now_ = noon;
  std::int64_t jobs_ = 0;
  std::int64_t tickets_ = 0;
  std::map<JobId, std::uint64_t> rows_;  // the last that this batch has added
  std::map<JobId, engine::ParentLink> parents_;
  std::map<JobId, std::string> instances_;  // with their correlation ids
};

}  // namespace stepd::storage::testing
