#include <algorithm>
#include <utility>
#include <variant>

#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "host/core/call/call_limits.hpp"
#include "host/core/definition/arguments.hpp"
#include "host/core/definition/function_job.hpp"
#include "host/core/definition/job_parser.hpp"
#include "host/core/definition/validate.hpp"
#include "host/core/flow/child_undo.hpp"
#include "host/core/runtime/live_host.hpp"
#include "host/core/runtime/postings/function_submits.hpp"
#include "host/core/runtime/sent_event.hpp"
#include "host/core/runtime/stored_workflows.hpp"
#include "host/core/runtime/verbs/permit_loan.hpp"
#include "host/core/values/job_values.hpp"
#include "model/damage.hpp"
#include "model/flow.hpp"
#include "model/submit_child.hpp"
#include "storage/pages.hpp"

namespace stepd::runtime {
namespace {

std::string told(const std::vector<text::Problem>& problems) {
  std::string text;
  for (const text::Problem& problem : problems) {
    if (!text.empty()) text += "; ";
    text += problem.pointer + ": " + problem.message;
  }
  return text;
}

/// Returns what the parser would make of such a job, whose step is named after its type.
engine::ParsedJob job_of_one_step(const plugin::CheckJob& wish, const std::string& name,
                                  const engine::Limits& limits) {
  constexpr std::size_t levels_above = 3;  // These are the job, its steps and the step.
  const std::size_t depth_max =
      std::max<std::size_t>(limits.json_depth_max, levels_above) - levels_above;
  engine::ParsedJob parsed;
  if (const auto fault = text::find_fault(wish.json, depth_max)) {
    parsed.problems.push_back({fault->code, "/steps/0/args" + fault->pointer, fault->message});
    return parsed;
  }
  parsed.definition.name = name;
  engine::StepDefinition& step = parsed.definition.steps.emplace_back();
  step.id = wish.step_type.substr(wish.step_type.rfind('.') + 1);
  step.type = wish.step_type;
  step.args = text::JsonText(text::without_blanks(wish.json));
  return parsed;
}

/// Returns a catalogue in which `build` takes the new steps of all types that it offers, or null if
/// it does so already.
std::shared_ptr<const engine::Catalogue> preferring_build(const engine::Catalogue& current,
                                                          engine::ModuleHash build) {
  std::shared_ptr<engine::Catalogue> catalogue;
  for (const auto& [name, builds] : current.earlier) {
    for (const engine::EarlierBuild& earlier : builds) {
      if (earlier.type.module != build) continue;
      if (!catalogue) catalogue = std::make_shared<engine::Catalogue>(current);
      catalogue->types.insert_or_assign(name, earlier.type);
    }
  }
  return catalogue;
}

plugin::ChildNow now_of(const storage::ChildLine& line) {
  if (line.damaged) throw engine::damage_of(line);
  return {.key = line.key, .job = line.job, .number = line.number, .outcome = line.outcome};
}

}  // namespace

/// What the daemon answers to one call, question by question. The call's ports fill in the outputs.
class LiveHost::Answers final {
 public:
  Answers(LiveHost& host, const engine::CallRequest& call)
      : host_(host), reader_(host.at_.reader), call_(call) {}

  engine::BlobStatus operator()(plugin::SaveRecord& wish) const {
    if (call_.is_function) return engine::BlobStatus::fenced;  // Its checkpoint is the host's.
    engine::BlobOffered offered{
        call_.id, {}, wish.kind, std::move(wish.key), std::move(wish.bytes)};
    engine::add_named(std::move(wish.sends), call_, offered.spawns, offered.messages);
    for (plugin::NamedJob& child : wish.children) {
      // A deploy may have changed the verdict. The checkpoint must not pass the job by then.
      auto checked = (*this)(plugin::CheckJob{std::move(child.json)});
      if (checked.index() != 0 || call_.phase != engine::Phase::execute)
        return engine::BlobStatus::fenced;
      offered.spawns.push_back(
          {.key = std::move(child.key), .definition = std::get<0>(std::move(checked))});
    }
    offered.spawns = with_stored_parts(std::move(offered.spawns));
    return host_.save(std::move(offered));
  }

  std::vector<engine::StepBlob> operator()(const plugin::TellRecords&) const {
    auto blobs = intact_blobs(call_.id.job);
    if (!call_.executed_in) return blobs;
    // What execute left stands in the job that ran it.
    for (auto& blob : intact_blobs(*call_.executed_in)) {
      if (blob.phase == engine::Phase::execute) blobs.push_back(std::move(blob));
    }
    return blobs;
  }

  plugin::SendStatus operator()(plugin::SendEvent& wish) const {
    return status_of(host_.send_of_call(event_of(call_, wish)));
  }

  plugin::CheckedJob operator()(const plugin::CheckJob& wish) const {
    const engine::EngineSettings& rules = host_.settings_.engine;
    if (wish.is_submit && !call_.is_function) return engine::submit_child(call_, wish.json);
    if (wish.is_submit) {
      return FunctionSubmits(host_, rules.limits, rules.defaults).body_for(call_, wish.json);
    }
    auto types = host_.catalogue();
    // An operation is written for the build that asks for it, which may have been replaced (H3).
    const auto own = call_.is_function ? preferring_build(*types, call_.module) : nullptr;
    if (own) types = own;
    engine::ParsedJob parsed = wish.step_type.empty()
                                   ? parse(wish.json, rules.limits, own.get())
                                   : job_of_one_step(wish, call_.step, rules.limits);
    if (!parsed.problems.empty()) return told(parsed.problems);
    const bool has_key = !parsed.definition.key.empty();
    if (has_key && !engine::starts_outbox_jobs(call_.type)) {
      return "/key: must be left out: a job that a step starts is named by the step's own key for "
             "it";
    }
    if (parsed.definition.transaction) {
      return "/transaction: must be left out: a job that a step starts belongs to that step's "
             "outcome";
    }
    if (!wish.compensation.empty() && !parsed.definition.steps.empty()) {
      const plugin::CheckedJob body = (*this)(plugin::CheckJob{.json = wish.compensation});
      if (const auto* problem = std::get_if<std::string>(&body)) return "compensate: " + *problem;
      const engine::Branch branch{.body = {.job = std::get<0>(body)}};
      parsed.definition.steps.front().compensation = {
          std::make_shared<const engine::Flow>(engine::Flow{.branches = {branch}})};
    }
    parsed.definition.tenant = call_.tenant;
    // An operation is a body (F7): it inherits the pin, and a workflow's arguments are data.
    text::JsonText data;
    if (call_.is_function) {
      parsed.definition.pin = call_.flow_job->pin;
      if (parsed.definition.workflow) data = std::exchange(parsed.definition.args, {});
      if (data.view().size() > rules.limits.args_bytes_max) {
        return "/args: has more than " + std::to_string(rules.limits.args_bytes_max) +
               " bytes, the limit; store large content elsewhere and pass a reference to it";
      }
    }
    engine::Validated validated =
        call_.is_function
            ? engine::validate(std::move(parsed.definition), *types, rules.defaults, rules.limits)
            : engine::validate_submitted(std::move(parsed.definition), *types, rules.defaults,
                                         rules.limits, sender());
    if (validated.problems.empty() && !data.empty()) {
      validated.problems = engine::bind_arguments(validated.definition, std::move(data));
    }
    if (!validated.problems.empty()) return told(validated.problems);
    engine::QueueLookup queues = stored_queues(reader_, call_.tenant);
    const std::vector<text::Problem> unfit = engine::check_queues(validated.definition, queues);
    if (!unfit.empty()) return told(unfit);
    // A child could not give way to the job that has its key, so a helper submits this one (P15).
    if (has_key) return engine::submit_child(call_, wish.json);
    if (validated.definition.admission) host_.learn_queues();
    return std::make_shared<const engine::JobDefinition>(std::move(validated.definition));
  }

  std::optional<plugin::ChildNow> operator()(const plugin::TellChild& wish) const {
    const auto line = reader_.child(starter(), {call_.step_index, wish.key});
    return line ? std::optional(now_of(*line)) : std::nullopt;
  }

  std::vector<plugin::ChildNow> operator()(const plugin::TellSettled& wish) const {
    std::vector<plugin::ChildNow> children;
    std::size_t bytes = 0;
    std::uint32_t after = wish.after;
    for (std::size_t left = plugin::call_limits::children_told_max; left != 0;) {
      const std::size_t count = std::min(left, storage::lines_per_read);
      const auto lines = reader_.settled_children(starter(), call_.step_index, after, count);
      for (const storage::ChildLine& line : lines) {
        after = line.number;
        if (engine::is_name_of_undo(line.key)) continue;
        plugin::ChildNow& child = children.emplace_back(now_of(line));
        if (child.outcome) child.outcome->error.details = {};  // A plugin does not get them.
        bytes += child.outcome ? engine::whole_size(child.outcome->output.view()) : 0;
        if (bytes >= plugin::TellSettled::bytes_max) return children;
      }
      left = lines.size() < count ? 0 : left - count;
    }
    return children;
  }

  plugin::CheckedUndo operator()(const plugin::CheckUndo& wish) const {
    return flow::check_undo(reader_, call_, wish.key);
  }

  std::optional<plugin::ChildNow> operator()(const plugin::TellUndo& wish) const {
    const storage::ChildPlace place{call_.step_index, wish.key};
    auto undo = flow::child_undo(reader_, starter(), place);
    const bool is_awaited = undo && !undo->outcome && call_.phase == engine::Phase::compensate;
    if (const auto child = is_awaited ? reader_.child(starter(), place) : std::nullopt) {
      lend_permit(reader_, host_.ask_jobs(), call_.id.job, child->job);
    }
    return undo;
  }

  plugin::JobFolder operator()(const plugin::TellFiles&) const {
    return plugin::create_job_folder(plugin::job_folder_of(host_.settings_.files, call_));
  }

  plugin::WholeOutput operator()(const plugin::TellOutput& wish) const {
    const auto& outputs = call_.earlier_outputs;
    const auto found = std::ranges::find(outputs, wish.step, &engine::EarlierOutput::step);
    return {.json = found == outputs.end() ? text::JsonText() : found->output};
  }

 private:
  /// The jobs that a checkpoint starts are cut like those of an outcome (Z2).
  [[nodiscard]] std::vector<engine::Spawn> with_stored_parts(
      std::vector<engine::Spawn> jobs) const {
    engine::Outcome started{.kind = engine::OutcomeKind::suspended, .spawns = std::move(jobs)};
    values::attach_cutter(host_.large_values(), call_, started);
    if (started.cutter) host_.store_pieces(started.cutter->cut(started));
    return std::move(started.spawns);
  }

  [[nodiscard]] engine::Sender sender() const {
    return engine::starts_outbox_jobs(call_.type) ? engine::Sender::knows_code
                                                  : engine::Sender::any;
  }

  /// The stored row of a function has the newest schema, which may not fit a caller of an earlier
  /// build. Only such a caller has `types`.
  [[nodiscard]] engine::ParsedJob parse(std::string_view json, const engine::Limits& limits,
                                        const engine::Catalogue* types) const {
    if (types == nullptr) return parse_with_workflows(json, limits, reader_, call_.tenant);
    constexpr int tries_max = 10;
    for (int tries = 1;; ++tries) {
      WorkflowReads reads(reader_, call_.tenant);
      const auto find = [&](const engine::WorkflowName& name) {
        const engine::StepType* type = types->find(name.name);
        const bool is_own = type != nullptr && type->is_function && type->module == call_.module;
        const auto row = is_own ? workflow_row(reader_, call_.tenant, name) : std::nullopt;
        if (!is_own || !row || row->key.kind != engine::DefinitionKind::function) {
          return reads.find(name);
        }
        return std::optional(engine::WorkflowText{1, workflow_of_function(*type), false});
      };
      engine::ParsedJob parsed = engine::parse_job(json, limits, find);
      if (tries == tries_max || reads.are_consistent()) return parsed;
    }
  }

  [[nodiscard]] std::vector<engine::StepBlob> intact_blobs(engine::JobId job) const {
    auto blobs = reader_.blobs(job, call_.step_index);
    for (const engine::StepBlob& blob : blobs) {
      if (blob.damaged) throw engine::damage_of(job, blob);
    }
    return blobs;
  }

  /// The job whose step started the jobs that the call may ask about.
  [[nodiscard]] engine::JobId starter() const { return call_.executed_in.value_or(call_.id.job); }

  LiveHost& host_;
  storage::Reader& reader_;
  const engine::CallRequest& call_;
};

plugin::HostAnswer LiveHost::answer(const engine::CallRequest& call,
                                    plugin::CallQuestion question) {
  return plugin::answered_by(Answers(*this, call), question);
}

}  // namespace stepd::runtime
