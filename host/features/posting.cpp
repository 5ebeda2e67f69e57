#include "host/features/posting.hpp"

#include <utility>

namespace stepd::http {

Problem store_away(std::string detail) {
  return {.status = 503, .code = "store_away", .detail = std::move(detail)};
}

Problem not_stored(const runtime::Host& host, std::string detail) {
  const runtime::HostHealth health = host.health();
  if (health.ending) return {.status = 503, .code = "ending", .detail = std::move(detail)};
  if (health.store_away || health.store_has_room) return store_away(std::move(detail));
  return {.status = 507, .code = "not_stored", .detail = std::move(detail)};
}

void refuse_for_now(const runtime::Host& host, std::string detail) {
  if (host.health().store_away) throw Refusal(store_away(std::move(detail)));
  refuse(503, "not_stored", std::move(detail));
}

void refuse_unrecorded(runtime::Host& host, const runtime::EventAnswer& answer) {
  if (const auto* full = std::get_if<runtime::NotStored>(&answer)) {
    throw Refusal(not_stored(host, full->message));
  }
  if (const auto* unsure = std::get_if<runtime::StoreUnsure>(&answer)) {
    refuse(503, "unsure", unsure->message);
  }
  if (const auto* impossible = std::get_if<runtime::NotPossible>(&answer)) {
    refuse(impossible->not_found ? 404 : 409, impossible->not_found ? "not_found" : "not_possible",
           impossible->message);
  }
}

}  // namespace stepd::http
