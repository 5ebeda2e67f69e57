/// A private stepd for the tests of an application or a plugin. Link `stepd::client`.
///
///     stepd::testing::Daemon daemon({.plugins = {"build/shop.so"}});
///     const auto job = daemon.client().start(charge, {.order = 7});
#pragma once

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <optional>
#include <sstream>
#include <stepd/client/client.hpp>
#include <string>
#include <system_error>
#include <vector>

namespace stepd::testing {

/// What a private daemon starts with.
struct DaemonOptions {
  /// The plugin files that it loads besides the installed ones.
  std::vector<std::filesystem::path> plugins{};
  std::string config{};  ///< The text of its configuration file.
};

namespace daemon_detail {

/// A new folder that is removed with all that it holds.
class TemporaryFolder {
 public:
  TemporaryFolder() {
    // The path of a Unix socket has at most 107 bytes, which $TMPDIR may use up.
    std::string pattern = "/tmp/stepd-test-XXXXXX";
    if (::mkdtemp(pattern.data()) == nullptr) {
      throw std::system_error(errno, std::generic_category(), "cannot create " + pattern);
    }
    path_ = pattern;
  }
  TemporaryFolder(const TemporaryFolder&) = delete;
  TemporaryFolder& operator=(const TemporaryFolder&) = delete;
  ~TemporaryFolder() {
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
  }

  [[nodiscard]] const std::filesystem::path& path() const { return path_; }

 private:
  std::filesystem::path path_;
};

/// A program that is killed with this object, or with the thread that started it.
class ChildProcess {
 public:
  static constexpr int not_found = 127;  // This is the exit status if the program cannot be run.

  ChildProcess(std::vector<std::string> command, const std::filesystem::path& log) {
    std::vector<char*> words;
    words.reserve(command.size() + 1);
    for (std::string& word : command) words.push_back(word.data());
    words.push_back(nullptr);
    pid_ = ::fork();
    if (pid_ < 0) throw std::system_error(errno, std::generic_category(), "cannot start stepd");
    if (pid_ > 0) return;
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);  // A failed assertion runs no destructor.
    const int file = ::open(log.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    ::dup2(file, STDOUT_FILENO);
    ::dup2(file, STDERR_FILENO);
    ::execvp(words[0], words.data());
    ::_exit(not_found);
  }
  ChildProcess(const ChildProcess&) = delete;
  ChildProcess& operator=(const ChildProcess&) = delete;
  ~ChildProcess() {
    if (status_) return;
    ::kill(pid_, SIGKILL);
    ::waitpid(pid_, nullptr, 0);
  }

  /// Returns nothing while the program runs, and -1 after a signal.
  [[nodiscard]] std::optional<int> exit_status() {
    int status = 0;
    if (!status_ && ::waitpid(pid_, &status, WNOHANG) != 0) {
      status_ = WIFEXITED(status) ? WEXITSTATUS(status) : -1;
    }
    return status_;
  }

 private:
  pid_t pid_ = 0;
  std::optional<int> status_;
};

}  // namespace daemon_detail

/// Runs stepd on a new state folder, until this object is destroyed or the thread that made it
/// ends. The program is $STEPD_PROGRAM, or else `stepd` on the PATH.
class Daemon {
 public:
  /// Returns once stepd is ready. Throws client::Error if it does not start or refuses a plugin.
  explicit Daemon(const DaemonOptions& options = {})
      : process_(prepared_command(options), folder_.path() / "stepd.log"), client_(server()) {
    const boost::json::object found = plugins_when_ready();
    for (const std::filesystem::path& file : options.plugins) require_loaded(file, found);
  }

  /// Returns a client that is connected to it.
  [[nodiscard]] client::Client& client() { return client_; }
  /// Returns its address, for other clients and for $STEPD_SERVER.
  [[nodiscard]] std::string server() const { return "unix:" + (state() / "stepd.sock").string(); }
  /// Returns what stepd has logged so far.
  [[nodiscard]] std::string log() const {
    std::ostringstream text;
    text << std::ifstream(folder_.path() / "stepd.log").rdbuf();
    return text.str();
  }

 private:
  [[noreturn]] static void fail(const std::string& code, const std::string& message) {
    throw client::Error(client::Refusal::own(code, message));
  }

  [[nodiscard]] std::filesystem::path state() const { return folder_.path() / "state"; }

  /// Writes the configuration and copies the plugins with their libraries.
  [[nodiscard]] std::vector<std::string> prepared_command(const DaemonOptions& options) const {
    namespace fs = std::filesystem;
    const fs::path config = folder_.path() / "stepd.toml";
    std::ofstream(config) << options.config;
    const fs::path plugins = state() / "plugins";
    fs::create_directories(plugins);
    for (const fs::path& file : options.plugins) {
      if (!fs::is_regular_file(file)) {
        fail("no_plugin", "the plugin " + file.string() + " does not exist: build it first");
      }
      fs::copy(file, plugins);
      const fs::path libraries = fs::path(file).replace_extension(".libs");
      if (fs::exists(libraries)) {
        fs::copy(libraries, plugins / libraries.filename(), fs::copy_options::recursive);
      }
    }
    // stepd refuses a plugin that others can replace, and the umask may allow that.
    for (const fs::path& path : fs::recursive_directory_iterator(folder_.path())) {
      fs::permissions(path, fs::perms::group_all | fs::perms::others_all, fs::perm_options::remove);
    }
    const std::string program = client::detail::environment("STEPD_PROGRAM");
    return {program.empty() ? "stepd" : program, "--state-dir=" + state().string(),
            "--config=" + config.string(), "--listen=" + server()};
  }

  /// stepd has loaded its plugins when it first answers.
  [[nodiscard]] boost::json::object plugins_when_ready() {
    client::Client probe(server(), {{}, {}, {}, std::chrono::seconds(1)});
    const client::detail::TimeLeft time(std::chrono::minutes(1));
    while (!process_.exit_status() && time.now().count() > 0) {
      try {
        return probe.get("/v1/plugins");
      } catch (const client::Unreachable&) {
        continue;  // The probe has waited between its attempts.
      }
    }
    if (process_.exit_status() == daemon_detail::ChildProcess::not_found && log().empty()) {
      fail("no_program",
           "the program stepd is not found: install it, or set STEPD_PROGRAM to its path");
    }
    fail("not_started", (process_.exit_status() ? "stepd has ended" : "stepd is not ready") +
                            ("; its log:\n" + log()));
  }

  void require_loaded(const std::filesystem::path& file, const boost::json::object& found) const {
    std::string reason = "its folder is not read; remove `plugins` from the configuration";
    for (const boost::json::value& entry : found.at("plugins").as_array()) {
      const boost::json::object& build = entry.as_object();
      if (client::detail::text_at(build, "file") != state() / "plugins" / file.filename()) continue;
      if (client::detail::text_at(build, "state") == "loaded") return;
      reason = client::detail::text_at(build, "refused");
    }
    fail("plugin_refused", "stepd has not loaded " + file.string() + ": " + reason);
  }

  daemon_detail::TemporaryFolder folder_;
  daemon_detail::ChildProcess process_;
  client::Client client_;
};

}  // namespace stepd::testing
