#pragma once

#include "base/http/reply.hpp"
#include "host/core/runtime/host.hpp"
#include "storage/store.hpp"

namespace stepd::http {

/// Runs `work`, and reports to the host if it finds the store damaged.
template <typename Work>
auto telling_of_damage(runtime::Host& host, const Work& work) {
  try {
    return work();
  } catch (const storage::StoreError& error) {
    if (error.kind == storage::StoreError::Kind::damaged) host.found_damage(error.what());
    throw;
  }
}

/// The same for the exception that is being handled; fits Ending::recover.
[[nodiscard]] inline Reply rethrow_telling_of_damage(runtime::Host& host) {
  return telling_of_damage(host, []() -> Reply { throw; });
}

}  // namespace stepd::http
