#include "plugins/http/response.hpp"

#include <Poco/Base64Encoder.h>
#include <Poco/Latin1Encoding.h>
#include <Poco/TextConverter.h>
#include <Poco/UTF8Encoding.h>
#include <iconv.h>

#include <algorithm>
#include <cstdint>
#include <sstream>
#include <string_view>
#include <utility>

#include "plugins/files/storable_json.hpp"

namespace http {
namespace {

// Every failed attempt stores its details, so they have lower limits than an output.
constexpr std::size_t shown_bytes_max = 2048;
constexpr std::size_t error_json_bytes_max = std::size_t{64} * 1024;
constexpr std::size_t error_json_depth_max = 32;

[[nodiscard]] bool is_utf8(std::string_view text) {
  const Poco::UTF8Encoding utf8;
  const auto* at = reinterpret_cast<const unsigned char*>(text.data());
  const auto* const end = at + text.size();
  const auto is_ascii = [](unsigned char byte) { return byte < 0x80; };
  while ((at = std::find_if_not(at, end, is_ascii)) != end) {
    const int length = utf8.sequenceLength(at, 1);
    if (length < 1 || end - at < length || !Poco::UTF8Encoding::isLegal(at, length)) return false;
    at += length;
  }
  return true;
}

/// Returns nothing if the charset is unknown or the bytes are not valid in it.
[[nodiscard]] std::optional<std::string> to_utf8(std::string bytes, const std::string& charset) {
  std::string text(bytes.size() * 4, '\0');
  iconv_t converter = ::iconv_open("UTF-8", charset.c_str());
  if (reinterpret_cast<std::intptr_t>(converter) == -1) return std::nullopt;
  char* from = bytes.data();
  char* to = text.data();
  std::size_t unread = bytes.size();
  std::size_t room = text.size();
  ::iconv(converter, &from, &unread, &to, &room);
  ::iconv(converter, nullptr, nullptr, &to, &room);  // Some converters hold the last letter back.
  ::iconv_close(converter);
  text.resize(text.size() - room);
  if (unread != 0 || !is_utf8(text)) return std::nullopt;
  return text;
}

[[nodiscard]] std::string media_type(const Incoming& incoming) {
  const auto type = header_value(incoming.head.headers, "content-type");
  return Poco::toLower(Poco::trim(type.substr(0, type.find(';'))));
}

/// Servlet containers also declare a charset for a PDF or an image.
[[nodiscard]] bool is_text_type(const std::string& type) {
  return type.starts_with("text/") || type.ends_with("xml") || type.ends_with("csv") ||
         type.find("json") != std::string::npos;
}

/// Valid UTF-8 is taken as it is, because servers often declare ISO 8859-1 by default.
[[nodiscard]] std::optional<std::string> text_in(const Incoming& incoming) {
  const bool is_valid = is_utf8(incoming.body);
  const auto charset = charset_in(incoming.head.headers);
  const bool is_wide =
      charset.starts_with("utf-16") && incoming.body.find('\0') != std::string::npos;
  if (is_valid && !is_wide) return incoming.body;
  if (charset.empty() || !is_text_type(media_type(incoming))) return std::nullopt;
  return to_utf8(incoming.body, charset);
}

/// Nothing also for JSON that stepd cannot store as it is, such as an integer beyond 64 bits.
[[nodiscard]] std::optional<stepd::JsonText> exact_json(const Incoming& incoming) {
  const auto type = media_type(incoming);
  if (type != "application/json" && !type.ends_with("+json")) return std::nullopt;
  if (!is_utf8(incoming.body)) return std::nullopt;
  try {
    return stepd::JsonText{incoming.body};
  } catch (const stepd::BadValue&) {
    return std::nullopt;
  }
}

/// Also accepts a byte order mark, and types such as text/json and application/x-amz-json-1.1.
[[nodiscard]] std::optional<stepd::JsonText> lenient_json(const Incoming& incoming,
                                                          std::string_view text) {
  constexpr std::string_view byte_order_mark = "\xef\xbb\xbf";
  if (media_type(incoming).find("json") == std::string::npos) return std::nullopt;
  if (text.starts_with(byte_order_mark)) text.remove_prefix(byte_order_mark.size());
  return files::storable_json(text);
}

[[nodiscard]] std::optional<boost::json::value> error_json(const Incoming& incoming,
                                                           std::string_view text) {
  if (incoming.body_cut || text.size() > error_json_bytes_max) return std::nullopt;
  const auto json = lenient_json(incoming, text);
  if (!json) return std::nullopt;
  try {
    return stepd::detail::value_of(stepd::detail::JsonView{json->text(), error_json_depth_max}, {});
  } catch (const stepd::BadValue&) {
    return std::nullopt;
  }
}

[[nodiscard]] Response response_of(const Incoming& incoming, std::optional<stepd::JsonText> json) {
  Response response{.status = incoming.head.status, .json = std::move(json)};
  for (const auto& [name, value] : incoming.head.headers) {
    response.headers[name] = header_text(value);
  }
  if (!incoming.unreadable.empty()) response.unreadable = incoming.unreadable;
  if (response.json || incoming.body.empty()) return response;
  if (is_utf8(incoming.body)) {
    response.body = incoming.body;
  } else {
    response.body_base64 = base64(incoming.body);
  }
  return response;
}

/// The request has worked, so it must not be sent again for what is wrong with the answer.
[[noreturn]] void throw_too_large(const Incoming& incoming, const std::string& request,
                                  std::string code, const std::string& what) {
  throw stepd::Failed{std::move(code),
                      request + " was taken and answered " + std::to_string(incoming.head.status) +
                          ", but with " + what,
                      {{"status", incoming.head.status}}};
}

}  // namespace

std::string base64(const std::string& bytes) {
  std::ostringstream text;
  Poco::Base64Encoder encoder{text};
  encoder.rdbuf()->setLineLength(0);
  encoder << bytes;
  encoder.close();
  return text.str();
}

std::string header_text(const std::string& value) {
  if (is_utf8(value)) return value;
  std::string text;
  Poco::TextConverter{Poco::Latin1Encoding{}, Poco::UTF8Encoding{}}.convert(value, text);
  return text;
}

Response output_of(stepd::Context& context, const Incoming& incoming, const std::string& request) {
  if (incoming.head.cut) {
    throw_too_large(incoming, request, "head_too_large",
                    "more than the " + std::to_string(head_bytes_max) +
                        " bytes of headers that this step reads, or 100 KiB in one");
  }
  if (incoming.body_cut) {
    throw_too_large(
        incoming, request, "body_too_large",
        "more than the " + std::to_string(incoming.body.size()) +
            " bytes allowed: use download, and then file_rows.read or an SQL step for its "
            "rows; or raise body_bytes_max of the http plugin");
  }
  auto response = response_of(incoming, exact_json(incoming));
  if (!response.json && !incoming.body.empty()) {
    if (auto text = text_in(incoming)) {
      response.json = lenient_json(incoming, *text);
      response.body = std::move(text);
    }
  }
  if (context.takes_output(response)) return response;
  // JSON that nests deeper than the host keeps it is text to it.
  response = response_of(incoming, std::nullopt);
  if (context.takes_output(response)) return response;
  throw_too_large(incoming, request, "body_too_large",
                  "more than the host keeps of an output, once it is written as JSON: use "
                  "download and file_rows.read, or raise output_bytes_max of stepd");
}

Response output_of(stepd::Context& context, const Incoming& incoming, const std::string& request,
                   files::Download& download, const std::string& name) {
  if (incoming.body_cut) {
    throw_too_large(incoming, request, "body_too_large",
                    "more than the " + std::to_string(download.bytes_max()) +
                        " bytes allowed: raise file_bytes_max of the http plugin");
  }
  auto response = output_of(context, incoming, request);
  download.commit();
  response.file = SavedFile{name, static_cast<std::int64_t>(download.size())};
  return response;
}

boost::json::object details_of(const Incoming& incoming) {
  boost::json::object details{{"status", incoming.head.status}};
  const auto text = text_in(incoming);
  auto start = (text ? *text : incoming.body).substr(0, shown_bytes_max);
  // The cut may have gone through a character.
  for (int bytes = 0; bytes < 3 && !is_utf8(start); ++bytes) start.pop_back();
  if (!start.empty() && is_utf8(start)) details["body"] = start;
  if (auto json = text ? error_json(incoming, *text) : std::nullopt) {
    details["json"] = std::move(*json);
  }
  auto& headers = details["headers"].emplace_object();
  for (const auto& [name, value] : incoming.head.headers) {
    if (name != "set-cookie") headers[header_text(name)] = header_text(value);
  }
  return details;
}

}  // namespace http
