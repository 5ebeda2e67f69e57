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
  json::object host = parse_object(answer.body).value_or(json::object());
  const std::string path = "/v1/hosts/" + text_at(host, "epoch");
  const std::string title = "host " + printable(text_at(host, "name"));
  ExitCode code = ExitCode::done;
  while (text_at(host, "state") != "drained") {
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
    host = parse_object(answer.body).value_or(json::object());
  }
  if (session.json) {
    session.output.print(indented(answer.body));
  } else if (code == ExitCode::done) {
    const bool is_drained = text_at(host, "state") == "drained";
    session.output.note(title + (is_drained ? " is drained\n" : " has ended and holds no job\n"));
  }
  return code;
}

/// The epoch of the host that has sent this list; empty if it is not in it.
std::string own_epoch(const json::object& list) {
  for (const json::value& entry : list_at(list, "hosts")) {
    const json::object* host = entry.if_object();
    if (host != nullptr && true_at(*host, "this_host")) return text_at(*host, "epoch");
  }
  return {};
}

/// Succeeds, so that the same shutdown hook serves one host and several. The only host of a store
/// would fail its readiness check for as long as its longest call runs.
ExitCode report_nothing_to_drain(const Session& session, const json::object& list) {
  if (session.json) {
    session.output.print(indented(R"({"changed":false})"));
  } else if (true_at(list, "shared")) {
    session.output.note("nothing to drain: this host has not joined its store\n");
  } else {
    const std::string name = printable(text_at(object_at(list, "only_host"), "name"));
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
    const std::optional<json::object> list = parse_object(listed.body);
    if (!listed.is_good() || !list) return refuse(session, listed);
    // Unlike the name, the epoch is not shared with a predecessor or a successor.
    const std::string epoch = own_epoch(*list);
    if (epoch.empty()) return report_nothing_to_drain(session, *list);
    asked.set("host", epoch);
  }
  sign(asked);
  Answer answer = send(session.client, asked);
  const std::optional<json::object> host = parse_object(answer.body);
  if (!answer.is_good() || !host) return refuse(session, answer);
  const std::string state = text_at(*host, "state");
  if (!session.json && (state != "drained" || !command.wait.wanted)) {
    session.output.note("host " + printable(text_at(*host, "name")) + " is " + printable(state) +
                        (state == "drained" ? "" : ": " + host_work_text(*host)) + "\n");
  }
  if (command.wait.wanted) {
    return wait_until_drained(session, std::move(answer), command.wait.at_most);
  }
  if (session.json) session.output.print(indented(answer.body));
  return ExitCode::done;
}

}  // namespace stepd::stepctl
