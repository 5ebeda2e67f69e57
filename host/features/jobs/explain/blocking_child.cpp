#include "host/features/jobs/explain/blocking_child.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/child_undo.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/states.hpp"
#include "host/core/rules/body_paths.hpp"
#include "host/core/rules/deferred_steps.hpp"
#include "host/core/runtime/verbs/step_path.hpp"
#include "host/features/hosts/host_reasons.hpp"
#include "host/features/jobs/explain/awaited_resume.hpp"
#include "host/features/jobs/explain/body_doubts.hpp"
#include "host/features/jobs/explain/body_trouble.hpp"
#include "host/features/jobs/explain/permit_reason.hpp"
#include "host/features/jobs/labels/operation_label.hpp"
#include "host/features/plugins/start_reason.hpp"
#include "host/features/quotas/quota_usage.hpp"
#include "host/features/workers/worker_reasons.hpp"
#include "model/damage.hpp"
#include "model/notice.hpp"
#include "storage/pages.hpp"

namespace stepd::http {
namespace {

using engine::Reason;

constexpr std::size_t bodies_read_max = 200;
/// Of one step, so that a wide loop leaves reads for the bodies inside it and for other steps.
constexpr std::size_t iterations_read_max = 50;
constexpr std::size_t children_listed_max = 1000;
constexpr std::size_t semaphores_read_max = 20;
constexpr std::size_t other_waits_max = 9;

enum class Urgency : std::uint8_t { normal, failing, parked };

Urgency urgency_of(const Reason& reason) {
  if (reason.code == "parked" || reason.code == "quarantined") return Urgency::parked;
  for (const std::string_view code :
       {"retrying", "paused", "waiting_for_secret", "waiting_for_type", "waiting_for_version",
        "waiting_for_build", "waiting_for_worker", "waiting_for_process", "waiting_for_login",
        "hidden_effect"}) {
    if (reason.code == code) return Urgency::failing;
  }
  return Urgency::normal;
}

/// The step has bodies, and stepd.flow is looking at them or is about to.
bool is_between_waits(const engine::JobState& job, const Reason& reason) {
  if (reason.code != "running" && reason.code != "ready") return false;
  const auto step = engine::find_step(*job.definition, reason.step);
  return step && engine::is_run_by_host(job, *step);
}

/// The calls of stepd.flow are not named to people (B4).
Reason without_flow_call(const engine::JobState& job, Reason reason) {
  if (reason.code == "running" && is_between_waits(job, reason)) {
    reason.message = "starting its bodies or collecting their results";
  }
  return reason;
}

bool waits_for_jobs(const engine::JobState& job, const Reason& reason) {
  if (is_between_waits(job, reason)) return true;
  return reason.code == "waiting_for_body" || reason.code == "waiting_for_undo" ||
         reason.code == "children_open" || reason.code == "waiting_for_children";
}

struct Blocker {
  std::string place{};                     // "iteration 7, step charge"
  Reason reason{};                         // with its job as `child`
  std::optional<engine::Permit> permit{};  // that it waits for
  std::string path{};  // from the job that was searched; empty: the reason is of no step in a body
  std::optional<Reason> timeout{};  // This is the first to expire of the bodies on the way (G4).
  std::shared_ptr<const engine::JobDefinition>
      body{};                          // `inside` has searched this; its job shares it.
  std::vector<Blocker> other_waits{};  // The same function waits for these events or times too.
  std::string type{};                  // This is the type of the reason's step.
};

bool is_waiting_operation(const Blocker& blocker) {
  return blocker.body && is_wait(*blocker.body) && urgency_of(blocker.reason) == Urgency::normal;
}

/// Puts a place and a path in front of those of the blocker and its other waits.
void place_below(Blocker& blocker, const std::string& place, const std::string& path = {}) {
  blocker.place.insert(0, place);
  if (!blocker.path.empty()) blocker.path.insert(0, path);
  for (Blocker& other : blocker.other_waits) place_below(other, place, path);
}

void keep_more_urgent(std::optional<Blocker>& best, std::optional<Blocker> other) {
  if (other && (!best || urgency_of(other->reason) > urgency_of(best->reason))) {
    best = std::move(other);
  }
}

class BlockerSearch {
 public:
  BlockerSearch(storage::Reader& reader, const engine::Catalogue& catalogue,
                const engine::JobState& job, WorkerReasons& worker_reasons)
      : reader_(reader),
        catalogue_(catalogue),
        worker_reasons_(worker_reasons),
        trouble_(places_of_trouble(reader, job)) {}

  /// Absent if the reason is of no step that a job below it holds up.
  std::optional<Blocker> below(const engine::JobState& job, const Reason& reason) {
    if (!waits_for_jobs(job, reason)) return std::nullopt;
    const auto step = engine::find_step(*job.definition, reason.step);
    if (!step) return std::nullopt;
    if (!engine::has_bodies(job, *step)) return held_child(job.id, *step);
    if (engine::runs_cleanup(job, *step)) return in_cleanup(job, *step);
    if (engine::is_function(job, *step)) return in_operations(job, *step);
    const engine::Branch& branch = engine::branch_in(job, *step);
    const bool undoes = job.steps[*step].phase == engine::Phase::compensate;
    const engine::JobId starter = engine::undone_job(*job.definition).value_or(job.id);
    std::optional<Blocker> best;
    for (const std::uint32_t index : to_search(job, *step)) {
      for (const bool is_handler : {false, true}) {
        if (is_handler && branch.handlers.empty()) continue;
        const storage::ChildPlace place{
            *step, is_handler ? handler_key(branch, index) : body_key(branch, index)};
        auto child = unsettled_child(starter, place, undoes);
        // A loser that has succeeded is undone while its race goes on (G3).
        const bool is_loser = !child && !undoes && !branch.racers.empty();
        if (is_loser) child = unsettled_child(starter, place, true);
        const std::string path = path_of_iteration(reason.step, branch, index);
        std::optional<Blocker> found = child ? inside(*child, path) : std::nullopt;
        if (!found) continue;
        std::string name = undoes || is_loser ? "undo of " : "";
        if (is_handler) name += branch.is_loop() ? "handler of " : "handler";
        if (branch.repeats()) name.append("iteration ").append(std::to_string(index));
        if (!branch.racers.empty()) name += text::in_quotes(branch.body_at(index).job->name);
        if (!is_handler && !branch.is_loop()) name += "body";
        place_below(*found, name);
        keep_more_urgent(best, std::move(found));
      }
      if (best && urgency_of(best->reason) == Urgency::parked) break;
    }
    return best;
  }

  /// Says whether a bound has ended a search since the last call.
  bool take_incomplete() { return std::exchange(is_incomplete_, false); }

  /// Returns the reason of a body whose function runs its clean-up, if a search has met one.
  [[nodiscard]] const std::optional<Reason>& cleanup() const { return cleanup_; }

 private:
  std::optional<Blocker> in_cleanup(const engine::JobState& job, engine::StepIndex step) {
    const std::string key = engine::name_of_undo(body_key(engine::branch_in(job, step), 0));
    const auto child = unsettled_child(job.id, {.step = step, .key = key}, false);
    auto found = child ? inside(*child, job.definition->steps[step].id) : std::nullopt;
    if (found) place_below(*found, "compensation");
    return found;
  }

  std::optional<Blocker> in_operations(const engine::JobState& job, engine::StepIndex step) {
    const engine::JobId starter = engine::undone_job(*job.definition).value_or(job.id);
    const engine::Branch& branch = engine::operations_branch();
    std::optional<Blocker> best;
    std::optional<std::uint32_t> held;
    for (const std::uint32_t index : to_search(job, step)) {
      const storage::ChildPlace place{.step = step, .key = body_key(branch, index)};
      const auto line = reader_.child(starter, place);
      if (!line && !held && !job.backward && job.progress.active.contains(step)) held = index;
      if (!line || (best && urgency_of(best->reason) == Urgency::parked)) continue;
      const bool is_undo = line->outcome.has_value();
      const auto child = is_undo ? unsettled_child(starter, place, true) : line->job;
      const std::string path = path_of_iteration(job.definition->steps[step].id, branch, index);
      std::optional<Blocker> found = child ? inside(*child, path) : std::nullopt;
      if (!found) continue;
      std::string name(flow::operation_name(line->operation));
      // The label of a wait says all that the id of its only step would.
      if (found->body && is_wait(*found->body)) {
        name = operation_label(name, *found->body);
        found->place.clear();
      }
      place_below(*found, (is_undo ? "undo of operation " : "operation ") + text::in_quotes(name));
      if (best && is_waiting_operation(*best) && is_waiting_operation(*found)) {
        if (best->other_waits.size() < other_waits_max) best->other_waits.push_back(*found);
      }
      keep_more_urgent(best, std::move(found));
    }
    if (best && held) {
      best->place.insert(0, "operation " + std::to_string(*held) +
                                " starts when the discarded ones of its type are over; ");
    }
    return best;
  }

  std::optional<Blocker> held_child(engine::JobId parent, engine::StepIndex step) {
    std::size_t read = 0;
    const auto read_heads = [&](const storage::ChildLine* last, std::size_t count) {
      storage::ChildPlace after{.step = step, .key = ""};
      if (last != nullptr) after = {.step = last->step, .key = last->key};
      auto lines = reader_.children(parent, after, count);
      for (storage::ChildLine& line : lines) {
        if (line.outcome) line.outcome = engine::ChildOutcome{};
      }
      return lines;
    };
    const auto page = storage::read_page<storage::ChildLine>(children_listed_max, read_heads);
    for (const storage::ChildLine& child : page.lines) {
      if (child.step != step) return std::nullopt;
      if (child.outcome) continue;
      if (++read > iterations_read_max) break;
      std::optional<Blocker> found = inside(child.job, "");
      if (!found) continue;
      const std::string& code = found->reason.code;
      if (!found->permit && code != "delayed" && code != "quarantined") continue;
      found->path.clear();
      found->other_waits.clear();
      found->place.insert(0, text::in_quotes(child.key)).insert(0, "child ");
      return found;
    }
    if (read > iterations_read_max || page.lines.size() == children_listed_max) {
      is_incomplete_ = true;
    }
    return std::nullopt;
  }

  /// The search is bounded, so it begins with the iteration that needs attention (B2).
  std::vector<std::uint32_t> to_search(const engine::JobState& job, engine::StepIndex step) {
    std::vector<std::uint32_t> indices = unfinished(job, step);
    for (const auto& [parent, step_id, index] : trouble_) {
      if (!index || parent != job.id || step_id != job.definition->steps[step].id) continue;
      std::erase(indices, *index);
      indices.insert(indices.begin(), *index);
    }
    return indices;
  }

  /// Iterations that may be under way by the step's checkpoint, the oldest first.
  std::vector<std::uint32_t> unfinished(const engine::JobState& job, engine::StepIndex step) {
    const auto deferred = engine::last_deferred(job, step);
    if (deferred && !job.progress.active.contains(step)) return {*deferred};
    if (job.steps[step].phase == engine::Phase::compensate) return not_undone(job, step);
    const auto progress = flow::stored_state<flow::Progress>(reader_, {job.id, step});
    if (!progress) return {};
    std::vector<std::uint32_t> indices;
    for (const std::uint32_t open : progress->open) {
      if (indices.size() < iterations_read_max) indices.push_back(open);
    }
    if (indices.size() < progress->open.size()) is_incomplete_ = true;
    if (indices.empty()) indices.push_back(progress->index);
    return indices;
  }

  std::vector<std::uint32_t> not_undone(const engine::JobState& job, engine::StepIndex step) {
    const auto rollback = flow::stored_state<flow::RollbackState>(reader_, {job.id, step});
    if (!rollback) return {};
    std::vector<std::uint32_t> indices;
    if (engine::is_function(job, step)) {
      const engine::JobId starter = engine::undone_job(*job.definition).value_or(job.id);
      for (const auto& open : rollback->open) {
        const std::string key = flow::key_to_undo(reader_, {.job = starter, .step = step},
                                                  engine::operations_branch(), open.first);
        if (!key.empty()) indices.push_back(flow::operation_of(key));
      }
      return indices;
    }
    for (std::uint32_t index = rollback->remaining;
         index != 0 && indices.size() < iterations_read_max;) {
      indices.push_back(--index);
    }
    if (indices.size() < rollback->remaining) is_incomplete_ = true;
    return indices;
  }

  std::optional<engine::JobId> unsettled_child(engine::JobId starter,
                                               const storage::ChildPlace& place, bool is_undo) {
    if (is_undo) {
      const auto undo = flow::child_undo(reader_, starter, place);
      return undo && !undo->outcome ? std::optional(undo->job) : std::nullopt;
    }
    const auto child = reader_.child(starter, place);
    return child && !child->outcome ? std::optional(child->job) : std::nullopt;
  }

  std::optional<Blocker> inside(engine::JobId id, const std::string& body_path) {
    if (reads_ == bodies_read_max) {
      is_incomplete_ = true;
      return std::nullopt;
    }
    ++reads_;
    const auto loaded = reader_.find(id);
    if (!loaded) return std::nullopt;
    if (const auto damage = engine::damage_of(*loaded)) {
      return Blocker{{}, {.code = "parked", .message = damage->what(), .child = id}, {}, {}};
    }
    const engine::JobState job = engine::fold(*loaded);
    const engine::Mail& mail = loaded->mail;
    std::optional<Blocker> best;
    std::optional<Reason> timeout;
    for (Reason& reason : why_on_any_host(job, catalogue_, mail)) {
      if (reason.code == "timeout") timeout = reason;
      if (reason.code == "cleaning_up") cleanup_ = reason;
      if (reason.code == "condition_false" || engine::parse_notice_code(reason.code)) continue;
      if (reason.step.empty() && reason.code != "paused" && reason.code != "quarantined") continue;
      if (best && !waits_for_jobs(job, reason) && urgency_of(reason) == Urgency::normal) continue;
      std::string place = reason.step.empty() ? "" : ", step " + reason.step;
      std::optional<Blocker> found = below(job, reason);
      if (found) {
        place_below(*found, place.append(", "), body_path + ".");
      } else {
        reason = worker_reasons_.completed(std::move(reason), job);
        reason.child = id;
        const auto step = engine::find_step(*job.definition, reason.step);
        if (step) reason.phase = job.steps[*step].phase;
        std::string path = step ? path_of_step(body_path, job, *step) : "";
        std::optional<engine::Permit> permit = permit_of(reason, job, mail.permits);
        found = Blocker{std::move(place), without_flow_call(job, std::move(reason)),
                        std::move(permit), std::move(path)};
        if (step) found->type = job.definition->steps[*step].type;
      }
      keep_more_urgent(best, std::move(found));
    }
    if (best && timeout && (!best->timeout || timeout->until < best->timeout->until)) {
      best->timeout = std::move(timeout);
    }
    if (best) best->body = job.definition;
    return best;
  }

  storage::Reader& reader_;
  const engine::Catalogue& catalogue_;
  WorkerReasons& worker_reasons_;
  const std::vector<BodyPlace> trouble_;
  std::optional<Reason> cleanup_;
  std::size_t reads_ = 0;
  bool is_incomplete_ = false;
};

/// A step's id may contain dots, and an operator may have started the undo: then a path leads
/// elsewhere or nowhere.
bool path_leads_to(storage::Reader& reader, const engine::JobState& job, const Blocker& blocker) {
  if (blocker.path.empty()) return false;
  const auto found = runtime::find_step_by_path(
      reader, job, {.kind = engine::Verb::Kind::retry, .step = blocker.path});
  const auto* place = std::get_if<runtime::StepPlace>(&found);
  return place != nullptr && place->job == blocker.reason.child &&
         place->step == blocker.reason.step;
}

/// A body does not know the deadline of its job, or the timeout of a block around it.
engine::TimePoint end_of(const engine::JobState& job, const Blocker& blocker) {
  constexpr engine::TimePoint never = engine::TimePoint::max();
  const bool can_roll_back = !job.past_pivot && !job.deadline_passed && !job.backward;
  return std::min(can_roll_back ? engine::deadline_of(job).value_or(never) : never,
                  blocker.timeout ? blocker.timeout->until.value_or(never) : never);
}

/// Turns what was found below a step into a reason of that step.
Reason reason_of_blocker(const Scope& scope, const engine::JobState& job, const std::string& step,
                         const Blocker& found) {
  Reason cause = found.permit
                     ? with_semaphore(found.reason, *found.permit, scope, job.definition->tenant)
                     : with_core_wait(scope, found.reason, found.type);
  const std::string id = engine::to_text(cause.child.value_or(job.id));
  cause.step = step;
  if (cause.gives_up_at) cause.gives_up_at = std::min(*cause.gives_up_at, end_of(job, found));
  if (path_leads_to(scope.host.reader(), job, found)) cause.path = found.path;
  cause.message.insert(0, found.place + " (job " + id + "): ");
  return cause;
}

}  // namespace

std::vector<Reason> why_with_bodies(const Scope& scope, const engine::JobState& job,
                                    const engine::Mail& mail) {
  const auto catalogue = scope.host.catalogue();
  const std::string& tenant = job.definition->tenant;
  WorkerReasons worker_reasons(scope.settings.workers);
  BlockerSearch search(scope.host.reader(), *catalogue, job, worker_reasons);
  std::vector<Reason> reasons;
  std::size_t semaphores_read = 0;
  for (const Reason& reason : why_on_any_host(job, *catalogue, mail)) {
    const auto permit =
        semaphores_read < semaphores_read_max ? permit_of(reason, job, mail.permits) : std::nullopt;
    if (permit) ++semaphores_read;
    reasons.push_back(permit ? with_semaphore(reason, *permit, scope, tenant)
                             : without_flow_call(job, reason));
    reasons.back() = worker_reasons.completed(std::move(reasons.back()), job);
    if (const auto step = engine::find_step(*job.definition, reason.step)) {
      reasons.back() = with_core_wait(scope, reasons.back(), job.definition->steps[*step].type);
    }
    std::optional<Blocker> found = search.below(job, reason);
    if (search.take_incomplete()) reasons.back().message += "; not all child jobs were searched";
    if (!found || (job.paused && found->reason.code == "paused")) continue;
    reasons.push_back(reason_of_blocker(scope, job, reason.step, *found));
    for (const Blocker& other : found->other_waits) {
      reasons.push_back(reason_of_blocker(scope, job, reason.step, other));
    }
    if (!found->timeout) continue;
    found->timeout->step = reason.step;
    reasons.push_back(*std::move(found->timeout));
  }
  if (const auto& cleanup = search.cleanup()) reasons.push_back(*cleanup);
  for (Reason& doubt : doubts_of_bodies(scope.host.reader(), job)) {
    reasons.push_back(std::move(doubt));
  }
  for (Reason& unseen : unseen_events_of(scope.host.reader(), job)) {
    reasons.push_back(std::move(unseen));
  }
  if (auto resume = awaited_resume(scope.host.reader(), job)) reasons.push_back(*std::move(resume));
  explain_failed_starts(scope, reasons);
  return with_quota_wait(scope, *job.definition, std::move(reasons));
}

}  // namespace stepd::http
