#pragma once

#include <array>
#include <cstdint>
#include <filesystem>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <shared_mutex>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "host/executors/plugin_loader/build_loader.hpp"
#include "host/executors/plugin_loader/deploy_plan.hpp"
#include "host/executors/plugin_loader/described_steps.hpp"
#include "host/executors/plugin_loader/folder_poll.hpp"
#include "host/executors/plugin_loader/library_watch.hpp"
#include "host/executors/plugin_loader/module_record.hpp"
#include "host/executors/plugin_loader/plugin_build.hpp"
#include "host/executors/plugin_loader/registry_settings.hpp"
#include "host/executors/plugin_loader/start_retries.hpp"
#include "host/executors/plugin_loader/step_conduct.hpp"
#include "model/catalogue.hpp"

namespace stepd::plugin {

/// All plugins of this host, wherever their code runs. Which build of a plugin takes new jobs is a
/// function of the files in the plugins folders; the builds it has replaced stay callable until
/// forget_builds lets them go.
class PluginRegistry final {
 public:
  /// Throws std::system_error when the modules folder cannot be made.
  explicit PluginRegistry(RegistrySettings settings);
  ~PluginRegistry();
  PluginRegistry(const PluginRegistry&) = delete;
  PluginRegistry& operator=(const PluginRegistry&) = delete;

  struct Loading {
    std::vector<PluginLine> lines;    // what has been loaded, refused, replaced or withdrawn
    std::vector<PluginLine> doubted;  // were loaded before, and have a warning that is new
    bool catalogue_changed = false;   // other step types, or other builds of them
  };
  /// Looks at these files: loads what is new, takes away what is gone, replaces what is another.
  /// What is wrong with one file does not keep others from loading. Any thread; one at a time,
  /// others wait. It takes as long as the plugins do.
  [[nodiscard]] Loading load(const std::vector<std::filesystem::path>& files);

  /// Once all plugin folders were loaded: brings back the builds that an earlier process has run
  /// and that unsettled jobs may refer to, and removes all other copies.
  [[nodiscard]] Loading restore();

  /// Offers the step types of a step server in place of those that it had. Nothing: neither the
  /// catalogue nor a warning has changed. Any thread, as `load`.
  [[nodiscard]] std::optional<Loading> describe_server(const std::string& server,
                                                       const ServerDescription& description);

  /// What a reload of the configuration can change. The first three are as in RegistrySettings.
  struct Reconfiguration {
    std::map<std::string, boost::json::object, std::less<>> configuration{};
    SecretPlaces secrets{};
    std::vector<engine::Database> databases{};
    std::set<std::string> plugins{};  // The configuration of these ids has changed.
    std::set<std::string> servers{};  // The types of all other step servers are withdrawn.
  };
  struct ConfigurationRefusal {
    std::string plugin{};
    std::string version{};
    std::string fact{};
  };
  struct Reconfigured {
    std::vector<ConfigurationRefusal> refusals{};  // If there are any, nothing has changed.
    std::vector<ConfigurationRefusal> refusals_of_replaced{};  // They keep their configuration.
    Loading loading{};
  };
  /// Gives the builds of the changed plugins new processes. Running calls end in the old ones.
  /// Builds in this process stay as they are. Any thread, as `load`.
  [[nodiscard]] Reconfigured reconfigure(const Reconfiguration& change);

  /// Does the same for one plugin, with the configuration that it has (A13).
  [[nodiscard]] Reconfigured restart(const std::string& id);

  /// Those who call have heard of the catalogue: the processes of builds that were replaced end
  /// once they are idle.
  void retire_replaced();

  /// Lets go of replaced builds that no unsettled job can refer to, and has files looked at again
  /// that were refused for their sake. `oldest` is when the oldest of those jobs was made; none:
  /// there is none. True: it let go of some.
  [[nodiscard]] bool forget_builds(std::optional<engine::TimePoint> oldest);

  /// Any thread, from here on.
  [[nodiscard]] std::shared_ptr<const engine::Catalogue> catalogue() const;
  [[nodiscard]] std::vector<PluginLine> lines() const;
  /// The plugin files that `load` must look at although they have not changed: their libraries
  /// have, or their failed start is due for a retry.
  [[nodiscard]] std::vector<std::filesystem::path> files_with_changed_libraries() const;

  /// The step type as this build offers it; without one, as the loaded build does. Null: that is
  /// not there. Shared with the registry; the build stays callable for as long as it is held.
  [[nodiscard]] std::shared_ptr<const StepModule> find(std::string_view step_type,
                                                       engine::ModuleHash module = {}) const;

  /// Notes how an executing call has ended, which may lead to an automatic rollback (J14).
  void ended(const StepModule& step, engine::JobId job, const engine::Outcome& outcome) const;

  /// Checks a build for the first plugin folder, and runs its code only for a `preview`. Any
  /// thread, as `load`.
  [[nodiscard]] std::variant<DeployPlan, Refusal> plan_deploy(const std::filesystem::path& staged,
                                                              const Preview& preview = {});

  /// Lists the plugins with a build that is on trial or was rolled back, each with the time at
  /// which the first of those was deployed. Any thread, as `load`.
  [[nodiscard]] std::map<std::string, engine::TimePoint> reinstatable();
  /// Reverses the rollbacks and ends the trials of the plugin's builds that were deployed by
  /// `asked_at`. Throws std::system_error. Any thread, as `load`.
  [[nodiscard]] Loading reinstate(const std::string& id, engine::TimePoint asked_at);

  /// No call is under way and none will come: lets the plugins end their threads, one after the
  /// other, within the budget. Says which did not, and why.
  [[nodiscard]] std::vector<std::string> quiesce(std::chrono::milliseconds budget);

 private:
  using Build = std::shared_ptr<PluginBuild>;
  /// One that has described itself, or a refusal.
  using Opened = std::variant<Build, std::string>;
  /// Tells a file from one that was put in its place, or touched.
  using FileMark = std::array<std::int64_t, 4>;
  /// A file that was judged good, and its place among those of one version: the earlier comes
  /// first.
  struct KnownFile {
    Candidate candidate;
    std::size_t place = 0;
    FileMark mark{};
    std::size_t came_in = 0;  // which load
  };
  struct Earlier {
    Build build;
    engine::TimePoint replaced_at;
    std::size_t replaced_in = 0;  // which load
  };
  struct Rollback {
    std::string id;
    std::string why;
    engine::TimePoint deployed_at;
  };
  /// By step type; the loaded build first.
  using Steps = std::map<std::string, std::vector<std::shared_ptr<const StepModule>>, std::less<>>;
  /// What the catalogue has of all step servers.
  struct DescribedTypes {
    std::vector<std::string> names{};
    std::string warning{};
    bool clashes_with_other_host = false;  // that can end without any change here
  };

  void look_at(const std::filesystem::path& file, std::vector<std::string>& ids, Loading& loading);
  [[nodiscard]] bool is_out_of_sight(const std::filesystem::path& file) const;
  [[nodiscard]] std::vector<const Candidate*> candidates_of(const std::string& id) const;
  [[nodiscard]] std::vector<std::string> ids_of_refused() const;
  void settle(std::vector<std::string> ids, Loading& loading);
  void settle(const std::string& id, Loading& loading);
  [[nodiscard]] Build choose(const std::string& id, Loading& loading);
  [[nodiscard]] Build choose_in_development(const std::string& id, Loading& loading);
  [[nodiscard]] std::string awaited_file(const std::string& id) const;
  [[nodiscard]] std::filesystem::path deploy_target(const Candidate& staged) const;
  [[nodiscard]] std::string obstacle_to_deploy(const Candidate& staged,
                                               const std::filesystem::path& target) const;
  void lies_in(PluginBuild& build, const Candidate& candidate, Loading& loading);
  [[nodiscard]] Opened build_of(const Candidate& candidate);
  [[nodiscard]] std::optional<Opened> known_build(const Candidate& candidate) const;
  [[nodiscard]] Candidate candidate_from(PluginFile& file) const;
  void drop_refusals_of_libraries(Loading& loading);
  void open_ahead(const std::set<std::string>& ids);
  [[nodiscard]] Opened open(const Candidate& candidate);
  [[nodiscard]] Opened new_build(const Candidate& candidate);
  [[nodiscard]] Build stand_in(const std::string& id);
  [[nodiscard]] std::variant<Build, std::string> open_copy(const Candidate& candidate);
  [[nodiscard]] Build remembered(const ModuleRecord& record, Loading& loading);
  [[nodiscard]] Build replaced_build(std::string_view id) const;
  [[nodiscard]] bool stands_by(const Build& build) const;
  void take_back_if_failing(const std::string& id, Loading& loading);
  void make_current(const std::string& id, Build next, Loading& loading);
  void make_earlier(const Build& build, engine::TimePoint at, Standing standing, Loading& loading);
  void begin_trial(const PluginBuild& next, const PluginBuild* before) const;
  [[nodiscard]] bool rolls_back() const { return settings_->auto_rollback && !settings_->dev; }
  [[nodiscard]] bool is_on_trial(const PluginBuild& build) const;
  [[nodiscard]] static std::optional<engine::TimePoint> trial_since(const PluginBuild& build);
  void end_trial(const PluginBuild& build) const;
  void recall_conduct(const PluginBuild& build, const ModuleRecord& record) const;
  void record_conduct() const;
  void record(const Build& build, std::optional<engine::TimePoint> replaced_at,
              const std::string& taken_back = {}) const;
  void stand(const std::string& id, Standing standing);
  [[nodiscard]] std::string keep_copy(const Candidate& candidate) const;
  [[nodiscard]] std::string clash(const PluginBuild& build) const;
  [[nodiscard]] std::string clash_with_absent(const PluginBuild& build) const;
  [[nodiscard]] std::string clash_with_withdrawn(const PluginBuild& build) const;
  [[nodiscard]] std::string clash_with_other_hosts(const PluginBuild& build) const;
  [[nodiscard]] bool jobs_know_of(engine::TimePoint withdrawn) const;
  [[nodiscard]] std::set<std::string> new_types(const PluginBuild& build) const;
  [[nodiscard]] std::size_t came_in(const PluginBuild& build) const;
  [[nodiscard]] const ModuleRecord* last_record(const std::string& id) const;
  [[nodiscard]] bool has_file(const ModuleRecord& record) const;
  [[nodiscard]] bool took_jobs(const std::string& id) const;
  [[nodiscard]] bool takes_jobs(const Candidate& candidate) const;
  [[nodiscard]] bool took_jobs_before(engine::ModuleHash module) const;
  [[nodiscard]] std::string same_version(const Candidate& candidate) const;
  [[nodiscard]] std::vector<std::filesystem::path> kept_out() const;
  [[nodiscard]] bool let_go_of_unreferred();
  void refuse(PluginLine line, Loading& loading);
  void publish(Loading& loading);
  [[nodiscard]] DescribedTypes add_described(engine::Catalogue& catalogue, Steps& steps) const;
  [[nodiscard]] PluginLine with_described(PluginLine line) const;
  void tidy() const;
  [[nodiscard]] Reconfigured reconfigure_locked(const Reconfiguration& change);
  [[nodiscard]] Opened successor_of(const PluginBuild& build, const BuildLoader& loader) const;
  [[nodiscard]] std::vector<std::string> ids_with_refused_files(
      const std::set<std::string>& ids) const;

  // These are the settings of the start. The loader has those of the last reconfiguration.
  const std::shared_ptr<const RegistrySettings> settings_;
  const ModuleFolder folder_;
  LibraryWatch libraries_;
  StartRetries retries_;
  std::set<engine::ModuleHash> recorded_at_start_;  // Only the constructor writes it.
  std::mutex loading_;  // held while loading; guards the writing of what follows
  BuildLoader loader_;
  std::map<std::filesystem::path, KnownFile> files_;
  std::map<std::filesystem::path, std::size_t> places_;
  std::map<std::filesystem::path, FolderIdentity> folders_;  // as of the last file seen in each
  std::size_t loads_ = 0;                                    // that are over
  // Of builds of earlier processes: until restore all of them, then those that did not load again.
  std::vector<ModuleRecord> records_;
  const engine::TimePoint began_;
  std::optional<engine::TimePoint> oldest_job_;  // of the unsettled ones, when last heard of
  std::map<engine::ModuleHash, Rollback> back_;  // builds that were rolled back
  std::vector<OtherHost> other_hosts_;           // as of the last load
  std::vector<Build> here_;  // all that have run in this process: they are never let go
  std::map<engine::ModuleHash, std::future<Opened>> ahead_;  // while loading: several at a time
  std::map<std::string, ServerDescription> servers_;         // step servers, by name

  mutable std::shared_mutex readers_;  // guards what follows against those who read meanwhile
  std::map<std::string, Build, std::less<>> loaded_;  // by plugin id
  std::vector<Earlier> earlier_;                      // the latest first
  std::map<std::string, PluginLine> refused_;         // by file
  Steps steps_;
  DescribedTypes described_;
  // Shared with those who were handed it; never changes, it is replaced.
  std::shared_ptr<const engine::Catalogue> catalogue_;

  mutable std::mutex failing_mutex_;
  mutable std::map<engine::ModuleHash, std::string>
      failing_;  // builds on trial that failed, and how
};

}  // namespace stepd::plugin
