#include "plugins/http/receiver.hpp"

#include <algorithm>
#include <charconv>
#include <utility>

namespace http {
namespace {

/// Reads "HTTP/1.1 200 OK", which libcurl has checked.
[[nodiscard]] Head status_in(std::string_view line) {
  Head head;
  const char* const end = line.data() + line.size();
  const auto digits = std::min(line.find_first_not_of(' ', line.find(' ')), line.size());
  const char* const rest = std::from_chars(line.data() + digits, end, head.status).ptr;
  head.reason = Poco::trim(std::string{rest, end});
  return head;
}

/// libcurl stops with these codes at a header line that it does not accept, such as one without a
/// colon. It has no option to skip that line.
[[nodiscard]] bool rejects_header(CURLcode code) {
  return code == CURLE_WEIRD_SERVER_REPLY || code == CURLE_BAD_FUNCTION_ARGUMENT ||
         code == CURLE_BAD_CONTENT_ENCODING;
}

[[nodiscard]] bool has_known_framing(const Head& head) {
  const auto framing = Poco::toLower(header_value(head.headers, "transfer-encoding"));
  return framing.empty() || framing == "chunked" || framing == "identity";
}

}  // namespace

bool Receiver::take_header(std::string_view line) {
  if (stage_ > Stage::headers) return true;  // The line is a trailer.
  Head& head = incoming_.head;
  head_bytes_ += line.size();
  if (stage_ == Stage::status) {
    head = status_in(line);
    stage_ = Stage::headers;
  } else if (line.find_first_not_of("\r\n") == std::string_view::npos) {
    stage_ = head.status < 200 ? Stage::status : Stage::before_body;
  } else if (line.starts_with(' ') || line.starts_with('\t')) {
    if (!last_name_.empty()) head.headers[last_name_] += " " + Poco::trim(std::string{line});
  } else if (const auto colon = line.find(':'); colon != std::string_view::npos) {
    last_name_ = Poco::toLower(std::string{line.substr(0, colon)});
    auto& value = head.headers[last_name_];
    value += (value.empty() ? "" : ", ") + Poco::trim(std::string{line.substr(colon + 1)});
  }
  head.cut = head_bytes_ > head_bytes_max;
  return !head.cut;
}

void Receiver::begin_body(std::string_view start) {
  stage_ = Stage::body;
  const Head& head = incoming_.head;
  const auto coding = Poco::toLower(header_value(head.headers, "content-encoding"));
  const auto names = [&coding](const char* each) { return coding.find(each) != std::string::npos; };
  const bool is_unsupported = names("br") || names("zstd") || names("compress");
  // Other values, such as "identity" or a misplaced "utf-8", name no compression.
  if (!is_unsupported && !names("gzip") && !names("deflate")) return;
  // A range of a compressed body cannot be decompressed by itself.
  incoming_.is_encoded =
      is_unsupported || head.status == 206 || (names("gzip") && !Inflater::has_header(start));
  if (!incoming_.is_encoded) inflater_.emplace(start);
}

bool Receiver::take_body(std::string_view bytes) {
  if (bytes.empty()) return true;
  if (stage_ == Stage::before_body) {
    if (!has_known_framing(incoming_.head)) return false;
    begin_body(bytes);
  }
  if (!inflater_) return store(bytes);
  return inflater_->write(bytes, [this](std::string_view plain) { return store(plain); });
}

bool Receiver::store(std::string_view bytes) {
  if (bounds_.download != nullptr && is_success()) {
    incoming_.body_cut = !bounds_.download->append(bytes);
  } else {
    const auto room = bounds_.body_bytes_max - incoming_.body.size();
    incoming_.body += bytes.substr(0, room);
    incoming_.body_cut = bytes.size() > room;
  }
  return !incoming_.body_cut;
}

Incoming Receiver::unreadable(std::string why) {
  if (!bounds_.accepts_unreadable) throw ExchangeFailed{ExchangeFailed::Cause::broken_answer, why};
  return {.head = std::move(incoming_.head), .body = {}, .unreadable = std::move(why)};
}

std::optional<Incoming> Receiver::finish(CURLcode code) {
  if (incoming_.head.status < 200) return std::nullopt;
  constexpr int too_large = 100;  // libcurl 8.6 has added CURLE_TOO_LARGE for a long line.
  if (stage_ == Stage::headers &&
      (code == CURLE_OUT_OF_MEMORY || static_cast<int>(code) == too_large)) {
    incoming_.head.cut = true;
  }
  if (incoming_.head.cut || incoming_.body_cut) return std::move(incoming_);
  if (stage_ == Stage::headers && rejects_header(code)) {
    return unreadable("the response has a malformed header line");
  }
  // Some versions of libcurl try to decode such a body themselves.
  const bool is_undecoded = code == CURLE_WRITE_ERROR || code == CURLE_BAD_CONTENT_ENCODING;
  if (is_undecoded && !has_known_framing(incoming_.head)) {
    return unreadable("the response has an unsupported Transfer-Encoding");
  }
  if (inflater_ && !inflater_->is_complete() && (code == CURLE_OK || code == CURLE_WRITE_ERROR)) {
    if (!is_success()) return Incoming{.head = std::move(incoming_.head), .body = {}};
    return unreadable("the response cannot be decompressed as its Content-Encoding says");
  }
  if (code != CURLE_OK || stage_ == Stage::headers) return std::nullopt;
  return std::move(incoming_);
}

}  // namespace http
