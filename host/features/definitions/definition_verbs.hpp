#pragma once

#include <optional>
#include <string>
#include <vector>

#include "host/features/responses.hpp"
#include "host/features/scope.hpp"
#include "model/stored_definition.hpp"

/// What the routes of queues, limits and schedules share. The request's subject is the name.
namespace stepd::http {

/// With its content. Refuses with 404 and `no_such_queue`, `no_such_limit` or `no_such_schedule`.
[[nodiscard]] engine::StoredDefinition find_definition(const Scope& scope,
                                                       const api::Target& request,
                                                       engine::DefinitionKind kind);

/// One page of a kind's definitions, by name.
struct DefinitionPage {
  std::vector<engine::DefinitionKey> keys;
  std::optional<std::string> next;

  /// Reads each definition whole, and returns what `line_of` makes of it.
  template <class Line, class LineOf>
  [[nodiscard]] std::vector<Line> lines(storage::Reader& reader, const LineOf& line_of) const {
    return read_items<Line>(reader, keys.size(), [&](std::size_t at) {
      return reader.definition(keys[at]).transform(line_of);
    });
  }
};
[[nodiscard]] DefinitionPage definition_keys(const Scope& scope,
                                             const api::ListQueuesRequest& request,
                                             engine::DefinitionKind kind);

/// These store the change and log it. They refuse with 404, or with 409 if another definition uses
/// the one to delete or the deletion needs `force` (V7).
[[nodiscard]] api::DefinitionChanges delete_definition(const Scope& scope,
                                                       const api::DeleteWorkflowRequest& request,
                                                       engine::DefinitionKind kind);
[[nodiscard]] api::PauseAnswer set_paused(const Scope& scope, const api::PauseQueueRequest& request,
                                          engine::DefinitionKind kind, bool pauses);

}  // namespace stepd::http
