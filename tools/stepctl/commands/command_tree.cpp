#include "tools/stepctl/commands/command_tree.hpp"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <utility>

namespace stepd::stepctl {
namespace {

/// A message has an id and a type of its own kind, which no list is asked for.
WordKind kind_of(const std::string& type_name, const CLI::App* app) {
  const std::string word = type_name.substr(0, type_name.find(':'));
  if (word == "FILE" || word == "FOLDER") return WordKind::file;
  if (word == "PATH" && app->get_name() == "apply") return WordKind::file;
  if (word == "STEP_TYPE") return WordKind::step_type;
  const std::string group = app->get_parent() == nullptr ? "" : app->get_parent()->get_name();
  if (group == "message" || group == "subscription") return WordKind::free;
  if (word == "QUEUE" || (word == "NAME" && group == "queue")) return WordKind::queue;
  if (word == "NAME" && group == "limit") return WordKind::limit;
  if (word == "NAME" && group == "schedule") return WordKind::schedule;
  if (word == "NAME" && group == "webhook") return WordKind::webhook;
  if (word == "ID" || word == "JOB") return WordKind::job;
  if (word == "TYPE") return WordKind::step_type;
  if (word == "HOST") return WordKind::host;
  if (word == "PLUGIN") return WordKind::plugin;
  return WordKind::free;
}

/// The words of "SHELL:{bash,zsh,fish}".
std::vector<std::string> choices_of(const std::string& type_name) {
  std::vector<std::string> choices;
  const std::size_t begin = type_name.find('{');
  if (begin == type_name.npos) return choices;
  std::size_t at = begin + 1;
  while (at < type_name.size() && type_name[at - 1] != '}') {
    const std::size_t end = std::min(type_name.find_first_of(",}", at), type_name.size());
    choices.push_back(type_name.substr(at, end - at));
    at = end + 1;
  }
  return choices;
}

void add_options(CommandTree& tree, const CLI::App* app) {
  for (const CLI::Option* option : app->get_options()) {
    const std::string type_name = option->get_type_name();
    std::vector<std::string> choices = choices_of(type_name);
    const std::string name = option->get_name(true, false);
    const WordKind kind = !choices.empty()
                              ? WordKind::choice
                              : kind_of(option->get_positional() ? name : type_name, app);
    if (option->get_positional()) {
      tree.places.push_back({name, kind, std::move(choices)});
      continue;
    }
    FlagNode flag{{},
                  option->get_description(),
                  option->get_items_expected_max() > 0,
                  kind,
                  std::move(choices)};
    for (const std::string& word : option->get_lnames()) flag.names.push_back("--" + word);
    for (const std::string& word : option->get_snames()) flag.names.push_back("-" + word);
    tree.flags.push_back(std::move(flag));
  }
  for (const CLI::App* part : app->get_subcommands([](const CLI::App*) { return true; })) {
    if (part->get_name().empty()) {
      add_options(tree, part);  // an option group: its options are the command's
    } else {
      tree.children.push_back(tree_of(part));
      for (const std::string& alias : part->get_aliases()) {
        tree.children.emplace_back(tree_of(part)).name = alias;
      }
    }
  }
}

}  // namespace

CommandTree tree_of(const CLI::App* app) {
  CommandTree tree{app->get_name(), app->get_description(), {}, {}, {}};
  add_options(tree, app);
  return tree;
}

}  // namespace stepd::stepctl
