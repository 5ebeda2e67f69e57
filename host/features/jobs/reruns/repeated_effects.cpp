#include "host/features/jobs/reruns/repeated_effects.hpp"

#include <algorithm>
#include <charconv>
#include <vector>

#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/functions/kept_history.hpp"
#include "host/core/flow/resume/work_effects.hpp"
#include "host/core/rules/derived_job.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/built_in_operation.hpp"
#include "model/damage.hpp"
#include "model/flow.hpp"
#include "model/resumption.hpp"
#include "storage/pages.hpp"

namespace stepd::http {
namespace {

constexpr std::size_t effects_named_max = 8;
constexpr std::size_t effect_reads_max = 200;

/// Collects the steps with standing effects in a job's tree, in the order in which they ended.
struct EffectSearch {
  storage::Reader& reader;
  std::vector<std::string> found{};
  std::size_t reads = 0;
  bool is_cut = false;

  /// Operations with a number below `first_operation` are kept by the rerun.
  void search(const flow::SettledWork& work, engine::StepIndex step,
              std::uint32_t first_operation = 0) {
    const engine::JobState& job = work.job;
    const engine::StepDefinition& definition = job.definition->steps[step];
    if (definition.is_finally || definition.type.starts_with("wait.") ||
        engine::is_multi_wait(*job.definition)) {
      return;
    }
    const bool has_children = job.steps[step].children.spawned_in_row != 0;
    const bool has_kept_work = flow::kept_operations(*job.definition, step) != nullptr ||
                               continued_step(*job.definition, step) != nullptr;
    const bool has_only_bodies = has_children && (definition.flow || is_function(job, step));
    if (has_only_bodies ? has_kept_work : !flow::effects_in(reader, work, step).lasting().empty()) {
      const std::string path = work.path_of(step);
      add(definition.flow ? path : definition.type + " (" + path + ")");
    }
    if (has_children) search_children(work, step, first_operation);
  }

  void search_children(const flow::SettledWork& work, engine::StepIndex step,
                       std::uint32_t first_operation) {
    constexpr std::size_t page = storage::lines_per_read;
    for (std::uint32_t after = 0; !is_cut;) {
      const auto lines = reader.settled_children(work.job.id, step, after, page);
      for (const storage::ChildLine& line : lines) {
        after = line.number;
        is_cut = is_cut || ++reads > effect_reads_max;
        if (is_cut || engine::is_name_of_undo(line.key)) continue;
        if (first_operation != 0 && flow::operation_of(line.key) < first_operation) continue;
        const auto loaded = engine::unless_damaged(reader.find(line.job));
        if (!loaded) {
          add("perhaps the work of job " + engine::to_text(line.job) + ", whose record is gone");
          continue;
        }
        const flow::SettledWork child = work_below(reader, work, step, engine::fold(*loaded));
        if (is_cleanup(*child.job.definition)) continue;
        for (engine::StepIndex each = 0; each < child.job.steps.size(); ++each) search(child, each);
      }
      if (lines.size() < page) return;
    }
  }

  void add(std::string effect) {
    is_cut = is_cut || found.size() == effects_named_max;
    if (!is_cut) found.push_back(std::move(effect));
  }
};

}  // namespace

RepeatedEffects repeated_effects(storage::Reader& reader, const engine::LoadedJob& job,
                                 const std::string& from) try {
  flow::SettledWork work{.job = engine::fold(job)};
  if (!work.job.settled || engine::undone_job(*work.job.definition)) return {};
  work.is_undone = !work.job.backward && reader.undo_of(job.id).has_value();
  const std::size_t bracket = from.find('[');
  const std::string first_step = from.substr(0, bracket);
  std::vector<engine::KeptStep> kept;
  if (!from.empty()) {
    const auto made = derive(work.job, {.kind = engine::Verb::Kind::rerun, .step = first_step});
    const auto* rerun = std::get_if<engine::DerivedJob>(&made);
    if (rerun != nullptr && rerun->definition.origin) kept = rerun->definition.origin->kept;
  }
  EffectSearch effects{.reader = reader};
  for (engine::StepIndex step = 0; step < work.job.steps.size(); ++step) {
    if (std::ranges::count(kept, step, &engine::KeptStep::step) != 0) continue;
    const bool is_partly_kept =
        bracket != std::string::npos && work.job.definition->steps[step].id == first_step;
    std::uint32_t first_operation = 0;
    if (is_partly_kept)
      std::from_chars(from.data() + bracket + 1, from.data() + from.size(), first_operation);
    effects.search(work, step, first_operation);
  }
  return {std::move(effects.found), effects.is_cut};
} catch (const engine::UnreadableRecord&) {
  return {};
} catch (const storage::StoreError&) {
  return {};  // The rerun may have been accepted already, so its answer must not fail.
}

}  // namespace stepd::http
