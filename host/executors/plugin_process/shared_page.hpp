#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>

#include "base/system/file_descriptor.hpp"
#include "host/executors/plugin_process/answer_board.hpp"
#include "host/executors/plugin_process/call_gate.hpp"

namespace stepd::contained {

/// How many calls one process runs at a time at most.
inline constexpr std::uint32_t lines_max = 2048;

/// What the process of a plugin leaves behind when its own code ends it; written by its signal
/// handler.
struct LastWords {
  static constexpr std::size_t frames_max = 96;
  static constexpr std::uint32_t binaries_max = 12;
  static constexpr std::size_t path_bytes = 512;
  struct Frame {
    std::uint64_t address = 0;  // See StackFrame.
    std::uint32_t binary = 0;   // It is an index into `binaries`, or else `binaries_max`.
  };

  std::atomic<std::uint32_t> whole{0};  // 1: what follows has been written
  std::uint32_t signal = 0;             // 0: it has called exit
  std::uint32_t from_outside = 0;       // 1: another process has sent the signal
  std::uint32_t line = 0;               // of the call whose code ended it, plus 1; 0: not known
  std::int64_t cpu_us = -1;             // of that call; -1: not known
  std::int64_t memory_kib = -1;         // likewise, of the process
  std::uint32_t frames = 0;             // innermost first
  std::array<Frame, frames_max> frame{};
  std::array<std::array<char, path_bytes>, binaries_max> binaries{};
};

/// Memory that a host and the process of a plugin share, so that a stop needs no message. Both
/// write to it at any time: nothing in it is believed that has not been copied and checked.
struct SharedPage {
  std::atomic<std::uint32_t> stops{0};                        // counts them; waited for as a futex
  std::array<std::atomic<std::uint32_t>, lines_max> stop{};   // by line: the call to stop
  std::array<std::atomic<std::int32_t>, lines_max> thread{};  // by line, as the kernel numbers it
  std::array<CallGate, lines_max> gates{};                    // by line
  std::array<std::atomic<std::uint32_t>, lines_max> rings{};  // by line, counted; a futex
  LastWords last_words;
  std::array<AnswerBoard, boards_max> boards;
};
static_assert(std::atomic<std::uint32_t>::is_always_lock_free);

/// A mapping of it.
class SharedMemory final {
 public:
  /// A new page. Throws std::system_error.
  SharedMemory();
  /// Of the one that made it; throws std::system_error.
  explicit SharedMemory(plugin::FileDescriptor file);
  ~SharedMemory();
  SharedMemory(const SharedMemory&) = delete;
  SharedMemory& operator=(const SharedMemory&) = delete;

  [[nodiscard]] SharedPage& page() const { return *page_; }
  [[nodiscard]] int descriptor() const { return file_.number(); }

  /// Asks the call of that number to stop.
  void ask_to_stop(std::uint32_t line, std::uint32_t call) const;
  /// Returns once there are more stops than `known`.
  void wait_for_stop(std::uint32_t known) const;

  /// The process: there is something on the line that the host is to hear now.
  void ring(std::uint32_t line) const;
  /// The host: returns once the line has rung more often than `known`, or the time is up.
  void wait_for_ring(std::uint32_t line, std::uint32_t known,
                     std::chrono::microseconds limit) const;

 private:
  void map();

  plugin::FileDescriptor file_;
  SharedPage* page_ = nullptr;
};

}  // namespace stepd::contained
