#include "host/config/toml_reader.hpp"

#include <algorithm>
#include <fstream>
#include <sstream>
#include <utility>

#include "base/encoding/utf8.hpp"
#include "base/http/text.hpp"
#include "base/text/spelling.hpp"
#include "base/time/span.hpp"

namespace stepd::daemon {

namespace {

boost::json::value to_value(const toml::node& node) {
  if (const auto* table = node.as_table()) {
    boost::json::object object;
    for (const auto& [key, member] : *table) object.emplace(key.str(), to_value(member));
    return object;
  }
  if (const auto* list = node.as_array()) {
    boost::json::array array;
    for (const auto& element : *list) array.push_back(to_value(element));
    return array;
  }
  if (const auto* text = node.as_string()) return boost::json::string(text->get());
  if (const auto* number = node.as_integer()) return number->get();
  if (const auto* fraction = node.as_floating_point()) return fraction->get();
  if (const auto* truth = node.as_boolean()) return truth->get();
  std::ostringstream text;
  if (const auto* date = node.as_date()) text << date->get();
  if (const auto* time = node.as_time()) text << time->get();
  if (const auto* moment = node.as_date_time()) text << moment->get();
  return boost::json::string(text.str());
}

std::string_view trimmed(std::string_view text) {
  const std::size_t begin = std::min(text.find_first_not_of(" \t\r"), text.size());
  return text.substr(begin, text.find_last_not_of(" \t\r") + 1 - begin);
}

std::vector<std::string> between_commas(std::string_view text) {
  std::vector<std::string> parts;
  if (text.empty()) return parts;
  for (auto comma = text.find(','); comma != text.npos; comma = text.find(',')) {
    parts.emplace_back(trimmed(text.substr(0, comma)));
    text.remove_prefix(comma + 1);
  }
  parts.emplace_back(trimmed(text));
  return parts;
}

}  // namespace

std::string to_text(const ConfigProblem& problem) {
  return problem.place + ": " + (problem.key.empty() ? "" : problem.key + ": ") + problem.message;
}

std::string remedy_for(const std::filesystem::path& file, std::size_t line) {
  std::ifstream stream(file);
  std::stringstream whole;
  whole << stream.rdbuf();
  if (text::is_utf16(whole.view())) return "; it is UTF-16: save it as UTF-8";
  if (text::utf8_prefix(whole.view()) != whole.view().size()) return "; save it as UTF-8";
  std::string text;
  for (std::size_t number = 0; number < line && std::getline(whole, text);) ++number;
  const std::size_t sign = text.find('=');
  if (sign == text.npos) return {};
  std::string value(
      trimmed(std::string_view(text).substr(sign + 1, text.find(" #", sign) - sign - 1)));
  for (const std::string_view quote : {"\u201c", "\u201d", "\u201e", "\u2018", "\u2019"}) {
    for (auto at = value.find(quote); at != value.npos; at = value.find(quote)) {
      value.erase(at, quote.size());
    }
  }
  if (value.empty() || value.find_first_of("\"'[{") != value.npos) return {};
  if (value.find("://") != value.npos && value.find_first_of("@?") != value.npos) {
    value = "...";  // it may hold a password
  }
  return "; a string needs straight quotes: " +
         std::string(trimmed(std::string_view(text).substr(0, sign))) + " = " + in_quotes(value);
}

TomlReader::TomlReader(const toml::table& table, std::string prefix, Origin origin)
    : table_(table), prefix_(std::move(prefix)), origin_(std::move(origin)) {}

TomlReader::~TomlReader() {
  const std::vector<std::string_view> known(known_.begin(), known_.end());
  for (const auto& [key, node] : table_) {
    if (known_.contains(key.str())) continue;
    std::string quoted;
    const auto dot = prefix_.find('.');
    if (dot != std::string::npos && node.is_table() && variable_of(&node) == nullptr) {
      quoted = "; an id with a dot is quoted: [" + prefix_.substr(0, dot + 1) +
               in_quotes(prefix_.substr(dot + 1) + std::string(key.str())) + "]";
    }
    note(key.str(), "is not a known key" + text::suggestion(key.str(), known) +
                        "; the known keys are " + text::listed(known, 20) + quoted);
  }
}

void TomlReader::note(std::string_view key, std::string message) {
  std::string place = origin_.file.string();
  const auto* node = table_.get(key);
  if (const Variable* variable = variable_of(node != nullptr ? node : &table_)) {
    place = variable->name;
  } else if (node != nullptr) {
    place += ":" + std::to_string(node->source().begin.line);
  }
  origin_.problems.push_back({.place = std::move(place),
                              .key = prefix_ + std::string(key),
                              .message = std::move(message)});
}

const toml::node* TomlReader::find(std::string_view key) {
  known_.emplace(key);
  return table_.get(key);
}

const TomlReader::Variable* TomlReader::variable_of(const toml::node* node) const {
  if (origin_.variables == nullptr) return nullptr;
  const auto found = origin_.variables->find(node);
  return found == origin_.variables->end() ? nullptr : &found->second;
}

std::optional<std::string> TomlReader::text(std::string_view key) {
  const auto* node = find(key);
  if (!node) return std::nullopt;
  if (const auto* text = node->as_string(); text && !text->get().empty()) return text->get();
  const Variable* variable = variable_of(node);
  const bool is_variable = variable != nullptr && variable->text;
  if (is_variable && (node->is_number() || node->is_boolean())) return variable->text;
  note(key, is_variable ? "must be a non-empty string" : "must be a non-empty string in quotes");
  return std::nullopt;
}

std::optional<std::vector<std::string>> TomlReader::texts(std::string_view key) {
  const auto* node = find(key);
  if (!node) return std::nullopt;
  std::vector<std::string> texts;
  const auto* list = node->as_array();
  bool good = list != nullptr;
  const Variable* variable = variable_of(node);
  if (variable != nullptr && variable->text && variable->text->find_first_of("[{\"'") != 0) {
    texts = between_commas(*variable->text);
    good = std::ranges::none_of(texts, &std::string::empty);
  }
  if (list) {
    for (const auto& element : *list) {
      const auto* text = element.as_string();
      good = good && text && !text->get().empty();
      if (good) texts.push_back(text->get());
    }
  }
  if (good) return texts;
  note(key, "must be a list of texts, as in [\"one\", \"two\"]");
  return std::nullopt;
}

std::optional<std::filesystem::path> TomlReader::path(std::string_view key) {
  const auto given = text(key);
  if (!given) return std::nullopt;
  return (base() / *given).lexically_normal();
}

std::optional<std::vector<std::filesystem::path>> TomlReader::paths(std::string_view key) {
  const auto given = texts(key);
  if (!given) return std::nullopt;
  std::vector<std::filesystem::path> paths;
  for (const std::string& each : *given) paths.push_back((base() / each).lexically_normal());
  return paths;
}

std::optional<std::int64_t> TomlReader::number(std::string_view key, const Range& range) {
  const auto* node = find(key);
  if (!node) return std::nullopt;
  const auto* number = node->as_integer();
  if (number && number->get() >= range.least && number->get() <= range.most) return number->get();
  note(key, "must be a whole number from " + std::to_string(range.least) + " to " +
                std::to_string(range.most));
  return std::nullopt;
}

std::optional<std::vector<std::int64_t>> TomlReader::numbers(std::string_view key,
                                                             const Range& range) {
  const auto* node = find(key);
  if (!node) return std::nullopt;
  if (const auto* list = node->as_array()) {
    std::vector<std::int64_t> numbers;
    for (const auto& element : *list) {
      const auto number = element.value_exact<std::int64_t>();
      if (number && *number >= range.least && *number <= range.most) numbers.push_back(*number);
    }
    if (numbers.size() == list->size()) return numbers;
  }
  note(key, "must be a list, in brackets, of whole numbers from " + std::to_string(range.least) +
                " to " + std::to_string(range.most));
  return std::nullopt;
}

std::optional<double> TomlReader::fraction(std::string_view key, double least, double most) {
  const auto* node = find(key);
  if (!node) return std::nullopt;
  std::optional<double> value;
  if (const auto* number = node->as_integer()) value = static_cast<double>(number->get());
  if (const auto* number = node->as_floating_point()) value = number->get();
  if (value && *value >= least && *value <= most) return value;
  std::ostringstream range;
  range << "must be a number from " << least << " to " << most;
  note(key, range.str());
  return std::nullopt;
}

std::optional<bool> TomlReader::truth(std::string_view key) {
  const auto* node = find(key);
  if (!node) return std::nullopt;
  if (const auto* truth = node->as_boolean()) return truth->get();
  note(key, "must be true or false");
  return std::nullopt;
}

std::optional<engine::Duration> TomlReader::span(std::string_view key, engine::Duration least) {
  const auto* node = find(key);
  if (!node) return std::nullopt;
  std::optional<engine::Duration> span;
  if (const auto* text = node->as_string()) span = text::parse_span(text->get());
  if (span && *span >= least) return span;
  note(key, "must be a duration, in d, h, m, s, ms or us, as in \"7d\" or \"1h 30m\", from " +
                http::to_text(least) + " to " + http::to_text(text::span_max));
  return std::nullopt;
}

std::optional<std::optional<engine::Duration>> TomlReader::span_or_off(std::string_view key,
                                                                       engine::Duration least) {
  const auto* node = find(key);
  if (!node) return std::nullopt;
  const auto* text = node->as_string();
  if (text && text->get() == "off") return std::optional<engine::Duration>();
  std::optional<engine::Duration> span;
  if (text) span = text::parse_span(text->get());
  if (span && *span >= least) return span;
  note(key,
       "must be a duration of at least " + http::to_text(least) + ", as in \"10m\", or \"off\"");
  return std::nullopt;
}

std::optional<std::uint32_t> TomlReader::count_or_unlimited(std::string_view key) {
  const auto* node = find(key);
  if (!node) return std::nullopt;
  if (const auto* text = node->as_string(); text && text->get() == "unlimited") return 0;
  const auto* number = node->as_integer();
  if (number && number->get() >= 1 && number->get() <= 1'000'000) {
    return static_cast<std::uint32_t>(number->get());
  }
  note(key, "must be a whole number from 1 to 1000000, or \"unlimited\"");
  return std::nullopt;
}

std::vector<std::string> TomlReader::environment(std::string_view key) {
  std::vector<std::string> variables;
  table(key, [&variables](TomlReader& within) {
    for (const auto& entry : within.table_) {
      const std::string name(entry.first.str());
      const toml::node& node = *within.find(name);
      if (name.empty() || name.find('=') != name.npos) {
        within.note(name, "is not the name of an environment variable");
      } else if (const auto* text = node.as_string()) {
        variables.push_back(name + "=" + text->get());
      } else if (const auto* number = node.as_integer()) {
        variables.push_back(name + "=" + std::to_string(number->get()));
      } else {
        within.note(name, "must be a string in quotes or a whole number");
      }
    }
  });
  return variables;
}

std::optional<boost::json::value> TomlReader::any(std::string_view key) {
  const auto* node = find(key);
  if (node == nullptr) return std::nullopt;
  return to_value(*node);
}

boost::json::object TomlReader::whole() {
  for (const auto& [key, node] : table_) known_.emplace(key.str());
  return to_value(table_).as_object();
}

void TomlReader::table(std::string_view key, const std::function<void(TomlReader&)>& read) {
  const auto* node = find(key);
  if (!node) return;
  const auto* table = node->as_table();
  if (!table) {
    note(key, variable_of(node) != nullptr
                  ? "must be a table: add __KEY to the name of the variable"
                  : "must be a table: write [" + prefix_ + std::string(key) + "]");
    return;
  }
  TomlReader within(*table, prefix_ + std::string(key) + ".", origin_);
  read(within);
}

void TomlReader::each_table(const std::function<void(const std::string& name)>& read) {
  const std::vector<std::string_view> keys(known_.begin(), known_.end());
  for (const auto& [name, node] : table_) {
    if (!known_.emplace(name.str()).second) continue;
    if (node.is_table()) {
      read(std::string(name.str()));
    } else {
      const std::string meant = text::suggestion(name.str(), keys);
      note(name.str(), meant.empty() ? "must be a table: write [" + prefix_ + "\"" +
                                           std::string(name.str()) + "\"] and its keys below"
                                     : "is not a known key" + meant);
    }
  }
}

}  // namespace stepd::daemon
