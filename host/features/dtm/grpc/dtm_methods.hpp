#pragma once

#include <span>
#include <string_view>

#include "base/http/reply.hpp"
#include "host/features/dtm/grpc/grpc_session.hpp"

namespace stepd::http {
struct Scope;
}

namespace stepd::dtm_grpc {

/// A method of the service `dtmgimp.Dtm`.
struct DtmMethod {
  std::string_view name;
  std::string_view input;  // the full names of message types
  std::string_view output;
  Code refusal;  // DTM's status for a request that it cannot carry out
  http::Answer (*answer)(const http::Scope& scope, const Request& request);
};

[[nodiscard]] std::span<const DtmMethod> dtm_methods();

/// Answers as a CallHandler does. Any thread.
[[nodiscard]] http::Answer answer_call(const http::Scope& scope, const Request& request);

}  // namespace stepd::dtm_grpc
