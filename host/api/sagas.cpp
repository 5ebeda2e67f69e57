#include <algorithm>

#include "host/api/hosts/host_reasons.hpp"
#include "host/api/render.hpp"
#include "host/api/render_messages.hpp"
#include "host/api/routes.hpp"
#include "host/http/text.hpp"
#include "host/model/codec.hpp"
#include "host/model/names.hpp"
#include "host/rules/why.hpp"
#include "host/text/json_check.hpp"

namespace stepd::http {
namespace {

using storage::InstanceLine;
using storage::InstancePlace;

// Of those that wait for an instance; it tells of the first ones.
constexpr std::size_t letters_max = 100;

std::string text_of(const InstancePlace& place) { return place.saga + "/" + place.correlation; }

/// A step type has no slash; a correlation id may.
std::optional<InstancePlace> place_after(const Query& query) {
  const auto text = query.one("after");
  if (!text) return std::nullopt;
  const auto slash = text->find('/');
  if (slash == std::string::npos) {
    refuse(400, "bad_parameter",
           "the parameter after is " + in_quotes(*text) + "; it is SAGA/CORRELATION");
  }
  return InstancePlace{text->substr(0, slash), text->substr(slash + 1)};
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
  const std::size_t limit = request.query.limit();
  const storage::InstanceFilter filter{.tenant = request.tenant,
                                       .saga = request.query.one("name").value_or(""),
                                       .live_only = request.query.truth("live").value_or(false)};
  storage::Reader& reader = scope.host.reader();
  auto instances = reader.instances(filter, place_after(request.query), limit + 1);
  const bool more = cut_to(limit, instances);
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key("sagas");
  json.begin_array();
  for (const InstanceLine& instance : instances) {
    json.begin_object();
    write_instance(json, instance, reader.find(instance.job));
    json.end_object();
  }
  json.end_array();
  json.member_or_null("next", more ? text_of({instances.back().saga, instances.back().correlation})
                                   : std::string{});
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
  if (job) {
    const engine::JobState state = engine::fold(*job);
    reasons = why_on_any_host(state, *scope.host.catalogue(), job->mail);
    if (storage::Hosts* hosts = scope.host.hosts()) {
      reasons = HostReasons(*hosts, state).added_to(std::move(reasons));
    }
  }
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  write_instance(json, *instance, job);
  json.member("saved", saved_by(reader, instance->job, scope.settings.limits.json_depth_max));
  write_reasons(json, "reasons", reasons);
  write_letters(json, reader.open_letters(instance->job, letters_max));
  json.end_object();
  return reply;
}

}  // namespace stepd::http
