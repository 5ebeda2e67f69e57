#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "host/core/definition/job_parser.hpp"
#include "host/core/definition/queue_check.hpp"
#include "storage/store.hpp"

namespace stepd::runtime {

/// The row that says how a workflow function starts by name. It belongs to no tenant.
[[nodiscard]] engine::DefinitionKey function_key(const std::string& name);
/// The content of that row: a workflow of one step, which gets the job's arguments.
[[nodiscard]] text::JsonText workflow_of_function(const engine::StepType& function);
/// The function that a name means if the tenant has no workflow of that name. It has version 1.
[[nodiscard]] std::optional<engine::StoredDefinition> function_row(
    storage::Reader& reader, const engine::WorkflowName& name);

/// The row of one of the tenant's workflows, unless it is unknown or deleted. If the tenant has no
/// version of it, this is the row of the function with that name. Any thread may call it.
[[nodiscard]] std::optional<engine::StoredDefinition> workflow_row(
    storage::Reader& reader, const std::string& tenant, const engine::WorkflowName& name);
/// The document in `workflow_row`.
[[nodiscard]] std::optional<engine::WorkflowText> find_workflow(storage::Reader& reader,
                                                                const std::string& tenant,
                                                                const engine::WorkflowName& name);

/// `parse_job` with the tenant's workflows, all as of one moment (V3, V4). A job that names none
/// does not touch the store.
[[nodiscard]] engine::ParsedJob parse_with_workflows(std::string_view text,
                                                     const engine::Limits& limits,
                                                     storage::Reader& reader,
                                                     const std::string& tenant);

class WorkflowReads;
/// The same, but it keeps what it has read, so that a request reads each workflow once.
[[nodiscard]] engine::ParsedJob parse_with_workflows(std::string_view text,
                                                     const engine::Limits& limits,
                                                     WorkflowReads& reads);

/// The tenant's queues as they are stored. It borrows both arguments.
[[nodiscard]] engine::QueueLookup stored_queues(storage::Reader& reader, const std::string& tenant);

/// A plugin or a connected worker offers a workflow function of this name, on any host.
[[nodiscard]] bool offers_function(const engine::Catalogue& catalogue, const std::string& name);

/// Reads each workflow once, and notices an `apply` that came between two reads. One thread.
class WorkflowReads {
 public:
  WorkflowReads(storage::Reader& reader, const std::string& tenant)
      : reader_(reader), tenant_(tenant) {}

  [[nodiscard]] std::optional<engine::WorkflowText> find(const engine::WorkflowName& name);
  /// All reads but the last still give the same version, so they did at the time of the last.
  [[nodiscard]] bool are_consistent() const;
  [[nodiscard]] std::size_t count() const { return reads_.size(); }
  void forget() { reads_.clear(); }

 private:
  using Read = std::pair<engine::WorkflowName, std::optional<engine::WorkflowText>>;
  storage::Reader& reader_;
  const std::string& tenant_;
  std::vector<Read> reads_;
};

}  // namespace stepd::runtime
