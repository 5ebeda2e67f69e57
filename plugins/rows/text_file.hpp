#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <stepd/context.hpp>
#include <string>
#include <string_view>

#include "plugins/files/decoding.hpp"
#include "plugins/files/files.hpp"

namespace rows {

/// A longer row is refused, which bounds the memory that an unclosed quote can take.
inline constexpr std::size_t row_bytes_max = std::size_t{4} << 20U;

/// Quotes the start of a cell or name for an error message.
[[nodiscard]] std::string excerpt(std::string_view text);

/// Reads a job's file as UTF-8 text, one chunk at a time. Its functions throw stepd::Refused and
/// files::FileError, and end if the call is asked to stop. One thread.
class TextFile final {
 public:
  /// A place that any TextFile of the same file and encoding can return to.
  struct Position {
    std::size_t chunk_start = 0;  // This counts the file's bytes.
    std::size_t in_chunk = 0;     // This counts decoded bytes.
    std::int64_t line = 1;
  };

  static constexpr int end = -1;

  TextFile(stepd::Context& context, const files::TenantFolder& folder, std::string name,
           const std::optional<std::string>& encoding);

  /// The unread part of the current chunk, which is empty only at the end of the file.
  [[nodiscard]] std::string_view rest() {
    if (at_.in_chunk == chunk_.size()) read_chunk(next_chunk_start_);
    return std::string_view{chunk_}.substr(at_.in_chunk);
  }
  /// The next byte, or `end`.
  [[nodiscard]] int peek() {
    const std::string_view text = rest();
    return text.empty() ? end : static_cast<unsigned char>(text.front());
  }
  /// Passes bytes of `rest` that contain no line end.
  void skip(std::size_t bytes) { at_.in_chunk += bytes; }
  /// Passes the character if it comes next.
  bool take(char wanted) {
    if (peek() != wanted) return false;
    skip(1);
    return true;
  }
  /// Passes and returns CR LF, LF or CR. The result is empty if none comes next.
  std::string_view take_line_end();
  void skip_line();

  [[nodiscard]] const Position& position() const { return at_; }
  void seek(const Position& position);
  /// Returns another reader of the same open file, at its start.
  [[nodiscard]] TextFile from_start() const;
  [[nodiscard]] std::int64_t line() const { return at_.line; }
  [[nodiscard]] const std::string& name() const { return name_; }
  [[nodiscard]] const std::string& version() const { return file_.version(); }

  /// Returns a text such as "orders.csv, line 7".
  [[nodiscard]] std::string place(std::int64_t line) const;
  [[noreturn]] void refuse(std::int64_t line, const std::string& fact_and_remedy) const;

 private:
  [[nodiscard]] std::string bytes_at(std::size_t offset) const;
  void read_chunk(std::size_t start);

  stepd::Context* context_;
  std::string name_;
  files::Upload file_;
  files::Encoding encoding_;
  Position at_;
  std::string chunk_;
  std::size_t next_chunk_start_ = 0;
};

}  // namespace rows
