#include "host/config/config_variables.hpp"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <string_view>
#include <system_error>
#include <utility>

#include "base/encoding/utf8.hpp"
#include "host/config/toml_reader.hpp"

namespace stepd::daemon {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view variable_prefix = "STEPD_CONFIG_";
constexpr std::string_view key_separator = "__";

std::vector<std::string> whole_environment() {
  std::vector<std::string> entries;
  for (char** entry = environ; entry != nullptr && *entry != nullptr; ++entry) {
    entries.emplace_back(*entry);
  }
  return entries;
}

std::string in_lower_case(std::string_view text) {
  std::string lower(text);
  for (char& letter : lower) {
    if (letter >= 'A' && letter <= 'Z') letter = static_cast<char>(letter - 'A' + 'a');
  }
  return lower;
}

/// Keys are compared in this form, because the name of a variable has no hyphens and no dots.
std::string comparable(std::string_view key) {
  std::string plain = in_lower_case(key);
  std::ranges::replace(plain, '-', '_');
  std::ranges::replace(plain, '.', '_');
  std::erase(plain, '"');
  return plain;
}

/// The keys that a variable's name lists, outermost first.
std::vector<std::string> keys_in_name(std::string_view name) {
  name.remove_prefix(variable_prefix.size());
  std::vector<std::string> keys;
  for (auto end = name.find(key_separator); end != name.npos; end = name.find(key_separator)) {
    keys.push_back(in_lower_case(name.substr(0, end)));
    name.remove_prefix(end + key_separator.size());
  }
  keys.push_back(in_lower_case(name));
  return keys;
}

/// The key as the table already spells it, if it does.
std::string spelling_in(const toml::table& table, const std::string& key) {
  if (table.contains(key)) return key;
  for (const auto& [known, node] : table) {
    if (comparable(known.str()) == comparable(key)) return std::string(known.str());
  }
  return key;
}

/// A table whose only key, "value", holds the text as TOML reads it, or else as a string.
toml::table parsed_value(const std::string& text) {
  const bool is_bracketed = text.find_first_of("[{\"'") == 0;
  // In a bare word, TOML would take the rest of the text for a comment or for another key.
  if (is_bracketed || text.find_first_of("#\n") == text.npos) {
    try {
      toml::table parsed = toml::parse("value = " + text);
      const toml::node& value = *parsed.get("value");
      if (parsed.size() == 1 && (is_bracketed || value.is_number() || value.is_boolean())) {
        return parsed;
      }
    } catch (const toml::parse_error&) {
      return toml::table{{"value", text}};
    }
  }
  return toml::table{{"value", text}};
}

/// Lays variables over a table, and remembers which variable has set which key.
class VariableOverlay {
 public:
  VariableOverlay(toml::table& root, std::vector<ConfigProblem>& problems)
      : root_(root), problems_(problems) {}

  void add(const std::string& name, const std::string& text) {
    const std::vector<std::string> keys = keys_in_name(name);
    if (std::ranges::any_of(keys, &std::string::empty)) {
      return refuse(name, "names no key; write STEPD_CONFIG_KEY or STEPD_CONFIG_TABLE__KEY");
    }
    if (text::utf8_prefix(text) != text.size()) return refuse(name, "is not valid UTF-8");
    toml::table* table = &root_;
    for (std::size_t depth = 0; depth + 1 < keys.size(); ++depth) {
      const std::string key = spelling_in(*table, keys[depth]);
      if (!table->contains(key)) put(*table, key, toml::table{}, {.name = name});
      table = table->get(key)->as_table();
      if (table == nullptr) return refuse(name, "sets a key in " + key + ", which is not a table");
    }
    const toml::table parsed = parsed_value(text);
    put(*table, spelling_in(*table, keys.back()), *parsed.get("value"),
        {.name = name, .text = text});
  }

  [[nodiscard]] const TomlReader::Variables& variables() const { return variables_; }

 private:
  /// A table is merged with the one that is there. Any other value replaces what is there.
  void put(toml::table& table, const std::string& key, const toml::node& value,
           const TomlReader::Variable& variable) {
    const toml::table* members = value.as_table();
    const toml::node* old = table.get(key);
    if (old != nullptr && old->is_table() && members == nullptr) {
      return refuse(variable.name, "sets " + key + ", which is a table; add __KEY to the name");
    }
    if (old == nullptr || !old->is_table()) {
      variables_.erase(old);
      if (members != nullptr) {
        table.insert_or_assign(key, toml::table{});
      } else {
        value.visit([&](const auto& each) { table.insert_or_assign(key, each); });
      }
      variables_.insert_or_assign(table.get(key), variable);
    }
    if (members == nullptr) return;
    for (const auto& [name, member] : *members) {
      put(*table.get(key)->as_table(), std::string(name.str()), member, {.name = variable.name});
    }
  }

  void refuse(const std::string& name, std::string message) {
    problems_.push_back({.place = name, .key = {}, .message = std::move(message)});
  }

  toml::table& root_;
  std::vector<ConfigProblem>& problems_;
  TomlReader::Variables variables_;
};

/// Returns nothing if the file is not TOML, and notes why.
std::optional<toml::table> table_of_file(LoadedConfig& loaded) {
  const fs::path& file = loaded.file;
  if (file.empty()) return toml::table{};
  std::error_code error;
  if (!fs::is_regular_file(file, error)) {
    loaded.problems.push_back({.place = file.string(),
                               .key = {},
                               .message = "is not a file that can be read" +
                                          (error ? ": " + error.message() : "") +
                                          "; name another with --config"});
    return std::nullopt;
  }
  try {
    return toml::parse_file(file.string());
  } catch (const toml::parse_error& wrong) {
    const auto& where = wrong.source().begin;
    loaded.problems.push_back({.place = file.string() + ":" + std::to_string(where.line),
                               .key = {},
                               .message = "is not TOML: " + std::string(wrong.description()) +
                                          remedy_for(file, where.line)});
    return std::nullopt;
  }
}

/// Whether the variable sets the key that the problem is about, or a key within it.
bool is_about(const ConfigProblem& problem, const std::string& variable) {
  std::string path;
  for (const std::string& key : keys_in_name(variable)) {
    path += (path.empty() ? "" : "_") + comparable(key);
    if (path == comparable(problem.place + (problem.key.empty() ? "" : ".") + problem.key)) {
      return true;
    }
  }
  return problem.place == "listen" && path == problem.key;
}

}  // namespace

ConfigVariables take_config_variables() {
  ConfigVariables variables;
  for (const std::string& entry : whole_environment()) {
    const std::size_t sign = entry.find('=');
    if (!entry.starts_with(variable_prefix) || sign == entry.npos) continue;
    const std::string name = entry.substr(0, sign);
    variables.emplace(name, entry.substr(sign + 1));
    ::unsetenv(name.c_str());  // NOLINT(concurrency-mt-unsafe)
  }
  return variables;
}

std::vector<std::string> environment_with(const ConfigVariables& variables) {
  std::vector<std::string> entries = whole_environment();
  for (const auto& [name, value] : variables) entries.emplace_back(name).append("=").append(value);
  return entries;
}

std::optional<fs::path> state_dir_in(const ConfigVariables& variables) {
  const auto found = variables.find(std::string(variable_prefix) + "STATE_DIR");
  if (found == variables.end() || found->second.empty()) return std::nullopt;
  return parsed_value(found->second)["value"].value_exact<std::string>().value_or(found->second);
}

void read_file_and_variables(LoadedConfig& loaded, const ConfigVariables& variables,
                             const std::function<void(TomlReader& top_level)>& read) {
  std::optional<toml::table> table = table_of_file(loaded);
  if (!table) return;
  VariableOverlay overlay(*table, loaded.problems);
  for (const auto& [name, text] : variables) overlay.add(name, text);
  std::error_code unknown;  // A working folder that is gone leaves paths relative.
  const fs::path base =
      loaded.file.empty() ? fs::current_path(unknown) : fs::absolute(loaded.file).parent_path();
  TomlReader at(*table, {},
                {.file = loaded.file,
                 .base = base,
                 .config = loaded.config,
                 .problems = loaded.problems,
                 .variables = &overlay.variables()});
  read(at);
}

void name_variables(std::vector<ConfigProblem>& problems, const ConfigVariables& variables) {
  for (ConfigProblem& problem : problems) {
    for (const auto& [name, text] : variables) {
      if (is_about(problem, name)) problem.message.append(" (see ").append(name).append(")");
    }
  }
}

}  // namespace stepd::daemon
