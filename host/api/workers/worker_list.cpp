#include "host/api/render.hpp"
#include "host/api/render_access.hpp"
#include "host/api/routes.hpp"
#include "host/api/workers/worker_figures.hpp"

namespace stepd::http {
namespace {

void write_listed_fields(JsonWriter& json, const workers::WorkerLine& worker) {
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
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  write_listed(json, "workers", lines);
  write_listed(json, "pools", pool_figures(*scope.host.catalogue(), lines));
  write_listed(json, "backlogs", backlogs);
  json.end_object();
  return reply;
}

}  // namespace stepd::http
