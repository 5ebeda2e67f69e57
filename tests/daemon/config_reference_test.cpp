#include <algorithm>
#include <catch2/catch.hpp>
#include <fstream>
#include <iterator>
#include <regex>
#include <set>

#include "host/config/key.hpp"
#include "host/daemon/config.hpp"

namespace stepd::daemon {
namespace {

using Names = std::set<std::string>;

/// Keys are compared by their outermost table and their own name, as in "retry.jitter", because the
/// page shows the keys of `[retry.plain]` and says that `[retry.saga]` has them too.
std::string short_name(const std::string& path) {
  const std::size_t dot = path.find('.');
  return dot == path.npos ? path : path.substr(0, dot) + path.substr(path.rfind('.'));
}

void add_matches(const std::string& text, const std::regex& pattern, const std::string& prefix,
                 Names& names) {
  for (std::sregex_iterator match(text.begin(), text.end(), pattern), end; match != end; ++match) {
    names.insert(prefix + match->str(1));
  }
}

struct ConfigurationPage {
  Names keys;        // These are from the sample, and from the first column of the tables of keys.
  Names reloadable;  // These are keys and whole tables.
};

ConfigurationPage configuration_page() {
  const std::regex header(R"(^(?:# )?\[(\w+)[.\]]|^\| key in \[?`\[(\w+)\]`)");
  const std::regex in_sample(R"((?:^|^# |\bor )(\w+) = )");
  const std::regex in_cell(R"(`\[?(\w+)[.\]`])");
  const std::regex leaf_in_cell(R"(`(\w+)`)");
  ConfigurationPage page;
  std::ifstream file(STEPD_SOURCE_FOLDER "/docs/reference/configuration.md");
  std::string section;
  std::string table;
  bool is_sample = false;
  for (std::string line; std::getline(file, line);) {
    const std::string cell = line.starts_with("| ") ? line.substr(0, line.find(" |")) : "";
    if (std::smatch match; line.starts_with("## ")) {
      section = line;
      table.clear();
    } else if (line.starts_with("```")) {
      is_sample = !is_sample;
    } else if (std::regex_search(line, match, header)) {
      table = match.str(1) + match.str(2) + ".";
    } else if (is_sample) {
      add_matches(line, in_sample, table, page.keys);
    } else if (section == "## What a reload applies") {
      add_matches(cell, in_cell, "", page.reloadable);
    } else {
      add_matches(cell, leaf_in_cell, table, page.keys);
    }
  }
  return page;
}

Names without(Names names, const Names& others) {
  std::erase_if(names, [&](const std::string& name) { return others.contains(name); });
  return names;
}

TEST_CASE("the reference shows every configuration key and no other") {
  Names declared;
  for (const KeyName& name : config_key_names()) declared.insert(short_name(name.path));
  Names shown = configuration_page().keys;

  // Other pages have the keys of plugins and connections, and a broker's sources are the user's.
  const auto is_elsewhere = [](const std::string& name) {
    return name.starts_with("plugin.") || name.starts_with("connection.") ||
           name == "broker.receive" || name == "broker.orders";
  };
  std::erase_if(declared, is_elsewhere);
  std::erase_if(shown, is_elsewhere);

  CAPTURE(without(declared, shown), without(shown, declared));
  CHECK(declared == shown);
}

TEST_CASE("the page of connections shows every key of a connection") {
  std::ifstream file(STEPD_SOURCE_FOLDER "/docs/reference/steps/connections.md");
  const std::string page(std::istreambuf_iterator<char>(file), {});
  Names shown;
  add_matches(page, std::regex(R"(`(\w+)[`?. ])"), "connection.*.", shown);
  Names declared;
  for (const KeyName& name : config_key_names()) {
    if (name.path.starts_with("connection.")) declared.insert(name.path);
  }

  CHECK(declared.contains("connection.*.url"));
  const Names missing = without(declared, shown);
  CAPTURE(missing);
  CHECK(missing.empty());
}

TEST_CASE("the reference says which keys a reload applies") {
  Names reloadable;
  Names fixed;
  for (const KeyName& name : config_key_names()) {
    (name.is_reloadable ? reloadable : fixed).insert(name.path.substr(0, name.path.find('.')));
  }

  CHECK(configuration_page().reloadable == reloadable);
  CHECK(without(reloadable, fixed) == reloadable);
}

}  // namespace
}  // namespace stepd::daemon
