#pragma once

#include <optional>

#include "base/json/problem.hpp"
#include "base/schema/step_schema.hpp"
#include "model/catalogue.hpp"
#include "model/definition.hpp"

namespace stepd::engine {

/// Makes each expression look like a reference, which the schema check takes for any type.
void mask_expressions(boost::json::value& value);

/// Checks the arguments of an accepted job's step against another schema of its type. It takes the
/// `resolved` ones if there are any, and otherwise those that are written, where a reference fits.
[[nodiscard]] std::optional<text::Problem> first_misfit(const JobDefinition& job,
                                                        const StepDefinition& step,
                                                        const text::StepSchema& schema,
                                                        const text::JsonText& resolved = {});

/// Returns the fields of a request's `message_body` that its method knows. The publisher writes
/// for all subscribers, so the others are no mistake (I10).
[[nodiscard]] text::JsonText arguments_of_message(const JobDefinition& job,
                                                  const Catalogue& catalogue);

}  // namespace stepd::engine
