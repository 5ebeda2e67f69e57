#include "host/core/schedule/scheduled_job.hpp"

#include <array>
#include <boost/json/value.hpp>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "base/json/json_value.hpp"
#include "host/core/definition/document.hpp"
#include "host/core/definition/function_job.hpp"
#include "host/core/definition/reference.hpp"
#include "host/core/definition/type_settings.hpp"
#include "model/job_key.hpp"

namespace stepd::schedule {
namespace {

constexpr std::string_view tells_apart = "the schedule and the instant identify each job";
constexpr std::string_view says_when = "the schedule says when the job starts";
constexpr std::array<std::pair<std::string_view, std::string_view>, 6> refused_job_fields{{
    {"key", tells_apart},
    {"idempotency", tells_apart},
    {"on_settled", tells_apart},
    {"transaction", "no application would commit it"},
    {"run_at", says_when},
    {"delay", says_when},
}};

void append_member(std::string& object, std::string_view quoted_name, std::string_view json) {
  object.append(object.size() > 1 ? "," : "").append(quoted_name).append(":").append(json);
}

TimePoint previous_of(const Firing& firing, const Timetable& timetable) {
  if (firing.previous_at) return *firing.previous_at;
  return timetable.previous(firing.scheduled_at).value_or(firing.scheduled_at);
}

/// Writes the job of one instant as a user would submit it.
class JobText {
 public:
  JobText(const engine::DefinitionKey& key, const Timetable& timetable, const Firing& firing,
          const engine::Limits& limits)
      : name_(key.name),
        limits_(limits),
        scheduled_at_(text::in_quotes(timetable.zone.to_text(firing.scheduled_at))),
        previous_at_(text::in_quotes(timetable.zone.to_text(previous_of(firing, timetable)))),
        previous_run_at_(firing.previous_run_at.empty() ? previous_at_
                                                        : text::in_quotes(firing.previous_run_at)),
        scope_{.tenant = key.tenant, .expressions = true} {}

  std::string of(std::string_view job) {
    for (const auto& [field, why] : refused_job_fields) {
      const std::string_view stated = text::child(job, field);
      if (stated.empty() || stated == "null") continue;
      problems.push_back({"not_allowed", text::pointer_to("", field),
                          std::string("must be left out: ").append(why)});
    }
    std::string made = "{";
    if (const std::string_view args = text::child(job, "args"); !args.empty()) {
      scope_.args = text::JsonText(resolved(args, "/args"));
      append_member(made, R"("args")", scope_.args.view());
    }
    if (text::child(job, "workflow").empty()) {
      if (text::child(job, "name").empty())
        append_member(made, R"("name")", text::in_quotes(name_));
      if (text::child(job, "expressions").empty()) append_member(made, R"("expressions")", "true");
    }
    text::JsonCursor cursor(job);
    cursor.open();
    while (cursor.more()) {
      const std::string_view key = cursor.key();
      const std::string_view value = cursor.take();
      if (text::stands_for(key, "tags") && value.starts_with('{')) {
        append_member(made, key, tags(value));
      } else if (!text::stands_for(key, "args")) {
        append_member(made, key, value);
      }
    }
    return made + '}';
  }

  [[nodiscard]] text::JsonText with_previous_run(const text::JsonText& job_tags) const {
    boost::json::value all = text::value_of(job_tags.empty() ? "{}" : job_tags.view());
    all.as_object()[previous_run_name] = text::value_of(previous_run_at_);
    return text::JsonText(text::text_of(all));
  }

  std::vector<text::Problem> problems;
  bool reads_previous_run = false;

 private:
  /// Tags that do not read the instants are left to `validate`, which knows a workflow's defaults.
  std::string tags(std::string_view written) {
    std::string made = "{";
    text::JsonCursor cursor(written);
    cursor.open();
    while (cursor.more()) {
      const std::string_view key = cursor.key();
      const std::string_view value = cursor.take();
      if (names_firing_time(value) && value.starts_with('{')) {
        const std::string tag = resolved(value, text::pointer_to("/tags", text::unquoted(key)));
        append_member(made, key, R"({"$literal":)" + tag + '}');
      } else {
        append_member(made, key, value);
      }
    }
    return made + '}';
  }

  std::string resolved(std::string_view json, const std::string& pointer) {
    engine::References found = engine::references_in(text::value_of(json), true);
    for (const engine::Reference& secret : found.secrets) {
      found.problems.push_back({"not_allowed", secret.pointer,
                                "names a secret, which only the args of a step can do; name it in "
                                "the step that uses it"});
    }
    for (text::Problem& problem : found.problems) {
      problem.pointer.insert(0, pointer);
      problems.push_back(std::move(problem));
    }
    if (!found.problems.empty()) return "{}";
    if (json.find(previous_run_name) != std::string_view::npos) reads_previous_run = true;
    const engine::Document document{.job = scope_,
                                    .variables = {{"scheduled_at", scheduled_at_},
                                                  {"previous_at", previous_at_},
                                                  {"previous_run_at", previous_run_at_}}};
    engine::Resolution result = engine::resolve_template(json, document, limits_.inline_args_max());
    if (const auto* value = std::get_if<text::JsonText>(&result)) return value->text();
    const engine::Error& error = std::get<engine::Error>(result);
    problems.push_back({error.code, pointer + failing_part(found, document),
                        error.message + "; a schedule's args and tags can read scheduled_at, "
                                        "previous_at, previous_run_at and tenant"});
    return "{}";
  }

  /// The pointer of the first expression that fails; empty if none does.
  static std::string failing_part(const engine::References& found,
                                  const engine::Document& document) {
    for (const engine::EmbeddedExpression& each : found.expressions) {
      const engine::Resolution result = each.is_text ? engine::evaluate_text(each.source, document)
                                                     : engine::evaluate(each.source, document);
      if (std::holds_alternative<engine::Error>(result)) return each.pointer;
    }
    return {};
  }

  const std::string& name_;
  const engine::Limits& limits_;
  std::string scheduled_at_;  // The three times are JSON.
  std::string previous_at_;
  std::string previous_run_at_;
  engine::JobDefinition scope_;  // what expressions read apart from these
};

engine::Validated placed_under_job(engine::Validated validated) {
  for (auto* list : {&validated.problems, &validated.warnings}) {
    for (text::Problem& problem : *list) problem.pointer.insert(0, "/job");
  }
  return validated;
}

/// The content hash is constant, so that a changed job does not make an instant a new one.
engine::SubmitKey key_within(std::string_view schedule, std::string_view part) {
  return {.key = engine::key_in_schedule(schedule, part), .content = {std::string(32, '\0')}};
}

}  // namespace

bool names_firing_time(std::string_view json) {
  return json.find("scheduled_at") != std::string_view::npos ||
         json.find("previous_at") != std::string_view::npos ||
         json.find(previous_run_name) != std::string_view::npos;
}

engine::Validated job_of(const engine::DefinitionKey& key, const Schedule& schedule,
                         const Firing& firing, const JobContext& context) {
  JobText writer(key, schedule.timetable, firing, context.limits);
  const std::string json = writer.of(schedule.job.view());
  if (!writer.problems.empty()) return placed_under_job({.problems = std::move(writer.problems)});
  engine::ParsedJob parsed = engine::parse_job(json, context.limits, context.workflows);
  if (!parsed.problems.empty()) return placed_under_job({.problems = std::move(parsed.problems)});
  parsed.definition.tenant = key.tenant;
  parsed.definition.admission.ensure().schedule =
      engine::ScheduleLink{key.name, firing.scheduled_at, schedule.overlap, firing.patient};
  engine::add_type_settings(parsed, context.catalogue);
  engine::add_queue_arguments(parsed.definition, context.catalogue, context.limits);
  engine::Validated job = engine::validate(std::move(parsed.definition), context.catalogue,
                                           context.defaults, context.limits);
  if (job.problems.empty() && writer.reads_previous_run) {
    job.definition.tags = writer.with_previous_run(job.definition.tags);
  }
  return placed_under_job(std::move(job));
}

engine::SubmitKey key_of_instant(std::string_view schedule, TimePoint instant) {
  const auto second = std::chrono::floor<std::chrono::seconds>(instant).time_since_epoch();
  return key_within(schedule, std::to_string(second.count()));
}

engine::SubmitKey key_of_request(std::string_view schedule, std::string_view request) {
  return key_within(schedule, std::string("run/").append(request));
}

}  // namespace stepd::schedule
