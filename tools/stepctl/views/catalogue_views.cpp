#include <set>

#include "base/schema/schema_example.hpp"
#include "tools/stepctl/client/json_text.hpp"
#include "tools/stepctl/commands/completion.hpp"
#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/terminal/table.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

/// Why a plugin was refused: text, or an error with a message.
std::string refusal_of(const json::object& plugin) { return error_text(plugin, "refused"); }

std::string policy_text(const json::object& type, std::string_view name) {
  std::string text;
  const json::object& policy = object_at(type, name);
  for (const auto& [key, value] : policy) {
    if (value.is_null()) continue;
    if (!text.empty()) text += ", ";
    text += std::string(key) + " " + text_at(policy, key);
  }
  return text;
}

void print_schema(const Session& session, const json::object& type, std::string_view name,
                  std::string_view heading) {
  const json::value* schema = member(type, name);
  if (schema == nullptr) return;
  session.output.print("\n" + paint(heading, Tone::dim, session.output.out()) + "\n" +
                       indented(one_line(*schema)));
}

void print_example(const Session& session, const json::object& type) {
  const std::string name = text_at(type, "type");
  const std::string short_name = name.substr(name.rfind('.') + 1);
  json::object step{{"id", short_name}, {"step", name}};
  // Parsed again, because the example is computed from the schema's numbers.
  const json::object schema = text::value_of(one_line(object_at(type, "args_schema"))).as_object();
  step["args"] = text::example_value(schema, schema, text::Filling::blank);
  if (!step["args"].is_object()) step["args"] = json::object();
  json::object job{{"name", short_name}, {"steps", json::array{step}}};
  session.output.print(
      "\n" + paint("A JOB WITH THIS STEP, to be filled in", Tone::dim, session.output.out()) +
      "\n" + indented(one_line(job)));
}

/// One that can bring the daemon down is told from the others.
Cell state_of(const json::object& plugin) {
  const std::string state = text_at(plugin, "state");
  if (state == "refused") return {state, Tone::bad};
  if (state != "loaded") return {state, Tone::dim};
  if (true_at(plugin, "in_process")) return {"in process", Tone::warn};
  return {state, text_at(plugin, "warning").empty() ? Tone::good : Tone::warn};
}

/// What it offers, and what is wrong with it.
std::string remark_on(const json::object& plugin) {
  if (const std::string refused = refusal_of(plugin); !refused.empty()) return refused;
  const std::string warning = text_at(plugin, "warning");
  const std::string types = comma_list(list_at(plugin, "step_types"));
  return warning.empty() ? types : types + " (warning: " + warning + ")";
}

/// The API lists a rolled-back build as withdrawn, and its file as refused. The latter says why.
json::array without_repeated_builds(const json::array& plugins) {
  std::set<std::string> refused;
  for (const json::value& entry : plugins) {
    if (entry.is_object() && text_at(entry.get_object(), "state") == "refused") {
      refused.insert(text_at(entry.get_object(), "module"));
    }
  }
  json::array listed;
  for (const json::value& entry : plugins) {
    if (!entry.is_object()) continue;
    const json::object& plugin = entry.get_object();
    if (text_at(plugin, "state") != "withdrawn" || !refused.contains(text_at(plugin, "module"))) {
      listed.push_back(entry);
    }
  }
  return listed;
}

std::string kind_of_type(const json::object& type) {
  return true_at(type, "workflow_function") ? "workflow function" : text_at(type, "kind");
}

std::string plugin_of_type(const json::object& type) {
  if (type.contains("workers") && !true_at(type, "workers")) {
    return text_at(type, "plugin") + " (no worker takes calls)";
  }
  return text_at(type, "plugin") + (true_at(type, "elsewhere") ? " (on other hosts)" : "");
}

}  // namespace

std::string comma_list(const json::array& words) {
  std::string text;
  for (const json::value& word : words) {
    if (!text.empty()) text += ", ";
    text += word.is_string() ? std::string(word.get_string()) : one_line(word);
  }
  return text;
}

void print_column(const Session& session, const json::array& list, std::string_view name) {
  std::string text;
  for (const json::value& entry : list) {
    if (!entry.is_object()) continue;
    const std::string word = text_at(entry.get_object(), name);
    if (!word.empty()) text += escaped(word) + "\n";
  }
  session.output.print(text);
}

ExitCode view_plugins(const Session& session, const Answered& answered) {
  const json::array plugins = without_repeated_builds(list_at(answered.document, "plugins"));
  if (session.output.quiet()) {
    print_column(session, plugins, "id");
    return ExitCode::done;
  }
  if (plugins.empty())
    session.output.note(
        "no plugins (put a .so into <state>/plugins, or where stepd --plugins says)\n");
  Table table({"PLUGIN", "VERSION", "STATE", "FILE", "STEP TYPES OR REASON"});
  for (const json::value& entry : plugins) {
    if (!entry.is_object()) continue;
    const json::object& plugin = entry.get_object();
    const std::string id = text_at(plugin, "id");
    table.add({{id.empty() ? "-" : id},
               {text_at(plugin, "version")},
               state_of(plugin),
               {text_at(plugin, "file"), Tone::dim},
               {remark_on(plugin)}});
  }
  if (!plugins.empty()) session.output.print(table.text(session.output.out()));
  return ExitCode::done;
}

ExitCode run(const Session& session, const ShowPlugin& command) {
  const Answer answer = session.client.get("/v1/plugins");
  const std::optional<json::object> document = parse_object(answer.body);
  if (!answer.is_good() || !document) return refuse(session, answer);
  for (const json::value& entry : list_at(*document, "plugins")) {
    if (!entry.is_object() || text_at(entry.get_object(), "id") != command.id) continue;
    const json::object& plugin = entry.get_object();
    if (session.json) {
      session.output.print(indented(one_line(entry)));
      return ExitCode::done;
    }
    Table table({});
    add_line(table, "plugin", command.id, Tone::strong);
    add_line(table, "version", text_at(plugin, "version"));
    add_line(table, "state", text_at(plugin, "state"));
    add_line(table, "refused", refusal_of(plugin), Tone::bad);
    add_line(table, "file", text_at(plugin, "file"));
    add_line(table, "warning", text_at(plugin, "warning"), Tone::warn);
    add_line(table, "network", text_at(plugin, "network") == "false" ? "none" : "");
    add_line(table, "writes to", comma_list(list_at(plugin, "writes")));
    add_line(table, "signed by", text_at(plugin, "signed_by"));
    add_line(table, "module", text_at(plugin, "module"));
    add_line(table, "sha256", text_at(plugin, "sha256"));
    for (const json::value& library : list_at(plugin, "libraries")) {
      if (library.is_object()) add_line(table, "library", text_at(library.get_object(), "file"));
    }
    add_line(table, "sdk", text_at(plugin, "sdk"));
    add_line(table, "step types", comma_list(list_at(plugin, "step_types")));
    session.output.print(table.text(session.output.out()));
    return ExitCode::done;
  }
  session.output.say(error_line("there is no plugin " + command.id + " (see: stepctl plugin list)",
                                session.output.err()));
  return ExitCode::refused;
}

ExitCode view_step_types(const Session& session, const Answered& answered) {
  const json::array& types = list_at(answered.document, "step_types");
  if (session.output.quiet()) {
    print_column(session, types, "type");
    return ExitCode::done;
  }
  if (types.empty())
    session.output.note("no step types: no plugin is loaded, and no worker is connected\n");
  Table table({"TYPE", "VERSION", "KIND", "PLUGIN", "TITLE"});
  for (const json::value& entry : types) {
    if (!entry.is_object()) continue;
    const json::object& type = entry.get_object();
    table.add({{text_at(type, "type")},
               {text_at(type, "version")},
               {kind_of_type(type)},
               {plugin_of_type(type)},
               {text_at(type, "title"), Tone::dim}});
  }
  if (!types.empty()) session.output.print(table.text(session.output.out()));
  return ExitCode::done;
}

ExitCode view_step_type(const Session& session, const Answered& answered) {
  const json::object& type = answered.document;
  Table table({});
  add_line(table, "step type", text_at(type, "type"), Tone::strong);
  add_line(table, "title", text_at(type, "title"));
  add_line(table, "about", text_at(type, "description"));
  add_line(table, "version", text_at(type, "version"));
  add_line(table, "kind", kind_of_type(type));
  if (true_at(type, "message_saga"))
    add_line(table, "message saga", "yes (see: stepctl saga list)");
  add_line(table, type.contains("workers") ? "served by" : "plugin", plugin_of_type(type));
  add_line(table, "time-out", text_at(type, "timeout"));
  add_line(table, "heartbeat", text_at(type, "heartbeat"));
  add_line(table, "outage", text_at(type, "outage"));
  add_line(table, "undo time-out", text_at(type, "compensate_timeout"));
  add_line(table, "request time-out", text_at(type, "request_timeout"));
  add_line(table, "retry", policy_text(type, "retry"));
  add_line(table, "undo retry", policy_text(type, "compensate_retry"));
  if (true_at(type, "probe")) add_line(table, "probe", "yes: it can tell if it took effect");
  if (true_at(type, "not_repeatable")) add_line(table, "repeatable", "no", Tone::warn);
  if (true_at(type, "read_only")) add_line(table, "read-only", "yes");
  for (const auto& argument : object_at(type, "read_only")) {
    add_line(table, "read-only",
             "if " + std::string(argument.key()) + " is in " + one_line(argument.value()));
  }
  session.output.print(table.text(session.output.out()));
  print_schema(session, type, "args_schema", "ARGS");
  print_schema(session, type, "output_schema", "OUTPUT");
  print_example(session, type);
  const std::string name = printable(text_at(type, "type"));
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
