#include <algorithm>
#include <tuple>

#include "base/http/text.hpp"
#include "base/json/json_check.hpp"
#include "host/core/rules/why.hpp"
#include "host/features/hosts/host_reasons.hpp"
#include "host/features/jobs/explain/job_values.hpp"
#include "host/features/jobs/search/tenants.hpp"
#include "host/features/messages/letter_fields.hpp"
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
std::optional<SagaCursor> cursor_in(const api::ListSagasRequest& request) {
  const std::optional<std::string>& text = request.after;
  if (!text) return std::nullopt;
  const bool has_tenant = request.all_tenants.value_or(false);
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
                                       const api::ListSagasRequest& request,
                                       const std::optional<InstancePlace>& after) {
  const storage::InstanceFilter filter{.tenant = tenant,
                                       .saga = request.name.value_or(""),
                                       .live_only = request.live.value_or(false)};
  const std::string correlation = request.correlation.value_or("");
  if (correlation.empty()) return reader.instances(filter, after, request.limit + 1);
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
std::vector<std::pair<std::string, InstanceLine>> listed_instances(
    const Scope& scope, const api::ListSagasRequest& request) {
  const auto cursor = cursor_in(request);
  std::vector<std::pair<std::string, InstanceLine>> instances;
  for (const std::string& tenant : tenants_of(scope, request, request.all_tenants)) {
    if (cursor && tenant < cursor->tenant) continue;
    std::optional<InstancePlace> after;
    if (cursor && tenant == cursor->tenant) after = cursor->place;
    for (InstanceLine& line : instances_of(scope.host.reader(), tenant, request, after)) {
      instances.emplace_back(tenant, std::move(line));
    }
    if (instances.size() > request.limit) break;
  }
  return instances;
}

std::vector<api::SagaTimeout> soonest_first(std::vector<engine::Timeout> timeouts) {
  std::ranges::stable_sort(timeouts, {}, [](const engine::Timeout& each) { return each.due.at; });
  return list_of(timeouts, [](const engine::Timeout& each) {
    return api::SagaTimeout{.name = each.name, .due = to_text(each.due.at)};
  });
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

/// Returns the fields that an instance has both in a list and alone.
template <class Saga>
Saga instance_fields(const InstanceLine& instance, const std::optional<engine::LoadedJob>& job) {
  const auto word = word_of(job);
  return {.name = instance.saga,
          .correlation = instance.correlation,
          .job = engine::to_text(instance.job),
          .state = unless_empty(word ? engine::name_of(*word) : ""),
          .ended_at = maybe_text(instance.ended_at)};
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

api::SagaPage list_sagas(const Scope& scope, const api::ListSagasRequest& request) {
  storage::Reader& reader = scope.host.reader();
  auto instances = listed_instances(scope, request);
  api::SagaPage page;
  if (cut_to(request.limit, instances)) {
    const auto& [tenant, last] = instances.back();
    page.next =
        (request.all_tenants == true ? tenant + "/" : "") + last.saga + "/" + last.correlation;
  }
  page.sagas = read_items<api::SagaPageSaga>(reader, instances.size(), [&](std::size_t at) {
    const auto& [tenant, instance] = instances[at];
    auto line = instance_fields<api::SagaPageSaga>(instance, reader.find(instance.job));
    line.tenant = tenant;
    return line;
  });
  return page;
}

api::Saga show_saga(const Scope& scope, const api::ShowSagaRequest& request) {
  storage::Reader& reader = scope.host.reader();
  const InstancePlace place{request.subject, request.correlation};
  const auto instance = reader.instance(request.tenant, place);
  if (!instance) {
    refuse(404, "no_such_saga",
           "there is no instance of " + in_quotes(place.saga) + " with the correlation id " +
               in_quotes(place.correlation) + " (see: GET /v1/sagas)");
  }
  const auto job = reader.find(instance->job);
  auto saga = instance_fields<api::Saga>(*instance, job);
  saga.saved = saved_by(reader, instance->job, scope.settings.limits.json_depth_max);
  if (job) {
    const engine::JobState state = engine::fold(*job);
    if (engine::function_instance_of(*state.definition) != nullptr) {
      saga.saved = values_of(reader, state);
    }
    if (!state.settled && !state.steps.empty()) {
      saga.timeouts = soonest_first(state.steps.front().timeouts);
    }
    auto reasons = why_on_any_host(state, *scope.host.catalogue(), job->mail);
    if (storage::Hosts* hosts = scope.host.hosts()) {
      reasons = HostReasons(*hosts, state).added_to(std::move(reasons));
    }
    if (scope.host.is_draining()) add_only_host_draining(reasons, state);
    saga.reasons = reason_fields(reasons);
  }
  saga.letters = letter_fields(request.tenant, reader.open_letters(instance->job, letters_max));
  return saga;
}

}  // namespace stepd::http
