#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "model/catalogue.hpp"
#include "model/definition.hpp"

/// Picks the few values by which a person tells one job from the next (R13).
namespace stepd::http {

/// Returns a JSON object with up to three short top-level fields of `object`. It omits whatever may
/// be a secret by its name, by its value or by one of the JSON Schemas.
[[nodiscard]] text::JsonText summary_of(std::string_view object,
                                        const std::vector<std::string_view>& schemas = {});

/// Summarizes the job's arguments, or else those of its first step. The result is an empty object
/// if the schema of the arguments is unknown.
[[nodiscard]] text::JsonText argument_summary(const engine::JobDefinition& job,
                                              const engine::Catalogue& catalogue);

}  // namespace stepd::http
