#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "host/definition/job_parser.hpp"
#include "host/definition/queue_check.hpp"
#include "storage/store.hpp"

namespace stepd::runtime {

/// One of the tenant's workflows, unless it is unknown or deleted. Any thread.
[[nodiscard]] std::optional<engine::WorkflowText> find_workflow(storage::Reader& reader,
                                                                const std::string& tenant,
                                                                const engine::WorkflowName& name);

/// `parse_job` with the tenant's workflows, all as of one moment (V3, V4). A job that names none
/// does not touch the store.
[[nodiscard]] engine::ParsedJob parse_with_workflows(std::string_view text,
                                                     const engine::Limits& limits,
                                                     storage::Reader& reader,
                                                     const std::string& tenant);

/// The tenant's queues as they are stored. It borrows both arguments.
[[nodiscard]] engine::QueueLookup stored_queues(storage::Reader& reader, const std::string& tenant);

}  // namespace stepd::runtime
