#include "host/executors/workers/fragments.hpp"

#include <algorithm>
#include <utility>

#include "host/executors/workers/message.hpp"

namespace stepd::workers {

Fragment fragment_of(std::string_view message, std::size_t from, std::size_t to) {
  to = std::min(to, message.size());
  if (from >= to) reject_field("from", "a place in the message, before \"to\"");
  while (to < message.size() && (static_cast<unsigned char>(message[to]) & 0xc0U) == 0x80U) ++to;
  return {.text = message.substr(from, to - from), .from = from, .message_bytes = message.size()};
}

std::string frame_of(const Fragment& fragment) {
  constexpr std::size_t head_bytes_max = 64;
  std::string frame = MessageWriter("fragment", head_bytes_max + fragment.text.size())
                          .integer("from", fragment.from)
                          .integer("bytes", fragment.message_bytes)
                          .take();
  frame.append(1, '\n').append(fragment.text);
  return frame;
}

std::optional<Fragment> fragment_in(std::string_view frame) {
  if (!frame.starts_with(R"({"type":"fragment",)")) return std::nullopt;
  const std::string_view line = frame.substr(0, frame.find('\n'));
  const Message head(line);
  const Fragment fragment{.text = frame.substr(std::min(frame.size(), line.size() + 1)),
                          .from = head.required("from", 0, fragmented_bytes_max),
                          .message_bytes = head.required("bytes", 1, fragmented_bytes_max)};
  if (fragment.text.empty() || fragment.end() > fragment.message_bytes) {
    throw BadMessage("a fragment is empty, or ends after its message");
  }
  return fragment;
}

void FragmentPace::note_crossing(engine::SteadyPoint now, engine::Duration lease) {
  constexpr std::size_t bytes_min = std::size_t{8} << 10U;
  constexpr std::size_t bytes_max = std::size_t{2} << 20U;
  const bool was_quick = now - std::exchange(crossed_at_, now) < lease / 40;
  bytes_ = std::clamp(was_quick ? 2 * bytes_ : bytes_ / 2, bytes_min, bytes_max);
}

}  // namespace stepd::workers
