#include "base/http/body.hpp"

#include <algorithm>
#include <charconv>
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

[[noreturn]] void bad_chunk() {
  refuse(400, "malformed_request", "the chunked body is not framed as RFC 9112 says");
}

}  // namespace

Body::Body(Wire& wire, const Head& head)
    : wire_(wire),
      chunked_(head.chunked),
      invited_(!head.expects_continue),
      finished_(!head.chunked && head.length == 0),
      part_(head.chunked ? Part::chunk_size : Part::data),
      declared_(head.length),
      left_(head.length),
      bytes_max_(std::numeric_limits<std::uint64_t>::max()) {}

void Body::limit(std::uint64_t bytes_max) {
  bytes_max_ = bytes_max;
  if (!chunked_ && declared_ > bytes_max) too_large(declared_, false, bytes_max);
}

std::string_view Body::all(std::uint64_t bytes_max) { return text::without_mark(raw(bytes_max)); }

std::string_view Body::raw(std::uint64_t bytes_max) {
  limit(bytes_max);
  if (bytes_ > bytes_max) too_large(bytes_max, true, bytes_max);
  if (all_) return *all_;
  if (bytes_ == 0 && !fault_) {
    const std::string_view first = piece();
    if (finished_) return all_.emplace(first);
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
  return finished_ || fault_.has_value();
}

std::string_view Body::piece() {
  let_go();
  is_starved_ = false;
  while (!finished_ && (part_ != Part::data || wire_.buffered().empty())) {
    if (part_ != Part::data && read_framing_line()) continue;
    is_starved_ = !receive();
    if (is_starved_) return {};
  }
  if (finished_) return {};
  const auto bytes =
      static_cast<std::size_t>(std::min<std::uint64_t>(left_, wire_.buffered().size()));
  left_ -= bytes;
  const std::string_view piece = wire_.buffered().substr(0, bytes);
  given_ = bytes;
  bytes_ += bytes;
  if (bytes_ > bytes_max_) too_large(bytes_max_, true, bytes_max_);
  if (left_ == 0) chunked_ ? void(part_ = Part::chunk_end) : void(finished_ = true);
  return piece;
}

void Body::let_go() { wire_.take(std::exchange(given_, 0)); }

bool Body::receive() {
  // The client waits to be told that its body is wanted.
  const bool invites = !std::exchange(invited_, true);
  if (invites) wire_.send("HTTP/1.1 100 Continue\r\n\r\n");
  // Its time counts from the invitation, and anew for each portion of a large body.
  constexpr std::uint64_t portion_bytes = std::uint64_t{8} << 20U;
  if (invites || bytes_ - patience_renewed_at_ >= portion_bytes) {
    patience_renewed_at_ = bytes_;
    wire_.begin_request();
  }
  const Wire::Arrival arrival = wire_.receive();
  if (arrival == Wire::Arrival::closed) throw ClientGone{};
  if (arrival == Wire::Arrival::slow) {
    refuse(408, "too_slow", "the body did not arrive in time: send the request again");
  }
  return arrival == Wire::Arrival::bytes;
}

/// False: the line has not arrived. Trailer fields mean nothing here and are dropped.
bool Body::read_framing_line() {
  constexpr std::size_t bytes_max = 1024;
  constexpr int trailer_lines_max = 100;
  const auto end = wire_.buffered().substr(0, bytes_max + 2).find("\r\n");
  if (end == std::string_view::npos) {
    // The CR of the longest line may arrive before its LF.
    if (wire_.buffered().size() > bytes_max + 1) bad_chunk();
    return false;
  }
  const std::string_view line = wire_.buffered().substr(0, end);
  wire_.take(end + 2);
  if (part_ == Part::chunk_size) {
    begin_chunk(line);
  } else if (part_ == Part::chunk_end) {
    if (!line.empty()) bad_chunk();
    part_ = Part::chunk_size;
  } else {
    finished_ = line.empty();
    if (!finished_ && ++trailer_lines_ == trailer_lines_max) bad_chunk();
  }
  return true;
}

void Body::begin_chunk(std::string_view line) {
  const std::string_view digits = line.substr(0, line.find_first_of("; \t"));
  const auto [end, error] =
      std::from_chars(digits.data(), digits.data() + digits.size(), left_, 16);
  if (error != std::errc() || end != digits.data() + digits.size()) bad_chunk();
  part_ = left_ == 0 ? Part::trailer : Part::data;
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
  std::string().swap(line_);  // It may be very long.
  while (!ended_) {
    if (const auto end = piece_.find('\n'); end != std::string_view::npos) {
      const Line line = cut(end);
      piece_.remove_prefix(end + 1);
      return line;
    }
    skipping_ = skipping_ || kept_.size() + piece_.size() > bytes_max_;
    skipping_ ? std::string().swap(kept_) : void(kept_ += piece_);
    piece_ = body_.piece();
    if (body_.is_starved()) return std::nullopt;
    ended_ = piece_.empty();
  }
  if (kept_.empty() && !skipping_) return std::nullopt;
  return cut(0);
}

}  // namespace stepd::http
