#include "plugins/program/output.hpp"

#include <algorithm>
#include <array>
#include <boost/json/stream_parser.hpp>
#include <cstddef>
#include <optional>
#include <stepd/json_writer.hpp>

#include "base/encoding/base64.hpp"

namespace program {
namespace {

/// Nothing: it is no UTF-8.
[[nodiscard]] std::optional<stepd::JsonText> quoted(std::string_view text) {
  return parsed(stepd::json_text(std::string{text}));
}

}  // namespace

std::optional<stepd::JsonText> parsed(std::string_view json) {
  try {
    return stepd::JsonText{json};
  } catch (const stepd::BadValue&) {
    return std::nullopt;
  }
}

bool is_json_prefix(std::string_view text) {
  boost::json::stream_parser parser;
  boost::system::error_code error;
  parser.write(text.data(), text.size(), error);
  return !error || error == boost::json::error::too_deep;
}

stepd::JsonText text_of(std::string_view output) {
  const auto text = quoted(output.substr(0, output.find_last_not_of("\r\n") + 1));
  return text ? *text : stepd::JsonText{R"({"base64":")" + stepd::text::base64(output) + "\"}"};
}

std::string readable(std::string_view bytes) {
  std::string text{bytes.substr(0, bytes.find_last_not_of(" \r\n\t") + 1)};
  if (!quoted(std::string_view{text})) {
    std::replace_if(
        text.begin(), text.end(), [](char letter) { return letter < 0; }, '?');
  }
  return text;
}

}  // namespace program
