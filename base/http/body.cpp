#include "base/http/body.hpp"

#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/parser.hpp>
#include <functional>
#include <limits>
#include <utility>

#include "base/encoding/utf8.hpp"
#include "base/http/problem.hpp"

namespace stepd::http {
namespace {

[[noreturn]] void too_large(std::uint64_t bytes, bool at_least, std::uint64_t bytes_max) {
  refuse(413, "body_too_large",
         "the body has " + std::string(at_least ? "more than " : "") + std::to_string(bytes) +
             " bytes; at most " + std::to_string(bytes_max) + " are taken: send less at a time");
}

}  // namespace

/// Finds the data in a chunked body, without copying it. Trailer fields mean nothing here.
class Body::Chunks {
 public:
  Chunks() {
    // Beast reads chunks only after a head that announces them.
    constexpr std::string_view head = "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n";
    boost::beast::error_code error;
    parser_.body_limit(boost::none);
    parser_.on_chunk_body(on_data_);
    parser_.put(boost::asio::buffer(head), error);
  }

  [[nodiscard]] bool has_ended() const { return parser_.is_done(); }

  /// Takes the framing from the wire, and returns the data that then begins its buffer, if any.
  std::string_view next_data(Wire& wire) {
    while (!has_ended() && !wire.buffered().empty()) {
      const std::string_view bytes = wire.buffered().substr(0, window_bytes_max);
      // Beast 1.81 fails an assertion if it is twice given less of an empty body than 5 bytes.
      if (is_first_ && bytes.starts_with('0') && bytes.size() < 5) break;
      boost::beast::error_code error;
      const std::size_t used = parser_.put(boost::asio::buffer(bytes), error);
      if (!data_.empty()) return std::exchange(data_, {});
      if (error == boost::beast::http::error::need_more && bytes.size() < window_bytes_max) break;
      // Beast counts a line's CR LF, and the one that ends the chunk before it.
      if (error || (!has_ended() && used > line_bytes_max + (is_first_ ? 2 : 4))) {
        refuse(400, "malformed_request", "the chunked body is not framed as RFC 9112 says");
      }
      is_first_ = false;
      wire.take(used);
    }
    return {};
  }

 private:
  static constexpr std::size_t line_bytes_max = 1024;
  /// Beast has no limit for the last chunk with its trailer, so it is shown no more than this.
  static constexpr std::size_t window_bytes_max = std::size_t{32} << 10U;

  bool is_first_ = true;
  std::string_view data_;
  std::function<std::size_t(std::uint64_t, std::string_view, boost::beast::error_code&)> on_data_ =
      [this](auto, std::string_view data, auto&) { return (data_ = data).size(); };
  boost::beast::http::request_parser<boost::beast::http::empty_body> parser_;
};

Body::Body(Wire& wire, const Head& head)
    : wire_(wire),
      chunks_(head.chunked ? std::make_unique<Chunks>() : nullptr),
      invited_(!head.expects_continue),
      declared_(head.length),
      bytes_max_(std::numeric_limits<std::uint64_t>::max()) {}

Body::~Body() = default;

bool Body::finished() const { return chunks_ ? chunks_->has_ended() : bytes_ == declared_; }

void Body::limit(std::uint64_t bytes_max) {
  bytes_max_ = bytes_max;
  if (declared_ > bytes_max) too_large(declared_, false, bytes_max);
}

std::string_view Body::all(std::uint64_t bytes_max) { return text::without_mark(raw(bytes_max)); }

std::string_view Body::raw(std::uint64_t bytes_max) {
  limit(bytes_max);
  if (bytes_ > bytes_max) too_large(bytes_max, true, bytes_max);
  if (all_) return *all_;
  if (bytes_ == 0 && !fault_) {
    const std::string_view first = piece();
    if (finished()) return all_.emplace(first);
    whole_ = first;
  }
  if (!gather()) throw BodyIncomplete{};
  if (fault_) throw Refusal(*fault_);
  return all_.emplace(whole_);
}

bool Body::gather() {
  if (fault_) return true;
  try {
    for (auto next = piece(); !next.empty(); next = piece()) whole_ += next;
  } catch (const Refusal& refusal) {
    fault_ = refusal.problem;
  }
  return finished() || fault_.has_value();
}

std::string_view Body::piece() {
  let_go();
  is_starved_ = false;
  while (!finished() && !is_starved_) {
    const std::string_view piece =
        chunks_ ? chunks_->next_data(wire_) : wire_.buffered().substr(0, declared_ - bytes_);
    given_ = piece.size();
    bytes_ += piece.size();
    if (bytes_ > bytes_max_) too_large(bytes_max_, true, bytes_max_);
    if (!piece.empty()) return piece;
    is_starved_ = !finished() && !receive();
  }
  return {};
}

void Body::let_go() { wire_.take(std::exchange(given_, 0)); }

bool Body::receive() {
  // The client waits to be told that its body is wanted.
  if (!std::exchange(invited_, true)) wire_.send("HTTP/1.1 100 Continue\r\n\r\n");
  const Wire::Arrival arrival = wire_.receive();
  if (arrival == Wire::Arrival::closed) throw ClientGone{};
  if (arrival == Wire::Arrival::slow) {
    refuse(408, "too_slow", "the body did not arrive in time: send the request again");
  }
  return arrival == Wire::Arrival::bytes;
}

BodyLines::Line BodyLines::cut(std::size_t bytes) {
  const bool too_long = skipping_ || kept_.size() + bytes > bytes_max_;
  line_.clear();
  if (!too_long) {
    line_ = std::exchange(kept_, {});
    line_ += piece_.substr(0, bytes);
    if (line_.ends_with('\r')) line_.pop_back();
    if (std::exchange(at_start_, false)) line_ = text::without_mark(line_);
  }
  kept_.clear();
  skipping_ = false;
  return {line_, too_long};
}

std::optional<BodyLines::Line> BodyLines::next() {
  while (!ended_) {
    if (const auto end = piece_.find('\n'); end != std::string_view::npos) {
      const Line line = cut(end);
      piece_.remove_prefix(end + 1);
      return line;
    }
    skipping_ = skipping_ || kept_.size() + piece_.size() > bytes_max_;
    skipping_ ? kept_.clear() : void(kept_ += piece_);
    piece_ = body_.piece();
    if (body_.is_starved()) return std::nullopt;
    ended_ = piece_.empty();
  }
  if (kept_.empty() && !skipping_) return std::nullopt;
  return cut(0);
}

}  // namespace stepd::http
