#pragma once

#include <string_view>

namespace stepd::text {

/// What a text is to be that a schema gives this `format`, in words for people; empty: it is that,
/// or the format is none that is checked here. Those are `stepd-duration` ("200ms"),
/// `stepd-exact-duration` ("-1.5ns"), `stepd-time`, which is RFC 3339, and `http-url`, an address
/// without encryption.
[[nodiscard]] std::string_view unmet_format(std::string_view format, std::string_view text);

}  // namespace stepd::text
