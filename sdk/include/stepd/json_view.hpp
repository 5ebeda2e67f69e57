#pragma once

#include <boost/json/monotonic_resource.hpp>
#include <boost/json/parse.hpp>
#include <boost/json/value.hpp>
#include <boost/system/error_code.hpp>
#include <cstddef>
#include <stepd/bad_value.hpp>
#include <stepd/separate_compilation.hpp>
#include <string>
#include <string_view>

namespace stepd::detail {

/// A value inside a JSON text that has been checked. It stays text, so a number is still what was
/// written; the text must outlive it.
class JsonView {
 public:
  /// Throws BadValue when the text is no JSON.
  explicit JsonView(std::string_view text, std::size_t depth_max = 128);

  /// As it is written.
  [[nodiscard]] std::string_view text() const { return text_; }

  [[nodiscard]] bool is_object() const { return text_.front() == '{'; }
  [[nodiscard]] bool is_array() const { return text_.front() == '['; }
  [[nodiscard]] bool is_string() const { return text_.front() == '"'; }
  [[nodiscard]] bool is_bool() const { return text_.front() == 't' || text_.front() == 'f'; }
  [[nodiscard]] bool is_null() const { return text_.front() == 'n'; }
  [[nodiscard]] bool is_number() const {
    return text_.front() == '-' || (text_.front() >= '0' && text_.front() <= '9');
  }

  /// What a string says.
  [[nodiscard]] std::string string() const;

  /// Of an array: visit(element).
  template <class Visit>
  void each_element(Visit visit) const {
    for (std::size_t at = after_marks(1); text_[at] != ']';) {
      const JsonView element = part(at);
      visit(element);
      at = after_marks(at + element.text_.size());
    }
  }
  /// Of an object: visit(name, value).
  template <class Visit>
  void each_member(Visit visit) const {
    for (std::size_t at = after_marks(1); text_[at] != '}';) {
      const JsonView name = part(at);
      const std::size_t behind = after_marks(at + name.text_.size());
      const JsonView value = part(behind);
      visit(name.string(), value);
      at = after_marks(behind + value.text_.size());
    }
  }

 private:
  JsonView() = default;

  /// What stands between values.
  [[nodiscard]] static bool is_mark(char letter) {
    return letter == ' ' || letter == '\t' || letter == '\r' || letter == '\n' || letter == ',' ||
           letter == ':';
  }

  /// Where the next value begins, or the end of what is around it.
  [[nodiscard]] std::size_t after_marks(std::size_t at) const;

  /// The value that begins there.
  [[nodiscard]] JsonView part(std::size_t at) const;

  [[nodiscard]] std::size_t end_of_value(std::size_t at) const {
    if (text_[at] != '"' && text_[at] != '{' && text_[at] != '[') {
      while (at < text_.size() && !is_mark(text_[at]) && text_[at] != ']' && text_[at] != '}') ++at;
      return at;
    }
    std::size_t depth = 0;
    do {
      const char letter = text_[at];
      if (letter == '"') at = end_of_string(at);
      if (letter == '{' || letter == '[') ++depth;
      if (letter == '}' || letter == ']') --depth;
      ++at;
    } while (depth > 0);
    return at;
  }

  /// Its closing quote.
  [[nodiscard]] std::size_t end_of_string(std::size_t at) const {
    for (++at; text_[at] != '"'; ++at) {
      if (text_[at] == '\\') ++at;
    }
    return at;
  }

  std::string_view text_;
};

#if STEPD_DEFINITIONS

STEPD_INLINE JsonView::JsonView(std::string_view text, std::size_t depth_max) {
  unsigned char nearby[4096];
  boost::json::monotonic_resource memory(nearby);
  boost::json::parse_options options;
  options.max_depth = depth_max;
  boost::system::error_code error;
  static_cast<void>(boost::json::parse(text, error, &memory, options));
  if (error) throw BadValue({}, "is no JSON: " + error.message());
  text_ = text;
  text_ = part(after_marks(0)).text_;
}

STEPD_INLINE std::string JsonView::string() const {
  if (text_.find('\\') == std::string_view::npos) {
    return std::string(text_.substr(1, text_.size() - 2));
  }
  return std::string(std::string_view(boost::json::parse(text_).get_string()));
}

STEPD_INLINE std::size_t JsonView::after_marks(std::size_t at) const {
  while (at < text_.size() && is_mark(text_[at])) ++at;
  return at;
}

STEPD_INLINE JsonView JsonView::part(std::size_t at) const {
  JsonView value;
  value.text_ = text_.substr(at, end_of_value(at) - at);
  return value;
}

#endif

}  // namespace stepd::detail
