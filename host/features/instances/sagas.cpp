#include <algorithm>
#include <tuple>

#include "base/http/text.hpp"
#include "base/json/json_check.hpp"
#include "host/core/rules/why.hpp"
#include "host/features/hosts/host_reasons.hpp"
#include "host/features/jobs/explain/job_values.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/jobs/search/tenants.hpp"
#include "host/features/json_items.hpp"
#include "host/features/messages/render_messages.hpp"
#include "host/features/routes.hpp"
#include "model/codec.hpp"
#include "model/function_instance.hpp"
#include "model/names.hpp"

namespace stepd::http {
namespace {

using storage::InstanceLine;
using storage::InstancePlace;

// Of those that wait for an instance; it tells of the first ones.
constexpr std::size_t letters_max = 100;

struct SagaCursor {
  std::string tenant;
  InstancePlace place;
};

/// A tenant and a step type have no slash; a correlation id may.
std::optional<SagaCursor> cursor_in(const Request& request) {
  const auto text = request.query.one("after");
  if (!text) return std::nullopt;
  const bool has_tenant = asks_for_all_tenants(request);
  const std::size_t start = has_tenant ? text->find('/') + 1 : 0;
  const std::size_t slash = text->find('/', start);
  if (slash == std::string::npos) {
    refuse(400, "bad_parameter",
           "the parameter after is " + in_quotes(*text) + "; it is " +
               (has_tenant ? "TENANT/" : "") + "SAGA/CORRELATION");
  }
  return SagaCursor{has_tenant ? text->substr(0, start - 1) : request.tenant,
                    {text->substr(start, slash - start), text->substr(slash + 1)}};
}

/// The names of the sagas that have instances, with one look into the index for each.
std::vector<std::string> saga_names(storage::Reader& reader, const std::string& tenant) {
  std::vector<std::string> names;
  std::optional<InstancePlace> after;
  while (true) {
    const auto next = reader.instances({.tenant = tenant}, after, 1);
    if (next.empty()) return names;
    names.push_back(next.front().saga);
    after = InstancePlace{names.back(), "\xFF"};  // above all UTF-8
  }
}

std::vector<InstanceLine> instances_of(storage::Reader& reader, const std::string& tenant,
                                       const Query& query,
                                       const std::optional<InstancePlace>& after) {
  const storage::InstanceFilter filter{.tenant = tenant,
                                       .saga = query.one("name").value_or(""),
                                       .live_only = query.truth("live").value_or(false)};
  const std::string correlation = query.one("correlation").value_or("");
  if (correlation.empty()) return reader.instances(filter, after, query.limit() + 1);
  std::vector<InstanceLine> lines;
  for (const std::string& saga :
       filter.saga.empty() ? saga_names(reader, tenant) : std::vector{filter.saga}) {
    if (after && std::tie(saga, correlation) <= std::tie(after->saga, after->correlation)) continue;
    auto line = reader.instance(tenant, {saga, correlation});
    if (line && !(filter.live_only && line->ended_at)) lines.push_back(*std::move(line));
  }
  return lines;
}

/// With their tenants. It has more than the limit if there is a next page.
std::vector<std::pair<std::string, InstanceLine>> listed_instances(const Scope& scope,
                                                                   const Request& request) {
  const auto cursor = cursor_in(request);
  std::vector<std::pair<std::string, InstanceLine>> instances;
  for (const std::string& tenant : tenants_of(scope, request)) {
    if (cursor && tenant < cursor->tenant) continue;
    std::optional<InstancePlace> after;
    if (cursor && tenant == cursor->tenant) after = cursor->place;
    for (InstanceLine& line : instances_of(scope.host.reader(), tenant, request.query, after)) {
      instances.emplace_back(tenant, std::move(line));
    }
    if (instances.size() > request.query.limit()) break;
  }
  return instances;
}

void write_timeouts(JsonWriter& json, std::vector<engine::Timeout> timeouts) {
  std::ranges::stable_sort(timeouts, {}, [](const engine::Timeout& each) { return each.due.at; });
  json.key("timeouts");
  json.begin_array();
  for (const engine::Timeout& timeout : timeouts) {
    json.begin_object();
    json.member("name", timeout.name);
    write_time(json, "due", timeout.due.at);
    json.end_object();
  }
  json.end_array();
}

/// Nothing: the job has been removed. Of one that cannot be read it is what its head says.
std::optional<engine::JobWord> word_of(const std::optional<engine::LoadedJob>& job) {
  if (!job) return std::nullopt;
  try {
    return engine::word_of(engine::fold(*job), job->head);
  } catch (const engine::UnreadableRecord&) {
    return job->head.word;
  }
}

/// Members of an object that has begun.
void write_instance(JsonWriter& json, const InstanceLine& instance,
                    const std::optional<engine::LoadedJob>& job) {
  json.member("name", instance.saga);
  json.member("correlation", instance.correlation);
  json.member("job", engine::to_text(instance.job));
  const auto word = word_of(job);
  json.member_or_null("state", word ? engine::name_of(*word) : std::string_view{});
  write_time(json, "ended_at", instance.ended_at);
}

/// The checkpoint of its only step, which the SDK writes as JSON; a plugin in C may write anything.
text::JsonText saved_by(storage::Reader& reader, engine::JobId job, std::size_t depth_max) {
  const auto blobs = reader.blobs(job, 0);
  const auto found = std::ranges::find_if(blobs, [](const engine::StepBlob& blob) {
    return blob.kind == engine::StepBlob::Kind::checkpoint && blob.phase == engine::Phase::execute;
  });
  if (found == blobs.end() || text::find_fault(found->bytes, depth_max)) return {};
  return text::JsonText(found->bytes);
}

}  // namespace

Answer list_sagas(const Scope& scope, Request& request) {
  storage::Reader& reader = scope.host.reader();
  auto instances = listed_instances(scope, request);
  std::string next;
  if (cut_to(request.query.limit(), instances)) {
    const auto& [tenant, last] = instances.back();
    next = (asks_for_all_tenants(request) ? tenant + "/" : "") + last.saga + "/" + last.correlation;
  }
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key("sagas");
  json.begin_array();
  write_items(json, reader, instances.size(), [&](JsonWriter& item, std::size_t at) {
    const auto& [tenant, instance] = instances[at];
    item.begin_object();
    item.member("tenant", tenant);
    write_instance(item, instance, reader.find(instance.job));
    item.end_object();
  });
  json.end_array();
  json.member_or_null("next", next);
  json.end_object();
  return reply;
}

Answer show_saga(const Scope& scope, Request& request) {
  storage::Reader& reader = scope.host.reader();
  const InstancePlace place{request.subject, request.query.one("correlation").value()};
  const auto instance = reader.instance(request.tenant, place);
  if (!instance) {
    refuse(404, "no_such_saga",
           "there is no instance of " + in_quotes(place.saga) + " with the correlation id " +
               in_quotes(place.correlation) + " (see: GET /v1/sagas)");
  }
  const auto job = reader.find(instance->job);
  std::vector<engine::Reason> reasons;
  std::vector<engine::Timeout> timeouts;
  text::JsonText saved = saved_by(reader, instance->job, scope.settings.limits.json_depth_max);
  if (job) {
    const engine::JobState state = engine::fold(*job);
    if (engine::function_instance_of(*state.definition) != nullptr)
      saved = values_of(reader, state);
    if (!state.settled && !state.steps.empty()) timeouts = state.steps.front().timeouts;
    reasons = why_on_any_host(state, *scope.host.catalogue(), job->mail);
    if (storage::Hosts* hosts = scope.host.hosts()) {
      reasons = HostReasons(*hosts, state).added_to(std::move(reasons));
    }
    if (scope.host.is_draining()) add_only_host_draining(reasons, state);
  }
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  write_instance(json, *instance, job);
  json.member("saved", saved);
  write_timeouts(json, std::move(timeouts));
  write_reasons(json, "reasons", reasons);
  write_letters(json, request.tenant, reader.open_letters(instance->job, letters_max));
  json.end_object();
  return reply;
}

}  // namespace stepd::http
