#include "plugins/rows/json_rows.hpp"

#include <algorithm>
#include <boost/algorithm/string/replace.hpp>
#include <map>
#include <stepd/json_view.hpp>
#include <stepd/outcome.hpp>
#include <utility>

namespace rows {
namespace {

using stepd::detail::JsonView;

constexpr std::size_t fields_max = 16'384;

/// Passes white space, and returns the byte after it.
int skip_blanks(TextFile& file) {
  while (file.take(' ') || file.take('\t') || !file.take_line_end().empty()) continue;
  return file.peek();
}

/// Passes one value by its quotes and brackets alone, and appends it to `kept` unless that is null.
void take_value(TextFile& file, std::string* kept) {
  const std::int64_t line = file.line();
  std::size_t depth = 0;
  bool is_in_string = false;
  bool is_escaped = false;
  for (int byte = file.peek(); byte != TextFile::end; byte = file.peek()) {
    const bool is_line_end = byte == '\n' || byte == '\r';
    if (is_in_string) {
      if (is_line_end) return;
      is_in_string = is_escaped || byte != '"';
      is_escaped = !is_escaped && byte == '\\';
    } else if (byte == '"') {
      is_in_string = true;
    } else if (byte == '{' || byte == '[') {
      ++depth;
    } else if (depth == 0) {
      if (std::string_view{",:]} \t\r\n"}.find(static_cast<char>(byte)) != std::string::npos)
        return;
    } else if (byte == '}' || byte == ']') {
      --depth;
    }
    if (is_line_end) {
      file.take_line_end();
    } else {
      file.skip(1);
    }
    if (kept == nullptr) continue;
    kept->push_back(static_cast<char>(byte));
    if (kept->size() <= row_bytes_max) continue;
    file.refuse(line, "the row is over 4 MiB: look for a bracket that is not closed");
  }
}

[[nodiscard]] JsonView checked(const TextFile& file, std::int64_t line, std::string_view text) {
  try {
    return JsonView{text};
  } catch (const stepd::BadValue&) {
    file.refuse(line,
                "the value that begins here is not valid JSON: look for NaN, a comment, a trailing "
                "comma or a missing end");
  }
}

/// Passes the entries of the object or list that comes next, until `is_wanted` accepts one's token
/// of a JSON Pointer. Returns whether it did; the file then stands at that entry's value.
template <class IsWanted>
[[nodiscard]] bool find_entry(TextFile& file, const IsWanted& is_wanted) {
  const bool is_object = file.take('{');
  if (!is_object && !file.take('[')) return false;
  for (std::size_t index = 0; index == 0 || file.take(','); ++index) {
    std::string token = std::to_string(index);
    if (is_object) {
      if (skip_blanks(file) != '"') return false;
      std::string name;
      take_value(file, &name);
      token = checked(file, file.line(), name).string();
      boost::algorithm::replace_all(token, "~", "~0");
      boost::algorithm::replace_all(token, "/", "~1");
      if (skip_blanks(file) != ':') return false;
      file.skip(1);
    }
    skip_blanks(file);
    if (is_wanted(token)) return true;
    take_value(file, nullptr);
    skip_blanks(file);
  }
  return false;
}

/// Moves the file behind the opening bracket of the list at the pointer.
void enter_list(TextFile& file, const std::string& pointer) {
  skip_blanks(file);
  for (std::string_view rest = pointer; !rest.empty();) {
    const std::string_view wanted = rest.substr(1, rest.find('/', 1) - 1);
    rest.remove_prefix(1 + wanted.size());
    if (find_entry(file, [wanted](const std::string& token) { return token == wanted; })) continue;
    file.refuse(file.line(), "the document has nothing at " + pointer + ": correct list");
  }
  if (file.take('[')) return;
  const std::int64_t line = file.line();
  if (pointer.empty() && file.peek() != '{') {
    file.refuse(line,
                "the file does not begin with a JSON list or object: correct it, or set format");
  }
  std::string example = "a JSON Pointer";
  static_cast<void>(find_entry(file, [&](const std::string& token) {
    if (file.peek() == '[') example = pointer + "/" + token;
    return file.peek() == '[';
  }));
  file.refuse(line, (pointer.empty() ? "the document" : "the value at " + pointer) +
                        " is not a list: set list to " + example +
                        ", or format to jsonl if each line is a row");
}

class JsonRows final : public RowReader {
 public:
  /// Without a pointer, the file has JSON lines.
  JsonRows(TextFile& file, std::optional<std::string> pointer)
      : file_{file}, pointer_{std::move(pointer)} {}

  [[nodiscard]] bool next() override {
    start();
    if (skip_blanks(file_) == TextFile::end && !pointer_) return false;
    if (pointer_ && file_.take(']')) {
      if (!pointer_->empty() || skip_blanks(file_) == TextFile::end) return false;
      file_.refuse(file_.line(), "text follows the list: remove it, or set format to jsonl");
    }
    line_ = file_.line();
    text_.clear();
    take_value(file_, &text_);
    row_ = checked(file_, line_, text_);
    if (pointer_) pass_comma();
    return true;
  }
  [[nodiscard]] std::int64_t line() const override { return line_; }
  [[nodiscard]] std::string json() const override { return text_; }

  [[nodiscard]] std::vector<std::string> columns() override {
    const TextFile::Position first = position();
    std::vector<std::string> names;
    while (next()) {
      if (!row_.is_object()) file_.refuse(line_, "the row is not an object: name its columns");
      row_.each_member([&](const std::string& name, const JsonView&) {
        if (indexes_.try_emplace(name, names.size()).second) names.push_back(name);
      });
      if (names.size() > fields_max) file_.refuse(line_, "the rows have over 16,384 fields");
    }
    seek(first);
    strings_.resize(names.size());
    return names;
  }
  [[nodiscard]] std::span<const Cell> cells() override {
    cells_.assign(strings_.size(), Cell{});
    row_.each_member([this](const std::string& name, const JsonView& value) {
      const std::size_t at = indexes_.at(name);
      cells_[at] = {kind_of(value), value.text()};
      if (value.is_string()) cells_[at].text = strings_[at] = value.string();
    });
    return cells_;
  }

  [[nodiscard]] bool is_json() const override { return true; }

  [[nodiscard]] TextFile::Position position() override {
    start();
    return file_.position();
  }
  void seek(const TextFile::Position& position) override {
    has_started_ = true;
    file_.seek(position);
  }

 private:
  [[nodiscard]] static Cell::Kind kind_of(const JsonView& value) {
    if (value.is_null()) return Cell::Kind::null;
    if (value.is_bool()) return Cell::Kind::boolean;
    return value.is_number() ? Cell::Kind::number : Cell::Kind::text;
  }

  /// The list is looked for late, so that a reader that seeks does not pass all that precedes it.
  void start() {
    if (!std::exchange(has_started_, true) && pointer_) enter_list(file_, *pointer_);
  }

  void pass_comma() {
    if (skip_blanks(file_) == ']' || (file_.take(',') && skip_blanks(file_) != ']')) return;
    file_.refuse(file_.line(), file_.peek() == TextFile::end
                                   ? "the file ends inside the list: get the whole file"
                                   : "a comma is missing or left over: correct the file");
  }

  TextFile& file_;
  std::optional<std::string> pointer_;
  bool has_started_ = false;
  std::int64_t line_ = 0;
  std::string text_;
  JsonView row_{"null"};  // It refers to `text_`.
  std::map<std::string, std::size_t> indexes_;
  std::vector<std::string> strings_;  // The cells that are strings refer to these.
  std::vector<Cell> cells_;
};

}  // namespace

std::unique_ptr<RowReader> json_list_rows(TextFile& file, const std::string& pointer) {
  if (!pointer.empty() && !pointer.starts_with('/')) {
    throw stepd::Refused{"bad_field", "list must be a JSON Pointer: write /" + pointer};
  }
  return std::make_unique<JsonRows>(file, pointer);
}

std::unique_ptr<RowReader> json_line_rows(TextFile& file) {
  return std::make_unique<JsonRows>(file, std::nullopt);
}

}  // namespace rows
