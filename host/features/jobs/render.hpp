#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/http/problem.hpp"
#include "host/core/call/plugin_line.hpp"
#include "host/core/rules/job_state.hpp"
#include "host/core/rules/why.hpp"
#include "host/features/jobs/job_page.hpp"
#include "host/features/jobs/kin.hpp"
#include "host/features/responses.hpp"
#include "model/catalogue.hpp"
#include "model/entry.hpp"
#include "storage/store.hpp"

/// Values of the engine as JSON; the shapes stand in openapi.json.
namespace stepd::http {

/// An output of more than `output_bytes_max` bytes is told as `output_error`.
[[nodiscard]] api::Job shown_job(const engine::JobState& job, engine::JobWord state,
                                 const JobKin& kin, std::size_t output_bytes_max);

[[nodiscard]] std::optional<std::string> state_field(std::optional<engine::JobWord> state);
[[nodiscard]] std::vector<std::string> ids_of_steps(const engine::JobDefinition& job,
                                                    const std::vector<engine::StepIndex>& steps);

/// The ids of a job's steps by their place, for entries that know the place alone.
struct StepIds {
  std::vector<std::string> ids{};
  engine::DtmType dtm = engine::DtmType::none;  // of their job, for what its journal hides (Y1)

  /// Empty if the job has no such step.
  [[nodiscard]] std::string_view id_of(std::size_t step) const {
    return step < ids.size() ? ids[step] : std::string_view{};
  }
};
[[nodiscard]] StepIds step_ids(const engine::JobDefinition& definition);

[[nodiscard]] api::Row shown_row(std::uint64_t number, engine::TimePoint at,
                                 const std::vector<engine::Entry>& entries, const StepIds& steps);
/// Throws UnreadableRecord.
[[nodiscard]] std::vector<api::Row> shown_rows(const std::vector<engine::StoredRow>& rows,
                                               const StepIds& steps);

}  // namespace stepd::http
