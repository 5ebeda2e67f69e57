#include "plugins/remote/answer_text.hpp"

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <stepd/json_text.hpp>

namespace remote {
namespace {

using stepd::detail::JsonView;

constexpr std::size_t answer_depth_max = 1024;
constexpr std::size_t escape_size = 6;  // of \uXXXX

enum class Surrogate : std::uint8_t { none, high, low };

[[nodiscard]] Surrogate surrogate_at(std::string_view text, std::size_t at) {
  if (at + escape_size > text.size() || text.substr(at, 2) != "\\u") return Surrogate::none;
  unsigned int unit = 0;
  std::from_chars(text.data() + at + 2, text.data() + at + escape_size, unit, 16);
  if (unit < 0xd800U || unit > 0xdfffU) return Surrogate::none;
  return unit < 0xdc00U ? Surrogate::high : Surrogate::low;
}

/// Replaces half surrogate pairs, NaN and Infinity with valid JSON of the same length.
[[nodiscard]] std::string repaired(std::string_view original) {
  std::string text{original};
  bool is_in_string = false;
  for (std::size_t at = 0; at < text.size(); ++at) {
    if (text[at] == '"') is_in_string = !is_in_string;
    for (const std::string_view word : {"NaN", "Infinity"}) {
      if (is_in_string || original.substr(at, word.size()) != word) continue;
      text.replace(at, word.size(), word.size(), '9');
    }
    if (text[at] != '\\') continue;
    const Surrogate first = surrogate_at(text, at);
    if (first == Surrogate::high && surrogate_at(text, at + escape_size) == Surrogate::low) {
      at += escape_size;
    } else if (first != Surrogate::none) {
      text.replace(at, escape_size, "\\ufffd");
    }
    ++at;
  }
  return text;
}

/// `readable` is `original`, or a repaired copy in which every value has the same position.
[[nodiscard]] std::optional<AnswerFields> split(std::string_view readable,
                                                std::string_view original) try {
  const JsonView all{readable, answer_depth_max};
  AnswerFields fields;
  if (!all.is_object()) return fields;
  all.each_member([&](const std::string& name, const JsonView& value) {
    if (name == "output" || name == "checkpoint") {
      const auto offset = static_cast<std::size_t>(value.text().data() - readable.data());
      (name == "output" ? fields.output : fields.checkpoint) =
          std::string{original.substr(offset, value.text().size())};
      return;
    }
    try {
      fields.others[name] = stepd::JsonText{value}.value();
    } catch (const stepd::BadValue&) {
      fields.others[name] = nullptr;
    }
  });
  return fields;
} catch (const stepd::BadValue&) {
  return std::nullopt;
}

}  // namespace

std::optional<AnswerFields> fields_of(std::string_view text) {
  if (auto fields = split(text, text)) return fields;
  std::string readable = repaired(text);
  if (auto fields = split(readable, text)) return fields;
  const auto is_not_ascii = [](char byte) { return static_cast<unsigned char>(byte) >= 0x80U; };
  std::ranges::replace_if(readable, is_not_ascii, '?');
  return split(readable, text);
}

}  // namespace remote
