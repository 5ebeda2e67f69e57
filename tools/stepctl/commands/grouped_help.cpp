#include "tools/stepctl/commands/grouped_help.hpp"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <string>
#include <vector>

namespace stepd::stepctl {
namespace {

struct HelpSection {
  std::string title;
  std::vector<std::string> commands;
};

/// The last section also gets every command that no section names.
std::vector<HelpSection> help_sections(const CLI::App& app) {
  if (app.get_name() == "job") {
    return {{"Everyday", {"submit", "list", "show", "why", "logs", "cancel"}},
            {"Repair", {"retry", "rerun", "skip", "resolve", "abandon", "undo", "write-off"}},
            {"Control", {"pause", "resume", "priority", "reschedule", "delete"}},
            {"Look into one job", {"watch", "value", "children", "operations", "message"}},
            {"Count and archive", {"count", "failures", "history", "export", "import"}},
            {"Develop", {"plan", "test", "debug"}},
            {"Transactions", {"committed", "check"}}};
  }
  return {{"Everyday", {"init", "dev", "apply", "job", "status", "dashboard"}},
          {"Define work", {"workflow", "step", "schedule", "queue", "limit", "webhook"}},
          {"Events and messages", {"event", "instance", "saga", "message", "subscription"}},
          {"Code and connections", {"worker", "plugin", "connection", "database", "broker"}},
          {"Access and tenants", {"token", "tenant", "quota", "audit", "erase"}},
          {"Operate", {"doctor", "top", "health", "backup", "config", "host", "completion"}}};
}

class GroupedHelp final : public CLI::Formatter {
 public:
  std::string make_help(const CLI::App* app, std::string name,
                        CLI::AppFormatMode mode) const override {
    return make_description(app) + make_usage(app, name) + commands_of(*app) +
           make_groups(app, mode) + '\n' + make_footer(app);
  }

 private:
  [[nodiscard]] std::string commands_of(const CLI::App& app) const {
    const std::vector<const CLI::App*> all = app.get_subcommands({});
    std::vector<HelpSection> sections = help_sections(app);
    for (const CLI::App* command : all) {
      const auto has_it = [command](const HelpSection& section) {
        return std::ranges::count(section.commands, command->get_name()) != 0;
      };
      if (std::ranges::none_of(sections, has_it))
        sections.back().commands.push_back(command->get_name());
    }
    std::string text;
    for (const auto& [title, names] : sections) {
      text.append("\n").append(title).append(":\n");
      for (const std::string& name : names) {
        const auto found =
            std::ranges::find_if(all, [&name](const auto* each) { return each->check_name(name); });
        if (found != all.end()) text += help_line(name, **found);
      }
    }
    return text;
  }

  [[nodiscard]] static std::string help_line(const std::string& name, const CLI::App& command) {
    constexpr std::size_t name_width = 14;
    const bool is_alias = name != command.get_name();
    return "  " + name + std::string(name_width - std::min(name.size(), name_width - 2), ' ') +
           (is_alias ? "The same as " + command.get_name() : command.get_description()) + '\n';
  }
};

}  // namespace

void group_help(CLI::App& app) { app.formatter(std::make_shared<GroupedHelp>()); }

}  // namespace stepd::stepctl
