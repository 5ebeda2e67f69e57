#pragma once

#include <string>
#include <string_view>

#include "model/record.hpp"

/// A memo may hold any bytes, so it travels between stepd and `stepd worker` in hexadecimal (U14).
namespace stepd::workers {

[[nodiscard]] std::string json_of_memo(const engine::StepBlob& memo);

/// Throws BadMessage.
[[nodiscard]] engine::StepBlob read_memo(std::string_view json);

}  // namespace stepd::workers
