#include "host/core/flow/functions/operation.hpp"

#include <algorithm>
#include <map>
#include <memory>

#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "base/time/span.hpp"
#include "host/core/definition/step_graph.hpp"
#include "host/core/flow/child_undo.hpp"
#include "host/core/flow/flow_iteration.hpp"
#include "host/core/flow/functions/built_in_operations.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/functions/map_operation.hpp"
#include "host/core/rules/function_rules.hpp"
#include "model/name_check.hpp"

namespace stepd::flow {
namespace {

using engine::JobDefinition;

constexpr std::size_t operation_name_bytes_max = 220;
constexpr std::size_t digest_bytes_max = 64;

/// Writes literal arguments in the job format, where a field that begins with `$` has a meaning.
class LiteralArguments {
 public:
  explicit LiteralArguments(std::string_view secrets) {
    if (!secrets.starts_with('{')) return;
    text::JsonCursor cursor(secrets);
    for (cursor.open(); cursor.more();) {
      std::string pointer = text::unquoted(cursor.key());
      secrets_[std::move(pointer)] = cursor.take();
    }
  }

  /// Throws TurnRefused.
  std::string escaped(std::string_view args, const std::string& subject) && {
    append(args, "");
    if (secrets_.empty()) return std::move(json_);
    refuse_as_bug(subject + " has a secret at " + text::in_quotes(secrets_.begin()->first) +
                  ", which is not in its arguments or is in an object with a field that begins "
                  "with $; pass the secret as an argument of its own");
  }

 private:
  void append(std::string_view value, const std::string& pointer) {
    if (const auto secret = secrets_.extract(pointer)) {
      json_.append(R"({"$secret":)").append(secret.mapped()) += '}';
      return;
    }
    const bool is_object = value.starts_with('{');
    const bool is_plain = secrets_.empty() && value.find("\"$") == std::string_view::npos &&
                          value.find("\"\\u0024") == std::string_view::npos;
    if (is_plain || (!is_object && !value.starts_with('['))) {
      json_ += value;
    } else if (is_object && has_special_field(value)) {
      json_.append(R"({"$literal":)").append(value) += '}';
    } else {
      append_parts(value, pointer);
    }
  }

  void append_parts(std::string_view value, const std::string& pointer) {
    const bool is_object = value.starts_with('{');
    json_ += value.front();
    text::JsonCursor cursor(value);
    cursor.open();
    for (std::size_t index = 0; cursor.more(); ++index) {
      if (index != 0) json_ += ',';
      const std::string_view key = is_object ? cursor.key() : "";
      if (is_object) json_.append(key) += ':';
      append(cursor.take(), is_object ? text::pointer_to(pointer, text::unquoted(key))
                                      : text::pointer_to(pointer, index));
    }
    json_ += is_object ? '}' : ']';
  }

  static bool has_special_field(std::string_view object) {
    text::JsonCursor cursor(object);
    for (cursor.open(); cursor.more(); cursor.take()) {
      if (text::unquoted(cursor.key()).starts_with('$')) return true;
    }
    return false;
  }

  std::map<std::string, std::string_view> secrets_;
  std::string json_;
};

std::string_view args_in(std::string_view operation) {
  const std::string_view args = text::child(operation, "args");
  return args.empty() ? "{}" : args;
}

/// Returns the operation's `runs_on` as a further field of a job or step, if it has one.
std::string runs_on_field(std::string_view operation) {
  const std::string_view label = text::child(operation, "runs_on");
  return label.empty() || label == "null" ? "" : R"(,"runs_on":)" + std::string(label);
}

/// An inline body is named after the step that runs it, and its one step after its type.
std::string job_of_step(std::string_view operation, const std::string& name,
                        const std::string& subject) {
  const std::string type = string_field(operation, "step");
  std::string job = R"({"name":)" + text::in_quotes(name) + R"(,"steps":[{"id":)" +
                    text::in_quotes(type.substr(type.rfind('.') + 1)) + R"(,"step":)" +
                    text::in_quotes(type) + R"(,"args":)";
  job += LiteralArguments(text::child(operation, "secrets")).escaped(args_in(operation), subject);
  for (const std::string_view option : {"retry", "timeout", "heartbeat"}) {
    const std::string_view value = text::child(operation, option);
    if (!value.empty() && value != "null") job.append(",\"").append(option).append("\":") += value;
  }
  return job + runs_on_field(operation) + "}]}";
}

plugin::CheckJob job_to_submit(std::string_view operation, const std::string& subject) {
  for (const char* option :
       {"retry", "timeout", "heartbeat", "compensate", "within", "secrets", "runs_on"}) {
    const std::string_view value = text::child(operation, option);
    if (value.empty() || value == "null") continue;
    refuse_as_bug(subject + " has the option " + option +
                  ", but flow.submit takes only id; remove it");
  }
  return {.json = std::string(args_in(operation)), .is_submit = true};
}

/// Most operations are a step type with arguments, and need not be written and parsed as a job.
std::optional<plugin::CheckJob> job_of_bare_step(std::string_view operation,
                                                 const std::string& subject) {
  const auto fields = text::fields_named(operation, "step", "args", "secrets", "workflow", "retry",
                                         "timeout", "heartbeat", "compensate", "runs_on");
  const auto is_absent = [](std::string_view value) { return value.empty() || value == "null"; };
  if (!std::all_of(fields.begin() + 2, fields.end(), is_absent)) return std::nullopt;
  std::string type = fields[0].starts_with('"') ? text::unquoted(fields[0]) : "";
  const std::string_view args = fields[1].empty() ? "{}" : fields[1];
  if (type.empty() || type == engine::submit_step_type || !args.starts_with('{'))
    return std::nullopt;
  return plugin::CheckJob{.json = LiteralArguments("").escaped(args, subject),
                          .step_type = std::move(type)};
}

plugin::CheckJob job_of_operation(const FlowCall& call, std::string_view operation,
                                  const std::string& subject) {
  if (auto bare = job_of_bare_step(operation, subject)) return *std::move(bare);
  if (const std::string name = string_field(operation, "workflow"); !name.empty()) {
    std::string job = R"({"workflow":)" + text::in_quotes(name) + R"(,"args":)";
    return {.json = job.append(args_in(operation)) + runs_on_field(operation) + '}'};
  }
  if (string_field(operation, "step") == engine::submit_step_type) {
    return job_to_submit(operation, subject);
  }
  plugin::CheckJob wish{.json = job_of_step(operation, call.request.step, subject)};
  if (const std::string_view undo = text::child(operation, "compensate"); undo.starts_with('{')) {
    const std::string type = string_field(operation, "step");
    wish.compensation = job_of_step(undo, type.substr(type.rfind('.') + 1), subject);
  }
  return wish;
}

/// Returns how many levels of bodies the job has below itself.
std::size_t levels_in(const JobDefinition& job) {
  std::size_t levels = 0;
  for (const engine::StepDefinition& step : job.steps) {
    for (const JobDefinition* body : engine::body_jobs(step)) {
      levels = std::max(levels, 1 + levels_in(*body));
    }
  }
  return levels;
}

std::string lack_of_type(const engine::StepDefinition& step, const std::string& subject) {
  return subject + " needs the step type " + text::in_quotes(step.type) +
         ", which no plugin, worker or step server offers; correct the name, or start what offers "
         "it";
}

/// The turn waits for an unknown type, and not the operation (J8), because then a misspelt type
/// can be corrected without contradicting the history.
void require_known_type(const engine::StepDefinition& step, const std::string& subject) {
  if (!step.snapshot) {
    const text::JsonText details(R"({"step_type":)" + text::in_quotes(step.type) + '}');
    throw TurnRefused({.kind = engine::OutcomeKind::not_started,
                       .error = {.code = std::string(engine::type_missing_code),
                                 .message = lack_of_type(step, subject),
                                 .details = details}});
  }
  if (!step.compensation) return;
  if (step.snapshot->is_function) {
    refuse_as_bug(subject + " is a workflow function, which compensates its own operations; " +
                  "remove its compensate");
  }
  require_known_type(step.compensation->branches.front().body.job->steps.front(), subject);
}

std::shared_ptr<JobDefinition> checked_body(const CheckJob& check, plugin::CheckJob wish,
                                            const std::string& subject) {
  const plugin::CheckedJob checked = check(std::move(wish));
  if (const auto* problem = std::get_if<std::string>(&checked)) {
    refuse_as_bug(subject + " is refused: " + *problem);
  }
  auto body = std::make_shared<JobDefinition>(*std::get<0>(checked));
  // The function sees every failure, so an operation rolls back even past a pivot (F8).
  body->enclosure = engine::Enclosure{.catches = {{.in_doubt = true}}};
  return body;
}

std::shared_ptr<JobDefinition> body_of_operation(const FlowCall& call, const CheckJob& check,
                                                 std::string_view operation,
                                                 const std::string& subject) {
  if (operation.contains(R"("map")") && text::child(operation, "map").starts_with('{')) {
    auto body = checked_body(check, {.json = job_of_map(call, operation, subject)}, subject);
    body->args = arguments_of_map(call, operation, subject);
    // A mistake in the code shows in the first item, and a recorded item cannot be corrected.
    const std::string_view first = text::child(text::child(body->args.view(), "items"), "0");
    if (!first.empty() && !work_of(*body).workflow) {
      check_arguments(check, target_of(*body), first, "item 0 of " + subject);
    }
    return body;
  }
  auto body = built_in_body(call, check, operation, subject);
  if (body) return body;
  body = checked_body(check, job_of_operation(call, operation, subject), subject);
  if (!body->steps.front().snapshot || body->steps.front().compensation) {
    complete_calls(*body, call, check, operation, subject);
  }
  return body;
}

std::optional<engine::Duration> within_of(std::string_view operation, const std::string& subject) {
  if (operation.find(R"("within")") == std::string_view::npos) return std::nullopt;
  const std::string_view json = text::child(operation, "within");
  if (json.empty() || json == "null") return std::nullopt;
  const auto limit = json.starts_with('"') ? text::parse_span(text::unquoted(json)) : std::nullopt;
  if (!limit)
    refuse_as_bug(subject + R"( has a within that is no duration; pass one such as "5m")");
  return limit;
}

/// The body measures its time limit itself, as a block does (G4). It times out before its first
/// call if no time is left.
void set_within(JobDefinition& body, engine::Duration limit) {
  if (!body.enclosure || (body.deadline && *body.deadline <= limit)) return;
  body.deadline = std::max(limit, engine::Duration(1));
  body.enclosure->times_out = true;
}

}  // namespace

std::string string_field(std::string_view object, std::string_view name) {
  const std::string_view value = text::child(object, name);
  return value.starts_with('"') ? text::unquoted(value) : std::string();
}

void refuse_as_bug(std::string message) {
  throw TurnRefused({.kind = engine::OutcomeKind::retry,
                     .error = {.code = "bad_operation", .message = std::move(message)}});
}

void refuse_as_too_long(const std::string& fact) {
  throw TurnRefused(
      {.kind = engine::OutcomeKind::bad_answer,
       .error = {.code = "workflow_too_long",
                 .message = fact +
                            ", which is the limit; abandon or resolve the step, and divide "
                            "the function into sub-workflows, or continue it with flow.submit or "
                            "continue_as_new"}});
}

engine::Spawn start_operation(const FlowCall& call, const CheckJob& check, std::uint32_t number,
                              std::string_view json, const CompleteBody& complete) {
  const std::string name = string_field(json, "name");
  const std::string digest = string_field(json, "digest");
  if (name.empty() || name.size() > operation_name_bytes_max || !engine::is_printable(name) ||
      !engine::is_word(digest) || digest.size() > digest_bytes_max) {
    refuse_as_bug("operation " + std::to_string(number) +
                  " needs a digest, and a name of at most 220 bytes without control characters");
  }
  const std::string subject = "operation " + text::in_quotes(name);
  const auto body = body_of_operation(call, check, json, subject);
  const auto within = within_of(json, subject);
  if (within) set_within(*body, *within);
  // A time limit must also run while the step's worker is away.
  if (const JobDefinition& work = work_of(*body);
      !work.workflow && (!within || work.steps.front().snapshot)) {
    require_known_type(work.steps.front(), subject);
  }
  if (engine::pivot_of(body->steps)) {
    refuse_as_bug(subject + " contains a pivot, which a function cannot roll back; put the pivot " +
                  "into the job, between two functions");
  }
  if (call.request.depth + 1 + levels_in(*body) > engine::flow_limits::depth_max) {
    throw TurnRefused({.kind = engine::OutcomeKind::bad_answer,
                       .error = {.code = "too_deep",
                                 .message = subject + " would be nested more than 8 bodies deep; " +
                                            "abandon the step, and flatten the workflow"}});
  }
  const std::string& last_type = body->steps.back().type;
  std::string operation = digest + ' ' + name;
  complete(*body, operation);
  if (auto& enclosure = body->enclosure; enclosure && enclosure->turn && !body->workflow) {
    enclosure->turn->is_typed =
        json.find(R"("typed")") != std::string_view::npos && text::child(json, "typed") == "true";
  }
  if (last_type != "wait.sleep" && last_type != "wait.until" && !is_cleanup_body(*body))
    mark_result_as_used(*body);
  return {.key = std::to_string(number), .definition = body, .operation = std::move(operation)};
}

void check_arguments(const CheckJob& check, const std::string& type, std::string_view args,
                     const std::string& subject) {
  if (!args.starts_with('{')) refuse_as_bug("the arguments of " + subject + " must be an object");
  checked_body(check, {.json = LiteralArguments("").escaped(args, subject), .step_type = type},
               subject);
}

/// The function awaits one more result. If there is nothing to undo, an empty body gives it.
engine::Spawn undo_operation(const FlowCall& call, const CheckJob& check, std::uint32_t number) {
  const std::string key = std::to_string(number);
  plugin::CheckedUndo checked = check_undo(call.reader, call.request, key);
  if (auto* undo = std::get_if<std::shared_ptr<const engine::DerivedJob>>(&checked)) {
    return {.key = engine::name_of_undo(key), .undo = std::move(*undo)};
  }
  if (!std::holds_alternative<plugin::NothingToUndo>(checked)) {
    const auto* refusal = std::get_if<std::string>(&checked);
    throw TurnRefused(
        {.kind = engine::OutcomeKind::failed,
         .error = {
             .code = "undo_refused",
             .message = refusal != nullptr ? *refusal : "another job undoes operation " + key}});
  }
  plugin::CheckJob nothing{.json = R"({"name":)" + text::in_quotes(call.request.step) +
                                   R"(,"steps":[{"id":"nothing_to_undo","output":{}}]})"};
  return {.key = engine::name_of_undo(key),
          .definition = checked_body(check, std::move(nothing), "the undo of operation " + key)};
}

}  // namespace stepd::flow
