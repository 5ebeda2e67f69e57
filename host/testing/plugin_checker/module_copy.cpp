#include "host/testing/plugin_checker/module_copy.hpp"

#include <cerrno>
#include <cstdlib>
#include <system_error>
#include <utility>

#include "base/system/scratch_folder.hpp"
#include "host/executors/plugin_loader/module_folder.hpp"
#include "host/executors/plugin_loader/plugin_libraries.hpp"

namespace stepd::workshop {
namespace {

std::filesystem::path new_folder() {
  std::string name = (std::filesystem::temp_directory_path() / "stepd-workshop-XXXXXX").string();
  if (::mkdtemp(name.data()) == nullptr) {
    throw std::system_error(errno, std::generic_category(), "cannot make the folder " + name);
  }
  return name;
}

}  // namespace

std::variant<ModuleCopy, plugin::Refusal> ModuleCopy::of(const std::filesystem::path& file) {
  auto read = plugin::read_plugin_build(file);
  if (auto* refusal = std::get_if<plugin::Refusal>(&read)) return std::move(*refusal);
  return ModuleCopy(std::get<plugin::PluginFile>(std::move(read)));
}

ModuleCopy::ModuleCopy(plugin::PluginFile original)
    : original_(std::move(original)), folder_(new_folder()) {
  const plugin::ModuleFolder modules(folder_);
  const plugin::Module module = modules.module_of(original_);
  modules.keep(module, original_);
  file_ = module.entry();
}

ModuleCopy::ModuleCopy(ModuleCopy&& other) noexcept
    : original_(std::move(other.original_)),
      folder_(std::exchange(other.folder_, {})),
      file_(std::move(other.file_)) {}

ModuleCopy::~ModuleCopy() {
  if (!folder_.empty()) remove();
}

void ModuleCopy::remove() const { plugin::remove_scratch_folder(folder_); }

}  // namespace stepd::workshop
