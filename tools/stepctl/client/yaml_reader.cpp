#include "tools/stepctl/client/yaml_reader.hpp"

#include <yaml.h>

#include <algorithm>
#include <map>
#include <new>
#include <set>
#include <utility>

#include "base/encoding/utf8.hpp"
#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"

namespace stepd::stepctl {
namespace {

constexpr std::size_t yaml_depth_max = 100;

class YamlEvent final {
 public:
  YamlEvent() = default;
  YamlEvent(const YamlEvent&) = delete;
  YamlEvent& operator=(const YamlEvent&) = delete;
  ~YamlEvent() { yaml_event_delete(&value); }

  yaml_event_t value{};
};

bool is_json_literal(std::string_view plain) {
  if (plain == "true" || plain == "false" || plain == "null") return true;
  return plain.find_first_not_of("0123456789+-.eE") == std::string_view::npos &&
         !text::find_syntax_fault(plain, 1);
}

/// Returns JSON's spelling of a boolean or null of YAML 1.2's core schema, or an empty string.
std::string_view json_spelling(std::string_view plain) {
  if (plain == "True" || plain == "TRUE") return "true";
  if (plain == "False" || plain == "FALSE") return "false";
  return plain == "~" || plain == "Null" || plain == "NULL" ? "null" : "";
}

std::string_view scalar_text(const yaml_event_t& event) {
  return {reinterpret_cast<const char*>(event.data.scalar.value), event.data.scalar.length};
}

const yaml_char_t* tag_of(const yaml_event_t& event) {
  if (event.type == YAML_SCALAR_EVENT) return event.data.scalar.tag;
  return event.type == YAML_MAPPING_START_EVENT ? event.data.mapping_start.tag
                                                : event.data.sequence_start.tag;
}

/// The name that a node defines with `&`, or that an alias refers to.
std::string anchor_of(const yaml_event_t& event) {
  const yaml_char_t* name = nullptr;
  if (event.type == YAML_ALIAS_EVENT) name = event.data.alias.anchor;
  if (event.type == YAML_SCALAR_EVENT) name = event.data.scalar.anchor;
  if (event.type == YAML_MAPPING_START_EVENT) name = event.data.mapping_start.anchor;
  if (event.type == YAML_SEQUENCE_START_EVENT) name = event.data.sequence_start.anchor;
  return name == nullptr ? "" : reinterpret_cast<const char*>(name);
}

class YamlReader final {
 public:
  YamlReader(std::string_view yaml, const std::string& file) : yaml_(yaml), file_(file) {
    if (yaml_parser_initialize(&parser_) == 0) throw std::bad_alloc();
    yaml_parser_set_input_string(&parser_, reinterpret_cast<const unsigned char*>(yaml.data()),
                                 yaml.size());
  }
  YamlReader(const YamlReader&) = delete;
  YamlReader& operator=(const YamlReader&) = delete;
  ~YamlReader() { yaml_parser_delete(&parser_); }

  std::vector<JobText> documents() {
    std::vector<JobText> all;
    while (true) {
      YamlEvent event;
      if (yaml_parser_parse(&parser_, &event.value) == 0) refuse_syntax();
      const yaml_event_type_t type = event.value.type;
      if (type == YAML_STREAM_END_EVENT) return all;
      if (type == YAML_DOCUMENT_END_EVENT) {
        JobText document = std::exchange(document_, {});
        anchors_.clear();
        if (document.text != "null") all.push_back(std::move(document));
      } else if (type == YAML_MAPPING_END_EVENT || type == YAML_SEQUENCE_END_EVENT) {
        close(event.value.start_mark);
      } else if (type != YAML_STREAM_START_EVENT && type != YAML_DOCUMENT_START_EVENT) {
        node(event.value);
      }
    }
  }

 private:
  struct Collection {
    bool is_mapping = false;
    bool is_empty = true;
    bool has_key = false;  // its value comes next
    std::set<std::string> keys{};
    std::size_t start = 0;  // This is its offset in the document's text.
    std::string anchor{};
    std::size_t merge_key = 0;  // This is the offset of the latest key if that is `<<`.
    std::string merged{};       // This object supplies the keys that the mapping lacks.
  };

  void node(const yaml_event_t& event) {
    if (event.type != YAML_ALIAS_EVENT && tag_of(event) != nullptr) {
      refuse(event.start_mark,
             "YAML tags are not supported: remove the tag, or quote a text that starts with !");
    }
    if (open_.empty()) {
      document_.line = line_ = event.start_mark.line + 1;
    } else if (!std::exchange(open_.back().has_key, false)) {
      start_entry(event.start_mark);
      if (open_.back().is_mapping) return key(event);
    }
    if (event.type == YAML_ALIAS_EVENT) return alias(event);
    const std::size_t start = document_.text.size();
    if (event.type == YAML_SCALAR_EVENT) {
      scalar(event);
      return define(anchor_of(event), start, event.start_mark);
    }
    if (open_.size() == yaml_depth_max) refuse_depth(event.start_mark);
    open_.push_back({.is_mapping = event.type == YAML_MAPPING_START_EVENT,
                     .start = start,
                     .anchor = anchor_of(event)});
    anchors_.erase(open_.back().anchor);
    document_.text += open_.back().is_mapping ? '{' : '[';
  }

  void close(const yaml_mark_t& mark) {
    Collection& last = open_.back();
    if (!last.merged.empty()) {
      text::JsonCursor cursor(last.merged);
      for (cursor.open(); cursor.more();) {
        const std::string_view name = cursor.key();
        const std::string_view value = cursor.take();
        if (last.keys.contains(text::unquoted(name))) continue;
        if (!std::exchange(last.is_empty, false)) document_.text += ',';
        document_.text.append(name).append(":").append(value);
      }
    }
    document_.text += last.is_mapping ? '}' : ']';
    define(last.anchor, last.start, mark);
    open_.pop_back();
  }

  void define(const std::string& anchor, std::size_t start, const yaml_mark_t& mark) {
    if (anchor.empty()) return;
    count_copy(document_.text.size() - start, mark);
    anchors_[anchor] = text::without_blanks(std::string_view(document_.text).substr(start));
  }

  void alias(const yaml_event_t& event) {
    const yaml_mark_t& mark = event.start_mark;
    const auto found = anchors_.find(anchor_of(event));
    if (found == anchors_.end()) {
      refuse(mark,
             "the alias names no earlier value of this document: define it with &, or quote a text "
             "that starts with *");
    }
    const std::string& value = found->second;
    count_copy(value.size(), mark);
    if (text::find_syntax_fault(value, yaml_depth_max - open_.size())) refuse_depth(mark);
    Collection& last = open_.back();
    const bool is_in_merge_list = open_.size() > 1 && open_[open_.size() - 2].merge_key != 0;
    if (is_in_merge_list || (last.merge_key != 0 && !value.starts_with('{'))) {
      refuse(mark, "<< takes one alias of a mapping: write <<: *NAME");
    }
    if (last.merge_key == 0) {
      document_.text += value;
      return;
    }
    last.merged = value;
    document_.text.resize(last.merge_key);
    last.is_empty = last.keys.size() == 1;
    if (!last.is_empty) document_.text.erase(document_.text.rfind(','), 1);
  }

  /// Aliases of aliases grow exponentially.
  void count_copy(std::size_t bytes, const yaml_mark_t& mark) {
    copied_bytes_ += bytes;
    if (copied_bytes_ <= yaml_bytes_max) return;
    refuse(mark, "anchors and aliases expand to more than 16 MiB: use fewer");
  }

  void start_entry(const yaml_mark_t& mark) {
    if (!std::exchange(open_.back().is_empty, false)) document_.text += ',';
    for (; line_ < mark.line + 1; ++line_) document_.text += '\n';
  }

  void key(const yaml_event_t& event) {
    if (event.type != YAML_SCALAR_EVENT) {
      refuse(event.start_mark, "a key must be a text: quote a value that starts with {{");
    }
    const std::string_view name = scalar_text(event);
    if (!open_.back().keys.emplace(name).second) {
      refuse(event.start_mark, "duplicate key " + text::in_quotes(text::readable(name, 60)) +
                                   ": remove one, or separate documents with a line ---");
    }
    const bool merges = name == "<<" && event.data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
    open_.back().merge_key = merges ? document_.text.size() : 0;
    text::append_quoted(document_.text, name);
    document_.text += ':';
    open_.back().has_key = true;
    key_end_ = event.end_mark.index;
  }

  void scalar(const yaml_event_t& event) {
    const std::string_view value = scalar_text(event);
    const bool is_plain = event.data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
    if (is_plain && value.empty() && event.data.scalar.anchor != nullptr) {
      refuse(event.start_mark, "an anchor has no value: quote a text that starts with &");
    }
    if (is_plain && value.empty() && key_end_ != 0 && event.start_mark.index == key_end_) {
      refuse(event.start_mark, "a key has no colon: inside {…}, quote a value that has a comma");
    }
    if (is_plain && value.empty()) {
      document_.text += "null";
    } else if (is_plain && is_json_literal(value)) {
      document_.text += value;
    } else if (is_plain && !json_spelling(value).empty()) {
      document_.text += json_spelling(value);
    } else {
      text::append_quoted(document_.text, value);
    }
  }

  [[nodiscard]] std::string place_of(const yaml_mark_t& mark) const {
    return file_ + ":" + std::to_string(mark.line + 1) + ":" + std::to_string(mark.column + 1);
  }

  [[noreturn]] void refuse_depth(const yaml_mark_t& mark) const {
    refuse(mark,
           "nested more than " + std::to_string(yaml_depth_max) + " levels deep: flatten the data");
  }

  [[noreturn]] void refuse_syntax() const {
    if (parser_.error == YAML_MEMORY_ERROR) throw std::bad_alloc();
    std::string message = parser_.problem == nullptr ? "not valid YAML" : parser_.problem;
    if (parser_.error == YAML_READER_ERROR) {
      throw NotOneJob(file_ + ":" + place_in(yaml_, parser_.problem_offset) + ": " + message +
                      ": save the file as UTF-8 text");
    }
    if (parser_.context != nullptr) {
      message += std::string(" (") + parser_.context + ", from line " +
                 std::to_string(parser_.context_mark.line + 1) + ")";
    }
    refuse(parser_.problem_mark,
           message + ": " + std::string(remedy_at(parser_.problem_mark.line)));
  }

  /// Text that was copied from a web page can be the cause on this line or the one before.
  [[nodiscard]] std::string_view remedy_at(std::size_t line) const {
    std::string_view rest = text::without_mark(yaml_);
    for (std::size_t at = 0; at <= line && !rest.empty(); ++at) {
      const std::string_view content = rest.substr(0, rest.find('\n'));
      rest.remove_prefix(std::min(content.size() + 1, rest.size()));
      if (at == line && content.starts_with("```")) return "remove the lines of the Markdown fence";
      const bool has_bare_sign = content.find(": *") != std::string_view::npos ||
                                 content.find(": @") != std::string_view::npos;
      if (at == line && has_bare_sign) return "put a value that begins with * or @ in quotes";
      if (at == line && content.contains("${")) return "put a value with ${…} in quotes";
      if (at + 1 >= line && content.find("\xC2\xA0") != std::string_view::npos) {
        return "replace the no-break space (U+00A0) on or before this line with a space";
      }
    }
    return R"(quote values with ": " or other YAML syntax; indent evenly, with spaces, not tabs)";
  }

  [[noreturn]] void refuse(const yaml_mark_t& mark, const std::string& message) const {
    throw NotOneJob(place_of(mark) + ": " + message);
  }

  std::string_view yaml_;
  const std::string& file_;
  yaml_parser_t parser_{};
  std::size_t key_end_ = 0;  // The latest key ends at this character.
  JobText document_;
  std::size_t line_ = 0;  // of the end of the document's text
  std::vector<Collection> open_;
  std::map<std::string, std::string> anchors_;  // Their values are JSON on one line.
  std::size_t copied_bytes_ = 0;
};

}  // namespace

std::vector<JobText> read_yaml(std::string_view yaml, const std::string& file) {
  return yaml.empty() ? std::vector<JobText>{} : YamlReader(yaml, file).documents();
}

bool has_yaml_name(std::string_view file) {
  return file.ends_with(".yaml") || file.ends_with(".yml");
}

bool starts_like_yaml(std::string_view line) {
  line.remove_prefix(std::min(line.find_first_not_of(' '), line.size()));
  if (line.starts_with('#') || line.starts_with("---") || line.starts_with("%YAML")) return true;
  const std::size_t end =
      line.find_first_not_of("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-$");
  if (end == 0 || end == std::string_view::npos || line[end] != ':') return false;
  return end + 1 == line.size() || line[end + 1] == ' ' || line[end + 1] == '\r' ||
         line[end + 1] == '\n';
}

std::size_t line_at(const JobText& document, std::string_view pointer) {
  std::string_view value = document.text;
  for (const std::string& token :
       text::pointer_tokens(pointer).value_or(std::vector<std::string>{})) {
    const std::string_view inner = text::child(value, token);
    if (inner.empty()) break;
    value = inner;
  }
  return document.line + static_cast<std::size_t>(std::count(document.text.data(),
                                                             std::to_address(value.begin()), '\n'));
}

}  // namespace stepd::stepctl
