#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "model/time.hpp"

/// A long message crosses a connection in fragments. Its receiver asks for each next one, so a ping
/// never waits behind more than one (U8).
namespace stepd::workers {

/// A longer message goes in fragments, if the worker has announced them.
inline constexpr std::size_t whole_bytes_max = std::size_t{1} << 20U;
inline constexpr std::size_t fragmented_bytes_max = std::size_t{400} << 20U;

struct Fragment {
  std::string_view text{};
  std::size_t from = 0;
  std::size_t message_bytes = 0;

  [[nodiscard]] std::size_t end() const { return from + text.size(); }
  [[nodiscard]] bool is_last() const { return end() == message_bytes; }
};

/// Returns these bytes of the message, and the rest of the last character. Throws BadMessage.
[[nodiscard]] Fragment fragment_of(std::string_view message, std::size_t from, std::size_t to);
[[nodiscard]] std::string frame_of(const Fragment& fragment);
/// Returns nothing for a frame of whole messages. Throws BadMessage.
[[nodiscard]] std::optional<Fragment> fragment_in(std::string_view frame);

/// Sizes the fragments of one direction of a connection, so that each takes a small part of the
/// lease.
class FragmentPace {
 public:
  [[nodiscard]] std::size_t bytes() const { return bytes_; }
  /// A fragment that is not the last of its message has crossed.
  void note_crossing(engine::SteadyPoint now, engine::Duration lease);

 private:
  std::size_t bytes_ = std::size_t{32} << 10U;
  engine::SteadyPoint crossed_at_{};
};

}  // namespace stepd::workers
