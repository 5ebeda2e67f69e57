#pragma once

#include <stepd/plugin.hpp>
#include <string>

/// The application has committed, so a job from its outbox is not given up where stepd refuses it.
/// It waits within another job, which is parked past its pivot: an operator retries that, or
/// resolves it with the mended job as the step's output (P15).
namespace databases {

/// Starts the job, or one in which it waits. Throws Refused where the host takes neither.
void start_or_park(stepd::Context& context, const std::string& plugin, const stepd::JsonText& job);

/// X.mend, which the jobs are made of that hold a refused one.
void describe_mend(stepd::Plugin& plugin, const std::string& name);

}  // namespace databases
