#include <Poco/Crypto/DigestEngine.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <map>
#include <set>

#include "tools/stepctl/commands/worker_polling.hpp"
#include "tools/stepctl/deploy/staged_build.hpp"
#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/views/views.hpp"

/// `worker wait` compares the checksum of a plugin's file with those that the workers report (U14).
namespace stepd::stepctl {
namespace {

struct AwaitedBuild {
  std::string file{};
  std::string sha256{};
};

/// What all sessions of one worker say about the build.
struct WorkerBuilds {
  bool serves = false;
  bool knows_file = false;  // It serves or refuses some build with that file name.
  std::string refusal{};
  std::string other_version{};
  std::set<std::string> other_files{};
  bool is_reachable = false;
  std::chrono::steady_clock::time_point listed_at{};
};

using SeenWorkers = std::map<std::string, WorkerBuilds>;

/// The workers that are to serve the build, with what keeps each from it.
struct Rollout {
  std::vector<std::string> serving{};
  json::object refusing{};
  json::object lagging{};

  [[nodiscard]] bool is_over() const {
    return lagging.empty() && serving.size() + refusing.size() != 0;
  }
};

AwaitedBuild awaited_build(const std::filesystem::path& file) {
  const BuildFiles build = read_build(file);
  Poco::Crypto::DigestEngine hash("SHA256");
  hash.update(build.contents.at(build.plugin));
  return {file.filename().string(), Poco::DigestEngine::digestToHex(hash.digest())};
}

void add_session(WorkerBuilds& builds, const api::WorkersWorker& session,
                 const AwaitedBuild& awaited) {
  for (const auto& refused : items_of(session.refusals)) {
    if (refused.file != awaited.file) continue;
    builds.knows_file = true;
    if (refused.sha256 == awaited.sha256) builds.refusal = refused.reason;
  }
  builds.is_reachable = builds.is_reachable || session.state != "disconnected";
  const auto plugin = session.plugin.value_or(std::nullopt);
  if (!plugin) return;
  const bool is_current = session.state != "draining" || session.drained == true;
  if (plugin->sha256 == awaited.sha256 && is_current) {
    builds.serves = builds.knows_file = true;
  } else if (plugin->file == awaited.file) {
    builds.knows_file = true;
    builds.other_version = plugin->version + " " + plugin->sha256.substr(0, 8);
  } else {
    builds.other_files.insert(plugin->file);
  }
}

/// A worker has no session for a moment between two builds, so one that has left is kept for a
/// while. One that was out of reach is kept, because it may be frozen on its old build.
void update_seen_workers(SeenWorkers& workers, const api::Workers& list,
                         const AwaitedBuild& awaited) {
  constexpr std::chrono::seconds awaited_for(10);
  const auto now = std::chrono::steady_clock::now();
  for (const api::WorkersWorker& session : list.workers) {
    WorkerBuilds& builds = workers[session.name];
    if (builds.listed_at != now) builds = {.listed_at = now};
    add_session(builds, session, awaited);
  }
  std::erase_if(workers, [&](const auto& each) {
    return each.second.is_reachable && now - each.second.listed_at > awaited_for;
  });
}

/// A worker that has not seen a new file is taken to share the folder if its other files do.
Rollout rollout_of(const SeenWorkers& workers) {
  std::set<std::set<std::string>> folders;
  for (const auto& [name, builds] : workers) {
    if (builds.knows_file && !builds.other_files.empty()) folders.insert(builds.other_files);
  }
  Rollout rollout;
  for (const auto& [name, builds] : workers) {
    if (builds.serves) {
      rollout.serving.emplace_back(name);
    } else if (!builds.refusal.empty()) {
      rollout.refusing[name] = builds.refusal;
    } else if (builds.knows_file || folders.contains(builds.other_files)) {
      const std::string& version = builds.other_version;
      rollout.lagging[name] = !builds.is_reachable ? "it is out of reach"
                              : version.empty()    ? "it has not loaded the file"
                                                   : "it still serves " + version;
    }
  }
  return rollout;
}

void say_trouble(const Session& session, const Rollout& rollout, const AwaitedBuild& awaited,
                 Span waited) {
  const auto say = [&session](const std::string& text) {
    session.output.say(error_line(printable(text), session.output.err()));
  };
  for (const auto& [name, reason] : rollout.refusing) {
    say("worker " + std::string(name) + " refuses " + awaited.file + ": " +
        std::string(reason.as_string()));
  }
  for (const auto& [name, fact] : rollout.lagging) {
    say("worker " + std::string(name) + " lags after " + span_text(waited) + ": " +
        std::string(fact.as_string()) + "; check its plugins folder and its log");
  }
  if (rollout.refusing.empty() && rollout.lagging.empty()) {
    say("no worker has " + awaited.file + " after " + span_text(waited) +
        "; copy it into the folder of `stepd worker --plugins` (see: stepctl worker list)");
  }
}

}  // namespace

ExitCode run(const Session& session, const WaitForBuild& command) {
  // A worker that is between two sessions at the first look has appeared by then.
  constexpr std::chrono::seconds watched_at_least(1);
  const AwaitedBuild awaited = awaited_build(command.file);
  const auto begin = std::chrono::steady_clock::now();
  SeenWorkers workers;
  Rollout rollout;
  const auto refusal = poll_workers(session, command.at_most, [&](const api::Workers& list) {
    update_seen_workers(workers, list, awaited);
    rollout = rollout_of(workers);
    return rollout.is_over() && std::chrono::steady_clock::now() - begin >= watched_at_least;
  });
  if (refusal) return *refusal;
  const bool is_served = rollout.is_over() && rollout.refusing.empty();
  if (session.json) {
    session.output.print(
        indented(json::serialize(json::object{{"file", awaited.file},
                                              {"sha256", awaited.sha256},
                                              {"serving", json::value_from(rollout.serving)},
                                              {"refusing", rollout.refusing},
                                              {"lagging", rollout.lagging}})));
  } else if (!rollout.serving.empty()) {
    session.output.note(printable(awaited.file + " " + awaited.sha256.substr(0, 8) +
                                  " is served by " + comma_list(rollout.serving)) +
                        "\n");
  }
  if (!is_served) say_trouble(session, rollout, awaited, command.at_most);
  return is_served ? ExitCode::done : ExitCode::refused;
}

}  // namespace stepd::stepctl
