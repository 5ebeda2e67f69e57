#include "tools/stepctl/commands/worker_polling.hpp"
#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

/// Returns the calls of the worker's sessions, or nothing while a host has not applied the drain.
std::optional<std::int64_t> calls_of_drained_worker(const json::object& list,
                                                    const std::string& name) {
  std::int64_t calls = 0;
  for (const json::value& entry : list_at(list, "workers")) {
    const json::object* worker = entry.if_object();
    if (worker == nullptr || text_at(*worker, "name") != name) continue;
    if (!true_at(*worker, "drained")) return std::nullopt;
    calls += number_at(*worker, "calls");
  }
  return calls;
}

/// Keeps `calls` in the answer to the drain up to date.
ExitCode wait_until_idle(const Session& session, json::object& worker,
                         std::optional<Span> at_most) {
  const std::string name = text_at(worker, "name");
  std::optional<std::int64_t> calls;
  const auto refusal = poll_workers(session, at_most, [&](const json::object& list) {
    calls = calls_of_drained_worker(list, name);
    if (calls) worker["calls"] = *calls;
    return calls == 0;
  });
  if (refusal || calls == 0) return refusal.value_or(ExitCode::done);
  session.output.say(error_line("worker " + printable(name) + " still has " +
                                    counted(number_at(worker, "calls"), "call") + " after " +
                                    span_text(at_most.value_or(Span{})) + "; it stays drained",
                                session.output.err()));
  return ExitCode::refused;
}

}  // namespace

ExitCode run(const Session& session, const DrainWorker& command) {
  Asked asked = command.asked;
  sign(asked);
  const Answer answer = send(session.client, asked);
  std::optional<json::object> worker = parse_object(answer.body);
  if (!answer.is_good() || !worker) return refuse(session, answer);
  const ExitCode code = command.wait.wanted
                            ? wait_until_idle(session, *worker, command.wait.at_most)
                            : ExitCode::done;
  if (code != ExitCode::done) return code;
  const std::int64_t calls = number_at(*worker, "calls");
  if (session.json) {
    session.output.print(indented(json::serialize(*worker)));
  } else {
    session.output.note("worker " + printable(text_at(*worker, "name")) +
                        (calls == 0
                             ? " is drained\n"
                             : " is draining: it finishes " + counted(calls, "call") + "\n"));
  }
  return ExitCode::done;
}

}  // namespace stepd::stepctl
