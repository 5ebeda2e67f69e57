#include "tools/stepctl/commands/plugin_new.hpp"

#include <algorithm>
#include <array>
#include <filesystem>
#include <fstream>

#include "tools/stepctl/client/json_text.hpp"
#include "tools/stepctl/commands/plugin_template.hpp"
#include "tools/stepctl/terminal/problem.hpp"

namespace stepd::stepctl {
namespace {

constexpr std::size_t name_bytes_max = 40;

/// Targets that CMake and the SDK keep for themselves.
constexpr auto taken = std::to_array<std::string_view>(
    {"all", "clean", "help", "install", "package", "edit_cache", "test", "validate", "stepd_boost",
     "stepd_plugin_json", "stepd_sdk_code"});

struct Project {
  std::string name;
  std::string_view noun;
  std::string_view name_in_template;
  std::span<const TemplateFile> files;
  std::string next_commands;
  std::string_view reserved_by;  // It is empty unless the name is reserved.
};

/// It becomes the name of a file, a CMake target and the first word of step types. Empty: it can.
std::string trouble_with_name(const Project& project) {
  const std::string& name = project.name;
  const auto is_small = [](char byte) { return byte >= 'a' && byte <= 'z'; };
  const auto fits = [&](char byte) {
    return is_small(byte) || (byte >= '0' && byte <= '9') || byte == '_';
  };
  const bool is_word = !name.empty() && is_small(name.front()) && std::ranges::all_of(name, fits);
  if (!is_word || name.size() > name_bytes_max) {
    return "a " + std::string(project.noun) +
           "'s name is a lowercase letter followed by up to 39 lowercase letters, digits "
           "and _, such as bank or long_request, not " +
           name;
  }
  if (project.reserved_by.empty()) return {};
  return name + " is a name reserved by " + std::string(project.reserved_by) +
         "; choose another, such as " + name + "_steps";
}

std::string with_name(std::string_view text, const Project& project) {
  std::string changed(text);
  for (auto at = changed.find(project.name_in_template); at != changed.npos;
       at = changed.find(project.name_in_template, at + project.name.size())) {
    changed.replace(at, project.name_in_template.size(), project.name);
  }
  return changed;
}

ExitCode write_files(const Project& project, bool json, Output& output) {
  if (const auto trouble = trouble_with_name(project); !trouble.empty()) {
    output.say(error_line(trouble, output.err()));
    return ExitCode::usage;
  }
  const std::filesystem::path folder = project.name;
  std::error_code unknown;
  const bool is_there = std::filesystem::exists(folder, unknown);
  if (is_there && !std::filesystem::is_empty(folder, unknown)) {
    output.say(error_line(
        project.name +
            " already exists and is not an empty folder; choose another name, or remove it",
        output.err()));
    return ExitCode::refused;
  }
  std::filesystem::create_directory(folder);
  json::array files;
  for (const TemplateFile& file : project.files) {
    const auto path = folder / with_name(file.path, project);
    std::ofstream stream(path, std::ios::binary);
    stream << with_name(file.text, project) << std::flush;
    if (!stream) {
      output.say(error_line("cannot write " + path.string() + "; is the disk full?", output.err()));
      return ExitCode::refused;
    }
    files.emplace_back(path.string());
  }
  if (json) {
    const json::object written{{"folder", project.name}, {"files", std::move(files)}};
    output.print(json::serialize(written) + "\n");
  } else {
    for (const json::value& file : files) output.print(std::string(file.as_string()) + "\n");
    output.note("next steps:\n  cd " + project.name + "\n" +
                with_name(project.next_commands, project));
  }
  return ExitCode::done;
}

std::string first_commands(std::string_view language) {
  if (language == "node") {
    return "  npm install PATH/TO/stepd-*.tgz    # README.md says where to get it\n"
           "  npm test\n"
           "  stepctl dev --worker 'node_modules/.bin/stepd-node worker ./app.mjs --reload'\n";
  }
  if (language == "go") {
    return "  go mod edit -replace stepd.invalid/stepd=PATH/TO/stepd/sdk/go\n"
           "  go mod tidy\n"
           "  go test -v\n"
           "  stepctl dev --worker 'go run .'\n";
  }
  return "  python3 -m unittest\n"
         "  stepctl dev --worker 'python3 -m stepd worker app:worker --reload'\n";
}

}  // namespace

ExitCode write_project(const NewPlugin& plugin, bool json, Output& output) {
  return write_files({.name = plugin.name,
                      .noun = "plugin",
                      .name_in_template = "my_plugin",
                      .files = plugin_template(plugin.saga),
                      .next_commands = "  cmake -S . -B build && cmake --build build\n"
                                       "  ctest --test-dir build --output-on-failure\n",
                      .reserved_by = std::ranges::count(taken, plugin.name) != 0 ? "CMake" : ""},
                     json, output);
}

ExitCode write_project(const NewApplication& application, bool json, Output& output) {
  const std::string commands = first_commands(application.language);
  return write_files(
      {.name = application.name,
       .noun = "project",
       .name_in_template = "my_app",
       .files = application_template(application.language),
       .next_commands = commands + "and in a second terminal, in that folder:\n" +
                        R"(  stepctl job submit --workflow my_app.order --args '{"item": "cup"}')" +
                        " --wait\n",
       .reserved_by = application.name == "stepd" ? "stepd itself" : ""},
      json, output);
}

ExitCode run(const Session& session, const NewPlugin& command) {
  return write_project(command, session.json, session.output);
}

ExitCode run(const Session& session, const NewApplication& command) {
  return write_project(command, session.json, session.output);
}

}  // namespace stepd::stepctl
