#include "host/features/access/render_access.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/routes.hpp"
#include "host/features/workers/worker_figures.hpp"

namespace stepd::http {
namespace {

struct ListedWorker {
  const workers::WorkerLine& line;
  std::vector<std::string> resting{};
};

template <typename Line>
void write_listed(JsonWriter& json, std::string_view name, const std::vector<Line>& lines);

void write_listed_fields(JsonWriter& json, const workers::RefusedFile& refused) {
  json.member("file", refused.file);
  json.member("sha256", refused.sha256);
  json.member("reason", refused.reason);
}

void write_listed_fields(JsonWriter& json, const workers::RunningCall& call) {
  json.member("job", to_text(call.id.job));
  json.member("tenant", call.tenant);
  json.member("step", call.step);
  json.member("type", call.type);
  write_time(json, "started_at", call.started_at);
}

void write_listed_fields(JsonWriter& json, const workers::CallFailure& failure) {
  json.member("job", to_text(failure.job));
  json.member("tenant", failure.tenant);
  json.member("step", failure.step);
  json.member("type", failure.type);
  json.member("code", failure.code);
  write_time(json, "at", failure.at);
}

void write_plugin(JsonWriter& json, const workers::PluginBuild& plugin) {
  json.key("plugin");
  if (plugin.file.empty()) return json.null();
  json.begin_object();
  json.member("file", plugin.file);
  json.member("name", plugin.name);
  json.member("version", plugin.version);
  json.member("sha256", plugin.sha256);
  json.end_object();
}

void write_listed_fields(JsonWriter& json, const ListedWorker& listed) {
  const workers::WorkerLine& worker = listed.line;
  json.member("name", worker.name);
  json.member("state", worker_state_name(worker.state));
  json.member("slots", worker.slots);
  json.member("calls", worker.calls);
  json.member("capacity", worker.capacity);
  json.member("turn_slots", worker.turn_slots);
  json.member("suspect_calls", worker.suspect_calls);
  json.member("pool", to_text(worker.pool));
  json.member_or_null("build", worker.build_label);
  json.member_or_null("host", worker.host);
  json.member("actor", worker.actor);
  json.member("address", worker.address);
  write_time(json, "connected_at", worker.connected_at);
  write_strings(json, "step_types", worker.step_types);
  write_strings(json, "warnings", worker.warnings);
  write_strings(json, "labels", worker.labels);
  json.member("drained", worker.is_drained);
  write_strings(json, "resting", listed.resting);
  write_plugin(json, worker.plugin);
  write_listed(json, "refusals", worker.refusals);
  write_listed(json, "running", worker.running);
  write_listed(json, "failures", worker.failures);
}

void write_listed_fields(JsonWriter& json, const AwaitedWorker& worker) {
  json.member("name", worker.name);
  json.member("calls", worker.calls);
  write_time(json, "since", worker.since);
  write_time(json, "until", worker.until);
}

void write_listed_fields(JsonWriter& json, const PoolFigures& pool) {
  json.member("pool", to_text(pool.pool));
  json.member_or_null("build", pool.build_label);
  json.member("state", std::string_view(pool.is_serving ? "serving" : "vacant"));
  json.member("workers", pool.workers);
  json.member("slots", pool.slots);
  json.member("calls", pool.calls);
  write_time(json, "since", pool.since);
  write_strings(json, "step_types", pool.step_types);
  write_strings(json, "labels", pool.labels);
}

void write_listed_fields(JsonWriter& json, const BacklogFigures& backlog) {
  json.member("type", backlog.type);
  if (!backlog.label.empty()) json.member("label", backlog.label);
  json.member("waits_for", backlog.waits_for);
  json.member("jobs", backlog.jobs);
  write_time(json, "oldest_created_at", backlog.oldest_created_at);
}

template <typename Line>
void write_listed(JsonWriter& json, std::string_view name, const std::vector<Line>& lines) {
  json.key(name);
  json.begin_array();
  for (const Line& line : lines) {
    json.begin_object();
    write_listed_fields(json, line);
    json.end_object();
  }
  json.end_array();
}

}  // namespace

Answer list_workers(const Scope& scope, Request&) {
  constexpr std::size_t backlogs_max = 1000;
  const std::vector<workers::WorkerLine> lines = listed_workers(scope);
  std::vector<BacklogFigures> backlogs =
      of_step_types(backlog_figures(scope, scope.host.step_loads()));
  if (backlogs.size() > backlogs_max) backlogs.resize(backlogs_max);
  const auto catalogue = scope.host.catalogue();
  std::vector<ListedWorker> listed;
  listed.reserve(lines.size());
  for (const workers::WorkerLine& line : lines)
    listed.push_back({line, resting_types(*catalogue, line)});
  std::vector<std::string> drained;
  for (auto& row : scope.host.reader().definitions_of_kind(engine::DefinitionKind::worker))
    drained.push_back(std::move(row.key.name));
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  write_listed(json, "workers", listed);
  write_strings(json, "drained", drained);
  write_listed(json, "awaited", awaited_workers(silent_calls(scope)));
  write_listed(json, "pools", pool_figures(*catalogue, lines));
  write_listed(json, "backlogs", backlogs);
  json.end_object();
  return reply;
}

}  // namespace stepd::http
