#pragma once

#include <boost/json/object.hpp>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/call/secrets.hpp"
#include "host/executors/plugin_loader/containment.hpp"
#include "host/executors/plugin_loader/plugin_trust.hpp"
#include "host/executors/plugin_loader/probe.hpp"
#include "model/catalogue.hpp"
#include "model/id.hpp"
#include "model/time.hpp"

namespace stepd::plugin {

struct OtherHost {
  std::string name{};
  engine::Catalogue catalogue{};
};

struct RegistrySettings {
  std::filesystem::path modules;  // where the copies are kept: <state>/modules
  ProbeCommand probe;
  // By plugin id. A plugin that is not named gets {}.
  std::map<std::string, boost::json::object, std::less<>> configuration;
  SecretPlaces secrets{};                   // that these name, and jobs
  std::vector<engine::Database> databases;  // for the catalogue
  std::string host_version;
  std::chrono::milliseconds init_limit = std::chrono::seconds(10);  // a plugin's init
  // The process before this one died of this build; none: it did not, or nobody knows.
  std::optional<engine::ModuleHash> crashed;
  // Borrowed; outlives the registry and all it has loaded. Null: every plugin runs here.
  Containment* containment = nullptr;
  TrustSettings trust{};                          // whose plugins are loaded
  std::set<std::string, std::less<>> in_process;  // ids of plugins that run here nevertheless
  bool all_in_process = false;                    // as if it named each
  // When the oldest unsettled job was made, as this process begins; none: there is none.
  std::optional<engine::TimePoint> oldest_job;
  // The same at any time, while plugins are loaded; absent: as it was when last heard of.
  std::function<std::optional<engine::TimePoint>()> oldest_job_now{};
  // What the other live hosts of a shared store offer; absent: there are none. It does not throw.
  std::function<std::vector<OtherHost>()> other_hosts{};
  // A rebuild may keep its version, and no earlier build stands in for a refused one (J15).
  bool dev = false;
  // What a plugin says outside of calls. Any thread, also while plugins are loaded.
  std::function<void(std::string_view plugin, std::int32_t level, std::string_view message)> log;
  std::function<engine::TimePoint()> now = [] { return engine::TimePoint{}; };  // any thread
  // Asks that load() be called with this file again, on any thread but the caller's.
  std::function<void(const std::filesystem::path& file)> look_again;
  /// The configured plugin folders. If it is empty, every folder counts as configured.
  std::vector<std::filesystem::path> folders{};
  /// These files are a compiler's output. They take precedence over those in the folders (J15).
  std::set<std::filesystem::path> followed{};
  bool auto_rollback = true;
  std::filesystem::path scratch{};  // The calls of plugins in this process get their folders here.
  /// Returns the job at the top of a job's tree, or nothing if the store cannot say. Any thread.
  std::function<std::optional<engine::JobId>(engine::JobId)> root_of = [](engine::JobId job) {
    return std::optional(job);
  };

  /// What a catalogue has before any plugin is loaded.
  [[nodiscard]] engine::Catalogue configured() const {
    engine::Catalogue catalogue{.databases = databases};
    for (const auto& [name, place] : secrets) catalogue.secrets.emplace(name, place.grant);
    return catalogue;
  }
};

}  // namespace stepd::plugin
