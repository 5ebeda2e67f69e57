#include "tools/stepctl/commands/worker_polling.hpp"
#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

/// Returns the calls of the worker's sessions, or nothing while a host has not applied the drain.
std::optional<std::int64_t> calls_of_drained_worker(const api::Workers& list,
                                                    const std::string& name) {
  std::int64_t calls = 0;
  for (const api::WorkersWorker& worker : list.workers) {
    if (worker.name != name) continue;
    if (worker.drained != true) return std::nullopt;
    calls += worker.calls;
  }
  return calls;
}

/// Keeps `calls` in the answer to the drain up to date.
ExitCode wait_until_idle(const Session& session, api::WorkerDrain& worker,
                         std::optional<Span> at_most) {
  std::optional<std::int64_t> calls;
  const auto refusal = poll_workers(session, at_most, [&](const api::Workers& list) {
    calls = calls_of_drained_worker(list, worker.name);
    if (calls) worker.calls = *calls;
    return calls == 0;
  });
  if (refusal || calls == 0) return refusal.value_or(ExitCode::done);
  session.output.say(error_line("worker " + printable(worker.name) + " still has " +
                                    counted(worker.calls, "call") + " after " +
                                    span_text(at_most.value_or(Span{})) + "; it stays drained",
                                session.output.err()));
  return ExitCode::refused;
}

}  // namespace

ExitCode run(const Session& session, const DrainWorker& command) {
  Asked asked = command.asked;
  sign(asked);
  const Answer answer = send(session.client, asked);
  auto worker = response_in<api::WorkerDrain>(answer);
  if (!worker) return refuse(session, answer);
  const ExitCode code = command.wait.wanted
                            ? wait_until_idle(session, *worker, command.wait.at_most)
                            : ExitCode::done;
  if (code != ExitCode::done) return code;
  const std::int64_t calls = worker->calls;
  if (session.json) {
    json::object fields = or_empty(parse_object(answer.body));  // A newer daemon may send more.
    fields["calls"] = calls;
    session.output.print(indented(one_line(fields)));
  } else {
    session.output.note("worker " + printable(worker->name) +
                        (calls == 0
                             ? " is drained\n"
                             : " is draining: it finishes " + counted(calls, "call") + "\n"));
  }
  return ExitCode::done;
}

}  // namespace stepd::stepctl
