#include <algorithm>
#include <charconv>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/flow_residue.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/functions/kept_history.hpp"
#include "host/core/flow/states.hpp"
#include "host/core/rules/body_paths.hpp"
#include "host/features/jobs/explain/blocking_child.hpp"
#include "host/features/jobs/labels/operation_label.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/routes.hpp"
#include "model/damage.hpp"
#include "model/large_value.hpp"
#include "model/resumption.hpp"

/// A bounded part of a job's tree, with the journals of its bodies (B4).
namespace stepd::http {
namespace {

constexpr std::size_t tree_jobs_max = 300;
constexpr std::size_t tree_bytes_max = std::size_t{8} << 20U;
/// Of a loop inside an iteration, unless `from` names it.
constexpr std::size_t inner_iterations_max = 3;

struct TreeJob {
  engine::LoadedJob loaded;
  engine::JobState state;
};
/// Owned by the steps of that job that are still to be shown.
using SharedTreeJob = std::shared_ptr<const TreeJob>;

/// A step with bodies.
struct TreeStep {
  SharedTreeJob job;  // that executed it
  engine::StepIndex index = 0;
  std::string path;
  engine::JobId owner{};  // under which the client knows the step: `job`, or the undo it asked for
  bool is_undone = false;
};

/// The number behind `prefix` at the start of the text.
std::optional<std::uint32_t> number_behind(std::string_view text, std::string_view prefix) {
  std::uint32_t number = 0;
  if (!text.starts_with(prefix)) return std::nullopt;
  const auto read = std::from_chars(text.data() + prefix.size(), text.data() + text.size(), number);
  return read.ec == std::errc{} ? std::optional(number) : std::nullopt;
}

/// Walks level by level, so that a wide loop does not use up the reads of the steps beside it.
/// Steps on the way to a wanted path go first.
class TreeWalk {
 public:
  TreeWalk(const Scope& scope, const api::ShowTreeRequest& request)
      : reader_(scope.host.reader()),
        catalogue_(scope.host.catalogue()),
        progress_(scope.settings.progress),
        output_bytes_max_(scope.settings.limits.output_bytes_max),
        is_summary_(request.summary == true),
        limit_(request.limit),
        pages_(request.from),
        unused_pages_(pages_.begin(), pages_.end()),
        wanted_(request.include) {}

  api::Tree walk(const SharedTreeJob& root, const std::vector<engine::Reason>& reasons) {
    tenant_ = root->loaded.tenant;
    for (const engine::Reason& reason : reasons) {
      if (!reason.path.empty()) wanted_.push_back(reason.path);
    }
    const std::optional<engine::JobId> undone = engine::undone_job(*root->state.definition);
    if (const SharedTreeJob executed = undone ? load(*undone) : root) {
      add_steps(executed, root, root->state.id, "");
    }
    api::Tree tree;
    while (!open_.empty() && (!is_spent() || leads_on(open_.front().path))) {
      const TreeStep step = std::move(open_.front());
      open_.pop_front();
      tree.steps.push_back(visit_step(step));
    }
    tree.truncated = is_truncated_ || !open_.empty();
    if (tree.truncated || unused_pages_.empty()) return tree;
    refuse(400, "bad_parameter",
           text::in_quotes(*unused_pages_.begin()) + " names no iteration of a loop that job " +
               engine::to_text(root->state.id) + " has begun; a path looks like reserve[20]");
  }

 private:
  /// `latest` is the job's undo if it has one, and else the job itself.
  void add_steps(const SharedTreeJob& job, const SharedTreeJob& latest, engine::JobId owner,
                 const std::string& body_path) {
    const engine::JobDefinition& definition = *job->state.definition;
    for (engine::StepIndex index = 0; index < definition.steps.size(); ++index) {
      const bool is_undone = index < latest->state.steps.size() &&
                             latest->state.steps[index].phase == engine::Phase::compensate;
      const SharedTreeJob& starter =
          is_undone && definition.steps[index].compensation ? latest : job;
      if (!has_bodies(starter->state, index) || starter->state.steps[index].last_call == 0)
        continue;
      TreeStep step{.job = starter,
                    .index = index,
                    .path = body_path.empty() ? definition.steps[index].id
                                              : path_of_step(body_path, job->state, index),
                    .owner = owner,
                    .is_undone = is_undone};
      if (leads_on(step.path)) {
        open_.push_front(std::move(step));
      } else {
        open_.push_back(std::move(step));
      }
    }
  }

  [[nodiscard]] bool leads_on(const std::string& path) const {
    const auto is_below = [&path](const std::string& other) {
      return other.starts_with(path) && (other.size() == path.size() || other[path.size()] == '.' ||
                                         other[path.size()] == '[');
    };
    return std::ranges::any_of(wanted_, is_below) || std::ranges::any_of(pages_, is_below);
  }

  api::TreeStep visit_step(const TreeStep& step) {
    const engine::JobState& job = step.job->state;
    const engine::StepDefinition& definition = job.definition->steps[step.index];
    const engine::Branch& branch = engine::branch_in(job, step.index);
    ++jobs_read_;  // Counting a loop's iterations reads too, even if none of them is shown.
    api::TreeStep shown{
        .job = engine::to_text(step.owner), .step = definition.id, .path = step.path};
    std::set<std::uint32_t> iterations =
        branch.is_loop() ? add_page(shown, step) : std::set<std::uint32_t>{0};
    if (!branch.racers.empty()) {
      auto& winner = shown.winner.emplace();
      if (const auto index = winner_of(step, branch)) {
        winner = branch.racers[*index].job->name;
        iterations.insert(*index);
      }
    }
    for (const std::uint32_t index : iterations) {
      const std::string path = path_of_iteration(step.path, branch, index);
      // A wanted iteration is read beyond the bound; the request limits how many there are.
      if (is_spent() && !leads_on(path)) {
        is_truncated_ = true;
        continue;
      }
      const auto iteration = branch.is_loop() ? std::optional(index) : std::nullopt;
      const std::string key = body_key(branch, index);
      const auto add = [&](const std::string& child) {
        if (auto body = visit_body(step, path, iteration, child)) {
          shown.bodies.push_back(*std::move(body));
        }
      };
      add(definition.compensation ? engine::name_of_undo(key) : key);
      if (!branch.handlers.empty()) add(handler_key(branch, index));
    }
    return shown;
  }

  /// Returns the winner's number, if there is one. It is in the checkpoint until the losers have
  /// ended (G3).
  std::optional<std::uint32_t> winner_of(const TreeStep& step, const engine::Branch& race) {
    const engine::JobState& job = step.job->state;
    text::JsonText output = job.steps[step.index].output;
    if (output.empty()) {
      output = flow::stored_state<flow::RaceState>(reader_, {job.id, step.index})
                   .value_or(flow::RaceState{})
                   .output;
    }
    const std::string_view id = output.empty() ? "" : text::child(output.view(), "winner");
    for (std::uint32_t index = 0; index < race.racers.size() && id.starts_with('"'); ++index) {
      if (text::stands_for(id, race.racers[index].job->name)) return index;
    }
    return std::nullopt;
  }

  /// Returns the iterations of the page, the wanted ones and the one that failed.
  std::set<std::uint32_t> add_page(api::TreeStep& shown, const TreeStep& step) {
    const TreeJob& job = *step.job;
    const std::string prefix = step.path + "[";
    std::set<std::uint32_t> iterations;
    std::uint32_t first = 0;
    std::size_t limit = step.path.find(']') == std::string::npos ? limit_ : inner_iterations_max;
    for (const std::string& page : pages_) {
      const auto index = number_behind(page, prefix);
      if (!index) continue;
      if (page != prefix + std::to_string(*index) + "]") {
        iterations.insert(*index);
        continue;
      }
      first = *index;
      limit = limit_;
      unused_pages_.erase(page);
    }
    for (const std::string& path : wanted_) {
      if (const auto index = number_behind(path, prefix)) iterations.insert(*index);
    }
    if (const auto index = flow::failed_iteration(reader_, job.state, step.index))
      iterations.insert(*index);
    const auto count = loop_count(reader_, job.state, step.index, job.loaded.mail.children);
    if (!count) return {};
    std::uint32_t next = first;
    // What a rerun has kept is shown with the job that ran it, and takes no room in the page.
    const auto* kept = flow::kept_operations(*job.state.definition, step.index);
    const auto earlier = kept != nullptr ? flow::KeptHistory::from(*kept) : flow::KeptHistory{};
    const auto* continued = continued_step(*job.state.definition, step.index);
    for (; next < count->started && limit != 0; ++next) {
      if (is_kept_iteration(continued, next)) continue;
      if (next < earlier.operations.size() && earlier.operations[next].restart.empty()) continue;
      iterations.insert(next);
      --limit;
    }
    shown.iterations = api::Json(api::to_json(count->field()));
    shown.from = first;
    if (kept != nullptr || continued != nullptr) {
      shown.kept_below = kept != nullptr ? kept->count : next;
    }
    shown.next = next < count->started ? std::optional<api::Integer>(next) : std::nullopt;
    return iterations;
  }

  std::optional<api::TreeBody> visit_body(const TreeStep& step, const std::string& path,
                                          std::optional<std::uint32_t> iteration,
                                          const std::string& key) {
    const auto child = reader_.child(step.job->state.id, {step.index, key});
    const SharedTreeJob body = child ? load(child->job) : nullptr;
    if (!child || !body) return std::nullopt;
    const auto undo_id =
        step.is_undone || child->discarded ? reader_.undo_of(body->state.id) : std::nullopt;
    const SharedTreeJob undo = undo_id ? load(*undo_id) : nullptr;
    const engine::JobDefinition& definition = *body->state.definition;
    const std::optional<engine::Cause>& cause = body->state.cause;
    api::TreeBody shown{
        .path = path,
        .iteration = iteration,
        .handler = key.ends_with("catch"),
        .compensation = if_true(engine::is_name_of_undo(key)),
        .timed_out = if_true(cause && cause->kind == engine::Cause::Kind::deadline &&
                             cause->error.code == engine::timed_out_code &&
                             !engine::has_inherited_timeout(definition)),
        .run = run_of(*body)};
    if (!engine::branch_in(step.job->state, step.index).racers.empty()) {
      shown.racer = definition.name;
      shown.discarded = child->discarded;
    }
    if (!child->operation.empty()) {
      const std::string name(flow::operation_name(child->operation));
      shown.operation = name;
      shown.discarded = child->discarded;
      shown.label = operation_label(name, definition);
      shown.summary = or_null(operation_summary(body->state, *catalogue_));
      shown.lost = if_true(child->discarded && is_wait(definition));
    }
    for (engine::StepIndex index = 0; index < definition.steps.size(); ++index) {
      shown.step_paths.push_back(path_of_step(path, body->state, index));
    }
    if (undo) shown.undo = run_of(*undo);
    add_steps(body, undo ? undo : body, body->state.id, path);
    return shown;
  }

  [[nodiscard]] api::TreeRun run_of(const TreeJob& job) const {
    const JobKin kin{.children = job.loaded.mail.children,
                     .imported_at = job.loaded.imported_at,
                     .progress = progress_};
    return {
        shown_job(job.state, engine::word_of(job.state, job.loaded.head), kin, output_bytes_max_),
        shown_rows(job.loaded.rows, step_ids(*job.state.definition))};
  }

  /// Null if the job is gone. After an import, its id may belong to another tenant's job.
  SharedTreeJob load(engine::JobId id) {
    ++jobs_read_;
    auto loaded = engine::unless_damaged(reader_.find(id));
    if (!loaded || loaded->tenant != tenant_) return nullptr;
    const auto add = [this](std::string_view record) {
      bytes_read_ += is_summary_ ? record.size() : engine::whole_size(record);
    };
    add(loaded->definition);
    add(loaded->shared_values.view());
    for (const engine::StoredRow& row : loaded->rows) add(row.entries);
    engine::JobState state = engine::fold(*loaded);
    return std::make_shared<const TreeJob>(TreeJob{*std::move(loaded), std::move(state)});
  }

  [[nodiscard]] bool is_spent() const {
    return jobs_read_ >= tree_jobs_max || bytes_read_ >= tree_bytes_max;
  }

  storage::Reader& reader_;
  const std::shared_ptr<const engine::Catalogue> catalogue_;  // The host shares it.
  const runtime::ProgressBoard* progress_;
  const std::size_t output_bytes_max_;
  const bool is_summary_;
  const std::size_t limit_;
  const std::vector<std::string> pages_;
  std::set<std::string> unused_pages_;
  std::vector<std::string> wanted_;
  std::string tenant_;
  std::deque<TreeStep> open_;
  std::size_t jobs_read_ = 0;
  std::size_t bytes_read_ = 0;
  bool is_truncated_ = false;
};

}  // namespace

api::Tree show_tree(const Scope& scope, const api::ShowTreeRequest& request) {
  engine::LoadedJob loaded = find_job(scope, request);
  engine::JobState state = engine::fold(loaded);
  const auto root = std::make_shared<const TreeJob>(TreeJob{std::move(loaded), std::move(state)});
  return TreeWalk(scope, request)
      .walk(root, why_with_bodies(scope, root->state, root->loaded.mail));
}

}  // namespace stepd::http
