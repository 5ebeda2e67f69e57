#include "base/http/head.hpp"

#include <algorithm>
#include <boost/beast/http/basic_parser.hpp>
#include <charconv>
#include <limits>

#include "base/http/problem.hpp"

namespace stepd::http {
namespace {

namespace beast = boost::beast;

std::string_view trimmed(std::string_view text) {
  const auto first = text.find_first_not_of(" \t");
  if (first == std::string_view::npos) return {};
  return text.substr(first, text.find_last_not_of(" \t") - first + 1);
}

[[noreturn]] void malformed(std::string detail) {
  refuse(400, "malformed_request", std::move(detail));
}

void take_target(std::string_view target, const HeadLimits& limits, Head& head) {
  if (target.size() > limits.target_bytes_max) {
    refuse(414, "target_too_long",
           "the request target has " + std::to_string(target.size()) + " bytes; at most " +
               std::to_string(limits.target_bytes_max) + " are taken");
  }
  const auto visible = [](char character) { return character > 0x20 && character < 0x7F; };
  // A whole address, as it is sent to a proxy, says whom the request is for (RFC 9112, 3.2.2).
  constexpr std::string_view scheme = "http://";
  if (target.size() > scheme.size() && same_name(target.substr(0, scheme.size()), scheme)) {
    target.remove_prefix(scheme.size());
    const auto end = std::min(target.find_first_of("/?"), target.size());
    head.host = target.substr(0, end);
    target = end == target.size() ? "/" : target.substr(end);
  }
  if (!target.starts_with('/') || !std::ranges::all_of(target, visible)) {
    malformed("the request target is no path: it begins with / and holds visible ASCII only");
  }
  const auto question = target.find('?');
  head.path = target.substr(0, question);
  if (question != std::string_view::npos) head.query = target.substr(question + 1);
}

/// Fills a Head with views into the text, which Beast's own messages would copy.
class HeadParser final : public beast::http::basic_parser<true> {
 public:
  HeadParser(Head& head, const HeadLimits& limits) : head_(head), limits_(limits) {
    // The connection limits the size of a head, and each route that of its body.
    header_limit(std::numeric_limits<std::uint32_t>::max());
    body_limit(boost::none);
  }

  /// Returns the minor version: HTTP/1.x.
  int parse(std::string_view text) {
    // Beast would join a folded line to the one before, in a buffer of its own.
    if (text.contains("\r\n ") || text.contains("\r\n\t")) malformed("a header field is folded");
    beast::error_code error;
    put(boost::asio::buffer(text), error);
    if (error) malformed("the request head is malformed: " + error.message());
    return minor_version_;
  }

 private:
  void on_request_impl(beast::http::verb, beast::string_view method, beast::string_view target,
                       int version, beast::error_code&) override {
    if (method.size() > 32) malformed("the method is no token");
    head_.method = method;
    take_target(target, limits_, head_);
    minor_version_ = version % 10;
  }
  void on_field_impl(beast::http::field, beast::string_view name, beast::string_view value,
                     beast::error_code&) override {
    if (head_.fields.size() == limits_.fields_max) {
      refuse(431, "too_many_fields",
             "the request has more than " + std::to_string(limits_.fields_max) + " header fields");
    }
    head_.fields.push_back({name, value});
  }
  void on_response_impl(int, beast::string_view, int, beast::error_code&) override {}
  void on_header_impl(beast::error_code&) override {}
  void on_body_init_impl(const boost::optional<std::uint64_t>&, beast::error_code&) override {}
  std::size_t on_body_impl(beast::string_view, beast::error_code&) override { return 0; }
  void on_chunk_header_impl(std::uint64_t, beast::string_view, beast::error_code&) override {}
  std::size_t on_chunk_body_impl(std::uint64_t, beast::string_view, beast::error_code&) override {
    return 0;
  }
  void on_finish_impl(beast::error_code&) override {}

  Head& head_;
  const HeadLimits& limits_;
  int minor_version_ = 1;
};

std::size_t count(const Head& head, std::string_view name) {
  return static_cast<std::size_t>(
      std::count_if(head.fields.begin(), head.fields.end(),
                    [&](const Field& field) { return same_name(field.name, name); }));
}

/// Beast accepts a repeated length and any coding, which a proxy might read in another way.
void parse_framing(Head& head, int minor_version) {
  const auto length = head.field("Content-Length");
  const auto coding = head.field("Transfer-Encoding");
  if (count(head, "Content-Length") + count(head, "Transfer-Encoding") > 1) {
    malformed("the request says more than once how long its body is");
  }
  if (coding) {
    if (minor_version == 0) malformed("HTTP/1.0 knows no Transfer-Encoding");
    if (!same_name(*coding, "chunked")) {
      refuse(501, "coding_not_supported", "the only Transfer-Encoding taken is chunked");
    }
    head.chunked = true;
  }
  if (length) {
    const auto end = length->data() + length->size();
    const auto [stop, error] = std::from_chars(length->data(), end, head.length);
    if (error != std::errc() || stop != end) malformed("Content-Length is no number");
  }
}

void parse_connection(Head& head, int minor_version) {
  head.keeps_alive = minor_version == 1 && !head.lists("Connection", "close");
  if (const auto expect = head.field("Expect")) {
    if (!same_name(*expect, "100-continue")) {
      refuse(417, "expectation_failed", "the only expectation met is 100-continue");
    }
    head.expects_continue = minor_version == 1;
  }
  if (count(head, "Host") > 1) malformed("the request has more than one Host");
  if (!head.host) head.host = head.field("Host");
}

}  // namespace

bool same_name(std::string_view left, std::string_view right) {
  return beast::iequals(left, right);
}

bool Head::lists(std::string_view name, std::string_view word) const {
  for (const Field& each : fields) {
    if (!same_name(each.name, name)) continue;
    for (std::string_view rest = each.value; !rest.empty();) {
      const auto comma = std::min(rest.find(','), rest.size());
      if (same_name(trimmed(rest.substr(0, comma)), word)) return true;
      rest.remove_prefix(std::min(comma + 1, rest.size()));
    }
  }
  return false;
}

std::optional<std::string_view> Head::field(std::string_view name) const {
  for (const Field& each : fields) {
    if (same_name(each.name, name)) return each.value;
  }
  return std::nullopt;
}

Head parse_head(std::string_view text, const HeadLimits& limits) {
  Head head;
  head.fields.reserve(8);
  const int minor_version = HeadParser(head, limits).parse(text);
  parse_framing(head, minor_version);
  parse_connection(head, minor_version);
  return head;
}

}  // namespace stepd::http
