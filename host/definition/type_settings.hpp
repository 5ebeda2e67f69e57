#pragma once

#include <boost/json/value.hpp>
#include <stdexcept>
#include <string>

#include "host/definition/job_parser.hpp"
#include "host/model/catalogue.hpp"

/// A step type may declare a limit, a queue, and fields for its jobs (U19).
namespace stepd::engine {

/// Its text reads "describes the queue of the step type ..., whose ...".
struct BadSetting : std::runtime_error {
  using std::runtime_error::runtime_error;
};

/// These add to `type.declared`, and throw BadSetting. `settings` is a plugin's `settings_json`.
void declare_limit(StepType& type, const boost::json::value& fields);
void declare_queue(StepType& type, const boost::json::value& fields);
void declare_settings(StepType& type, const boost::json::value& settings);

/// Returns the fields for the type's jobs as JSON members, each after a comma.
[[nodiscard]] std::string job_fields_of(const StepType& type);

/// Returns the type of the job's only step, if that has settings and the job names no workflow.
[[nodiscard]] const StepType* type_with_settings(const JobDefinition& job,
                                                 const Catalogue& catalogue);

/// Gives such a job the fields that it does not state. They are no part of its content (J3).
void add_type_settings(ParsedJob& parsed, const Catalogue& catalogue);

}  // namespace stepd::engine
