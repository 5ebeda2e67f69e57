#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/flow_iteration.hpp"
#include "host/core/flow/flow_residue.hpp"
#include "host/core/flow/functions/rerun_plan.hpp"
#include "host/core/flow/item_list.hpp"
#include "host/core/flow/resume/resume_plan.hpp"
#include "host/core/rules/body_paths.hpp"
#include "host/core/rules/job_machine.hpp"

namespace stepd::flow {
namespace {

/// Decides about the iterations of a loop, race or block. It reads them as a call of the old step
/// would, so it also sees what an earlier resume has kept.
class LoopResume {
 public:
  LoopResume(const ResumeContext& context, const SettledWork& work, engine::StepIndex step,
             const WorkEffects& effects, const engine::JobDefinition* latest)
      : context_(context),
        work_(work),
        step_(step),
        effects_(effects),
        latest_(latest),
        path_(work.path_of(step)),
        request_(request_of(work.job, step, {})),
        call_{.request = request_,
              .reader = context.reader,
              .limits = context.limits,
              .now = context.now},
        branch_(call_.branch()),
        iterations_(call_, shared_) {
    request_.has_blobs = true;
  }

  StepResumePlan plan() && {
    if (branch_.for_each) {
      plan_items();
    } else if (branch_.racers.empty()) {
      plan_repetition();
    } else {
      plan_race();
    }
    std::ranges::sort(plan_.continued.bodies, {}, &engine::ContinuedBody::key);
    return std::move(plan_);
  }

 private:
  using Child = std::optional<SettledWork>;

  void plan_items() {
    if (engine::items_in(request_.args.view()).empty()) return;
    const auto state = load_state<ItemLoopState>(call_).value_or(ItemLoopState{});
    shared_ = state.context;
    iterations_.children().expect_all();
    ItemList items(call_);
    std::uint64_t offset = ItemList::first_offset;
    for (std::uint32_t index = 0; items.has_item_at(offset); ++index) {
      const std::string_view item = items.item_at(offset);
      offset += item.size() + 1;
      decide({.index = index, .value = item, .is_new = index >= state.started});
    }
  }

  /// Each iteration builds on the one before, so only the last one can be continued.
  void plan_repetition() {
    const engine::ContinuedStep* earlier = iterations_.continued();
    auto saved = load_state<RepetitionState>(call_);
    if (!saved && earlier != nullptr)
      saved = RepetitionState{.index = earlier->first_index, .previous = earlier->previous};
    if (!saved) return;
    const RepetitionState& state = *saved;
    if (state.index != 0 && !effects_.revoked.empty()) {
      return require_nothing_after(effects_.revoked, effects_);
    }
    for (std::uint32_t index = 0; index < state.index; ++index) list(plan_.report.kept, index);
    if (state.index != 0) note_whole_body(0);
    shared_ = state.context;
    plan_.continued.first_index = state.index;
    plan_.continued.previous = state.previous;
    decide(
        {.index = state.index, .value = state.previous.empty() ? "null" : state.previous.view()});
    if (branch_.until)
      plan_.report.new_key.add(path_ + '[' + std::to_string(state.index + 1) + "..]");
  }

  /// A racer without effects starts afresh, or its old timer would win at once.
  void plan_race() {
    for (std::uint32_t index = 0; index < branch_.racers.size(); ++index) {
      const std::string key = body_key(branch_, index);
      const Child racer = child(key);
      go_on(index, key, effects_of(racer).lasting().empty() ? Child() : racer);
    }
  }

  void decide(const Iteration& iteration) {
    const std::uint32_t index = iteration.index;
    if (const auto* kept = kept_iteration(iterations_.continued(), index)) return keep(*kept);
    const std::string key = body_key(branch_, index);
    const std::string catch_key = handler_key(branch_, index);
    if (!iteration.is_new && !is_revoked(key) && !is_revoked(catch_key)) {
      const Iteration::State state = iterations_.state_of(iteration);
      if (const auto* done = std::get_if<Iteration::Done>(&state)) {
        return keep({.index = index, .output = done->output, .is_left_out = done->is_left_out});
      }
    }
    const Child body = iteration.is_new ? Child() : child(key);
    const Child handler = iteration.is_new || branch_.handlers.empty() ? Child() : child(catch_key);
    const engine::ContinuedBody* earlier = continued_body(iterations_.continued(), key);
    if (earlier != nullptr && earlier->origin.empty()) {
      plan_.continued.bodies.push_back(*earlier);
    } else if (!handler || (handler->job.backward && effects_of(handler).lasting().empty())) {
      return go_on(index, key, body);  // No handler has dealt with the failure.
    } else if (body) {
      plan_.continued.bodies.push_back(
          {.key = key,
           .caught = body->job.cause.value_or(engine::Cause{}).error,
           .is_in_doubt = residue_of(context_.reader, body->job.id).is_in_doubt});
    }
    note_whole_body(index);
    plan_.report.kept.add("the caught failure of " + path_of_iteration(path_, branch_, index));
    go_on(index, catch_key, handler);
  }

  /// The loop's output ends at its size limit, so it never reads the outputs beyond that (F4).
  void keep(engine::KeptIteration kept) {
    if (output_bytes_ >= context_.limits.output_bytes_max) kept.output = {};
    output_bytes_ += engine::whole_size(kept.output.view());
    list(plan_.report.kept, kept.index);
    note_whole_body(kept.index);
    plan_.continued.iterations.push_back(std::move(kept));
  }

  /// A body that has not started passes on what an earlier resume has planned for it.
  void go_on(std::uint32_t index, const std::string& key, const Child& body) {
    if (!body) {
      const engine::ContinuedBody* earlier = continued_body(iterations_.continued(), key);
      if (earlier == nullptr) return list(plan_.report.new_key, index);
      plan_.continued.bodies.push_back(*earlier);
      note_whole_body(index);
      PathList& paths = earlier->is_in_doubt ? plan_.report.same_key : plan_.report.kept;
      return paths.add("a part of " + path_of_iteration(path_, branch_, index));
    }
    const ResumePlan inner =
        plan_resume(context_, *body, key == body_key(branch_, index) ? latest_ : nullptr);
    if (!inner.report.takes_over_work()) return list(plan_.report.new_key, index);
    plan_.report.add(inner.report);
    plan_.continued.bodies.push_back({.key = key,
                                      .origin = encode_origin(inner.origin),
                                      .is_in_doubt = !inner.report.same_key.paths().empty()});
    body_bytes_ += plan_.continued.bodies.back().origin.size();
    if (body_bytes_ <= context_.limits.expanded_bytes_max) return;
    throw RerunRefused("the unfinished iterations of " + text::in_quotes(path_) +
                       " would keep more than " +
                       std::to_string(context_.limits.expanded_bytes_max) +
                       " bytes; submit a job for the remaining work");
  }

  /// The plan takes over this iteration's body as a whole, so none of its steps may change (J18).
  void note_whole_body(std::uint32_t index) {
    if (latest_ == nullptr || !plan_.report.changed.empty()) return;
    plan_.report.changed = path_of_iteration(path_, branch_, index);
  }

  [[nodiscard]] Child child(const std::string& key) const {
    const auto line = context_.reader.child(work_.job.id, {.step = step_, .key = key});
    if (!line) return std::nullopt;
    const auto loaded = context_.reader.find(line->job);
    if (loaded) return work_below(context_.reader, work_, step_, engine::fold(*loaded));
    throw RerunRefused(
        "a body of " + text::in_quotes(path_) +
        " has been removed; rerun the whole job (--again), which repeats its effects");
  }

  [[nodiscard]] WorkEffects effects_of(const Child& body) const {
    return body ? effects_in(context_.reader, *body) : WorkEffects{};
  }
  [[nodiscard]] bool is_revoked(const std::string& key) const {
    const Child body = effects_.revoked.empty() ? Child() : child(key);
    return body && !body->job.backward && !effects_of(body).revoked.empty();
  }
  void list(PathList& paths, std::uint32_t index) const {
    branch_.is_loop() ? paths.add(path_, index) : paths.add(path_);
  }

  const ResumeContext& context_;
  const SettledWork& work_;
  const engine::StepIndex step_;
  const WorkEffects& effects_;
  const engine::JobDefinition* const latest_;
  const std::string path_;
  engine::CallRequest request_;
  const FlowCall call_;
  const engine::Branch& branch_;
  IterationContext shared_;
  Iterations iterations_;
  StepResumePlan plan_;
  std::size_t output_bytes_ = 0;
  std::size_t body_bytes_ = 0;
};

}  // namespace

StepResumePlan plan_resumed_loop(const ResumeContext& context, const SettledWork& work,
                                 engine::StepIndex step, const WorkEffects& effects,
                                 const engine::JobDefinition* latest) {
  return LoopResume(context, work, step, effects, latest).plan();
}

}  // namespace stepd::flow
