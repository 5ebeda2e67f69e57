#pragma once

#include <string>

#include "tools/stepctl/commands/command_line.hpp"

namespace CLI {
class App;
}

namespace stepd::stepctl {

/// Adds the flags and places by which the table of operations lets a command line say what an
/// operation wants to know. `asked` stays where it is: the parser points into it.
void add_options(CLI::App* app, Asked& asked);

/// Those of an operator's verb: about the job that ID names or, where the flags of the list stand
/// in for ID, about all jobs they match.
void add_options(CLI::App* app, ActOnJob& act);

/// --wait and --timeout.
void add_options(CLI::App* app, Waiting& wait, const std::string& help);

/// What the rules of single flags cannot say; empty when all is well.
[[nodiscard]] std::string trouble_in(const Asked& asked);
/// The same, once what was read as the ID is what it was meant as.
[[nodiscard]] std::string complete(ActOnJob& act);

void add_options(CLI::App* app, ApplyFiles& apply);
void add_options(CLI::App* app, StartChoice& start);
void add_options(CLI::App* app, WorkflowChoice& workflow, const std::string& help);
/// Of `job plan` and `job test`: FILE, --workflow and --args.
void add_draft_options(CLI::App* app, std::string& file, WorkflowChoice& workflow);
/// What is wrong with a command's FILE, --workflow and --args together; empty: nothing.
[[nodiscard]] std::string job_source_trouble(const Command& command);

}  // namespace stepd::stepctl
