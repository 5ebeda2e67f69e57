#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>

#include "host/features/scope.hpp"
#include "host/features/values/awaited_lease.hpp"

/// A request leases the memory for a body or a line of more than 1 MiB before it reads on (Z6).
namespace stepd::http {

/// Returns the limit of the operation's body if that may have large values.
[[nodiscard]] std::optional<std::uint64_t> large_body_max(const ApiSettings& settings,
                                                          const operations::Operation& operation);

/// Calls the route of such an operation once a large body has its lease and has arrived. The lease
/// ends when the route has answered, or goes on to a second wait. Other requests do not wait.
[[nodiscard]] Answer with_body_admitted(const Scope& scope, Request& request,
                                        const std::function<Answer(const Scope&, Request&)>& route);

/// The lines of a body, for a Pending. One thread at a time may call it.
class AdmittedLines {
 public:
  AdmittedLines(const Scope& scope, const Request& request, std::size_t line_bytes_max);

  /// Returns nothing also while a long line waits for its lease, which lasts until the next call.
  [[nodiscard]] std::optional<BodyLines::Line> next(const Turn& turn);
  [[nodiscard]] bool has_ended() const { return lines_.has_ended(); }

 private:
  Body& body_;
  BodyLines lines_;
  const std::size_t leased_bytes_;
  AwaitedLease lease_;
};

}  // namespace stepd::http
