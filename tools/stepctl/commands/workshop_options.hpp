#pragma once

#include "tools/stepctl/commands/command_line.hpp"

namespace CLI {
class App;
}

namespace stepd::stepctl {

/// What a command that needs no daemon is called, and what its help says.
struct CommandWords {
  const char* name;
  const char* description;
  const char* examples;
};
[[nodiscard]] CommandWords words_for(const NewPlugin&);
[[nodiscard]] CommandWords words_for(const NewApplication&);
[[nodiscard]] CommandWords words_for(const ValidatePlugin&);
[[nodiscard]] CommandWords words_for(const RunStep&);
[[nodiscard]] CommandWords words_for(const BenchStep&);
[[nodiscard]] CommandWords words_for(const RunDev&);

/// The options of what needs no daemon, read into the work.
void add_options(CLI::App* app, NewPlugin& plugin);
void add_options(CLI::App* app, NewApplication& application);
void add_options(CLI::App* app, RunStep& run);
void add_options(CLI::App* app, DebugJob& debug);
void add_options(CLI::App* app, ValidatePlugin& validate);
void add_options(CLI::App* app, BenchStep& bench);
void add_options(CLI::App* app, RunDev& dev);

}  // namespace stepd::stepctl
