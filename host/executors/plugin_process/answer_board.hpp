#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace stepd::contained {

/// How many lists of calls one process runs at a time; each has a board.
inline constexpr std::uint32_t boards_max = 4;

/// Where the answers of calls that were sent together stand until their host reads them: in shared
/// memory, so that an answer needs no word with the kernel, and outlives its process.
class AnswerBoard {
 public:
  /// The host, before it sends the calls.
  void open() { state_.store(0); }
  /// The process. False: there is no room, or the host does not look here any more.
  [[nodiscard]] bool put(std::uint32_t serial, std::string_view answer);
  /// The host: a copy of what has come since `read` bytes were read. It may be anything.
  [[nodiscard]] std::string read_from(std::size_t read) const;
  /// The host: nothing comes after what is there now.
  void close() { state_.fetch_or(closed); }

 private:
  static constexpr std::uint32_t closed = std::uint32_t{1} << 31U;

  std::atomic<std::uint32_t> state_{0};  // how many bytes are there, and whether it is closed
  std::array<char, (std::size_t{64} << 10U) - sizeof(std::uint32_t)> bytes_;  // set when used
};

/// The host's way through a board, answer by answer.
class BoardReader {
 public:
  explicit BoardReader(AnswerBoard& board) : board_(board) {}

  /// The answer to the call of this serial. Nothing: it is not there, or not yet. It stands until
  /// the next one is asked for.
  [[nodiscard]] std::optional<std::string_view> answer_to(std::uint32_t serial);
  void close();
  [[nodiscard]] bool is_closed() const { return closed_; }

 private:
  AnswerBoard& board_;
  std::string copied_;
  std::size_t at_ = 0;    // in what was copied
  std::size_t read_ = 0;  // of the board, before what was copied
  bool closed_ = false;
};

}  // namespace stepd::contained
