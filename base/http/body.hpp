#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/http/head.hpp"
#include "base/http/problem.hpp"
#include "base/http/wire.hpp"

namespace stepd::http {

/// The body of one request, read as it is asked for; nothing blocks. What is wrong with it (too
/// large, cut off, too slow) is thrown as Refusal, or as ClientGone when nobody is left to be told.
class Body {
 public:
  Body(Wire& wire, const Head& head);
  ~Body();

  /// The whole body, without a byte-order mark; refused when it has more than `bytes_max` bytes.
  /// May be asked for again; valid until the route returns. If it has not arrived yet, this throws
  /// BodyIncomplete and the route is run again later, so call it before any side effect.
  [[nodiscard]] std::string_view all(std::uint64_t bytes_max);
  /// Like `all`, but keeps a byte-order mark, which a signature covers.
  [[nodiscard]] std::string_view raw(std::uint64_t bytes_max);

  /// After BodyIncomplete, collects what has arrived. True: `all` will now return or refuse.
  [[nodiscard]] bool gather();
  [[nodiscard]] std::size_t gathered_bytes() const { return whole_.size(); }

  /// From here on a body of more bytes is refused: at once when it says its length, else as soon as
  /// they have come.
  void limit(std::uint64_t bytes_max);

  /// The next piece, valid until the next call; empty at the end or if none has arrived.
  [[nodiscard]] std::string_view piece();
  /// The last piece was empty because none had arrived.
  [[nodiscard]] bool is_starved() const { return is_starved_; }

  /// Takes more bytes into the wire's buffer. False: none have arrived.
  [[nodiscard]] bool receive();

  /// What was handed out last is not looked at any more.
  void let_go();

  /// Everything was read: another request may follow.
  [[nodiscard]] bool finished() const;

 private:
  class Chunks;

  Wire& wire_;
  std::unique_ptr<Chunks> chunks_;  // It is null unless the body is chunked.
  bool invited_;
  bool is_starved_ = false;
  std::uint64_t declared_;  // It is 0 if the body is chunked.
  std::uint64_t bytes_max_;
  std::uint64_t bytes_ = 0;  // handed out so far
  std::size_t given_ = 0;    // bytes of the wire's buffer that were handed out last
  std::string whole_;
  std::optional<std::string_view> all_;  // once it has been asked for
  std::optional<Problem> fault_;         // that `gather` has met
};

/// See Body::all. Like ClientGone it is no std::exception, because only the connection handles it.
struct BodyIncomplete {};

/// The client closed the connection in the middle of a request.
struct ClientGone {};

/// The lines of a body, one by one, the last one with or without a line end.
class BodyLines {
 public:
  BodyLines(Body& body, std::size_t line_bytes_max) : body_(body), bytes_max_(line_bytes_max) {}

  struct Line {
    std::string_view text;  // valid until the next call
    bool too_long = false;  // it was skipped; `text` is empty
  };
  /// Absent at the end, and while no further line has arrived.
  [[nodiscard]] std::optional<Line> next();
  [[nodiscard]] bool has_ended() const { return ended_; }

 private:
  [[nodiscard]] Line cut(std::size_t bytes);

  Body& body_;
  std::size_t bytes_max_;
  std::string kept_;  // the beginning of a line whose end has not come yet
  std::string line_;
  std::string_view piece_;
  bool at_start_ = true;
  bool skipping_ = false;
  bool ended_ = false;
};

}  // namespace stepd::http
