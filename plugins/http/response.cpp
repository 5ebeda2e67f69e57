#include "plugins/http/response.hpp"

#include <string_view>
#include <utility>

#include "base/encoding/base64.hpp"
#include "base/encoding/unicode.hpp"
#include "base/encoding/utf8.hpp"
#include "plugins/files/decoding.hpp"
#include "plugins/files/storable_json.hpp"

namespace http {
namespace {

using stepd::text::is_utf8;

// Every failed attempt stores its details, so they have lower limits than an output.
constexpr std::size_t shown_bytes_max = 2048;
constexpr std::size_t error_json_bytes_max = std::size_t{64} * 1024;
constexpr std::size_t error_json_depth_max = 32;

[[nodiscard]] std::string media_type(const Incoming& incoming) {
  const auto type = header_value(incoming.head.headers, "content-type");
  return Poco::toLower(Poco::trim(type.substr(0, type.find(';'))));
}

/// Servlet containers also declare a charset for a PDF or an image.
[[nodiscard]] bool is_text_type(const std::string& type) {
  return type.starts_with("text/") || type.ends_with("xml") || type.ends_with("csv") ||
         type.ends_with("javascript") || type.ends_with("urlencoded") ||
         type.find("json") != std::string::npos;
}

[[nodiscard]] std::optional<std::string> text_in(const Incoming& incoming) {
  if (is_text_type(media_type(incoming))) {
    // A name such as `binary` declares no encoding.
    const std::string charset = charset_in(incoming.head.headers);
    return files::whole_text(incoming.body, files::decode("", charset) ? charset : "");
  }
  return is_utf8(incoming.body) ? std::optional{incoming.body} : std::nullopt;
}

/// Nothing also for JSON that stepd cannot store as it is, such as an integer beyond 64 bits.
[[nodiscard]] std::optional<stepd::JsonText> exact_json(const Incoming& incoming,
                                                        std::string_view text) {
  const auto type = media_type(incoming);
  if (type != "application/json" && !type.ends_with("+json")) return std::nullopt;
  try {
    return stepd::JsonText{text};
  } catch (const stepd::BadValue&) {
    return std::nullopt;
  }
}

/// Also accepts types such as text/json and application/x-amz-json-1.1.
[[nodiscard]] std::optional<stepd::JsonText> lenient_json(const Incoming& incoming,
                                                          std::string_view text) {
  if (media_type(incoming).find("json") == std::string::npos) return std::nullopt;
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

/// A text whose bytes are not UTF-8 comes with these bytes.
[[nodiscard]] Response response_of(const Incoming& incoming) {
  Response response{.status = incoming.head.status};
  for (const auto& [name, value] : incoming.head.headers) {
    response.headers[name] = header_text(value);
  }
  if (!incoming.unreadable.empty()) response.unreadable = incoming.unreadable;
  if (incoming.body.empty()) return response;
  auto text = text_in(incoming);
  if (text && *text == incoming.body) response.json = exact_json(incoming, *text);
  if (response.json) return response;
  if (!text || !is_utf8(incoming.body)) response.body_base64 = stepd::text::base64(incoming.body);
  if (text) response.json = lenient_json(incoming, *text);
  response.body = std::move(text);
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

std::string header_text(const std::string& value) {
  return is_utf8(value) ? value : files::whole_text(value, "ISO-8859-1").value_or("");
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
  auto response = response_of(incoming);
  if (context.takes_output(response)) return response;
  // JSON that nests deeper than the host keeps it is text to it.
  response.json.reset();
  response.body = response.body_base64 ? std::nullopt : text_in(incoming);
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
  // A cut may have gone through a character.
  std::string start = (text ? *text : incoming.body).substr(0, shown_bytes_max);
  const std::size_t valid = stepd::text::utf8_prefix(start);
  if (valid != 0 && start.size() - valid < 4) details["body"] = start.substr(0, valid);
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
