#include "host/features/definitions/change_effects.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/definition/semaphore_definition.hpp"
#include "host/core/definition/value_reads.hpp"
#include "host/core/runtime/stored_workflows.hpp"
#include "host/core/values/parts.hpp"
#include "host/features/definitions/documents.hpp"
#include "host/features/definitions/unsettled_jobs.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/flow.hpp"
#include "model/tags.hpp"
#include "storage/survey.hpp"

namespace stepd::http {
namespace {

using engine::DefinitionKind;
using Effects = std::vector<ChangeEffect>;

constexpr std::size_t effect_count_max = 1000;

std::string in_parentheses(std::int64_t count) { return "(" + std::to_string(count) + ")"; }

bool has_concurrency(const engine::SemaphorePolicy& policy) {
  return policy.overall.concurrency != 0 || policy.per_key.concurrency != 0;
}

/// Whether `after` allows at most what `before` does, where zero means unlimited.
bool is_as_low(std::uint32_t after, std::uint32_t before) {
  return before == 0 || (after != 0 && after <= before);
}

/// The permits of one queue, limit or schedule.
struct PermitLoad {
  PermitLoad(storage::Reader& reader, const engine::DefinitionKey& key)
      : owner{key.tenant, key.kind, key.name},
        policy(reader.policy(owner).value_or(engine::SemaphorePolicy{})) {
    const auto counts = reader.semaphore({owner}).value_or(storage::Semaphore{}).counts;
    waiting = counts.waiting + counts.waiting_for_keys + counts.granted;
    running = counts.used;
  }

  [[nodiscard]] bool is_busy() const { return waiting + running != 0; }
  /// Returns "jobs (2 waiting, 1 running)".
  [[nodiscard]] std::string work() const {
    return std::string(owner.kind == DefinitionKind::limit ? "calls (" : "jobs (") +
           std::to_string(waiting) + " waiting, " + std::to_string(running) + " running)";
  }

  engine::SemaphoreOwner owner;
  engine::SemaphorePolicy policy;
  std::int64_t waiting = 0;
  std::int64_t running = 0;
};

/// The effects of changing or deleting a queue or a limit (Q7).
class SemaphoreEffects {
 public:
  SemaphoreEffects(storage::Reader& reader, const Transition& change)
      : reader_(reader), change_(change), load_(reader, change.key) {}

  Effects list() && {
    if (change_.after.empty()) {
      is_queue() ? queue_deletion() : limit_deletion();
      return std::move(effects_);
    }
    const auto before = engine::parse_semaphore(change_.key.kind, change_.before.view()).definition;
    const auto after = engine::parse_semaphore(change_.key.kind, change_.after.view()).definition;
    if (key_source(change_.before) != key_source(change_.after)) key_change(before, after);
    if (!load_.is_busy()) return std::move(effects_);
    const bool is_raised =
        !is_as_low(after.policy.overall.concurrency, before.policy.overall.concurrency);
    if (effects_.empty() && is_raised && is_queue() && after.key) outdated_keys(*after.key);
    if (before.policy != after.policy) {
      effects_.push_back({"new_numbers", "the new numbers apply at once to its " + load_.work() +
                                             "; running ones finish"});
    }
    if (before.overlap != after.overlap && after.overlap == engine::Overlap::debounce) {
      effects_.push_back(
          {"new_overlap",
           "the next job of a key drops all that wait for that key, among its " + load_.work()});
    } else if (before.overlap != after.overlap) {
      effects_.push_back({"new_overlap",
                          "the new overlap policy applies when the next job arrives, "
                          "and counts its " +
                              load_.work()});
    }
    if (before.step != after.step ||
        string_member(change_.before.view(), "if") != string_member(change_.after.view(), "if")) {
      effects_.push_back({"new_match", "its " + load_.work() +
                                           " stay under this limit, even if they no longer match"});
    }
    return std::move(effects_);
  }

 private:
  [[nodiscard]] bool is_queue() const { return change_.key.kind == DefinitionKind::queue; }

  static std::string key_source(const text::JsonText& document) {
    const std::string_view per_key = text::child(document.view(), "per_key");
    return per_key.empty() ? std::string() : string_member(per_key, "key");
  }

  [[nodiscard]] UnsettledJobs queued_jobs() const {
    return find_unsettled(reader_, change_.key.tenant,
                          {engine::tag_text(engine::queue_tag, change_.key.name)});
  }

  void limit_deletion() {
    if (load_.waiting == 0) return;
    effects_.push_back({"waiters_released", "its waiting calls " + in_parentheses(load_.waiting) +
                                                " start at once, under no limit"});
  }

  void queue_deletion() {
    const bool restricts = load_.policy != engine::SemaphorePolicy{};
    if (load_.waiting != 0) {
      effects_.push_back({"waiters_released",
                          "its waiting jobs " + in_parentheses(load_.waiting) +
                              " start at once, beside the running ones " +
                              in_parentheses(load_.running),
                          restricts});
    } else if (load_.running != 0 && has_concurrency(load_.policy)) {
      effects_.push_back({"holders_released",
                          "its running jobs " + in_parentheses(load_.running) +
                              " no longer keep other jobs from starting",
                          true});
    } else if (restricts) {
      const UnsettledJobs jobs = queued_jobs();
      if (jobs.is_complete && std::cmp_less_equal(jobs.ids.size(), load_.running)) return;
      effects_.push_back({"waiters_released",
                          "those of its unsettled jobs " + jobs.count_text() +
                              " that are delayed, prepared or paused start without a queue",
                          true});
    }
  }

  void key_change(const engine::SemaphoreDefinition& before,
                  const engine::SemaphoreDefinition& after) {
    const std::uint32_t overall = after.policy.overall.concurrency;
    if (load_.is_busy() && before.key && after.key) {
      // Old and new requests for one account count under two keys, whatever the numbers are.
      effects_.push_back(
          {"key_changed",
           "its " + load_.work() +
               " keep their old keys, so new ones for the same key run beside them",
           overall != 1 || before.policy.per_key.interval != engine::Duration::zero()});
    } else if (load_.is_busy() && before.key) {
      effects_.push_back({"key_removed", "its " + load_.work() + " are no longer limited per key",
                          !is_as_low(overall, before.policy.per_key.concurrency)});
    } else if (load_.is_busy()) {
      effects_.push_back({"key_added",
                          "its " + load_.work() + " have no key, so per_key does not apply to them",
                          !is_as_low(overall, before.policy.overall.concurrency)});
    }
    if (is_queue() && after.key) jobs_without_key(*after.key);
  }

  std::int64_t count_jobs(const std::vector<engine::JobId>& ids,
                          const std::function<bool(engine::JobId)>& counts) {
    std::int64_t count = 0;
    reader_.read_each(ids.size(), [&](std::size_t at) { count += counts(ids[at]) ? 1 : 0; });
    return count;
  }

  /// An earlier change of the key may have been harmless only under the old overall concurrency.
  void outdated_keys(const expression::Expression& key) {
    const auto outdated = count_jobs(queued_jobs().ids, [&](engine::JobId id) {
      const auto job = engine::unless_damaged(reader_.find(id));
      if (!job) return false;
      const auto held = std::ranges::find(job->mail.permits, load_.owner, &engine::Permit::owner);
      if (held == job->mail.permits.end()) return false;
      const engine::JobDefinition definition = engine::decode_definition(job->definition);
      engine::ValueReads reads;
      reads.add(key);
      values::PartReader parts(reader_, job->tenant);
      const std::string args = engine::opened(definition.args.view(), reads.members["args"], parts);
      const auto now = engine::spelled_semaphore_key(key, {job->tenant, args});
      const auto* name = std::get_if<text::ValueName>(&now);
      return name == nullptr ||
             (name->text != held->key && std::ranges::count(name->spellings, held->key) == 0);
    });
    if (outdated == 0) return;
    effects_.push_back({"key_changed",
                        "its jobs from before the last change of its key " +
                            in_parentheses(outdated) +
                            " keep their old keys, so new ones for the same key run beside them",
                        true});
  }

  /// A job that has not asked for its permit yet, such as a delayed one, gets the new key.
  void jobs_without_key(const expression::Expression& key) {
    const UnsettledJobs jobs = queued_jobs();
    if (jobs.ids.empty()) return;
    std::set<engine::JobId> have_asked;
    const auto asked = static_cast<std::size_t>(load_.waiting + load_.running);
    if (asked != 0) {
      for (const auto& each : reader_.holders({load_.owner}, asked)) have_asked.insert(each.job);
      std::vector<storage::Semaphore> semaphores =
          reader_.key_semaphores(load_.owner, std::nullopt, effect_count_max);
      semaphores.push_back({.name = {load_.owner}});
      for (const storage::Semaphore& semaphore : semaphores) {
        for (const auto& each : reader_.waiters(semaphore.name, asked)) have_asked.insert(each.job);
      }
    }
    const auto failing = count_jobs(jobs.ids, [&](engine::JobId id) {
      const auto job =
          have_asked.contains(id) ? std::nullopt : engine::unless_damaged(reader_.find(id));
      if (!job) return false;
      const engine::JobDefinition definition = engine::decode_definition(job->definition);
      return std::holds_alternative<engine::Error>(
          engine::semaphore_key(key, {definition.tenant, definition.args.view()}));
    });
    if (failing == 0) return;
    effects_.push_back({"key_missing",
                        "its jobs that start later and whose args do not yield the new key " +
                            in_parentheses(failing) + " fail with bad_arguments",
                        true});
  }

  storage::Reader& reader_;
  const Transition& change_;
  const PermitLoad load_;
  Effects effects_;
};

/// What the jobs of a workflow, subscription or schedule use, at any depth.
struct JobUses {
  std::string own_queue{};
  std::set<std::string> queues{};
  std::set<std::pair<std::string, std::uint32_t>> workflows{};

  void add(const engine::JobDefinition& job) {
    if (job.admission && !job.admission->queue.empty()) queues.insert(job.admission->queue);
    if (job.workflow) workflows.emplace(job.workflow->name, job.workflow->version);
    for (const engine::StepDefinition& step : job.steps) {
      for (const engine::JobDefinition* body : engine::body_jobs(step)) add(*body);
    }
  }
};

/// The effects of changing or deleting a workflow, a subscription or a schedule.
class JobSourceEffects {
 public:
  JobSourceEffects(const Scope& scope, const Transition& change)
      : scope_(scope), reader_(scope.host.reader()), change_(change), key_(change.key) {}

  Impact impact(const engine::WorkflowLookup& workflows) && {
    const JobUses before = uses_of(change_.before, [this](const engine::WorkflowName& name) {
      return runtime::find_workflow(reader_, key_.tenant, name);
    });
    const JobUses after = uses_of(change_.after, workflows);
    for (const auto& used : after.workflows) {
      const bool was_used = std::ranges::any_of(
          before.workflows, [&used](const auto& each) { return each.first == used.first; });
      if (was_used && !before.workflows.contains(used)) impact_.follows.push_back(used.first);
    }
    if (change_.before == change_.after && impact_.follows.empty()) return {};
    const UnsettledJobs jobs = unsettled({});
    if (jobs.may_exist()) {
      add({"jobs_keep_copy", "its unsettled jobs " + jobs.count_text() +
                                 " go on with the definition that they were accepted with"});
      if (!change_.after.empty()) queue_moves(before, after);
    }
    if (key_.kind == DefinitionKind::schedule) schedule(jobs);
    if (key_.kind == DefinitionKind::subscription) subscription();
    return std::move(impact_);
  }

 private:
  void add(ChangeEffect effect) { impact_.effects.push_back(std::move(effect)); }

  [[nodiscard]] JobUses uses_of(const text::JsonText& document,
                                const engine::WorkflowLookup& workflows) const {
    const bool is_workflow = key_.kind == DefinitionKind::workflow;
    if (document.empty() || (!is_workflow && text::child(document.view(), "job").empty()))
      return {};
    const engine::Limits& limits = scope_.settings.limits;
    engine::JobDefinition job =
        (is_workflow ? engine::parse_workflow(document.view(), limits, workflows)
                     : engine::parse_job(text::child(document.view(), "job"), limits, workflows))
            .definition;
    if (is_workflow) job.workflow.reset();
    JobUses uses{.own_queue = job.admission ? job.admission->queue : std::string()};
    uses.add(job);
    return uses;
  }

  /// The jobs of a subscription have no tag, but they are named after it.
  [[nodiscard]] UnsettledJobs unsettled(const std::string& queue) const {
    std::vector<std::string> tags;
    if (!queue.empty()) tags.push_back(engine::tag_text(engine::queue_tag, queue));
    if (key_.kind == DefinitionKind::subscription) {
      return find_unsettled(reader_, key_.tenant, std::move(tags), key_.name);
    }
    const bool is_workflow = key_.kind == DefinitionKind::workflow;
    tags.push_back(
        engine::tag_text(is_workflow ? engine::workflow_tag : engine::schedule_tag, key_.name));
    return find_unsettled(reader_, key_.tenant, std::move(tags));
  }

  void queue_moves(const JobUses& before, const JobUses& after) {
    for (const std::string& queue : before.queues) {
      if (after.queues.contains(queue)) continue;
      // A job that has not reached a sub-workflow yet will enter that one's old queue.
      const UnsettledJobs jobs = unsettled(queue == before.own_queue ? queue : std::string());
      if (!jobs.may_exist()) continue;
      const auto policy = reader_.policy({key_.tenant, DefinitionKind::queue, queue});
      add({"queue_left",
           "its unsettled jobs " + jobs.count_text() + " keep the queue " + text::in_quotes(queue) +
               ", so new jobs run beside them and may overtake them",
           policy && has_concurrency(*policy)});
    }
    if (!before.queues.empty() || after.queues.empty()) return;
    add({"queue_joined", "its unsettled jobs do not count in the queue " +
                             text::in_quotes(*after.queues.begin()) +
                             ", so new jobs run beside them"});
  }

  void schedule(const UnsettledJobs& jobs) {
    const PermitLoad load(reader_, key_);
    if (!change_.after.empty()) {
      if (!jobs.may_exist() || overlap_of(change_.before) == overlap_of(change_.after)) return;
      const bool is_unguarded =
          overlap_of(change_.before) == "allow" || overlap_of(change_.after) == "allow";
      return add({"new_overlap", is_unguarded ? "new firings run beside its unsettled jobs"
                                              : "the new overlap policy applies from the next "
                                                "firing on, and counts its unsettled jobs"});
    }
    if (load.waiting == 0) {
      const bool has_jitter = !string_member(change_.before.view(), "jitter").empty();
      if (!has_jitter || std::cmp_less_equal(jobs.ids.size(), load.running)) return;
      return add(
          {"firing_withdrawn", "a job that its jitter delays is cancelled at its start time"});
    }
    const std::string count = in_parentheses(load.waiting);
    if (load.policy.paused) {
      return add({"hold_released",
                  "the jobs that its pause holds " + count + " start, one at a time", true});
    }
    add({"waiters_remain", "its waiting jobs " + count + " still start, one at a time"});
  }

  static std::string overlap_of(const text::JsonText& document) {
    const std::string overlap = string_member(document.view(), "overlap");
    return overlap.empty() ? "skip" : overlap;
  }

  void subscription() {
    const std::string type = string_member(change_.before.view(), "type");
    if (!change_.after.empty() && string_member(change_.after.view(), "type") == type) return;
    add({"type_dropped", "messages of the type " + type + " are no longer delivered to it"});
    const storage::DeadLetterFilter filter{
        .tenant = key_.tenant, .subscriber = key_.name, .type = type};
    const std::size_t dead =
        scope_.settings.survey->dead_letter_numbers(filter, {}, effect_count_max).size();
    if (dead == 0) return;
    add({"dead_letters_orphaned", std::string("its dead letters of that type (") +
                                      (dead == effect_count_max ? "at least " : "") +
                                      std::to_string(dead) + ") can no longer be replayed"});
  }

  const Scope& scope_;
  storage::Reader& reader_;
  const Transition& change_;
  const engine::DefinitionKey& key_;
  Impact impact_;
};

}  // namespace

Impact impact_of(const Scope& scope, const Transition& transition,
                 const engine::WorkflowLookup& workflows) {
  if (transition.before.empty()) return {};
  const DefinitionKind kind = transition.key.kind;
  if (kind == DefinitionKind::webhook) return {};
  if (kind == DefinitionKind::queue || kind == DefinitionKind::limit) {
    return {.effects = SemaphoreEffects(scope.host.reader(), transition).list()};
  }
  return JobSourceEffects(scope, transition).impact(workflows);
}

}  // namespace stepd::http
