#include "plugins/http/outgoing.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "plugins/http/signature.hpp"
#include "plugins/http/url.hpp"

namespace http {
namespace {

constexpr auto binary_type = "application/octet-stream";

[[nodiscard]] bool is_token(std::string_view name) {
  constexpr std::string_view marks = "!#$%&'*+-.^_`|~";
  return !name.empty() && std::all_of(name.begin(), name.end(), [&](char c) {
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
           marks.find(c) != std::string_view::npos;
  });
}

[[nodiscard]] bool is_one_line(std::string_view text) {
  return text.find_first_of(std::string_view{"\r\n\0", 3}) == std::string_view::npos;
}

[[noreturn]] void refuse_header(const std::string& name, const std::string& fact) {
  throw stepd::Refused{"bad_header", "/headers/" + name + ": " + fact};
}

/// The body is sent as UTF-8. Under another charset the server would read other characters.
void judge_charset(const Outgoing& outgoing) {
  if (std::ranges::all_of(outgoing.body, [](unsigned char byte) { return byte < 0x80; })) return;
  const auto charset = charset_in(outgoing.headers);
  if (charset.empty() || charset == "utf-8" || charset == "utf8") return;
  refuse_header(header_in(outgoing.headers, "Content-Type")->first,
                "names another charset, but the body is sent as UTF-8: use charset=utf-8");
}

void judge_bodies(const RequestArguments& arguments) {
  std::vector<std::string> given;
  if (arguments.json) given.emplace_back("/json");
  if (arguments.body) given.emplace_back("/body");
  if (arguments.form) given.emplace_back("/form");
  if (arguments.multipart) given.emplace_back("/multipart");
  if (arguments.upload) given.emplace_back("/upload");
  if (given.size() > 1) {
    throw stepd::Refused{"two_bodies",
                         given[0] + " and " + given[1] + ": give at most one of them"};
  }
  if (arguments.download) given.emplace_back("/download");
  if (arguments.method == Method::HEAD && !given.empty()) {
    throw stepd::Refused{"bad_method", given[0] + ": HEAD has no body: use another method"};
  }
  if (arguments.method == Method::GET &&
      (arguments.form || arguments.multipart || arguments.upload)) {
    throw stepd::Refused{"bad_method", given[0] + ": GET sends no body: set method to POST or PUT"};
  }
}

void append_field(std::string& to, const std::string& name, const stepd::detail::JsonView& value,
                  const std::string& where) {
  if (value.is_null()) return;
  if (value.is_array()) {
    return value.each_element([&](const auto& each) { append_field(to, name, each, where); });
  }
  if (value.is_object()) {
    throw stepd::Refused{"bad_field", where + "/" + name +
                                          ": cannot be an object: give each value "
                                          "its own name, such as \"" +
                                          name + "[id]\""};
  }
  if (!to.empty()) to += '&';
  to += percent_encoded(name) + '=';
  to += percent_encoded(value.is_string() ? value.string() : std::string{value.text()});
}

[[nodiscard]] std::string encoded_fields(const Fields& fields, const std::string& where) {
  std::string text;
  for (const auto& [name, value] : fields) {
    append_field(text, name, stepd::detail::JsonView{value.text()}, where);
  }
  return text;
}

[[nodiscard]] files::Upload upload_of(const files::TenantFolder& folder, const std::string& name,
                                      const std::string& where) {
  if (auto file = folder.open(name, where)) return *std::move(file);
  throw stepd::Refused{"no_such_file", where + ": there is no file \"" + name +
                                           "\" in the tenant's folder: download or copy it there"};
}

/// Quotes a part's name as browsers do (HTML, "multipart/form-data encoding algorithm").
[[nodiscard]] std::string quoted_name(const std::string& name) {
  std::string text = "\"";
  for (const char each : name) {
    const std::string letter{each};
    text += each == '"' || !is_one_line(letter) ? percent_encoded(letter) : letter;
  }
  return text + '"';
}

[[nodiscard]] std::string head_of(const Part& part, const std::string& where) {
  if (part.text.has_value() == part.file.has_value()) {
    throw stepd::Refused{"bad_field", where + ": give either text or file"};
  }
  auto filename = part.filename;
  if (!filename && part.file) filename = part.file->substr(part.file->rfind('/') + 1);
  const auto type = part.type.value_or(part.file ? binary_type : "");
  if (!is_one_line(type)) throw stepd::Refused{"bad_field", where + "/type: must be one line"};
  auto head = "Content-Disposition: form-data; name=" + quoted_name(part.name);
  if (filename) head += "; filename=" + quoted_name(*filename);
  if (!type.empty()) head += "\r\nContent-Type: " + type;
  return head + "\r\n\r\n";
}

/// libcurl's own multipart bodies cannot be signed, and their random boundary would make a retry
/// differ from the request that first used its idempotency key.
void set_multipart(Outgoing& outgoing, const std::vector<Part>& parts,
                   const files::TenantFolder& folder, std::string_view key) {
  // No text can contain a hash of itself.
  const auto hash = signature_of(stepd::detail::json_text_of(parts), key);
  const auto boundary = hash.substr(hash.find('=') + 1);
  const auto append = [&outgoing](const std::string& text) {
    (outgoing.files.empty() ? outgoing.body : outgoing.files.back().suffix) += text;
  };
  for (std::size_t index = 0; index < parts.size(); ++index) {
    const Part& part = parts[index];
    const auto where = "/multipart/" + std::to_string(index);
    append("--" + boundary + "\r\n" + head_of(part, where));
    if (part.file) outgoing.files.push_back({upload_of(folder, *part.file, where + "/file")});
    append(part.text.value_or("") + "\r\n");
  }
  append("--" + boundary + "--\r\n");
  set_unless_given(outgoing.headers, "Content-Type", "multipart/form-data");
  const auto& [name, type] = *header_in(outgoing.headers, "Content-Type");
  if (!type.starts_with("multipart/") || type.find("boundary=") != std::string::npos) {
    refuse_header(name, "must be a multipart type without a boundary, or be omitted");
  }
  outgoing.headers.at(name) += "; boundary=" + boundary;
}

void set_body(Outgoing& outgoing, const RequestArguments& arguments,
              const files::TenantFolder& folder, std::string_view key) {
  if (arguments.json) {
    outgoing.body = arguments.json->text();
    set_unless_given(outgoing.headers, "Content-Type", "application/json");
  } else if (arguments.body) {
    outgoing.body = *arguments.body;
    set_unless_given(outgoing.headers, "Content-Type", "text/plain; charset=utf-8");
  } else if (arguments.form) {
    outgoing.body = encoded_fields(*arguments.form, "/form");
    set_unless_given(outgoing.headers, "Content-Type", "application/x-www-form-urlencoded");
  } else if (arguments.upload) {
    outgoing.files.push_back({upload_of(folder, *arguments.upload, "/upload")});
    set_unless_given(outgoing.headers, "Content-Type", binary_type);
  } else if (arguments.multipart) {
    set_multipart(outgoing, *arguments.multipart, folder, key);
  }
}

}  // namespace

Url parsed_url(const std::string& text) {
  try {
    return url_of(text);
  } catch (const BadUrl& error) {
    throw stepd::Refused{"bad_url", std::string{"/url: "} + error.what()};
  }
}

std::string escape_names(const std::string& url) { return Poco::replace(url, " #", " %23"); }

void judge_header(const std::string& name, const std::string& value) {
  constexpr std::array framing{"connection", "content-length",    "host",   "te",
                               "trailer",    "transfer-encoding", "upgrade"};
  if (!is_token(name)) {
    throw stepd::Refused{"bad_header", "/headers: \"" + name + "\" cannot be a header"};
  }
  if (!is_one_line(value)) refuse_header(name, "must be one line");
  if (std::find(framing.begin(), framing.end(), Poco::toLower(name)) != framing.end()) {
    refuse_header(name, "is set by the step itself");
  }
}

Outgoing outgoing_of(const RequestArguments& arguments, const files::TenantFolder& folder,
                     std::string_view key) {
  judge_bodies(arguments);
  auto url = parsed_url(escape_names(arguments.url));
  Outgoing outgoing{.method = boost::describe::enum_to_string(arguments.method, ""),
                    .url = std::move(url.parsed),
                    .target = std::move(url.target),
                    .headers = arguments.headers};
  for (const auto& [name, value] : arguments.headers) {
    judge_header(name, value);
    // Surrounding blanks are no part of a value (RFC 9110, 5.5), and must not be signed.
    Poco::trimInPlace(outgoing.headers.at(name));
    if (header_in(arguments.headers, name)->first != name) {
      refuse_header(name, "is given twice, since names ignore case: join the values with a comma");
    }
  }
  const auto query = arguments.query ? encoded_fields(*arguments.query, "/query") : "";
  if (!query.empty()) {
    outgoing.target += (outgoing.target.find('?') == std::string::npos ? '?' : '&') + query;
  }
  set_body(outgoing, arguments, folder, key);
  judge_charset(outgoing);
  set_unless_given(outgoing.headers, "Accept", "*/*");
  set_unless_given(outgoing.headers, "Accept-Encoding", "identity");
  set_unless_given(outgoing.headers, "User-Agent", "stepd-http/" STEPD_SDK_VERSION);
  return outgoing;
}

std::string shown(const Outgoing& outgoing) {
  return outgoing.method + " " + origin_of(outgoing.url) +
         (outgoing.url.getPath().empty() ? ""
                                         : outgoing.target.substr(0, outgoing.target.find('?')));
}

}  // namespace http
