#pragma once

#include "plugins/grpc/call.hpp"

namespace rpc {

/// What a failed call means for a step.
enum class Verdict : unsigned char {
  refused,  // permanent, and without effect
  failed,   // permanent, and may have had an effect
  temporary,
  effect_unknown
};

/// For a failure whose cause is a status, by gRPC's doc/statuscodes.md.
[[nodiscard]] inline Verdict verdict_on(const CallFailed& failed) {
  const Verdict unanswered = failed.was_never_sent ? Verdict::temporary : Verdict::effect_unknown;
  if (failed.is_connection_lost) return unanswered;
  if (failed.is_too_large) return Verdict::failed;
  switch (failed.status()) {
    case Status::invalid_argument:
    case Status::not_found:
    case Status::already_exists:
    case Status::permission_denied:
    case Status::failed_precondition:
    case Status::out_of_range:
    case Status::unimplemented:
    case Status::unauthenticated:
      return Verdict::refused;
    case Status::data_loss:
      return Verdict::failed;
    case Status::resource_exhausted:
    case Status::aborted:
    case Status::unavailable:
      return Verdict::temporary;
    case Status::ok:
    case Status::cancelled:
    case Status::unknown:
    case Status::deadline_exceeded:
    case Status::internal:
      break;
  }
  return unanswered;
}

}  // namespace rpc
