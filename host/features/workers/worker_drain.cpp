#include <algorithm>

#include "base/encoding/utf8.hpp"
#include "base/text/spelling.hpp"
#include "host/features/json_body.hpp"
#include "host/features/posting.hpp"
#include "host/features/routes.hpp"
#include "host/features/workers/worker_figures.hpp"

/// A drained worker is a stored row with its name, so it stays drained across restarts (U22).
namespace stepd::http {
namespace {

[[noreturn]] void refuse_unknown_worker(const std::string& name,
                                        const std::vector<workers::WorkerLine>& lines) {
  std::vector<std::string_view> names;
  names.reserve(lines.size());
  for (const workers::WorkerLine& line : lines) names.push_back(line.name);
  refuse(404, "unknown_worker",
         "no worker named " + text::in_quotes(name) + " is connected" +
             text::suggestion(name, names) + " (see: stepctl worker list)");
}

/// Returns false if the worker was in that state already.
bool store_drain(const Scope& scope, const std::string& name, bool is_drained) {
  constexpr int tries_max = 100;  // Each lost round means that another request has succeeded.
  const engine::DefinitionKey key{
      .kind = engine::DefinitionKind::worker, .name = name, .version = 1};
  for (int tries = 0; tries < tries_max; ++tries) {
    engine::DefinitionEdit edit{.revision = scope.host.reader().definitions_revision()};
    const auto row = scope.host.reader().definition(key);
    if (!row || row->deleted_at) {
      const std::vector<workers::WorkerLine> lines = listed_workers(scope);
      if (std::ranges::count(lines, name, &workers::WorkerLine::name) == 0)
        refuse_unknown_worker(name, lines);
    }
    if ((row && !row->deleted_at) == is_drained) return false;
    const engine::TimePoint now = scope.host.now().wall;
    edit.rows.push_back({.key = key,
                         .content = text::JsonText("{}"),
                         .applied = false,
                         .at = now,
                         .deleted_at = is_drained ? std::nullopt : std::optional(now)});
    const runtime::EventAnswer answer = scope.host.define(std::move(edit));
    if (std::holds_alternative<runtime::NotPossible>(answer)) continue;
    refuse_unrecorded(scope.host, answer);
    return true;
  }
  refuse(409, "not_possible",
         "other requests keep changing the definitions, and nothing was stored: try again");
}

api::WorkerDrain set_worker_drained(const Scope& scope, const api::DrainWorkerRequest& request,
                                    bool is_drained) {
  const std::string actor = checked_name(scope, "actor", request.body.actor);
  const std::string& name = request.subject;
  const bool has_changed = store_drain(scope, name, is_drained);
  if (scope.settings.workers != nullptr) scope.settings.workers->follow_drains();
  if (has_changed) {
    scope.settings.note(std::string(is_drained ? "worker drained" : "worker resumed by request") +
                        " worker=" + text::in_quotes(name) + " actor=" + text::in_quotes(actor));
  }
  std::size_t calls = 0;
  for (const workers::WorkerLine& line : listed_workers(scope)) {
    if (line.name == name) calls += line.calls;
  }
  return {.name = name, .drained = is_drained, .calls = calls, .changed = has_changed};
}

}  // namespace

api::WorkerDrain drain_worker(const Scope& scope, const api::DrainWorkerRequest& request) {
  return set_worker_drained(scope, request, true);
}

api::WorkerDrain resume_worker(const Scope& scope, const api::ResumeWorkerRequest& request) {
  return set_worker_drained(scope, request, false);
}

}  // namespace stepd::http
