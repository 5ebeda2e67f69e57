#include <algorithm>
#include <array>
#include <boost/json/value.hpp>
#include <charconv>
#include <limits>
#include <string>
#include <utility>

#include "base/json/json_value.hpp"
#include "base/schema/schema.hpp"
#include "host/core/definition/job_reader.hpp"
#include "model/damage.hpp"
#include "model/name_check.hpp"

/// Reads workflow documents, and copies the workflows that a job names into it (V3, V4).
namespace stepd::engine {
namespace {

constexpr std::array<std::string_view, 16> workflow_members{
    "kind",    "name",    "version",         "description", "args_schema", "tags",
    "steps",   "output",  "deadline",        "priority",    "pin",         "queue",
    "finally", "runs_on", "expected_errors", "defaults"};

}  // namespace

text::JsonText merged_tags(const text::JsonText& tags, const text::JsonText& more) {
  if (tags.empty() || more.empty()) return tags.empty() ? more : tags;
  std::string merged = more.text();
  merged.pop_back();
  text::JsonCursor cursor(tags.view());
  cursor.open();
  while (cursor.more()) {
    const std::string_view key = cursor.key();
    const std::string_view value = cursor.take();
    if (!text::child(more.view(), text::unquoted(key)).empty()) continue;
    merged.append(merged.size() > 1 ? "," : "").append(key).append(":").append(value);
  }
  return text::JsonText(merged + '}');
}

std::optional<WorkflowName> parse_workflow_name(std::string_view text) {
  const std::size_t at = text.find('@');
  WorkflowName name{.name = std::string(text.substr(0, at))};
  if (!is_word(name.name) || name.name.size() > Limits{}.name_bytes_max) return std::nullopt;
  if (at == std::string_view::npos) return name;
  const char* end = text.data() + text.size();
  const bool is_whole = std::from_chars(text.data() + at + 1, end, name.version).ptr == end;
  if (!is_whole || name.version == 0) return std::nullopt;
  return name;
}

ParsedJob JobReader::workflow(std::string_view text, bool is_stored) && {
  const Sent whole{text, {}};
  if (!expect(whole, Kind::object, "an object: a workflow")) return finish();
  const Sent name = whole.member("name");
  WorkflowLink link{.name = name && name.kind() == Kind::string ? text::unquoted(name.text) : ""};
  if (!is_word(link.name) || link.name.size() > limits_.name_bytes_max) {
    refuse(name.place, name ? "bad_name" : "missing_member",
           "must be the workflow's name: up to 200 letters, digits, '_', '-' and '.'");
  }
  expansion_.open.push_back(link.name);
  members(whole, "a workflow", workflow_members, [&](std::string_view key, const Sent& sent) {
    if (key == "run_at" || key == "delay") {
      refuse(sent.place, "not_allowed",
             "is not a field of a workflow: give it when you submit a job, or use a schedule");
      return true;
    }
    return std::ranges::count(workflow_members, key) != 0 && take_of_workflow(link, key, sent);
  });
  add_finally(parsed_.definition.steps, whole.member("finally"));
  expansion_.open.pop_back();
  if (!is_stored && !link.args_schema.empty()) check_schema(whole.member("args_schema"));
  parsed_.definition.name = link.name;
  parsed_.definition.expressions = true;
  parsed_.definition.workflow = std::move(link);
  return finish();
}

bool JobReader::take_of_workflow(WorkflowLink& link, std::string_view name, const Sent& sent) {
  if (name == "kind") {
    if (sent.kind() != Kind::string || !text::stands_for(sent.text, "workflow")) {
      refuse(sent.place, "not_allowed", "must be \"workflow\"");
    }
  } else if (name == "version") {
    link.version = count(sent, std::numeric_limits<std::int32_t>::max());
  } else if (name == "description") {
    expect(sent, Kind::string, "a string");
  } else if (name == "args_schema") {
    link.args_schema = object(sent, "an object: a JSON Schema");
  } else if (name != "name") {
    return take_of_job(name, sent);
  }
  return true;
}

void JobReader::check_schema(const Sent& sent) {
  const boost::json::value schema = text::value_of(sent.text);
  for (std::string& keyword : text::unsupported_keywords(schema)) {
    refuse(sent.place, "bad_schema",
           "has a keyword that stepd cannot check: " + std::move(keyword));
  }
  if (std::string pattern = text::unusable_pattern(schema); !pattern.empty()) {
    refuse(sent.place, "bad_schema", std::move(pattern));
  }
}

std::optional<JobDefinition> JobReader::named_workflow(const Sent& sent) {
  const auto refused = [&](std::string_view code, std::string message) {
    refuse(sent.place, code, std::move(message));
    return std::nullopt;
  };
  if (!expect(sent, Kind::string, "a string: a workflow's name") || is_full()) return std::nullopt;
  const std::string written = text::unquoted(sent.text);
  const auto name = parse_workflow_name(written);
  if (!name) return refused("bad_name", R"(must name a workflow, as in "order" or "order@3")");
  if (std::ranges::count(expansion_.open, name->name) != 0) {
    return refused("recursion", "makes the workflow " + name->name +
                                    " run itself; repeat steps with until or for_each instead");
  }
  const auto [known, is_new] = expansion_.found.try_emplace({name->name, name->version});
  std::optional<WorkflowText>& stored = known->second;
  if (is_new && expansion_.lookup) stored = expansion_.lookup(*name);
  if (!stored) {
    return refused("unknown_workflow", "names the workflow " + text::in_quotes(written) +
                                           ", which this tenant does not have; apply it first, "
                                           "or start the worker or plugin of that function "
                                           "(see: GET /v1/workflows)");
  }
  if (stored->damaged) {
    const DamagedRecord damage =
        damage_of(DefinitionKey{{}, DefinitionKind::workflow, name->name, stored->version});
    return refused(std::string(record_damaged_code), std::string("cannot run: ") + damage.what());
  }
  const WorkflowText source = *stored;
  expansion_.bytes += source.json.view().size();
  if (expansion_.bytes > limits_.expanded_bytes_max) {
    return refused("too_large", "brings the job with its sub-workflows over " +
                                    std::to_string(limits_.expanded_bytes_max) +
                                    " bytes, the limit; use for_each instead of repeated steps");
  }
  ParsedJob inner = JobReader(expansion_).workflow(source.json.view(), true);
  if (!inner.problems.empty()) {
    const text::Problem& first = inner.problems.front();
    return refused(first.code, "in " + written + ", " + first.pointer + " " + first.message);
  }
  if (inner.definition.workflow) inner.definition.workflow->version = source.version;
  return std::move(inner.definition);
}

/// What the job says itself goes before what the workflow says.
void JobReader::run_by_name(const Sent& job) {
  refuse_present(job, std::array<std::string_view, 3>{"steps", "output", "finally"},
                 "cannot be combined with workflow, which supplies it");
  auto workflow = named_workflow(job.member("workflow"));
  if (!workflow) return;
  JobDefinition& own = parsed_.definition;
  if (own.name.empty()) own.name = std::move(workflow->name);
  if (own.args.empty()) own.args = text::JsonText("{}");
  if (!own.deadline) own.deadline = workflow->deadline;
  if (!job.member("priority")) own.priority = workflow->priority;
  if (!job.member("pin")) own.pin = workflow->pin;
  if (own.runs_on.empty()) own.runs_on = workflow->runs_on;
  if (!job.member("expected_errors")) own.expected_errors = std::move(workflow->expected_errors);
  if (workflow->admission && !job.member("queue")) {
    own.admission.ensure().queue = workflow->admission->queue;
  }
  own.tags = merged_tags(workflow->tags, own.tags);
  own.steps = std::move(workflow->steps);
  own.output = std::move(workflow->output);
  own.expressions = true;
  own.workflow = std::move(workflow->workflow);
}

}  // namespace stepd::engine
