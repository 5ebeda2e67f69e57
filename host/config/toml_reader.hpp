#pragma once

#include <toml++/toml.h>

#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "host/config/config.hpp"

namespace stepd::daemon {

/// Reads one table key by key and notes every problem with file, line, key and remedy. What is
/// absent or wrong yields nothing.
class TomlReader {
 public:
  /// An environment variable that has set a key.
  struct Variable {
    std::string name{};
    std::optional<std::string> text{};  // It is absent if the key is only a part of the value.
  };
  using Variables = std::map<const toml::node*, Variable>;
  struct Origin {
    std::filesystem::path file;
    std::filesystem::path base;  // Relative paths start here.
    const Config& config;
    std::vector<ConfigProblem>& problems;
    const Variables* variables = nullptr;  // They are borrowed.
  };
  /// `prefix` is what the table is called in messages: "retention.", or nothing.
  TomlReader(const toml::table& table, std::string prefix, Origin origin);
  /// Notes the keys nobody has read.
  ~TomlReader();
  TomlReader(const TomlReader&) = delete;
  TomlReader& operator=(const TomlReader&) = delete;

  /// The configuration as far as it has been read.
  [[nodiscard]] const Config& config() const { return origin_.config; }
  [[nodiscard]] const std::filesystem::path& base() const { return origin_.base; }
  /// Looking at the table does not make its keys known.
  [[nodiscard]] const toml::table& source() const { return table_; }

  struct Range {
    std::int64_t least = 0;
    std::int64_t most = 0;
  };
  [[nodiscard]] std::optional<std::string> text(std::string_view key);
  [[nodiscard]] std::optional<std::vector<std::string>> texts(std::string_view key);
  /// These two return normalized paths.
  [[nodiscard]] std::optional<std::filesystem::path> path(std::string_view key);
  [[nodiscard]] std::optional<std::vector<std::filesystem::path>> paths(std::string_view key);
  [[nodiscard]] std::optional<std::int64_t> number(std::string_view key, const Range& range);
  [[nodiscard]] std::optional<std::vector<std::int64_t>> numbers(std::string_view key,
                                                                 const Range& range);
  [[nodiscard]] std::optional<double> fraction(std::string_view key, double least, double most);
  [[nodiscard]] std::optional<engine::Duration> span(std::string_view key,
                                                     engine::Duration least = {});
  /// A span, or "off" for none.
  [[nodiscard]] std::optional<std::optional<engine::Duration>> span_or_off(std::string_view key,
                                                                           engine::Duration least);
  [[nodiscard]] std::optional<bool> truth(std::string_view key);
  /// A count, or "unlimited" for 0.
  [[nodiscard]] std::optional<std::uint32_t> count_or_unlimited(std::string_view key);
  /// Reads a table of environment variables, and returns them as "NAME=value".
  [[nodiscard]] std::vector<std::string> environment(std::string_view key);
  /// Returns the value as JSON, whatever its type, for a caller that checks it itself.
  [[nodiscard]] std::optional<boost::json::value> any(std::string_view key);
  /// Returns all keys as JSON, in which dates and times are text.
  [[nodiscard]] boost::json::object whole();
  /// Reads a table within this one, if it is there.
  void table(std::string_view key, const std::function<void(TomlReader&)>& read);
  /// Every table within this one that has not been read yet, by its name.
  void each_table(const std::function<void(const std::string& name)>& read);

  void note(std::string_view key, std::string message);

 private:
  [[nodiscard]] const toml::node* find(std::string_view key);
  /// Returns null if the node comes from the file.
  [[nodiscard]] const Variable* variable_of(const toml::node* node) const;

  const toml::table& table_;
  const std::string prefix_;
  const Origin origin_;
  std::set<std::string, std::less<>> known_;
};

/// As TOML writes a text, too.
using text::in_quotes;

/// What a person most likely meant by a line that is no TOML, to be put behind what is wrong with
/// it; empty: nobody knows.
[[nodiscard]] std::string remedy_for(const std::filesystem::path& file, std::size_t line);

}  // namespace stepd::daemon
