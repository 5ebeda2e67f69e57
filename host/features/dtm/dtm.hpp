#pragma once

#include <string_view>

#include "host/features/scope.hpp"

namespace stepd::http {

/// Where clients of DTM (github.com/dtm-labs/dtm) find its server, also by JSON-RPC.
inline constexpr std::string_view dtm_base = "/api/dtmsvr/";
inline constexpr std::string_view dtm_rpc = "/api/json-rpc";

/// Answers a request to one of these as DTM's server does. Any thread.
[[nodiscard]] Answer answer_dtm(const Scope& scope, const Head& head, Body& body);

}  // namespace stepd::http
