#include "host/executors/plugin_loader/build_loader.hpp"

#include <algorithm>
#include <system_error>
#include <utility>

#include "base/json/json_value.hpp"
#include "host/executors/plugin_loader/connectors.hpp"
#include "host/executors/plugin_loader/module_library.hpp"
#include "host/executors/plugin_loader/plugin_libraries.hpp"
#include "host/executors/plugin_loader/plugin_start.hpp"
#include "host/executors/plugin_loader/step_conduct.hpp"

namespace stepd::plugin {

namespace {

constexpr std::string_view report_cure =
    "rebuild it with the stepd SDK, or tell its author; then deploy the new file";

constexpr std::string_view put_secret_there = "put it there, then run stepctl config reload";

std::vector<std::string> type_names(const PluginDescription& description) {
  std::vector<std::string> names;
  names.reserve(description.steps.size());
  for (const StepModule& step : description.steps) names.push_back(step.type.name);
  std::ranges::sort(names);
  return names;
}

PluginLine line_of(const PluginDescription& description, const Candidate& candidate) {
  PluginLine line;
  line.file = candidate.file.string();
  line.id = description.id;
  line.version = description.version;
  line.sdk = description.sdk;
  line.module = candidate.module.hash;
  line.sha256 = candidate.module.sha256;
  line.libraries = candidate.module.libraries;
  line.signed_by = candidate.trust.signed_by;
  line.warning = candidate.trust.warning;
  line.step_types = type_names(description);
  return line;
}

std::shared_ptr<PluginBuild> build_from(const Candidate& candidate, PluginDescription description) {
  auto build = std::make_shared<PluginBuild>();
  build->line = line_of(description, candidate);
  build->module = candidate.module;
  build->steps = std::move(description.steps);
  return build;
}

void link_steps(PluginBuild& build) {
  for (StepModule& step : build.steps) {
    step.type.module = build.line.module;
    step.contained = build.contained;
    step.conduct = std::make_shared<StepConduct>();
  }
}

std::string cure_of_crash(const Candidate& candidate) {
  return "put a corrected build here, or remove " +
         crashed_file_of(candidate.module.file).string() +
         " and restart stepd to try this one there again";
}

std::variant<ModuleLibrary, BadDescription> load_here(const Module& module,
                                                      const std::string& configuration) {
  const StartMark mark(module.hash);
  return open_module(module.entry(), configuration);
}

std::string cure_of(const Candidate& candidate, const BadDescription& bad) {
  if (!bad.cure.empty()) return bad.cure;
  const std::string cure = cure_of_loader_error(candidate.module.entry(), bad.fact);
  return cure.empty() ? std::string(report_cure) : cure;
}

}  // namespace

BuildLoader::BuildLoader(std::shared_ptr<const RegistrySettings> settings)
    : settings_(std::move(settings)) {}

bool BuildLoader::runs_apart(const std::string& id) const {
  return settings_->containment != nullptr && !settings_->all_in_process &&
         !settings_->in_process.contains(id);
}

BuildLoader::Opened BuildLoader::open(const Candidate& candidate) {
  const bool apart = runs_apart(candidate.note.id);
  // A process has one library of each name and never unloads it, so in the daemon the first build's
  // library would also serve every later build and every other plugin.
  const bool has_libraries = !candidate.module.libraries.empty();
  const bool moved_out =
      !apart && settings_->containment != nullptr && (has_libraries || has_ended_a_host(candidate));
  auto opened = apart || moved_out ? open_contained(candidate) : open_here(candidate);
  const auto* build = std::get_if<std::shared_ptr<PluginBuild>>(&opened);
  if (!build) return opened;
  if (moved_out) {
    const std::string cause = has_libraries ? "brings libraries" : "has ended stepd";
    (*build)->moved_out = sentence(
        candidate.file, cause + ", so it runs in a process of its own though in_process names it",
        has_libraries ? "link them statically, or install them on the system"
                      : cure_of_crash(candidate));
    (*build)->line.warning = (*build)->warning_beside(candidate.trust);
  }
  const PluginLine& line = (*build)->line;
  if (line.id == candidate.note.id && line.version == candidate.note.version) return opened;
  return sentence(candidate.file,
                  "calls itself " + candidate.note.id + " " + candidate.note.version +
                      " in its note and " + line.id + " " + line.version + " in its code",
                  "build all of it anew from one source");
}

/// Before now; a file beside its copy says so.
bool BuildLoader::has_ended_a_host(const Candidate& candidate) {
  if (settings_->crashed == candidate.module.hash) put_crashed_file(candidate.module.file);
  const auto crashed = crashed_file_of(candidate.module.file);
  if (!std::filesystem::exists(crashed)) return false;
  crashed_.insert(crashed);
  return true;
}

/// Into this process, once another one has shown that this does it no harm.
BuildLoader::Opened BuildLoader::open_here(const Candidate& candidate) {
  if (auto refusal = refused_for_an_earlier_start(candidate)) return *std::move(refusal);
  const auto configured = configuration_here(candidate.note.id);
  if (const auto* missing = std::get_if<MissingSecret>(&configured)) {
    return sentence(candidate.file, missing->fact, put_secret_there);
  }
  const std::string configuration = text::text_of(std::get<boost::json::object>(configured));
  try {
    if (auto fact = probe(settings_->probe, candidate.module.entry(), configuration)) {
      return sentence(candidate.file, *fact, cure_of(candidate, {*fact}));
    }
  } catch (const std::system_error& error) {
    return sentence(candidate.file, std::string("cannot be tried: ") + error.what(),
                    "free memory and processes, then restart stepd");
  }
  auto opened = load_here(candidate.module, configuration);
  if (const auto* bad = std::get_if<BadDescription>(&opened)) {
    return sentence(candidate.file, bad->fact, cure_of(candidate, *bad));
  }
  auto& library = std::get<ModuleLibrary>(opened);
  auto build = build_from(candidate, std::move(library.description));
  build->here = library.plugin;
  build->line.in_process = true;
  return build;
}

BuildLoader::Opened BuildLoader::open_contained(const Candidate& candidate) const {
  try {
    auto opened =
        settings_->containment->open(candidate.module.entry(), candidate.note.id,
                                     configuration_of(candidate.note.id), settings_->secrets);
    if (auto* bad = std::get_if<BadDescription>(&opened)) {
      return sentence(candidate.file, bad->fact, cure_of(candidate, *bad));
    }
    auto& contained = std::get<ContainedPlugin>(opened);
    auto build = build_from(candidate, std::move(contained.description));
    build->contained = std::move(contained.module);
    build->line.fence = std::move(contained.fence);
    return build;
  } catch (const std::system_error& error) {
    return sentence(candidate.file, std::string("cannot be tried: ") + error.what(),
                    "free memory and processes, then restart stepd");
  }
}

BuildLoader::Opened BuildLoader::reopen(const PluginBuild& build) const {
  const std::string& id = build.line.id;
  try {
    auto opened = settings_->containment->open(build.module.entry(), id, configuration_of(id),
                                               settings_->secrets);
    if (auto* bad = std::get_if<BadDescription>(&opened)) return std::move(bad->fact);
    auto& contained = std::get<ContainedPlugin>(opened);
    if (auto fact = contained.module->start()) return *std::move(fact);
    auto next = std::make_shared<PluginBuild>();
    next->line = build.line;
    next->line.step_types = type_names(contained.description);
    next->module = build.module;
    next->steps = std::move(contained.description.steps);
    next->contained = std::move(contained.module);
    next->moved_out = build.moved_out;
    link_steps(*next);
    // It is the same build, so a trial goes on.
    for (StepModule& step : next->steps) {
      for (const StepModule& old : build.steps) {
        if (old.type.name == step.type.name) step.conduct = old.conduct;
      }
    }
    return next;
  } catch (const std::system_error& error) {
    return std::string("cannot be started: ") + error.what();
  }
}

std::string BuildLoader::preview(const Candidate& candidate, const Preview& use) const try {
  const std::string& id = candidate.note.id;
  const auto opened = settings_->containment->open_preview(
      candidate.module.entry(), id, configuration_of(id), settings_->secrets);
  if (const auto* bad = std::get_if<BadDescription>(&opened)) {
    return sentence(candidate.file, bad->fact, cure_of(candidate, *bad));
  }
  const auto& build = std::get<ContainedPlugin>(opened);
  if (const auto fact = build.module->start()) {
    return sentence(candidate.file, *fact, "correct its configuration, or the build");
  }
  use(build);
  return {};
} catch (const std::system_error& error) {
  return sentence(candidate.file, std::string("cannot be tried: ") + error.what(),
                  "free memory and processes");
}

std::optional<std::string> BuildLoader::refused_for_an_earlier_start(const Candidate& candidate) {
  if (has_ended_a_host(candidate)) {
    return sentence(candidate.file, "has ended stepd", cure_of_crash(candidate));
  }
  if (hanging_.contains(candidate.note.id)) {
    return sentence(
        candidate.file,
        "cannot start: an init of plugin " + candidate.note.id + " has not returned yet",
        "restart stepd");
  }
  return std::nullopt;
}

boost::json::object BuildLoader::configuration_of(const std::string& id) const {
  const auto configured = settings_->configuration.find(id);
  return configured == settings_->configuration.end() ? boost::json::object{}
                                                      : without_grants(id, configured->second);
}

/// For code in this process; other processes get theirs as they start.
std::variant<boost::json::object, MissingSecret> BuildLoader::configuration_here(
    const std::string& id) const {
  return with_secrets(configuration_of(id), settings_->secrets);
}

std::string BuildLoader::start(const std::shared_ptr<PluginBuild>& build,
                               const Candidate& candidate) {
  link_steps(*build);
  if (!build->contained) return start_here(build, candidate);
  const auto fact = build->contained->start();
  if (!fact) return {};
  return sentence(
      candidate.file, *fact,
      "correct its configuration and run stepctl config reload, or deploy a corrected build");
}

std::string BuildLoader::start_here(const std::shared_ptr<PluginBuild>& build,
                                    const Candidate& candidate) {
  const auto configured = configuration_here(build->line.id);
  if (const auto* missing = std::get_if<MissingSecret>(&configured)) {
    return sentence(candidate.file, missing->fact, put_secret_there);
  }
  const auto& configuration = std::get<boost::json::object>(configured);
  const auto values = by_key(configuration);
  for (StepModule& step : build->steps) {
    step.configuration = values;
    step.scratch = settings_->scratch;
  }
  build->host.emplace(settings_->host_version, [settings = settings_, id = build->line.id](
                                                   std::int32_t level, std::string_view text) {
    if (settings->log) settings->log(id, level, text);
  });
  if (!STEPD_HAS_FUNCTION(build->here, init)) return {};
  try {
    const auto fact = run_init(
        candidate.module.hash, settings_->init_limit, [build, text = text::text_of(configuration)] {
          return initialise(*build->here, *build->host, text).value_or(std::string());
        });
    if (fact && fact->empty()) return {};
    if (fact) {
      return sentence(candidate.file, *fact, "correct its configuration, then restart stepd");
    }
  } catch (const std::system_error& error) {
    return sentence(candidate.file, std::string("cannot be started: ") + error.what(),
                    "free memory and processes, then restart stepd");
  }
  hanging_.insert(candidate.note.id);
  return sentence(candidate.file,
                  "does not start: its init has not returned within " +
                      std::to_string(settings_->init_limit.count()) + " ms",
                  "have it return at once and work in a thread of its own, then restart stepd");
}

}  // namespace stepd::plugin
