#include "host/executors/plugin_process/call_gate.hpp"

#include <algorithm>

namespace stepd::contained {
namespace {

std::uint32_t calls_of(std::uint64_t word) { return static_cast<std::uint32_t>(word >> 32U); }
std::uint16_t begun_of(std::uint64_t word) { return static_cast<std::uint16_t>(word >> 16U); }
std::uint16_t open_of(std::uint64_t word) { return static_cast<std::uint16_t>(word); }

}  // namespace

bool CallGate::begin(std::uint32_t calls) {
  std::uint64_t now = word_.load();
  do {
    if (calls_of(now) != calls || begun_of(now) >= open_of(now)) return false;
  } while (!word_.compare_exchange_weak(
      now, word(calls, static_cast<std::uint16_t>(begun_of(now) + 1), open_of(now))));
  return true;
}

std::optional<std::uint16_t> CallGate::close_after(std::uint32_t calls, std::uint16_t kept) {
  std::uint64_t now = word_.load();
  std::uint16_t open = 0;
  do {
    if (calls_of(now) != calls) return std::nullopt;
    open = std::min(open_of(now), std::max(begun_of(now), kept));
  } while (!word_.compare_exchange_weak(now, word(calls_of(now), begun_of(now), open)));
  return open;
}

bool CallGate::has_begun(std::uint32_t calls, std::uint32_t place) const {
  const std::uint64_t now = word_.load();
  return calls_of(now) != calls || begun_of(now) > place;
}

}  // namespace stepd::contained
