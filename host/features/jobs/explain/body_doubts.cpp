#include "host/features/jobs/explain/body_doubts.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/unseen_events.hpp"
#include "host/core/rules/request_rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/notice.hpp"
#include "model/tags.hpp"
#include "storage/pages.hpp"

namespace stepd::http {
namespace {

class DoubtSearch {
 public:
  explicit DoubtSearch(storage::Reader& reader) : reader_(reader) {}

  std::vector<engine::Reason> below(const engine::JobState& job) {
    std::vector<engine::Reason> reasons;
    for (auto step = static_cast<engine::StepIndex>(job.steps.size()); step-- != 0;) {
      if (!engine::has_bodies(job, step)) continue;
      for (engine::Reason& reason : below_step(job, step)) {
        reason.step = job.definition->steps[step].id;
        reasons.push_back(std::move(reason));
      }
    }
    return reasons;
  }

  void add_tagged(std::vector<engine::Reason>& reasons, const engine::JobState& job) {
    constexpr std::size_t bodies_max = 100;
    const auto found = reader_.search(
        {.filter = {.tenant = job.definition->tenant},
         .tags = {engine::tag_text(engine::notice_below_tag, engine::to_text(job.id))},
         .limit = bodies_max,
         .examined_max = bodies_max});
    if (found.lines.size() == bodies_max) is_incomplete_ = true;
    for (const storage::JobLine& line : found.lines) {
      const auto loaded = reader_.find(line.id);
      if (!loaded || engine::damage_of(*loaded)) continue;
      const engine::JobState body = engine::fold(*loaded);
      for (engine::Reason& reason : reasons_of(body)) {
        reason.step = step_above(body, job);
        reasons.push_back(std::move(reason));
      }
    }
  }

  [[nodiscard]] bool is_incomplete() const { return is_incomplete_; }

 private:
  /// Reads the step's last bodies that have rolled back or were skipped with it, and its undos.
  std::vector<engine::Reason> below_step(const engine::JobState& job, engine::StepIndex step) {
    const engine::StepState& state = job.steps[step];
    const bool is_skipped = std::holds_alternative<engine::Skipped>(state.condition);
    // The undo of a body counts as a successful child.
    const bool is_undone = state.phase == engine::Phase::compensate;
    std::uint32_t unsuccessful = state.children.unsuccessful;
    std::vector<engine::Reason> reasons;
    const auto may_find_more = [&] {
      return (unsuccessful != 0 && failures_left_ != 0) ||
             ((is_undone || is_skipped) && others_left_ != 0);
    };
    std::uint32_t end = state.children.settled;
    while (end != 0 && pages_left_ != 0 && may_find_more()) {
      --pages_left_;
      const std::uint32_t count = std::min<std::uint32_t>(end, storage::lines_per_read);
      end -= count;
      auto page = reader_.settled_children(job.id, step, end, count);
      std::ranges::reverse(page);
      for (const storage::ChildLine& child : page) {
        const bool has_succeeded =
            !child.outcome || child.outcome->word == engine::JobWord::succeeded;
        const bool has_failed = !has_succeeded && !engine::is_name_of_undo(child.key);
        if (has_failed && unsuccessful != 0) --unsuccessful;
        std::size_t& left = has_failed ? failures_left_ : others_left_;
        if (has_succeeded && !is_skipped) continue;
        if (left == 0) {
          is_incomplete_ = true;
          continue;
        }
        --left;
        for (engine::Reason& reason : inside(child.job, left)) reasons.push_back(std::move(reason));
      }
    }
    if (end != 0 && (unsuccessful != 0 || is_undone || is_skipped)) is_incomplete_ = true;
    return reasons;
  }

  /// A body of waits alone, such as the loser of a timeout, gives its share of `left` back.
  std::vector<engine::Reason> inside(engine::JobId id, std::size_t& left) {
    const auto loaded = reader_.find(id);
    if (!loaded) return {};
    if (engine::damage_of(*loaded)) {
      is_incomplete_ = true;
      return {};
    }
    const engine::JobState body = engine::fold(*loaded);
    if (waits_left_ != 0 && std::ranges::all_of(body.definition->steps, engine::only_waits)) {
      --waits_left_;
      ++left;
    }
    std::vector<engine::Reason> reasons = reasons_of(body, unseen_events_of(reader_, body));
    for (engine::Reason& reason : below(body)) reasons.push_back(std::move(reason));
    return reasons;
  }

  /// Adds the body's notices to its other reasons, and names the body in each.
  std::vector<engine::Reason> reasons_of(const engine::JobState& body,
                                         std::vector<engine::Reason> reasons = {}) {
    if (reported_.insert(body.id).second) engine::add_notices(reasons, body);
    for (engine::Reason& reason : reasons) {
      reason.child = body.id;
      if (reason.code == "compensated_in_doubt") reason.phase = engine::Phase::compensate;
      reason.message.insert(0, "step " + reason.step + " (job " + engine::to_text(body.id) + "): ");
    }
    return reasons;
  }

  /// Returns the id of the job's step that the body is under, or nothing if that cannot be read.
  std::string step_above(const engine::JobState& body, const engine::JobState& job) {
    std::optional<engine::ParentLink> link = body.definition->parent;
    while (link && link->job != job.id) {
      const auto parent = reader_.find(link->job);
      if (!parent || engine::damage_of(*parent)) return {};
      link = engine::decode_definition(parent->definition).parent;
    }
    return link ? job.definition->steps.at(link->step).id : std::string();
  }

  storage::Reader& reader_;
  std::set<engine::JobId> reported_;
  std::size_t pages_left_ = 200;
  std::size_t waits_left_ = 1000;
  std::size_t failures_left_ = 100;
  std::size_t others_left_ = 100;  // A long undone loop must not hide a failed body.
  bool is_incomplete_ = false;
};

/// A call that succeeds counts as an attempt and clears the last error, but a resolve does not.
bool may_be_ended_by_operator(const engine::StepState& step) {
  if (std::holds_alternative<engine::Succeeded>(step.condition) ||
      std::holds_alternative<engine::Compensated>(step.condition)) {
    return step.attempts == 0 || !step.last_error.code.empty();
  }
  return std::holds_alternative<engine::Skipped>(step.condition) ||
         std::holds_alternative<engine::Left>(step.condition);
}

void add_unread_events(std::vector<engine::Reason>& reasons, storage::Reader& reader,
                       const engine::JobState& job, engine::StepIndex step) {
  if (job.backward || !job.progress.active.contains(step)) return;
  const auto state = flow::stored_state<flow::FunctionState>(reader, {job.id, step});
  if (!state || state->end || state->unread.empty()) return;
  const auto first = reader.child(job.id, {step, std::to_string(*state->unread.begin())});
  if (!first) return;
  std::string message = "the function holds the event of ";
  message += flow::operation_name(first->operation);
  if (const std::size_t others = state->unread.size() - 1; others != 0) {
    message += " and " + std::to_string(others) + " more";
  }
  message += ", which it has not read yet; an event that it never reads returns when it ends";
  reasons.push_back({.step = job.definition->steps[step].id,
                     .code = "unseen_event",
                     .message = std::move(message)});
}

void add_commit(std::vector<engine::Reason>& reasons, storage::Reader& reader,
                const engine::JobState& job, engine::StepIndex step) {
  if (!job.backward) return;
  const engine::JobId executed = undone_job(*job.definition).value_or(job.id);
  const std::uint32_t count = flow::committed_results(reader, {executed, step}).count;
  if (count == 0) return;
  const std::string& id = job.definition->steps[step].id;
  std::string message =
      "the function has committed its first " + std::to_string(count) + " results";
  for (const storage::ChildLine& last : reader.settled_children(executed, step, count - 1, 1)) {
    message += ", up to " + id + '[' + std::to_string(flow::operation_of(last.key)) + ']';
  }
  message += ", so the rollback leaves those operations as they are";
  reasons.push_back({.step = id, .code = "committed", .message = std::move(message)});
}

/// Finds the events that the waits in a job's tree have taken and not returned. It leaves out those
/// before a commit, because their work stands, and a new event would repeat it (H15).
class UsedEvents {
 public:
  explicit UsedEvents(storage::Reader& reader) : reader_(reader) {}

  void add_reasons(std::vector<engine::Reason>& reasons, const engine::JobState& job) {
    for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
      first_.clear();
      count_ = 0;
      search(job, step);
      if (count_ == 0) continue;
      std::string message =
          "the rollback returns only unseen events, so the job keeps the event " + first_;
      if (count_ > 1) message += " and at least " + std::to_string(count_ - 1) + " more";
      message += "; send a new event if another job needs one";
      reasons.push_back({.step = job.definition->steps[step].id,
                         .code = "event_used_up",
                         .message = std::move(message)});
    }
    if (!is_incomplete_) return;
    reasons.push_back({.step = {},
                       .code = "search_incomplete",
                       .message = "not all bodies were searched for used events, so the job may "
                                  "keep events that are not listed here"});
  }

 private:
  void search(const engine::JobState& job, engine::StepIndex step) {
    if (const auto number = event_of(job, step)) {
      const auto event = flow::stored_event(reader_, job.definition->tenant, *number);
      if (event && event->given_to == job.id && count_++ == 0) first_ = text::in_quotes(event->key);
    }
    if (!engine::has_bodies(job, step)) return;
    const bool may_commit = engine::is_function(job, step) && !job.definition->enclosure;
    std::uint32_t after = may_commit ? flow::committed_results(reader_, {job.id, step}).count : 0;
    while (bodies_left_ != 0) {
      const auto page = reader_.settled_children(
          job.id, step, after, std::min<std::size_t>(bodies_left_, storage::lines_per_read));
      if (page.empty()) return;
      after = page.back().number;
      bodies_left_ -= page.size();
      for (const storage::ChildLine& child : page) {
        if (!engine::is_name_of_undo(child.key)) search_body(child.job);
      }
    }
    if (after < job.steps[step].children.settled) is_incomplete_ = true;
  }

  void search_body(engine::JobId id) {
    const auto loaded = reader_.find(id);
    if (!loaded) return;
    if (engine::damage_of(*loaded)) {
      is_incomplete_ = true;
      return;
    }
    const engine::JobState body = engine::fold(*loaded);
    for (engine::StepIndex step = 0; step < body.steps.size(); ++step) search(body, step);
  }

  storage::Reader& reader_;
  std::size_t bodies_left_ = 1000;
  std::string first_;
  std::size_t count_ = 0;
  bool is_incomplete_ = false;
};

}  // namespace

std::vector<engine::Reason> doubts_of_bodies(storage::Reader& reader, const engine::JobState& job) {
  DoubtSearch search(reader);
  std::vector<engine::Reason> reasons;
  if (job.settled) reasons = search.below(job);
  const auto has_children = [](const engine::StepState& step) {
    return step.children.spawned_in_row != 0;
  };
  if (std::ranges::any_of(job.steps, has_children)) search.add_tagged(reasons, job);
  if (search.is_incomplete()) {
    reasons.push_back({.step = {},
                       .code = "search_incomplete",
                       .message = "not all bodies were searched for unanswered requests and unread "
                                  "events; the job's log reports such requests for all bodies"});
  }
  return reasons;
}

std::vector<engine::Reason> unseen_events_of(storage::Reader& reader,
                                             const engine::JobState& job) try {
  std::vector<engine::Reason> reasons;
  for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
    if (!engine::is_function(job, step)) continue;
    add_commit(reasons, reader, job, step);
    add_unread_events(reasons, reader, job, step);
    if (!may_be_ended_by_operator(job.steps[step])) continue;
    const bool may_return = !job.settled && job.steps[step].phase == engine::Phase::execute;
    for (const std::string& name : flow::open_operations_with_events(reader, {job.id, step})) {
      std::string message = "the function was skipped or resolved before it handled the event of ";
      message.append(name).append(", which stays used up");
      message +=
          may_return ? " unless the job rolls back" : "; send it again if another job needs it";
      reasons.push_back({.step = job.definition->steps[step].id,
                         .code = "unseen_event",
                         .message = std::move(message)});
    }
  }
  if (job.settled && job.backward && !job.definition->enclosure && may_wait(*job.definition)) {
    UsedEvents(reader).add_reasons(reasons, job);
  }
  return reasons;
} catch (const engine::UnreadableRecord&) {
  return {};  // An operator may have skipped the step because of this damage (D10).
}

}  // namespace stepd::http
