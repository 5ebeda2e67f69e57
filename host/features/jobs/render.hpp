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

enum class Detail { line, whole };
/// The retry policies are those in force where a job gives none of its own.
void write_step_type(JsonWriter& json, const engine::StepType& type, Detail detail,
                     const engine::PolicyDefaults& defaults);

/// Zero: null.
void write_span(JsonWriter& json, std::string_view name, engine::Duration span);

void write_policy(JsonWriter& json, std::string_view name, const engine::RetryPolicy& retry);

void write_time(JsonWriter& json, std::string_view name,
                const std::optional<engine::TimePoint>& time);

void write_job_id(JsonWriter& json, std::string_view name, const std::optional<engine::JobId>& job);

/// What a job waits for, as a list.
void write_reasons(JsonWriter& json, std::string_view name,
                   const std::vector<engine::Reason>& reasons);

/// `{"code","message","details"}`, or null when there is none.
void write_error(JsonWriter& json, std::string_view name, const engine::Error& error);

/// 16 hexadecimal digits.
[[nodiscard]] std::string to_text(engine::ModuleHash hash);

}  // namespace stepd::http
