#include "tools/bench/starts.hpp"

#include <fcntl.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <boost/json.hpp>
#include <cstdio>
#include <fstream>
#include <iterator>
#include <stdexcept>
#include <string>
#include <string_view>

#include "tools/bench/measured_daemon.hpp"
#include "tools/bench/trial.hpp"

extern char** environ;

namespace stepd::bench {
namespace {

namespace fs = std::filesystem;

/// Its id, and what the names of its step types begin with.
constexpr std::string_view copied_name = "demo";

std::string name_of_copy(std::size_t number) {
  std::array<char, 8> name{};
  std::snprintf(name.data(), name.size(), "p%03u", static_cast<unsigned>(number));
  return name.data();
}

/// Plugins with ids and step types of their own: another name as long as theirs makes them so.
std::vector<fs::path> copy_plugins(const Plan& plan, const fs::path& folder) {
  std::ifstream file(plan.plugins / "demo.so", std::ios::binary);
  std::string bytes((std::istreambuf_iterator<char>(file)), std::istreambuf_iterator<char>());
  std::vector<std::size_t> places;
  for (std::size_t at = bytes.find(copied_name); at != std::string::npos;
       at = bytes.find(copied_name, at + 1)) {
    places.push_back(at);
  }
  fs::create_directories(folder);
  std::vector<fs::path> copies;
  for (std::size_t number = 0; number < plan.copies; ++number) {
    const std::string name = name_of_copy(number);
    for (const std::size_t place : places) bytes.replace(place, name.size(), name);
    copies.push_back(folder / (name + ".so"));
    std::ofstream(copies.back(), std::ios::binary) << bytes;
  }
  return copies;
}

pid_t load(const Plan& plan, const fs::path& file, int output) {
  std::string program = plan.loader.string();
  std::string path = file.string();
  const std::array<char*, 3> words{program.data(), path.data(), nullptr};
  pid_t process = 0;
  posix_spawn_file_actions_t actions;
  ::posix_spawn_file_actions_init(&actions);
  ::posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
  const int code =
      ::posix_spawn(&process, program.c_str(), &actions, nullptr, words.data(), environ);
  ::posix_spawn_file_actions_destroy(&actions);
  if (code != 0) throw std::runtime_error("cannot start " + program);
  return process;
}

double seconds_to_start(const Plan& plan, const MeasuredDaemon::Place& place) {
  const auto begin = Clock::now();
  const MeasuredDaemon daemon(place);
  const double seconds = seconds_since(begin);
  SocketClient client(daemon.socket());
  const boost::json::value status = boost::json::parse(client.ask("GET", "/v1/status").body);
  const auto loaded = status.at("plugins").to_number<std::size_t>();
  if (loaded != plan.copies) {
    throw std::runtime_error("of " + std::to_string(plan.copies) + " plugins " +
                             std::to_string(loaded) + " are loaded");
  }
  return seconds;
}

}  // namespace

double seconds_to_load(const Plan& plan, const std::vector<fs::path>& files) {
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) throw std::runtime_error("cannot create a pipe");
  const auto begin = Clock::now();
  std::vector<pid_t> processes;
  processes.reserve(files.size());
  for (const fs::path& file : files) processes.push_back(load(plan, file, ends[1]));
  ::close(ends[1]);
  char unused = 0;
  bool all_well = ::read(ends[0], &unused, 1) == 0;
  const double seconds = seconds_since(begin);
  ::close(ends[0]);
  for (const pid_t process : processes) {
    int status = 0;
    all_well = ::waitpid(process, &status, 0) == process && status == 0 && all_well;
  }
  if (!all_well) throw std::runtime_error("cannot load a plugin with " + plan.loader.string());
  return seconds;
}

std::vector<Figure> measure_starts(const Plan& plan) {
  const fs::path plugins = plan.folder / "copies";
  const std::string these = std::to_string(plan.copies) + " ";
  const double floor = seconds_to_load(plan, copy_plugins(plan, plugins)) * 1e3;
  const MeasuredDaemon::Place place{plan.stepd, fresh_state(plan.folder, "starts"), plugins,
                                    plan.in_process};
  const double first = seconds_to_start(plan, place) * 1e3;
  const double again = seconds_to_start(plan, place) * 1e3;
  return {{.name = "start with " + these + "new plugins",
           .value = first,
           .unit = "ms",
           .floor = floor,
           .ratio = first / floor},
          {.name = "start with " + these + "known plugins",
           .value = again,
           .unit = "ms",
           .floor = floor,
           .ratio = again / floor}};
}

}  // namespace stepd::bench
