#pragma once

#include <array>
#include <bitset>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/definition/validate.hpp"
#include "model/definition.hpp"

namespace stepd::engine {

/// The code of a problem with a text that is no JSON at all; every other problem is one of a job.
inline constexpr std::string_view malformed_json_code = "malformed_json";

/// `order` or `order@3`.
struct WorkflowName {
  std::string name{};
  std::uint32_t version = 0;  // 0: the latest
  friend bool operator==(const WorkflowName&, const WorkflowName&) = default;
};
/// Absent if the text has neither form.
[[nodiscard]] std::optional<WorkflowName> parse_workflow_name(std::string_view text);

struct WorkflowText {
  std::uint32_t version = 0;
  text::JsonText json{};  // a document that `parse_workflow` has accepted
  bool damaged = false;   // The stored document fails its checksum, and no job is made of it (D10).
};
/// Finds a workflow of the job's tenant. An empty function finds none.
using WorkflowLookup = std::function<std::optional<WorkflowText>(const WorkflowName&)>;

/// A step type may declare these fields for its jobs (U19).
inline constexpr std::array<std::string_view, 6> setting_names{
    "queue", "priority", "tags", "runs_on", "expected_errors", "delay"};

/// A submitted job as it was sent: read, not yet judged (see `validate`). The form is that of the
/// http room's README. Every problem says where (a JSON pointer) and what would do.
struct ParsedJob {
  JobDefinition definition{};
  bool rerun_unsuccessful = false;  // "on_settled": "rerun_unsuccessful" (J3)
  bool is_keyed_for_good = false;   // The job states "idempotency": "key" (A14).
  std::bitset<setting_names.size()> stated_settings{};  // Null counts as stated.
  Stated stated{};
  std::string canonical{};  // what a content hash is made of; empty when there is no key
  std::vector<text::Problem> problems{};  // any: the rest is not to be used
  std::vector<WorkflowName> workflows{};  // those it names as written, also through sub-workflows
  std::vector<text::Problem> warnings{};  // They concern fields that `definition` does not keep.
};

/// Workflows that the job names are copied into it (V3, V4).
[[nodiscard]] ParsedJob parse_job(std::string_view text, const Limits& limits,
                                  const WorkflowLookup& lookup = {});

/// Of two tags with one name, that in `more` counts.
[[nodiscard]] text::JsonText merged_tags(const text::JsonText& tags, const text::JsonText& more);

/// Reads a `kind: workflow` document. The definition has no arguments yet, so `validate` does not
/// check references to them. Its version is the stated one, or 0.
[[nodiscard]] ParsedJob parse_workflow(std::string_view text, const Limits& limits,
                                       const WorkflowLookup& lookup);

}  // namespace stepd::engine
