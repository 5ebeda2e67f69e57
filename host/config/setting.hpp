#pragma once

#include <boost/json/object.hpp>
#include <boost/json/value.hpp>
#include <optional>
#include <string>
#include <vector>

namespace stepd::daemon {

/// The value that a key or a table has in effect. It is printed as TOML and compared as JSON.
struct Setting {
  std::string name{};
  /// A key with null is left out. So is a table without keys, unless this is an empty object.
  boost::json::value value{};
  bool is_table = false;
  std::vector<Setting> keys{};
  bool is_quoted = false;  // The name is printed in quotes.
  /// These lines are printed in place of a key's own, or above a table's header.
  std::optional<std::string> lines{};
};
using Settings = std::vector<Setting>;

/// Returns a table that the user has named, which counts even without keys.
[[nodiscard]] Setting named_table(const std::string& name, Settings keys);
/// Returns one key for each field, whatever its name and value.
[[nodiscard]] Settings quoted_settings(const boost::json::object& fields);

/// Returns a file that could be read again. The keys come first, then the tables.
[[nodiscard]] std::string to_toml(const Settings& settings);
/// Returns the values, including those that `lines` hides.
[[nodiscard]] boost::json::object to_json(const Settings& settings);

}  // namespace stepd::daemon
