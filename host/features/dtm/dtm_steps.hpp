#pragma once

#include <string_view>

#include "host/features/scope.hpp"

namespace stepd::http {

/// Where a DTM server finds steps of stepd's as participants of its sagas: the step type follows.
inline constexpr std::string_view dtm_steps_base = "/api/dtmsteps/";

/// Runs the step, or undoes what it did, as `op` in the query says. Each branch is a job of the
/// tenant `default`, which the server may ask about again. The body is the step's arguments.
[[nodiscard]] Answer answer_dtm_step(const Scope& scope, const Head& head, Body& body);

}  // namespace stepd::http
