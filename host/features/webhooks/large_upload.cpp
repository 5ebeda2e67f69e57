#include "host/features/webhooks/large_upload.hpp"

#include <utility>

#include "base/http/problem.hpp"

namespace stepd::http {

bool LargeUpload::gather() {
  constexpr std::size_t bytes_held_max = std::size_t{256} << 20U;
  for (auto piece = body_.piece(); !piece.empty(); piece = body_.piece()) {
    bytes_ += piece;
    if (bytes_.size() <= ordinary_upload_bytes_max) continue;
    const std::size_t more = bytes_.size() - std::exchange(counted_, bytes_.size());
    if (budget_.bytes_held.fetch_add(more) + more <= bytes_held_max) continue;
    refuse(503, "unavailable",
           "this host is already receiving 256 MiB of large requests: send this one again");
  }
  return body_.finished();
}

std::unique_lock<std::mutex> LargeUpload::wait_for_turn() {
  if (counted_ == 0) return {};
  return std::unique_lock(budget_.parsing);
}

}  // namespace stepd::http
