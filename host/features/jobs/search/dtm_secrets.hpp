#pragma once

#include <string>
#include <string_view>

#include "model/definition.hpp"
#include "model/record.hpp"

/// The `branch_headers` of a DTM transaction and the credentials in its URLs are never shown or
/// exported (Y1). The values of other jobs are shown as they are, whatever their shape.
namespace stepd::http {

inline constexpr std::string_view hidden_header = "(hidden)";

/// Turns `http://user:password@host/path` into `http://(hidden)@host/path`.
[[nodiscard]] std::string without_credentials(std::string url);

/// Arguments, an output or an event's data, as they are shown for a job of this type.
[[nodiscard]] text::JsonText without_dtm_secrets(const text::JsonText& json, engine::DtmType type);

/// The same for a job's encoded definition and journal.
[[nodiscard]] engine::LoadedJob without_dtm_secrets(engine::LoadedJob job);

}  // namespace stepd::http
