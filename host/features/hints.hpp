#pragma once

#include <string>
#include <vector>

#include "model/hint.hpp"

namespace stepd::http {

/// The message, and behind it the requests that its hints come to. In their place `stepctl` shows
/// its commands. If an operation has no required field, a hint's `values` name the fields that it
/// sets to true.
[[nodiscard]] std::string with_commands(std::string message, const engine::Hints& hints);

/// The request that each hint stands for: "GET /v1/jobs/…".
[[nodiscard]] std::vector<std::string> requests_of(const engine::Hints& hints);

}  // namespace stepd::http
