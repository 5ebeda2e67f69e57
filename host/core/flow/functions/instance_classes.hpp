#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "model/definition.hpp"
#include "model/message.hpp"
#include "model/outcome.hpp"
#include "model/stored_definition.hpp"
#include "storage/store.hpp"

/// The host remembers each class with its methods, and checks sends against them (I10). Any thread
/// may call these functions, which throw what the reader throws.
namespace stepd::flow {

/// The row has `{"methods": {KEY: ARGS_SCHEMA}}`, and belongs to no tenant.
[[nodiscard]] inline engine::DefinitionKey class_key(std::string name) {
  return {{}, engine::DefinitionKind::instance, std::move(name), 1};
}

[[nodiscard]] std::optional<engine::StoredDefinition> instance_class(storage::Reader& reader,
                                                                     const std::string& name);

/// This error refuses a class whose name still has instances of a function.
inline constexpr std::string_view name_taken_code = "name_taken";

/// Returns why the class cannot take the send. Null data becomes an empty object.
[[nodiscard]] std::optional<engine::Error> check_request(storage::Reader& reader,
                                                         const std::string& tenant,
                                                         const engine::StoredDefinition& row,
                                                         engine::Publish& send);

/// Returns the recipient of a send to a class.
[[nodiscard]] inline engine::Subscription method_of(const std::string& tenant,
                                                    const engine::Publish& send) {
  return {.tenant = tenant, .subscriber = send.to + '.' + send.type, .hears = {.starts = true}};
}

/// Returns the recipient of a send to the function that this job runs (I8).
[[nodiscard]] engine::Subscription loop_of(engine::JobDefinition job, const std::string& function);

/// Reads the fields `function`, `instance`, `key`, `id` and `data` of a function's send.
[[nodiscard]] engine::Publish send_in(std::string_view json);

}  // namespace stepd::flow
