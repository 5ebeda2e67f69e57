#include "host/core/definition/job_parser.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <utility>

#include "base/json/canonical.hpp"
#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_place.hpp"
#include "base/json/without_fields.hpp"
#include "base/text/spelling.hpp"
#include "base/time/zoned_time.hpp"
#include "host/core/definition/ignored_settings.hpp"
#include "host/core/definition/job_reader.hpp"
#include "host/core/definition/step_fields.hpp"
#include "model/large_value.hpp"
#include "model/name_check.hpp"
#include "model/names.hpp"
#include "model/record.hpp"

namespace stepd::engine {
namespace {

constexpr FieldNames<21> job_members{"name",        "key",         "on_settled",      "args",
                                     "output",      "deadline",    "steps",           "priority",
                                     "pin",         "transaction", "workflow",        "tags",
                                     "expressions", "queue",       "run_at",          "delay",
                                     "finally",     "runs_on",     "expected_errors", "idempotency",
                                     "defaults"};
constexpr std::array<std::string_view, 2> transaction_members{"database", "check_after"};
constexpr std::array<std::string_view, 5> retry_members{"attempts_max", "initial", "max",
                                                        "multiplier", "jitter"};

}  // namespace

ParsedJob JobReader::job(std::string_view text) && {
  const Sent whole{text, {}};
  if (expect(whole, Kind::object, "an object: a job, {\"name\": …, \"steps\": […]}")) {
    members(whole, "a job", job_members,
            [this](std::string_view name, const Sent& sent) { return take_of_job(name, sent); });
  }
  const Rare<Admission>& admission = parsed_.definition.admission;
  if (admission && admission->run_at) {
    refuse_present(whole, FieldNames<1>{"delay"},
                   "cannot be combined with run_at: keep one of the two");
  }
  if (parsed_.rerun_unsuccessful && parsed_.definition.key.empty()) {
    parsed_.warnings.push_back(
        {std::string(setting_ignored_code), "/on_settled", "has no effect without a key; add one"});
  }
  if (parsed_.is_keyed_for_good) check_idempotency(whole);
  if (parsed_.stated.workflow && whole.member("expressions").text == "false") {
    parsed_.warnings.push_back(
        {std::string(setting_ignored_code), "/expressions",
         "has no effect, because a workflow always evaluates expressions; remove it"});
  }
  if (parsed_.stated.workflow) {
    run_by_name(whole);
  } else if (!parsed_.definition.steps.empty()) {
    add_finally(parsed_.definition.steps, whole.member("finally"));
  }
  if (parsed_.definition.transaction) begin_with_transaction();
  return finish();
}

ParsedJob JobReader::finish() {
  parsed_.problems = take_problems();
  return std::move(parsed_);
}

bool JobReader::take_of_job(std::string_view name, const Sent& sent) {
  JobDefinition& job = parsed_.definition;
  if (const auto* found = std::ranges::find(setting_names, name); found != setting_names.end()) {
    parsed_.stated_settings.set(static_cast<std::size_t>(found - setting_names.begin()));
    if (sent.text == "null") return true;
  }
  if (name == "name") {
    job.name = text(sent, "a string");
  } else if (name == "key") {
    job.key = text(sent, "a string");
    if (job.key.empty() && sent.kind() == Kind::string) {
      refuse(sent.place, "bad_name", "must not be empty; leave it out for a job without a key");
    }
  } else if (name == "on_settled") {
    parsed_.rerun_unsuccessful = on_settled(sent);
  } else if (name == "idempotency") {
    parsed_.is_keyed_for_good = idempotency(sent);
  } else if (name == "args") {
    job.args = object(sent, "an object");
  } else if (name == "output") {
    job.output = text::JsonText(text::without_blanks(sent.text));
  } else if (name == "deadline") {
    job.deadline = span(sent);
  } else if (name == "steps") {
    job.steps = steps(sent);
  } else if (name == "priority") {
    job.priority = priority(sent);
  } else if (name == "pin") {
    job.pin = pin(sent);
  } else if (name == "runs_on") {
    job.runs_on = runs_on(sent);
  } else if (name == "expected_errors") {
    job.expected_errors = error_codes(sent);
  } else if (name == "defaults") {
    defaults(sent);
  } else if (name == "transaction") {
    job.transaction = transaction(sent);
  } else if (name == "tags") {
    job.tags = object(sent, "an object of names and values");
  } else if (name == "expressions") {
    job.expressions = truth(sent);
    parsed_.stated.expressions = true;
  } else if (name == "workflow") {
    parsed_.stated.workflow = true;
  } else if (name == "queue") {
    queue(sent);
  } else if (name == "run_at") {
    run_at(sent);
  } else if (name == "delay") {
    delay(sent);
  } else {
    return name == "finally";  // It is read after the steps.
  }
  return true;
}

std::optional<TransactionLink> JobReader::transaction(const Sent& sent) {
  if (!expect(sent, Kind::object, "an object: {\"database\": …}")) return std::nullopt;
  TransactionLink link;
  members(sent, "a transaction", transaction_members,
          [&](std::string_view name, const Sent& member) {
            return take_of_transaction(*this, link, name, member);
          });
  return link;
}

bool JobReader::take_of_transaction(JobReader& reader, TransactionLink& link, std::string_view name,
                                    const Sent& sent) {
  if (name == "database") {
    link.database = reader.text(sent, "a string: the name of a database");
  } else if (name == "check_after") {
    link.check_after = reader.span(sent).value_or(link.check_after);
  } else {
    return false;
  }
  return true;
}

/// It is a step that all others come after. It stands last, so that places in the text and in the
/// definition are the same.
void JobReader::begin_with_transaction() {
  std::vector<StepDefinition>& steps = parsed_.definition.steps;
  const text::Place root;
  if (parsed_.rerun_unsuccessful) {
    refuse(root.at("on_settled"), "not_allowed",
           "is not allowed in a job with a transaction, which commits only once");
  }
  if (steps.empty()) return;
  const auto transaction = static_cast<StepIndex>(steps.size());
  for (StepDefinition& step : steps) {
    if (step.after.empty()) step.after = {transaction};
  }
  steps.push_back({.id = std::string(transaction_step)});
}

std::vector<StepDefinition> JobReader::steps(const Sent& sent) {
  std::vector<StepDefinition> steps;
  if (!expect(sent, Kind::array, "a list of steps")) return steps;
  std::vector<std::string_view> texts;
  text::JsonCursor cursor(sent.text);
  cursor.open();
  while (cursor.more()) texts.push_back(cursor.take());
  expansion_.steps += texts.size();
  if (expansion_.steps > limits_.steps_max) {
    const bool is_alone = expansion_.steps == texts.size();
    refuse(sent.place, "too_many_steps",
           (is_alone ? "has " : "brings the job to ") + std::to_string(expansion_.steps) +
               " steps; the limit is " + std::to_string(limits_.steps_max) +
               ": split it into several jobs, or raise steps_max in [limits]");
    return steps;
  }
  steps.reserve(texts.size());
  std::vector<std::string_view> outer_after = std::exchange(after_, {});
  after_.reserve(texts.size());
  for (const std::string_view text : texts) {
    steps.push_back(step({text, sent.place.at(steps.size())}));
  }
  predecessors(steps, sent.place);
  after_ = std::move(outer_after);
  return steps;
}

/// A step that does not say what it comes after comes after the one before it (J1).
void JobReader::predecessors(std::vector<StepDefinition>& steps, const text::Place& place) {
  StepsById by_id;
  by_id.reserve(steps.size());
  for (StepIndex index = 0; index < steps.size(); ++index) by_id.emplace(steps[index].id, index);
  for (StepIndex index = 0; index < steps.size(); ++index) {
    std::vector<StepIndex>& after = steps[index].after;
    const text::Place step = place.at(std::size_t{index});
    const Sent sent{after_[index], step.at("after")};
    if (sent.text.empty()) {
      if (index != 0) after = {index - 1};
    } else if (expect(sent, Kind::array, "a list of step ids; an empty one starts at once")) {
      text::JsonCursor cursor(sent.text);
      cursor.open();
      for (std::size_t element = 0; cursor.more() && !is_full(); ++element) {
        const auto before = predecessor({cursor.take(), sent.place.at(element)}, by_id);
        if (before) after.push_back(*before);
      }
    }
  }
}

std::optional<StepIndex> JobReader::predecessor(const Sent& sent, const StepsById& by_id) {
  if (!expect(sent, Kind::string, "the id of a step")) return std::nullopt;
  const std::string id = text::unquoted(sent.text);
  const auto found = by_id.find(id);
  if (found != by_id.end()) return found->second;
  std::string near;
  if (problem_count() < text::suggestions_max) {
    std::vector<std::string_view> ids;
    for (const auto& [known, index] : by_id) ids.push_back(known);
    std::ranges::sort(ids);
    near = text::suggestion(id, ids);
  }
  if (near.empty()) near = "; a step is named by its id";
  refuse(sent.place, "unknown_step", "names no step of the job: " + text::in_quotes(id) + near);
  return std::nullopt;
}

StepDefinition JobReader::step(const Sent& sent) {
  StepDefinition step;
  after_.emplace_back();
  if (!expect(sent, Kind::object, "an object: a step, {\"id\": …, \"step\": …}")) return step;
  bool has_flow = false;
  bool is_unfinished = false;
  members(sent, "a step", step_fields, [&](std::string_view name, const Sent& member) {
    is_unfinished = is_unfinished || name == "compensate" || name == "timeout";
    if (take_of_step(*this, step, name, member)) return true;
    const bool is_of_flow = std::ranges::count(flow_fields, name) != 0;
    has_flow = has_flow || is_of_flow;
    return is_of_flow;
  });
  if (is_unfinished) finish_call(step, sent);
  if (has_flow) lower(step, sent);
  return step;
}

bool JobReader::take_of_step(JobReader& reader, StepDefinition& step, std::string_view name,
                             const Sent& sent) {
  if (name == "id") {
    step.id = reader.text(sent, "a string");
  } else if (name == "step") {
    step.type = reader.text(sent, "a string: a step type such as \"bank.transfer_out\"");
  } else if (name == "args") {
    step.args = reader.object(sent, "an object");
  } else if (name == "after") {
    reader.after_.back() = sent.text;
  } else if (name == "pivot") {
    step.pivot = reader.truth(sent);
  } else if (name == "retry") {
    step.retry = reader.retry(sent);
  } else if (name == "compensate_retry") {
    step.compensate_retry = reader.retry(sent);
  } else if (name == "timeout") {
    if (sent.kind() != Kind::object) step.timeout = reader.span(sent);
  } else if (name == "heartbeat") {
    step.heartbeat = reader.span(sent);
  } else if (name == "outage") {
    step.outage = reader.span(sent);
  } else if (name == "compensate_timeout") {
    step.compensate_timeout = reader.span(sent);
  } else if (name == "runs_on") {
    step.runs_on = reader.runs_on(sent);
  } else if (name == "if") {
    step.condition = reader.expression(sent);
  } else if (name == "description") {
    reader.expect(sent, Kind::string, "a string");
  } else {
    return name == "compensate";  // It is read once the step's id is known.
  }
  return true;
}

RetryOverrides JobReader::retry(const Sent& sent) {
  RetryOverrides retry;
  if (!expect(sent, Kind::object, "an object: a retry policy")) return retry;
  members(sent, "a retry policy", retry_members, [&](std::string_view name, const Sent& member) {
    return take_of_retry(*this, retry, name, member);
  });
  return retry;
}

bool JobReader::take_of_retry(JobReader& reader, RetryOverrides& retry, std::string_view name,
                              const Sent& sent) {
  if (name == "attempts_max") {
    retry.attempts_max = reader.attempts(sent);
  } else if (name == "initial") {
    retry.initial = reader.span(sent);
  } else if (name == "max") {
    retry.max = reader.span(sent);
  } else if (name == "multiplier") {
    retry.multiplier = reader.number(sent);
  } else if (name == "jitter") {
    retry.jitter = reader.number(sent);
  } else {
    return false;
  }
  return true;
}

std::optional<std::uint32_t> JobReader::attempts(const Sent& sent) {
  if (sent.text == "\"unlimited\"") return 0;
  constexpr double most = std::numeric_limits<std::uint32_t>::max();
  const double count = sent.kind() == Kind::number ? number(sent).value_or(0) : 0;
  if (count >= 1 && count <= most && std::trunc(count) == count) {
    return static_cast<std::uint32_t>(count);
  }
  refuse(sent.place, sent.kind() == Kind::number ? "out_of_range" : "wrong_type",
         "must be a whole number from 1 to 4294967295, or \"unlimited\"");
  return std::nullopt;
}

bool JobReader::on_settled(const Sent& sent) {
  if (sent.text == "\"rerun_unsuccessful\"") return true;
  if (sent.text != "\"return\"") {
    refuse(sent.place, "not_allowed", "must be \"return\" or \"rerun_unsuccessful\"");
  }
  return false;
}

bool JobReader::idempotency(const Sent& sent) {
  if (sent.kind() == Kind::string && text::stands_for(sent.text, "key")) return true;
  refuse(sent.place, "not_allowed",
         R"(must be the word "key"; the job's key itself goes into the field key)");
  return false;
}

void JobReader::check_idempotency(const Sent& job) {
  if (!job.member("key")) {
    refuse(job.member("idempotency").place, "not_allowed",
           R"(needs a key that names this work for ever, such as "order-17"; add one)");
  }
  if (parsed_.rerun_unsuccessful) {
    refuse(job.member("on_settled").place, "not_allowed",
           R"(cannot be combined with "idempotency": "key", because a new run needs new )"
           "idempotency keys; remove it, and rerun the job from its failure instead");
  }
}

std::int32_t JobReader::priority(const Sent& sent) {
  if (!expect(sent, Kind::number, "a whole number")) return 0;
  const double value = number(sent).value_or(0);
  if (value >= priority_min && value <= priority_max && std::trunc(value) == value) {
    return static_cast<std::int32_t>(value);
  }
  refuse(sent.place, "out_of_range",
         "must be a whole number from " + std::to_string(priority_min) + " to " +
             std::to_string(priority_max) + ", higher runs sooner");
  return 0;
}

Pin JobReader::pin(const Sent& sent) {
  const bool is_text = sent.kind() == Kind::string;
  const auto pin = is_text ? parse_pin(text::unquoted(sent.text)) : std::nullopt;
  if (!pin) refuse(sent.place, "not_allowed", R"(must be "compatible", "exact" or "latest")");
  return pin.value_or(Pin::compatible);
}

/// The field is accepted with the one value that it has had, and has no effect (A15).
void JobReader::defaults(const Sent& sent) {
  if (sent.kind() == Kind::string && text::stands_for(sent.text, "1.4")) return;
  refuse(sent.place, "not_allowed", R"(has no effect, and takes only the string "1.4"; remove it)");
}

void JobReader::queue(const Sent& sent) {
  if (!expect(sent, Kind::string, "a string: the name of a queue")) return;
  std::string name = text::unquoted(sent.text);
  if (!is_word(name) || name.size() > limits_.name_bytes_max) {
    return refuse(sent.place, "bad_name",
                  "must be the name of a queue: 1 to " + std::to_string(limits_.name_bytes_max) +
                      " letters, digits, '_', '-' and '.'; leave it out for no queue");
  }
  parsed_.definition.admission.ensure().queue = std::move(name);
}

void JobReader::run_at(const Sent& sent) {
  constexpr std::string_view expected =
      R"(an RFC 3339 time with its offset, such as "2030-12-31T08:00:00Z" or )"
      R"("2030-12-31T09:00:00+01:00")";
  // The distance to any such time fits the nanoseconds of a timer.
  constexpr TimePoint end = std::chrono::sys_days(std::chrono::year(2200) / 1 / 1);
  if (!expect(sent, Kind::string, expected)) return;
  const auto [time, fault] = text::parse_zoned_time(text::unquoted(sent.text));
  if (!time) {
    refuse(sent.place, "bad_time", std::string(fault));
  } else if (time->utc < TimePoint{} || time->utc >= end) {
    refuse(sent.place, "out_of_range", "must lie in the years 1970 to 2199");
  } else {
    parsed_.definition.admission.ensure().run_at = time->instant();
  }
}

void JobReader::delay(const Sent& sent) {
  const auto length = span(sent);
  if (length > Duration::zero()) parsed_.definition.admission.ensure().delay = length;
}

namespace {

text::Problem problem_of(const text::JsonFault& fault) {
  return {.code = fault.code,
          .pointer = fault.pointer,
          .message = fault.message + " (line " + std::to_string(fault.line) + ", column " +
                     std::to_string(fault.column) + ", byte " + std::to_string(fault.offset) + ")"};
}

/// A repeated key finds its job even if these fields differ (J3).
constexpr FieldNames<3> fields_beside_content{"on_settled", "idempotency", "defaults"};

/// Null only turns a declared setting off, and those are no part of the content either.
bool is_beside_content(std::string_view quoted_name, std::string_view value) {
  const auto is_it = [&](std::string_view name) { return text::stands_for(quoted_name, name); };
  return std::ranges::any_of(fields_beside_content, is_it) ||
         (value == "null" && std::ranges::any_of(setting_names, is_it) && !is_it("runs_on"));
}

std::string content_of(std::string_view job) {
  std::vector<std::string_view> beside;
  text::JsonCursor cursor(job);
  for (cursor.open(); cursor.more();) {
    const std::string_view name = cursor.key();
    if (is_beside_content(name, cursor.take())) beside.push_back(name);
  }
  if (beside.empty()) return text::canonical(job);
  return text::canonical(text::without_fields(
      job, [&](std::string_view name) { return std::ranges::contains(beside, name); }));
}

template <class Read>
ParsedJob parse(std::string_view text, const Limits& limits, const WorkflowLookup& lookup,
                const Read& read) {
  if (const auto fault = text::find_fault(text, limits.json_depth_max)) {
    return {.problems = {problem_of(*fault)}};
  }
  // Large arguments are stored in parts, and take no room from the sub-workflows.
  Expansion expansion{
      .limits = limits, .lookup = lookup, .bytes = std::min(text.size(), readable_bytes_max)};
  ParsedJob parsed = read(JobReader(expansion));
  for (const auto& [name, found] : expansion.found) {
    parsed.workflows.push_back({name.first, name.second});
  }
  return parsed;
}

}  // namespace

ParsedJob parse_job(std::string_view text, const Limits& limits, const WorkflowLookup& lookup) {
  ParsedJob parsed =
      parse(text, limits, lookup, [text](JobReader reader) { return std::move(reader).job(text); });
  // Also of a refused job that names a workflow: it may repeat one that was accepted (V3).
  const bool may_count = parsed.problems.empty() || !parsed.workflows.empty();
  if (may_count && !parsed.definition.key.empty()) parsed.canonical = content_of(text);
  return parsed;
}

ParsedJob parse_workflow(std::string_view text, const Limits& limits,
                         const WorkflowLookup& lookup) {
  return parse(text, limits, lookup,
               [text](JobReader reader) { return std::move(reader).workflow(text, false); });
}

}  // namespace stepd::engine
