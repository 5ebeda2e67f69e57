#include <algorithm>

#include "tools/stepctl/views/definition_lists.hpp"

namespace stepd::stepctl {
namespace {

/// Empty unless the host is silent.
std::string silence_text(const json::object& host) {
  const std::optional<Span> silence = parse_span(text_at(host, "silent_for"));
  return silence ? "silent for " + span_text(*silence) : "";
}

Cell host_state_cell(const json::object& host) {
  if (std::string silence = silence_text(host); !silence.empty()) {
    return {std::move(silence), Tone::bad};
  }
  const std::string state = text_at(host, "state");
  return {state, state == "active" ? Tone::good : Tone::warn};
}

std::string host_name_text(const json::object& host) {
  return text_at(host, "name") + (true_at(host, "this_host") ? " (this host)" : "");
}

/// What other commands take for it: its name, or its epoch if another host has the same name.
std::string host_argument(const json::object& host, const json::array& all) {
  const std::string name = text_at(host, "name");
  const auto namesakes = std::ranges::count_if(all, [&name](const json::value& other) {
    return other.is_object() && text_at(other.get_object(), "name") == name;
  });
  return namesakes == 1 ? name : text_at(host, "epoch");
}

}  // namespace

std::string host_work_text(const json::object& host) {
  return counted(number_at(host, "jobs_held"), "job") + " held, " +
         counted(number_at(host, "calls_running"), "call") + " running";
}

std::string host_text(const json::object& host) {
  std::string text = text_at(host, "name") + " (epoch " + text_at(host, "epoch") + ")";
  append_part(text, silence_text(host));
  return printable(text);
}

ExitCode view_hosts(const Session& session, const Answered& answered) {
  if (!true_at(answered.document, "shared")) {
    session.output.note(
        "this stepd is the only host of its SQLite store (to run several hosts: stepd --store "
        "postgresql://...)\n");
    if (const json::object& host = object_at(answered.document, "only_host"); !host.empty()) {
      session.output.note(printable("host " + text_at(host, "name") + " is " +
                                    text_at(host, "state") + ": " + host_work_text(host)) +
                          "\n");
    }
    return ExitCode::done;
  }
  const json::array& hosts = list_at(answered.document, "hosts");
  Table table({"NAME", "EPOCH", "STATE", "JOBS", "CALLS", "WORKERS", "VERSION", "STARTED"});
  std::string arguments;
  for (const json::value& entry : hosts) {
    if (!entry.is_object()) continue;
    const json::object& host = entry.get_object();
    const std::optional<Instant> started = parse_instant(text_at(host, "started_at"));
    arguments.append(escaped(host_argument(host, hosts))).append("\n");
    table.add({{host_name_text(host)},
               {text_at(host, "epoch")},
               host_state_cell(host),
               {text_at(host, "jobs_held")},
               {text_at(host, "calls_running")},
               {text_at(host, "workers")},
               {text_at(host, "version")},
               {started ? relative_text(*started, answered.answer.at) : "", Tone::dim}});
  }
  session.output.print(session.output.quiet() ? arguments : table.text(session.output.out()));
  return ExitCode::done;
}

ExitCode view_host(const Session& session, const Answered& answered) {
  const json::object& host = answered.document;
  if (session.output.quiet()) {
    session.output.print(escaped(text_at(host, "state")) + "\n");
    return ExitCode::done;
  }
  const Cell state = host_state_cell(host);
  Table facts({});
  add_line(facts, "host", host_name_text(host), Tone::strong);
  add_line(facts, "state", state.text, state.tone);
  add_line(facts, "epoch", text_at(host, "epoch"));
  add_line(facts, "version", text_at(host, "version"));
  add_line(facts, "started", moment(host, "started_at", answered.answer.at));
  if (number_at(host, "epoch") != 0) {
    add_line(facts, "heartbeat", moment(host, "last_beat_at", answered.answer.at));
    add_line(facts, "lease", text_at(host, "lease"));
  }
  add_line(facts, "workers", text_at(host, "workers"));
  add_line(facts, "work", host_work_text(host));
  print_facts(session, facts);
  const json::array& types = list_at(host, "step_types");
  Table table({"TYPE", "VERSION", "PLUGIN", "BUILD"});
  for (const json::value& entry : types) {
    if (!entry.is_object()) continue;
    const json::object& type = entry.get_object();
    table.add({{text_at(type, "type")},
               {text_at(type, "version")},
               {text_at(type, "plugin")},
               {text_at(type, "module"), Tone::dim}});
  }
  if (!types.empty()) session.output.print("\n" + table.text(session.output.out()));
  return ExitCode::done;
}

ExitCode view_host_resumed(const Session& session, const Answered& answered) {
  const bool changed = true_at(answered.document, "changed");
  session.output.note("host " + printable(text_at(answered.document, "name")) +
                      (changed ? " is resumed\n" : " was not draining\n"));
  return ExitCode::done;
}

ExitCode view_burial(const Session& session, const Answered& answered) {
  session.output.note("host " + host_text(answered.document) + " is buried: " +
                      counted(number_at(answered.document, "jobs_freed"), "job") + " freed\n");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
