#pragma once

#include <boost/describe.hpp>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <stepd/plugin.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "plugins/files/files.hpp"
#include "plugins/program/run.hpp"

namespace program {

/// What an exit status says of the work.
enum class Verdict { succeeded, retry, refused, failed };
BOOST_DESCRIBE_ENUM(Verdict, succeeded, retry, refused, failed)

/// By status, "1" to "255"; "other" stands for those that are not named.
using ExitCodes = std::map<std::string, Verdict>;

/// How standard output becomes the step's output. Without a format, its content decides.
enum class OutputFormat : std::uint8_t { text, json, none };
BOOST_DESCRIBE_ENUM(OutputFormat, text, json, none)

/// A program that jobs may run under a name.
struct Command {
  std::vector<std::string> run;        // the program and its first arguments
  bool arguments = false;              // a job may add some
  std::vector<std::string> variables;  // of the environment, that a job may set
  std::map<std::string, std::string> environment;
  std::string folder;  // where it begins; empty: where stepd did
  ExitCodes exit_codes;
  std::optional<std::chrono::milliseconds> timeout;
  std::optional<std::int64_t> memory_bytes_max;
  std::optional<std::int64_t> output_bytes_max;
  std::optional<OutputFormat> output_format;
};
BOOST_DESCRIBE_STRUCT(Command, (),
                      (run, arguments, variables, environment, folder, exit_codes, timeout,
                       memory_bytes_max, output_bytes_max, output_format))

/// What the operator may set.
struct Settings {
  std::map<std::string, Command> commands;
  bool any_command = false;  // whoever may submit a job may run anything
  std::chrono::milliseconds timeout = std::chrono::years{100};  // No default ends a healthy run.
  std::optional<std::int64_t> memory_bytes_max;
  std::int64_t output_bytes_max = std::int64_t{64} << 20U;
  std::string files{};  // This folder has a subfolder for each tenant.
};
BOOST_DESCRIBE_STRUCT(Settings, (),
                      (commands, any_command, timeout, memory_bytes_max, output_bytes_max, files))

/// What a job asks for.
struct Request {
  std::string command;
  std::vector<std::string> arguments;
  std::optional<stepd::JsonText> input;  // a text as it is, anything else as JSON
  std::map<std::string, std::string> environment;
  ExitCodes exit_codes;
  std::optional<std::chrono::milliseconds> timeout;
  std::optional<OutputFormat> output_format;
  std::optional<std::string> files{};           // The program finds this folder in `STEPD_FILES`.
  std::optional<std::string> log_file{};        // This file takes what the job's log gets.
  std::optional<std::uint32_t> attempts_max{};  // stepd copies it from `retry`; 0 is unlimited.
};
BOOST_DESCRIBE_STRUCT(Request, (),
                      (command, arguments, input, environment, exit_codes, timeout, output_format,
                       files, log_file, attempts_max))

/// A program that may be run, and what its end will mean.
struct Permitted {
  Order order;
  ExitCodes exit_codes;
  std::optional<OutputFormat> output_format;
};

/// What jobs may run. Any thread.
class Commands final {
 public:
  /// Throws stepd::Refused when a setting cannot be.
  explicit Commands(Settings settings);

  /// Throws stepd::Refused when the operator has not allowed it, or there is no such program.
  [[nodiscard]] Permitted permit(const Request& request) const;
  [[nodiscard]] files::TenantFolder folder_of(const stepd::Context& context) const {
    return {settings_.files, context};
  }

 private:
  Settings settings_;
  std::map<std::string, std::string> environment_;  // of this process
};

/// Shared by the plugin's description, which fills it when the plugin is configured, and by the
/// object of each call.
using SharedCommands = std::shared_ptr<std::optional<Commands>>;

}  // namespace program
