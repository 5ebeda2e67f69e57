#pragma once

#include <memory>
#include <string>

#include "base/http/reply.hpp"
#include "host/core/runtime/host.hpp"
#include "model/call_request.hpp"

/// No stand-in reaches a user (Z5).
namespace stepd::http {

/// Replaces the stand-ins in the answers to one request. It reads only that tenant's parts.
struct WholeAnswers {
  storage::Reader& reader;
  std::string tenant;
  bool is_summary = false;  // Each part is then shown as its kind, size and count.

  /// A reply beyond 1 MiB is read from the store while it is sent, and so needs no lease. A part
  /// that cannot be read then ends it before its Content-Length.
  [[nodiscard]] Reply operator()(Reply reply) const;
  /// The source must produce text with JSON, and end no piece inside a stand-in.
  [[nodiscard]] std::shared_ptr<Source> operator()(std::shared_ptr<Source> source) const;
};

/// Fills in a call that is made or shown outside the engine. Throws as PartReader does.
void fill_call(runtime::Host& host, engine::CallRequest& call);

}  // namespace stepd::http
