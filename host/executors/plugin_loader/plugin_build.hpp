#pragma once

#include <stepd/plugin.h>

#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "host/core/call/plugin_line.hpp"
#include "host/core/call/step_module.hpp"
#include "host/executors/plugin_loader/module_folder.hpp"
#include "host/executors/plugin_loader/plugin_file.hpp"
#include "host/executors/plugin_loader/plugin_init.hpp"
#include "host/executors/plugin_loader/plugin_trust.hpp"
#include "model/time.hpp"

namespace stepd::plugin {

/// A file that was judged good. Nothing of it has run.
struct Candidate {
  std::filesystem::path file;
  PluginNote note;
  Module module;
  Trust trust{};
  std::string without_extras{};  // See PluginFile.
};

/// What was loaded from one module: one build of a plugin. It stays callable for as long as anybody
/// holds it; code in this process, for as long as that lives.
struct PluginBuild {
  PluginLine line;
  Module module;
  std::vector<StepModule> steps;
  std::shared_ptr<ContainedModule> contained;  // null: its code is here
  const stepd_plugin* here = nullptr;
  std::string moved_out;          // why its code is not here though it is to be; empty: it need not
  std::optional<HostFacts> host;  // what a plugin here was handed, which it may keep

  /// All that is wrong with it though it is loaded.
  [[nodiscard]] std::string warning_beside(const Trust& trust) const {
    const bool both = !moved_out.empty() && !trust.warning.empty();
    return moved_out + (both ? "; " : "") + trust.warning;
  }
};

/// One sentence for a person.
[[nodiscard]] inline std::string sentence(const std::filesystem::path& file, std::string_view fact,
                                          std::string_view cure) {
  return file.string() + " " + std::string(fact) + "; " + std::string(cure);
}

}  // namespace stepd::plugin
