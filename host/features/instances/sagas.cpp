#include <algorithm>
#include <iterator>
#include <set>
#include <tuple>

#include "base/http/text.hpp"
#include "base/json/json_check.hpp"
#include "host/core/flow/functions/instance_classes.hpp"
#include "host/core/rules/why.hpp"
#include "host/features/hosts/host_reasons.hpp"
#include "host/features/jobs/explain/blocking_child.hpp"
#include "host/features/jobs/explain/job_values.hpp"
#include "host/features/jobs/search/tenants.hpp"
#include "host/features/messages/letter_fields.hpp"
#include "host/features/routes.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/function_instance.hpp"
#include "model/names.hpp"
#include "storage/pages.hpp"

namespace stepd::http {
namespace {

using storage::InstanceLine;
using storage::InstancePlace;
using storage::StateLine;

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

/// An instance of either kind in a list. The job of a class's instance is looked up later.
struct ListedInstance {
  api::SagaPageSaga line;
  std::optional<engine::JobId> job{};
};

ListedInstance listed(const InstanceLine& instance, bool /*with_state*/) {
  return {{.name = instance.saga,
           .correlation = instance.correlation,
           .ended_at = maybe_text(instance.ended_at),
           .awaits_resume = instance.awaits_resume},
          instance.job};
}

ListedInstance listed(const StateLine& stored, bool with_state) {
  return {{.name = stored.saga,
           .correlation = stored.correlation,
           .version = stored.version,
           .changed_at = to_text(stored.changed_at),
           .damaged = if_true(stored.damaged),
           .saved = with_state ? stored.state : text::JsonText()}};
}

/// Counts the instances at the front whose states fit into a page (D14).
std::size_t count_fitting(const std::vector<ListedInstance>& instances) {
  std::size_t bytes = 0;
  const auto first_beyond = std::ranges::find_if(instances, [&bytes](const ListedInstance& each) {
    return (bytes += each.line.saved.view().size()) > storage::page_bytes_max;
  });
  return static_cast<std::size_t>(first_beyond - instances.begin());
}

/// Reads the instances of one tenant from the two tables that have them.
class TenantInstances {
 public:
  TenantInstances(storage::Reader& reader, const std::string& tenant,
                  const api::ListSagasRequest& request)
      : reader_(reader),
        request_(request),
        filter_{.tenant = tenant,
                .saga = request.name.value_or(""),
                .live_only = request.live.value_or(false)} {}

  /// The result is complete for one page, and has more than that if there is a next page. A
  /// stored state hides an ended function whose name its class has taken.
  [[nodiscard]] std::vector<ListedInstance> read(const std::optional<InstancePlace>& after) {
    if (const std::string correlation = request_.correlation.value_or(""); correlation.empty()) {
      add_states(after);
      for (const InstanceLine& each : reader_.instances(filter_, after, request_.limit + 1)) {
        add(each);
      }
    } else {
      for (const std::string& saga : saga_names()) {
        if (after && std::tie(saga, correlation) <= std::tie(after->saga, after->correlation)) {
          continue;
        }
        add_one({saga, correlation});
      }
    }
    const auto place = [](const ListedInstance& each) {
      return std::tie(each.line.name, each.line.correlation);
    };
    std::ranges::stable_sort(found_, {}, place);
    found_.erase(std::ranges::unique(found_, {}, place).begin(), found_.end());
    return std::move(found_);
  }

 private:
  void add(const auto& row) {
    found_.push_back(listed(row, request_.with_state.value_or(false)));
    found_.back().line.tenant = filter_.tenant;
  }

  void add_one(const InstancePlace& place) {
    if (const auto stored = reader_.instance_state(filter_.tenant, place)) return add(*stored);
    const auto line = reader_.instance(filter_.tenant, place);
    if (line && !(filter_.live_only && line->ended_at)) add(*line);
  }

  /// Reads a few rows at a time, because each comes with its state.
  void add_states(std::optional<InstancePlace> after) {
    constexpr std::size_t rows_max = storage::page_bytes_max / engine::instance_state_bytes_max;
    while (found_.size() <= request_.limit && count_fitting(found_) == found_.size()) {
      const auto rows = reader_.instance_states(filter_, after, rows_max);
      if (rows.empty()) return;
      for (const StateLine& each : rows) add(each);
      after = InstancePlace{rows.back().saga, rows.back().correlation};
    }
  }

  /// Returns the names that have instances, with one look into an index for each.
  [[nodiscard]] std::set<std::string> saga_names() {
    if (!filter_.saga.empty()) return {filter_.saga};
    std::set<std::string> names;
    const auto add_names = [&](const auto rows_after) {
      for (std::optional<InstancePlace> after;;) {
        const auto next = (reader_.*rows_after)({.tenant = filter_.tenant}, after, 1);
        if (next.empty()) return;
        names.insert(next.front().saga);
        after = InstancePlace{next.front().saga, "\xFF"};  // above all UTF-8
      }
    };
    add_names(&storage::Reader::instances);
    add_names(&storage::Reader::instance_states);
    return names;
  }

  storage::Reader& reader_;
  const api::ListSagasRequest& request_;
  const storage::InstanceFilter filter_;
  std::vector<ListedInstance> found_;
};

/// It has more than a page if there is a next one.
std::vector<ListedInstance> listed_instances(const Scope& scope,
                                             const api::ListSagasRequest& request) {
  const auto cursor = cursor_in(request);
  std::vector<ListedInstance> instances;
  for (const std::string& tenant : tenants_of(scope, request, request.all_tenants)) {
    if (cursor && tenant < cursor->tenant) continue;
    std::optional<InstancePlace> after;
    if (cursor && tenant == cursor->tenant) after = cursor->place;
    std::ranges::move(TenantInstances(scope.host.reader(), tenant, request).read(after),
                      std::back_inserter(instances));
    if (instances.size() > std::min(request.limit, count_fitting(instances))) break;
  }
  return instances;
}

/// The requests of an instance take turns at this semaphore (I10).
storage::SemaphoreName semaphore_of(const std::string& tenant, const InstancePlace& place) {
  return {{tenant, engine::DefinitionKind::subscription, place.saga}, place.correlation};
}

std::optional<engine::JobId> current_request(storage::Reader& reader, const std::string& tenant,
                                             const InstancePlace& place) {
  const auto holders = reader.holders(semaphore_of(tenant, place), 1);
  return holders.empty() ? std::nullopt : std::optional(holders.front().job);
}

std::vector<api::SagaTimeout> soonest_first(std::vector<engine::Timeout> timeouts) {
  std::ranges::stable_sort(timeouts, {}, [](const engine::Timeout& each) { return each.due.at; });
  return list_of(timeouts, [](const engine::Timeout& each) {
    return api::SagaTimeout{.name = each.name, .due = to_text(each.due.at)};
  });
}

/// Nothing: the job has been removed. Of one that cannot be read it is what its head says.
std::optional<std::string> word_of(const std::optional<engine::LoadedJob>& job) {
  if (!job) return std::nullopt;
  try {
    return std::string(name_of(engine::word_of(engine::fold(*job), job->head)));
  } catch (const engine::UnreadableRecord&) {
    return std::string(name_of(job->head.word));
  }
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

std::vector<api::WhyReason> reasons_of(const Scope& scope, const engine::LoadedJob& job,
                                       const engine::JobState& state) {
  auto reasons = why_with_bodies(scope, state, job.mail);
  if (storage::Hosts* hosts = scope.host.hosts()) {
    reasons = HostReasons(*hosts, state).added_to(std::move(reasons));
  }
  if (scope.host.is_draining()) add_only_host_draining(reasons, state);
  return reason_fields(reasons);
}

/// A damaged state is refused, because a client would take null for an instance without state.
void add_state(api::Saga& saga, const StateLine& stored) {
  if (stored.damaged) {
    throw engine::DamagedRecord("the stored state of the instance " +
                                    in_quotes(stored.correlation) + " of " +
                                    in_quotes(stored.saga) + " is damaged",
                                "replace it with `stepctl instance set --version " +
                                    std::to_string(stored.version) + "`, or delete it");
  }
  saga.saved = stored.state;
  saga.version = stored.version;
  saga.changed_at = to_text(stored.changed_at);
}

/// Returns nothing unless this is an instance of a class, with a state or a request. The request
/// is read first, so that an instance does not vanish when its first request ends meanwhile.
std::optional<api::Saga> instance_of_class(const Scope& scope, const std::string& tenant,
                                           const InstancePlace& place) {
  storage::Reader& reader = scope.host.reader();
  const auto request = current_request(reader, tenant, place);
  const auto stored = reader.instance_state(tenant, place);
  // The ordered deliveries of a consumer have a semaphore of the same kind (M34).
  if (!stored && !(request && flow::instance_class(reader, place.saga))) return std::nullopt;
  api::Saga saga{.name = place.saga, .correlation = place.correlation, .version = 0, .waiting = 0};
  if (stored) add_state(saga, *stored);
  if (!request) return saga;
  const auto job = reader.find(*request);
  saga.job = maybe_text(request);
  saga.state = word_of(job);
  if (const auto semaphore = reader.semaphore(semaphore_of(tenant, place))) {
    saga.waiting = semaphore->counts.waiting;
  }
  if (job && !engine::damage_of(*job)) {
    const engine::JobState state = engine::fold(*job);
    saga.method = state.definition->steps.front().type;
    saga.reasons = reasons_of(scope, *job, state);
  }
  return saga;
}

}  // namespace

api::SagaPage list_sagas(const Scope& scope, const api::ListSagasRequest& request) {
  storage::Reader& reader = scope.host.reader();
  auto instances = listed_instances(scope, request);
  api::SagaPage page;
  if (cut_to(std::min(request.limit, count_fitting(instances)), instances)) {
    const api::SagaPageSaga& last = instances.back().line;
    page.next =
        (request.all_tenants == true ? last.tenant + "/" : "") + last.name + "/" + last.correlation;
  }
  page.sagas = read_items<api::SagaPageSaga>(reader, instances.size(), [&](std::size_t at) {
    auto [line, job] = instances[at];
    if (!job) job = current_request(reader, line.tenant, {line.name, line.correlation});
    line.job = maybe_text(job);
    if (job) line.state = word_of(reader.find(*job));
    return line;
  });
  return page;
}

api::Saga show_saga(const Scope& scope, const api::ShowSagaRequest& request) {
  storage::Reader& reader = scope.host.reader();
  const InstancePlace place{request.subject, request.correlation};
  if (auto found = instance_of_class(scope, request.tenant, place)) return *std::move(found);
  const auto instance = reader.instance(request.tenant, place);
  if (!instance) {
    refuse(404, "no_such_saga",
           "there is no instance of " + in_quotes(place.saga) + " with the correlation id " +
               in_quotes(place.correlation) + " (see: GET /v1/sagas)");
  }
  const auto job = reader.find(instance->job);
  api::Saga saga{.name = place.saga,
                 .correlation = place.correlation,
                 .job = engine::to_text(instance->job),
                 .state = word_of(job),
                 .ended_at = maybe_text(instance->ended_at),
                 .awaits_resume = instance->awaits_resume,
                 .saved = saved_by(reader, instance->job, scope.settings.limits.json_depth_max)};
  if (job) {
    const engine::JobState state = engine::fold(*job);
    if (engine::function_instance_of(*state.definition) != nullptr) {
      saga.saved = values_of(reader, state);
    }
    if (!state.settled && !state.steps.empty()) {
      saga.timeouts = soonest_first(state.steps.front().timeouts);
    }
    saga.reasons = reasons_of(scope, *job, state);
  }
  saga.letters = letter_fields(request.tenant, reader.open_letters(instance->job, letters_max));
  return saga;
}

}  // namespace stepd::http
