#pragma once

#include <string>

#include "base/http/problem.hpp"
#include "host/core/runtime/host.hpp"

namespace stepd::http {

/// 503 `store_away`; `detail` says what happened.
[[nodiscard]] Problem store_away(std::string detail);

/// Nothing was recorded: because the host ends, the database is away, or there is no room.
[[nodiscard]] Problem not_stored(const runtime::Host& host, std::string detail);

/// Refuses with 503 what may be sent again: `store_away`, or else `not_stored`.
[[noreturn]] void refuse_for_now(const runtime::Host& host, std::string detail);

/// Refuses what is not on record, whatever was posted: for want of room, because the host ends, or
/// because it cannot be. Returns where it is, and where the answer is about one kind of posting.
void refuse_unrecorded(runtime::Host& host, const runtime::EventAnswer& answer);

}  // namespace stepd::http
