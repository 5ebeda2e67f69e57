#include <algorithm>
#include <set>
#include <system_error>

#include "tools/stepctl/client/json_text.hpp"
#include "tools/stepctl/commands/job_input.hpp"
#include "tools/stepctl/deploy/staged_build.hpp"
#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/views/plugin_views.hpp"

namespace stepd::stepctl {
namespace {

namespace fs = std::filesystem;

/// The user knows the files by their original paths, and the copies are about to be removed.
std::string with_source_paths(std::string text, const std::map<std::string, std::string>& sources) {
  for (const auto& [copy, source] : sources) {
    for (auto at = text.find(copy); at != text.npos; at = text.find(copy, at + source.size())) {
      text.replace(at, copy.size(), source);
    }
  }
  return text;
}

ExitCode not_deployed(const Session& session, const std::string& reason) {
  session.output.say(error_line("not deployed: " + reason, session.output.err()));
  return ExitCode::refused;
}

Answer rescan_plugin_folders(const Session& session) try {
  return session.client.post_patiently("/v1/plugins:rescan", "{}");
} catch (const ConnectionLost& lost) {
  throw ConnectionLost(std::string(lost.what()) +
                       "; the file may be in the plugin folder (see: stepctl plugin list)");
}

std::set<std::string> types_of_workers(const Session& session) {
  const Answer answer = session.client.get("/v1/step-types");
  std::set<std::string> types;
  for (const auto& type :
       response_in<api::StepTypes>(answer).value_or(api::StepTypes{}).step_types) {
    if (type.workers == true) types.insert(type.type);
  }
  return types;
}

void say_taken_types(const Session& session, const std::string& id,
                     std::span<const std::string> types, const std::set<std::string>& of_workers,
                     const std::string& verb) {
  std::vector<std::string> taken;
  for (const std::string& type : types) {
    if (of_workers.contains(type)) taken.push_back(type);
  }
  if (taken.empty()) return;
  session.output.say("plugin " + id + " " + verb +
                     " these step types from workers: " + comma_list(taken) + "\n");
}

/// Returns an exit code if the deploy ends with the replay.
std::optional<ExitCode> report_replay(const Session& session, const Answer& checked,
                                      const api::DeployPlan& plan, bool is_dry_run) {
  if (!plan.replayed) return std::nullopt;
  const auto unfit = items_of(plan.unfit);
  const std::string functions = std::to_string(*plan.replayed) + " running functions";
  if (session.json && (is_dry_run || !unfit.empty())) {
    session.output.print(indented(checked.body));
  } else {
    for (const api::DeployPlanUnfit& function : unfit) {
      const std::string& tenant = function.tenant;
      session.output.print(function.job + (function.job.empty() ? "" : " ") + function.step_type +
                           (tenant == "default" ? "" : " (tenant " + tenant + ")") + ": " +
                           printable(function.message) + "\n");
    }
  }
  if (std::ranges::any_of(unfit, [](const auto& each) { return each.job.empty(); })) {
    return not_deployed(session,
                        "this build cannot read all stored states, so their requests would park; "
                        "give the class a migrate, or deploy without --replay");
  }
  if (!unfit.empty()) {
    return not_deployed(session, std::to_string(unfit.size()) + " of " + functions +
                                     " do not fit this build, and would park unless a replaced "
                                     "build continues them; guard the change with flow.patched(), "
                                     "or deploy without --replay");
  }
  session.output.note("replayed " + functions + ", and none conflicts with this build\n");
  return is_dry_run ? std::optional(ExitCode::done) : std::nullopt;
}

ExitCode deploy_into(const Session& session, const DeployPlugin& command, const BuildFiles& build,
                     const fs::path& staging) {
  StagedBuild staged(staging);
  const fs::path root = staged.write(build);
  std::map<std::string, std::string> sources{{root.string(), build.root.string()}};
  api::StagedPlugin request{.file = (root / build.plugin).lexically_relative(staging).string()};
  if (command.replay || command.dry_run) request.replay = true;
  const std::set<std::string> of_workers = types_of_workers(session);
  const Answer checked = session.client.post_patiently("/v1/plugins:check", api::to_json(request));
  const auto plan = response_in<api::DeployPlan>(checked);
  if (!plan) {
    const api::Problem problem = problem_in(checked);
    if (problem.code != "plugin_refused") return refuse(session, checked);
    return not_deployed(session, with_source_paths(problem.detail, sources));
  }
  if (command.dry_run)
    say_taken_types(session, plan->id, items_of(plan->step_types), of_workers, "would take");
  if (const auto end = report_replay(session, checked, *plan, command.dry_run)) return *end;

  const std::string& target = plan->file;
  Answer scanned;
  try {
    staged.install(build, fs::path(target).filename());
    scanned = rescan_plugin_folders(session);
  } catch (const ConnectionLost&) {
    throw;
  } catch (const std::exception&) {
    staged.revert();
    throw;
  }
  const api::Plugins listing = response_in<api::Plugins>(scanned).value_or(api::Plugins{});
  std::string reason = "stepd has not loaded the file; see its log";
  for (std::size_t at = 0; at < listing.plugins.size(); ++at) {
    const api::PluginsPlugin& line = listing.plugins[at];
    if (line.state == "loaded" && line.module == plan->module) {
      session.output.print(session.json ? plugin_json(scanned, at) : loaded_build_text(line));
      say_taken_types(session, plan->id, line.step_types, of_workers, "takes");
      return ExitCode::done;
    }
    if (line.state == "refused" && line.file == target) reason = line.refused.value_or("");
  }
  staged.revert();
  if (!scanned.is_good()) return refuse(session, scanned);
  static_cast<void>(rescan_plugin_folders(session));
  sources.emplace(target, (build.root / build.plugin).string());
  return not_deployed(session, with_source_paths(reason, sources));
}

}  // namespace

ExitCode run(const Session& session, const DeployPlugin& command) {
  if (session.client.address().kind != Address::Kind::unix_socket) {
    throw CannotRead(
        "plugin deploy copies into a local folder, and " + to_text(session.client.address()) +
        " may be another machine: run it on the daemon's machine with its Unix socket");
  }
  const BuildFiles build = read_build(command.file);
  const Answer answer = session.client.get("/v1/plugins");
  const auto listing = response_in<api::Plugins>(answer);
  if (!listing) return refuse(session, answer);
  const fs::path staging = listing->staging_folder.value_or("");
  // A deploy removes unused files there, so no folder of another name will do.
  if (staging.filename() != ".builds") {
    return not_deployed(session, "this stepd is too old; copy the file into its plugin folder");
  }
  try {
    return deploy_into(session, command, build, staging);
  } catch (const std::system_error& error) {
    return not_deployed(session, "cannot write to " + staging.parent_path().string() + ": " +
                                     error.code().message() +
                                     "; the folder must exist, have room and be writable for you");
  }
}

}  // namespace stepd::stepctl
