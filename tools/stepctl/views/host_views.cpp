#include <algorithm>

#include "tools/stepctl/views/definition_lists.hpp"

namespace stepd::stepctl {
namespace {

/// Empty unless the host is silent.
std::string silence_text(const std::optional<std::string>& silent_for) {
  const std::optional<Span> silence = parse_span(silent_for.value_or(""));
  return silence ? "silent for " + span_text(*silence) : "";
}

Cell host_state_cell(const api::Host& host) {
  if (std::string silence = silence_text(host.silent_for); !silence.empty()) {
    return {std::move(silence), Tone::bad};
  }
  return {host.state, host.state == "active" ? Tone::good : Tone::warn};
}

std::string host_name_text(const api::Host& host) {
  return host.name + (host.this_host ? " (this host)" : "");
}

/// What other commands take for it: its name, or its epoch if another host has the same name.
std::string host_argument(const api::Host& host, const std::vector<api::Host>& all) {
  const bool is_unique = std::ranges::count(all, host.name, &api::Host::name) == 1;
  return is_unique ? host.name : std::to_string(host.epoch);
}

}  // namespace

std::string host_work_text(const api::Host& host) {
  return counted(host.jobs_held, "job") + " held, " + counted(host.calls_running, "call") +
         " running";
}

std::string host_text(const std::string& name, std::int64_t epoch,
                      const std::optional<std::string>& silent_for) {
  std::string text = name + " (epoch " + std::to_string(epoch) + ")";
  append_part(text, silence_text(silent_for));
  return printable(text);
}

ExitCode view_hosts(const Session& session, const Answered& answered) {
  const auto list = answered.as<api::Hosts>();
  if (!list.shared) {
    session.output.note(
        "this stepd is the only host of its SQLite store (to run several hosts: stepd --store "
        "postgresql://...)\n");
    if (const auto& host = list.only_host) {
      session.output.note(
          printable("host " + host->name + " is " + host->state + ": " + host_work_text(*host)) +
          "\n");
    }
    return ExitCode::done;
  }
  Table table({"NAME", "EPOCH", "STATE", "JOBS", "CALLS", "WORKERS", "VERSION", "STARTED"});
  std::string arguments;
  for (const api::Host& host : list.hosts) {
    const std::optional<Instant> started = parse_instant(host.started_at);
    arguments.append(escaped(host_argument(host, list.hosts))).append("\n");
    table.add({{host_name_text(host)},
               {std::to_string(host.epoch)},
               host_state_cell(host),
               {std::to_string(host.jobs_held)},
               {std::to_string(host.calls_running)},
               {std::to_string(host.workers)},
               {host.version},
               {started ? relative_text(*started, answered.answer.at) : "", Tone::dim}});
  }
  session.output.print(session.output.quiet() ? arguments : table.text(session.output.out()));
  return ExitCode::done;
}

ExitCode view_host(const Session& session, const Answered& answered) {
  const auto host = answered.as<api::Host>();
  if (session.output.quiet()) {
    session.output.print(escaped(host.state) + "\n");
    return ExitCode::done;
  }
  const Cell state = host_state_cell(host);
  Table facts({});
  add_line(facts, "host", host_name_text(host), Tone::strong);
  add_line(facts, "state", state.text, state.tone);
  add_line(facts, "epoch", std::to_string(host.epoch));
  add_line(facts, "version", host.version);
  add_line(facts, "started", moment(host.started_at, answered.answer.at));
  if (host.epoch != 0) {
    add_line(facts, "heartbeat", moment(host.last_beat_at, answered.answer.at));
    add_line(facts, "lease", host.lease.value_or(""));
  }
  add_line(facts, "workers", std::to_string(host.workers));
  add_line(facts, "work", host_work_text(host));
  print_facts(session, facts);
  const auto types = items_of(host.step_types);
  Table table({"TYPE", "VERSION", "PLUGIN", "BUILD"});
  for (const api::HostStepType& type : types) {
    table.add(
        {{type.type}, {std::to_string(type.version)}, {type.plugin}, {type.module, Tone::dim}});
  }
  if (!types.empty()) session.output.print("\n" + table.text(session.output.out()));
  return ExitCode::done;
}

ExitCode view_host_resumed(const Session& session, const Answered& answered) {
  const auto host = answered.as<api::Host>();
  session.output.note("host " + printable(host.name) +
                      (host.changed == true ? " is resumed\n" : " was not draining\n"));
  return ExitCode::done;
}

ExitCode view_burial(const Session& session, const Answered& answered) {
  const auto burial = answered.as<api::Burial>();
  session.output.note("host " + host_text(burial.name, burial.epoch) +
                      " is buried: " + counted(burial.jobs_freed, "job") + " freed\n");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
