#pragma once

#include <boost/json/value.hpp>
#include <stdexcept>
#include <string>

#include "host/core/definition/job_parser.hpp"
#include "model/catalogue.hpp"

/// A step type may declare a limit, a queue, and fields for its jobs (U19).
namespace stepd::engine {

/// Its text reads "describes the queue of the step type ..., whose ...".
struct BadSetting : std::runtime_error {
  using std::runtime_error::runtime_error;
};

/// Fills `type.declared`, and throws BadSetting. `settings` is a plugin's `settings_json`. Those of
/// a worker or step server have the fields for jobs apart, under `job`.
void declare_settings(StepType& type, const boost::json::value& settings);

/// Says whether the type is a method of a class, which only sends can start (I10).
[[nodiscard]] bool is_method(const StepType& type);

/// Returns the object of the fields for the type's jobs, or an empty text.
[[nodiscard]] text::JsonText job_settings_of(const StepType& type);

/// Returns them as JSON members, each after a comma, if they also hold for a sub-workflow or an
/// instance of the function. Only a plugin's do.
[[nodiscard]] std::string workflow_fields_of(const StepType& function);

/// Says whether the job has only one step, and that step's type has fields for its jobs.
[[nodiscard]] bool has_type_settings(const JobDefinition& job, const Catalogue& catalogue);
/// Says whether the job's queue is the one that its only step declares. It needs an admission.
[[nodiscard]] bool has_declared_queue(const JobDefinition& job, const Catalogue& catalogue);

/// Gives such a job the fields that it does not state. They are no part of its content (J3).
void add_type_settings(JobDefinition& job, const Catalogue& catalogue,
                       std::bitset<setting_names.size()> stated);
inline void add_type_settings(ParsedJob& parsed, const Catalogue& catalogue) {
  add_type_settings(parsed.definition, catalogue, parsed.stated_settings);
}

}  // namespace stepd::engine
