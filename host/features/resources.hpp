#pragma once

#include <string_view>

namespace stepd::http {

/// job.schema.json, as part of the executable; CMake makes the source of it.
[[nodiscard]] std::string_view job_schema();
/// Likewise definition.schema.json.
[[nodiscard]] std::string_view definition_schema();

}  // namespace stepd::http
