#include "base/schema/schema_example.hpp"
#include "tools/stepctl/client/json_text.hpp"
#include "tools/stepctl/commands/completion.hpp"
#include "tools/stepctl/views/definition_lists.hpp"

namespace stepd::stepctl {
namespace {

std::string retry_policy_text(const api::RetryPolicy& policy) {
  std::string text;
  if (const auto attempts = parse_json(policy.attempts_max.view());
      attempts && !attempts->is_null()) {
    text = "attempts_max " +
           (attempts->is_string() ? std::string(attempts->get_string()) : one_line(*attempts));
  }
  if (policy.initial) append_part(text, "initial " + *policy.initial);
  if (policy.max) append_part(text, "max " + *policy.max);
  if (policy.multiplier) append_part(text, "multiplier " + text::number_text(*policy.multiplier));
  if (policy.jitter) append_part(text, "jitter " + text::number_text(*policy.jitter));
  return text;
}

void print_schema(const Session& session, const api::Json& field, std::string_view heading) {
  const std::optional<json::value> schema = parse_json(field.view());
  if (!schema || schema->is_null()) return;
  session.output.print("\n" + paint(heading, Tone::dim, session.output.out()) + "\n" +
                       indented(one_line(*schema)));
}

void print_example(const Session& session, const api::StepType& type) {
  const std::string& name = type.type;
  const std::string short_name = name.substr(name.rfind('.') + 1);
  json::object step{{"id", short_name}, {"step", name}};
  // Parsed again, because the example is computed from the schema's numbers.
  const json::object schema = text::value_of(one_line(object_of(type.args_schema))).as_object();
  step["args"] = text::example_value(schema, schema, text::Filling::blank);
  if (!step["args"].is_object()) step["args"] = json::object();
  json::object job{{"name", short_name}, {"steps", json::array{step}}};
  session.output.print(
      "\n" + paint("A JOB WITH THIS STEP, to be filled in", Tone::dim, session.output.out()) +
      "\n" + indented(one_line(job)));
}

std::string kind_of_type(const auto& type) {
  return type.workflow_function == true ? "workflow function" : type.kind;
}

std::string plugin_of_type(const auto& type) {
  if (type.workers == false) return type.plugin + " (no worker takes calls)";
  return type.plugin + (type.elsewhere == true ? " (on other hosts)" : "");
}

}  // namespace

ExitCode view_step_types(const Session& session, const Answered& answered) {
  Table table({"TYPE", "VERSION", "KIND", "PLUGIN", "TITLE"});
  std::string names;
  for (const auto& type : answered.as<api::StepTypes>().step_types) {
    names += escaped(type.type) + "\n";
    table.add({{type.type},
               {std::to_string(type.version)},
               {kind_of_type(type)},
               {plugin_of_type(type)},
               {type.title.value_or(""), Tone::dim}});
  }
  if (session.output.quiet()) {
    session.output.print(names);
  } else if (names.empty()) {
    session.output.note("no step types: no plugin is loaded, and no worker is connected\n");
  } else {
    session.output.print(table.text(session.output.out()));
  }
  return ExitCode::done;
}

ExitCode view_step_type(const Session& session, const Answered& answered) {
  const auto type = answered.as<api::StepType>();
  Table table({});
  add_line(table, "step type", type.type, Tone::strong);
  add_line(table, "title", type.title.value_or(""));
  add_line(table, "about", type.description.value_or(""));
  add_line(table, "version", std::to_string(type.version));
  add_line(table, "kind", kind_of_type(type));
  if (type.message_saga == true)
    add_line(table, "message saga", "yes (see: stepctl instance list)");
  add_line(table, type.workers.has_value() ? "served by" : "plugin", plugin_of_type(type));
  add_line(table, "time-out", type.timeout.value_or(""));
  add_line(table, "heartbeat", type.heartbeat.value_or(""));
  add_line(table, "outage", type.outage.value_or(""));
  add_line(table, "undo time-out", type.compensate_timeout.value_or(""));
  add_line(table, "request time-out", or_empty(type.request_timeout));
  add_line(table, "retry", retry_policy_text(type.retry));
  add_line(table, "undo retry", retry_policy_text(type.compensate_retry));
  if (type.probe) add_line(table, "probe", "yes: it can tell if it took effect");
  if (type.not_repeatable) add_line(table, "repeatable", "no", Tone::warn);
  if (type.read_only.view() == "true") add_line(table, "read-only", "yes");
  for (const auto& argument : object_of(type.read_only)) {
    add_line(table, "read-only",
             "if " + std::string(argument.key()) + " is in " + one_line(argument.value()));
  }
  session.output.print(table.text(session.output.out()));
  print_schema(session, type.args_schema, "ARGS");
  print_schema(session, type.output_schema, "OUTPUT");
  print_example(session, type);
  const std::string name = printable(type.type);
  session.output.note(
      "\nstart it:      " + session.command("job submit --step " + name + " --args JSON") +
      "\nlist its jobs: " + session.command("job list --with-bodies --step " + name) + "\n");
  return ExitCode::done;
}

ExitCode run(const Session& session, const WriteCompletion& command) {
  session.output.print(completion_script(command.shell));
  return ExitCode::done;
}

}  // namespace stepd::stepctl
