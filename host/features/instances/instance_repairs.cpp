#include <string>
#include <utility>
#include <variant>

#include "base/http/text.hpp"
#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/instance_classes.hpp"
#include "host/features/json_body.hpp"
#include "host/features/posting.hpp"
#include "host/features/routes.hpp"
#include "model/instance_state.hpp"

namespace stepd::http {
namespace {

std::string instance_text(const storage::InstancePlace& place) {
  return "the instance " + in_quotes(place.correlation) + " of " + in_quotes(place.saga);
}

void require_class(storage::Reader& reader, const std::string& name) {
  if (flow::instance_class(reader, name)) return;
  refuse(404, "no_such_class",
         in_quotes(name) +
             " is not a class that a worker or plugin has offered; only the instances of classes "
             "have a state that can be set or deleted (see: GET /v1/sagas)");
}

/// Refuses the write if the stored state has another version (I14).
api::InstanceStateChanged write_state(const Scope& scope, const engine::StateWrite& write) {
  const runtime::EventAnswer answer = scope.host.edit_instance({.edit = write});
  if (std::holds_alternative<runtime::NotPossible>(answer)) {
    const storage::InstancePlace place{write.saga, write.correlation};
    const auto stored = scope.host.reader().instance_state(write.tenant, place);
    refuse(409, "state_changed",
           instance_text(place) + " has version " + std::to_string(stored ? stored->version : 0) +
               ", and not " + std::to_string(write.version) +
               "; nothing was changed, so read its state again, and then decide");
  }
  refuse_unrecorded(scope.host, answer);
  return {.name = write.saga,
          .correlation = write.correlation,
          .version = write.state.empty() ? 0 : write.version + 1};
}

}  // namespace

api::InstanceStateChanged set_instance_state(const Scope& scope,
                                             const api::SetInstanceStateRequest& request) {
  require_class(scope.host.reader(), request.subject);
  const api::SetInstanceState& body = request.body;
  return write_state(scope, {.tenant = request.tenant,
                             .saga = request.subject,
                             .correlation = required_name(scope, "correlation", body.correlation),
                             .version = static_cast<std::uint64_t>(body.version),
                             .state = checked_json("state", text::without_blanks(body.state.view()),
                                                   engine::instance_state_bytes_max)});
}

api::InstanceStateChanged delete_instance_state(const Scope& scope,
                                                const api::DeleteInstanceStateRequest& request) {
  const storage::InstancePlace place{request.subject, request.correlation};
  if (!scope.host.reader().instance_state(request.tenant, place)) {
    require_class(scope.host.reader(), place.saga);
    refuse(404, "no_such_saga", instance_text(place) + " has no stored state (see: GET /v1/sagas)");
  }
  return write_state(scope, {.tenant = request.tenant,
                             .saga = place.saga,
                             .correlation = place.correlation,
                             .version = request.version});
}

api::InstanceWasReset reset_instance(const Scope& scope, const api::ResetInstanceRequest& request) {
  storage::Reader& reader = scope.host.reader();
  const storage::InstancePlace place{request.subject,
                                     required_name(scope, "correlation", request.body.correlation)};
  const auto instance = reader.instance(request.tenant, place);
  if (!instance && flow::instance_class(reader, place.saga)) {
    refuse(409, "not_possible",
           in_quotes(place.saga) + " is a class; to start its instance afresh, delete the state");
  }
  if (!instance) {
    refuse(404, "no_such_saga", instance_text(place) + " does not exist (see: GET /v1/sagas)");
  }
  const std::string job = engine::to_text(instance->job);
  if (!instance->awaits_resume) {
    refuse(409, "not_possible",
           instance_text(place) + " does not await a resume, " +
               (instance->ended_at ? "so it needs no reset"
                                   : "because it is live; cancel job " + job + " first"));
  }
  const engine::InstanceReset reset{request.tenant, place.saga, place.correlation};
  refuse_unrecorded(scope.host, scope.host.edit_instance({.edit = reset}));
  return {.name = place.saga, .correlation = place.correlation, .job = job};
}

}  // namespace stepd::http
