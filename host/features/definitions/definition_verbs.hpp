#pragma once

#include <cstdint>
#include <functional>

#include "base/http/json_writer.hpp"
#include "host/features/scope.hpp"
#include "model/stored_definition.hpp"

/// What the routes of queues, limits and schedules share. The request's subject is the name.
namespace stepd::http {

/// With its content. Refuses with 404 and `no_such_queue`, `no_such_limit` or `no_such_schedule`.
[[nodiscard]] engine::StoredDefinition find_definition(const Scope& scope, const Request& request,
                                                       engine::DefinitionKind kind);

/// One page of a kind's definitions, by name. `write` adds the members of one.
[[nodiscard]] Reply definition_page(
    const Scope& scope, const Request& request, engine::DefinitionKind kind,
    const std::function<void(JsonWriter&, const engine::StoredDefinition&)>& write);

enum class DefinitionVerb : std::uint8_t { pause, resume, remove };

/// The whole route: reads `actor` from the body (pause, resume) or the query (remove), stores the
/// change, logs it and answers. Refuses with 404, or with 409 if another definition uses the one to
/// delete or the deletion needs `force` (V7).
[[nodiscard]] Reply act_on_definition(const Scope& scope, Request& request,
                                      engine::DefinitionKind kind, DefinitionVerb verb);

}  // namespace stepd::http
