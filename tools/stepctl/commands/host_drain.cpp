#include <algorithm>
#include <chrono>
#include <thread>

#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

/// Polls until the host is drained or has ended; `answer` is the latest one that shows it.
ExitCode wait_until_drained(const Session& session, Answer answer, std::optional<Span> at_most) {
  constexpr std::chrono::milliseconds between_looks(200);
  constexpr int not_found = 404;
  constexpr int unavailable = 503;
  const auto begin = std::chrono::steady_clock::now();
  auto host = api::from_json<api::Host>(answer.body);
  const std::string path = "/v1/hosts/" + std::to_string(host.epoch);
  const std::string title = "host " + printable(host.name);
  ExitCode code = ExitCode::done;
  while (host.state != "drained") {
    if (at_most && std::chrono::steady_clock::now() - begin >= *at_most) {
      session.output.say(error_line(title + " is not drained after " + span_text(*at_most) + ": " +
                                        host_work_text(host) + "; it keeps draining",
                                    session.output.err()));
      code = ExitCode::refused;
      break;
    }
    std::this_thread::sleep_for(between_looks);
    Answer next = session.client.get(path);
    if (next.status == unavailable) continue;
    if (next.status == not_found) break;
    if (!next.is_good()) return refuse(session, next);
    answer = std::move(next);
    host = response_in<api::Host>(answer).value_or(api::Host{});
  }
  if (session.json) {
    session.output.print(indented(answer.body));
  } else if (code == ExitCode::done) {
    const bool is_drained = host.state == "drained";
    session.output.note(title + (is_drained ? " is drained\n" : " has ended and holds no job\n"));
  }
  return code;
}

/// Succeeds, so that the same shutdown hook serves one host and several. The only host of a store
/// would fail its readiness check for as long as its longest call runs.
ExitCode report_nothing_to_drain(const Session& session, const api::Hosts& list) {
  if (session.json) {
    session.output.print(indented(R"({"changed":false})"));
  } else if (list.shared) {
    session.output.note("nothing to drain: this host has not joined its store\n");
  } else {
    const std::string name = list.only_host ? printable(list.only_host->name) : "";
    session.output.note(
        "nothing to drain: this stepd is the only host of its SQLite store, and works until it is "
        "stopped" +
        (name.empty() ? "" : " (to drain it all the same: stepctl host drain " + name + ")") +
        "\n");
  }
  return ExitCode::done;
}

}  // namespace

ExitCode run(const Session& session, const DrainHost& command) {
  Asked asked = command.asked;
  if (command.self) {
    const Answer listed = session.client.get("/v1/hosts");
    const auto list = response_in<api::Hosts>(listed);
    if (!list) return refuse(session, listed);
    const auto own = std::ranges::find_if(list->hosts, &api::Host::this_host);
    if (own == list->hosts.end()) return report_nothing_to_drain(session, *list);
    // Unlike the name, the epoch is not shared with a predecessor or a successor.
    asked.set("host", std::to_string(own->epoch));
  }
  sign(asked);
  Answer answer = send(session.client, asked);
  const auto host = response_in<api::Host>(answer);
  if (!host) return refuse(session, answer);
  const std::string& state = host->state;
  if (!session.json && (state != "drained" || !command.wait.wanted)) {
    session.output.note("host " + printable(host->name) + " is " + printable(state) +
                        (state == "drained" ? "" : ": " + host_work_text(*host)) + "\n");
  }
  if (command.wait.wanted) {
    return wait_until_drained(session, std::move(answer), command.wait.at_most);
  }
  if (session.json) session.output.print(indented(answer.body));
  return ExitCode::done;
}

}  // namespace stepd::stepctl
