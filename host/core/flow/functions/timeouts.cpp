#include "host/core/flow/functions/timeouts.hpp"

#include <set>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/flow_residue.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "model/damage.hpp"
#include "storage/pages.hpp"

namespace stepd::flow {
namespace {

/// Searches a job and its bodies for a step that has taken effect and has no compensation.
class EffectSearch {
 public:
  enum class Scope : std::uint8_t { all, after_rollback_began };

  EffectSearch(storage::Reader& reader, Scope scope) : reader_(reader), scope_(scope) {}

  bool finds_in(const engine::LoadedJob& loaded) {
    std::set<engine::StepIndex> late;
    bool has_turned_back = false;
    const auto note = [&](const engine::JobState& /*job*/, const engine::JournalRow& row) {
      for (const engine::Entry& entry : row.entries) {
        has_turned_back = has_turned_back || std::holds_alternative<engine::TurnedBack>(entry);
        const auto* move = std::get_if<engine::StepMoved>(&entry);
        if (move != nullptr && has_turned_back) late.insert(move->step);
      }
    };
    const engine::JobState job = engine::fold(loaded, note);
    if (engine::is_cleanup(*job.definition)) return false;
    for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
      if (job.definition->steps[step].flow || engine::is_function(job, step)) {
        if (finds_below({.job = job.id, .step = step})) return true;
      } else if (scope_ == Scope::all || job.steps.size() == 1 || late.contains(step)) {
        if (stands(job, step)) return true;
      }
    }
    return false;
  }

 private:
  static bool stands(const engine::JobState& job, engine::StepIndex step) {
    return job.steps[step].effect != engine::Effect::none && !engine::only_reads(job, step) &&
           !engine::is_wait(job.definition->steps[step]) && !engine::needs_compensation(job, step);
  }

  bool finds_below(storage::StepOfJob step) {
    constexpr std::size_t page = storage::lines_per_read;
    for (std::uint32_t after = 0;;) {
      const auto children = reader_.settled_children(step.job, step.step, after, page);
      for (const storage::ChildLine& child : children) {
        after = child.number;
        if (!child.outcome || engine::is_name_of_undo(child.key)) continue;
        if (scope_ != Scope::all && child.outcome->word == engine::JobWord::succeeded) continue;
        const auto loaded = reader_.find(child.job);
        if (loaded && finds_in(*loaded)) return true;
      }
      if (children.size() < page) return false;
    }
  }

  storage::Reader& reader_;
  const Scope scope_;
};

}  // namespace

bool has_succeeded_too_late(storage::Reader& reader, const storage::ChildLine& child) {
  if (child.operation.empty() || !child.outcome) return false;
  if (child.outcome->error.code != engine::timed_out_code) return false;
  const auto loaded = reader.find(child.job);
  if (!loaded) return false;
  const auto body = engine::fold(*loaded).definition;
  return engine::has_timeout(*body) && !engine::has_inherited_timeout(*body) &&
         EffectSearch(reader, EffectSearch::Scope::after_rollback_began).finds_in(*loaded);
}

std::optional<std::string> effect_of_loser(const FlowCall& call, std::uint32_t operation,
                                           Winner winner) {
  const auto child = call.reader.child(
      call.parent(), {.step = call.request.step_index, .key = std::to_string(operation)});
  if (!child || !child->outcome) return std::nullopt;
  if (winner == Winner::timer) {
    const auto loaded = call.reader.find(child->job);
    if (!loaded || !EffectSearch(call.reader, EffectSearch::Scope::all).finds_in(*loaded))
      return {};
  } else if (!residue_of(call.reader, child->job).is_in_doubt) {
    return std::nullopt;
  }
  return "operation " + text::in_quotes(operation_name(child->operation)) + " (job " +
         engine::to_text(child->job) + ") has lost flow.first" +
         (winner == Winner::timer ? " to a timer" : "") +
         ", but may have left an effect that nothing compensates";
}

/// The error of a body that has rolled back is its cause, so only its journal has its flag.
std::string hidden_effect_in(storage::Reader& reader, const storage::ChildLine& child) {
  if (!child.outcome || engine::is_name_of_undo(child.key)) return {};
  if (child.outcome->word == engine::JobWord::succeeded) {
    const engine::Error& error = child.outcome->error;
    return error.code == engine::hidden_effect_code ? error.message : std::string();
  }
  const auto loaded = engine::unless_damaged(reader.find(child.job));
  const auto flag =
      loaded ? engine::fold(*loaded).hidden_effect : engine::Rare<engine::HiddenEffect>();
  return flag ? flag->fact : std::string();
}

std::string hidden_effect_after(const FlowCall& call, std::uint32_t seen) {
  constexpr std::size_t page = 32;  // Each child comes with its output.
  while (true) {
    const auto children =
        call.reader.settled_children(call.parent(), call.request.step_index, seen, page);
    for (const storage::ChildLine& child : children) {
      if (std::string fact = hidden_effect_in(call.reader, child); !fact.empty()) return fact;
      seen = child.number;
    }
    if (children.size() < page) return {};
  }
}

}  // namespace stepd::flow
