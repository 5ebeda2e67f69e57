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
/// Owned by the steps of that job that are still to be written.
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
class TreeWriter {
 public:
  TreeWriter(const Scope& scope, const Query& query, JsonWriter& json)
      : reader_(scope.host.reader()),
        catalogue_(scope.host.catalogue()),
        progress_(scope.settings.progress),
        output_bytes_max_(scope.settings.limits.output_bytes_max),
        json_(json),
        limit_(query.limit()),
        pages_(query.all("from")),
        unused_pages_(pages_.begin(), pages_.end()),
        wanted_(query.all("include")) {}

  void write(const SharedTreeJob& root, const std::vector<engine::Reason>& reasons) {
    tenant_ = root->loaded.tenant;
    for (const engine::Reason& reason : reasons) {
      if (!reason.path.empty()) wanted_.push_back(reason.path);
    }
    const std::optional<engine::JobId> undone = engine::undone_job(*root->state.definition);
    if (const SharedTreeJob executed = undone ? load(*undone) : root) {
      add_steps(executed, root, root->state.id, "");
    }
    json_.key("steps");
    json_.begin_array();
    while (!open_.empty() && (!is_spent() || leads_on(open_.front().path))) {
      const TreeStep step = std::move(open_.front());
      open_.pop_front();
      write_step(step);
    }
    json_.end_array();
    is_truncated_ = is_truncated_ || !open_.empty();
    json_.member("truncated", is_truncated_);
    if (is_truncated_ || unused_pages_.empty()) return;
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

  void write_step(const TreeStep& step) {
    const engine::JobState& job = step.job->state;
    const engine::StepDefinition& definition = job.definition->steps[step.index];
    const engine::Branch& branch = engine::branch_in(job, step.index);
    ++jobs_read_;  // Counting a loop's iterations reads too, even if none of them is shown.
    json_.begin_object();
    json_.member("job", engine::to_text(step.owner));
    json_.member("step", definition.id);
    json_.member("path", step.path);
    std::set<std::uint32_t> iterations =
        branch.is_loop() ? write_page(step) : std::set<std::uint32_t>{0};
    if (!branch.racers.empty()) iterations.merge(write_winner(step, branch));
    json_.key("bodies");
    json_.begin_array();
    for (const std::uint32_t index : iterations) {
      const std::string path = path_of_iteration(step.path, branch, index);
      // A wanted iteration is read beyond the bound; the request limits how many there are.
      if (is_spent() && !leads_on(path)) {
        is_truncated_ = true;
        continue;
      }
      const auto iteration = branch.is_loop() ? std::optional(index) : std::nullopt;
      const std::string key = body_key(branch, index);
      write_body(step, path, iteration, definition.compensation ? engine::name_of_undo(key) : key);
      if (!branch.handlers.empty()) write_body(step, path, iteration, handler_key(branch, index));
    }
    json_.end_array();
    json_.end_object();
  }

  /// Returns the winner's number, if there is one. It is in the checkpoint until the losers have
  /// ended (G3).
  std::set<std::uint32_t> write_winner(const TreeStep& step, const engine::Branch& race) {
    const engine::JobState& job = step.job->state;
    text::JsonText output = job.steps[step.index].output;
    if (output.empty()) {
      output = flow::stored_state<flow::RaceState>(reader_, {job.id, step.index})
                   .value_or(flow::RaceState{})
                   .output;
    }
    const std::string_view id = output.empty() ? "" : text::child(output.view(), "winner");
    json_.key("winner");
    for (std::uint32_t index = 0; index < race.racers.size() && id.starts_with('"'); ++index) {
      if (!text::stands_for(id, race.racers[index].job->name)) continue;
      json_.text(race.racers[index].job->name);
      return {index};
    }
    json_.null();
    return {};
  }

  /// Returns the iterations of the page, the wanted ones and the one that failed.
  std::set<std::uint32_t> write_page(const TreeStep& step) {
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
    write_iterations(json_, *count);
    json_.member("from", first);
    if (kept != nullptr || continued != nullptr) {
      json_.member("kept_below", kept != nullptr ? kept->count : next);
    }
    json_.key("next");
    next < count->started ? json_.integer(next) : json_.null();
    return iterations;
  }

  void write_body(const TreeStep& step, const std::string& path,
                  std::optional<std::uint32_t> iteration, const std::string& key) {
    const auto child = reader_.child(step.job->state.id, {step.index, key});
    const SharedTreeJob body = child ? load(child->job) : nullptr;
    if (!child || !body) return;
    const auto undo_id =
        step.is_undone || child->discarded ? reader_.undo_of(body->state.id) : std::nullopt;
    const SharedTreeJob undo = undo_id ? load(*undo_id) : nullptr;
    const engine::JobDefinition& definition = *body->state.definition;
    json_.begin_object();
    json_.member("path", path);
    json_.key("iteration");
    iteration ? json_.integer(*iteration) : json_.null();
    json_.member("handler", key.ends_with("catch"));
    if (engine::is_name_of_undo(key)) json_.member("compensation", true);
    if (!engine::branch_in(step.job->state, step.index).racers.empty()) {
      json_.member("racer", definition.name);
      json_.member("discarded", child->discarded);
    }
    const std::optional<engine::Cause>& cause = body->state.cause;
    if (cause && cause->kind == engine::Cause::Kind::deadline &&
        cause->error.code == engine::timed_out_code && !engine::has_inherited_timeout(definition)) {
      json_.member("timed_out", true);
    }
    write_operation(json_, *child);
    if (!child->operation.empty()) {
      write_operation_label(json_, flow::operation_name(child->operation), body->state,
                            *catalogue_);
      if (child->discarded && is_wait(definition)) json_.member("lost", true);
    }
    json_.key("step_paths");
    json_.begin_array();
    for (engine::StepIndex index = 0; index < definition.steps.size(); ++index) {
      json_.text(path_of_step(path, body->state, index));
    }
    json_.end_array();
    write_run("run", *body);
    if (undo) write_run("undo", *undo);
    json_.end_object();
    add_steps(body, undo ? undo : body, body->state.id, path);
  }

  void write_run(std::string_view name, const TreeJob& job) {
    const JobKin kin{.children = job.loaded.mail.children,
                     .imported_at = job.loaded.imported_at,
                     .progress = progress_};
    json_.key(name);
    json_.begin_object();
    json_.member(
        "job", text::JsonText(job_json(job.state, engine::word_of(job.state, job.loaded.head), kin,
                                       output_bytes_max_)));
    json_.key("rows");
    write_journal_rows(json_, job.loaded.rows, step_ids(*job.state.definition));
    json_.end_object();
  }

  /// Null if the job is gone. After an import, its id may belong to another tenant's job.
  SharedTreeJob load(engine::JobId id) {
    ++jobs_read_;
    auto loaded = engine::unless_damaged(reader_.find(id));
    if (!loaded || loaded->tenant != tenant_) return nullptr;
    bytes_read_ += loaded->definition.size() + loaded->shared_values.view().size();
    for (const engine::StoredRow& row : loaded->rows) bytes_read_ += row.entries.size();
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
  JsonWriter& json_;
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

Answer show_tree(const Scope& scope, Request& request) {
  engine::LoadedJob loaded = find_job(scope, request);
  engine::JobState state = engine::fold(loaded);
  const auto root = std::make_shared<const TreeJob>(TreeJob{std::move(loaded), std::move(state)});
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  TreeWriter(scope, request.query, json)
      .write(root, why_with_bodies(scope, root->state, root->loaded.mail));
  json.end_object();
  return reply;
}

}  // namespace stepd::http
