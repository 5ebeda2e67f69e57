#include "host/executors/plugin_loader/build_on_stack.hpp"

#include <dlfcn.h>
#include <execinfo.h>
#include <link.h>

#include <array>
#include <cstddef>
#include <span>

#include "host/executors/plugin_loader/module_folder.hpp"

namespace stepd::plugin {
namespace {

constexpr std::size_t frames_max = 64;

std::optional<engine::ModuleHash> build_with(void* code) noexcept {
  // Unlike dladdr it waits for no lock: a thread that dies while it loads something holds that.
  dl_find_object found{};
  if (::_dl_find_object(code, &found) != 0) return std::nullopt;
  return module_named(found.dlfo_link_map->l_name);
}

struct Place {
  void* code = nullptr;
  void* const* returns_to = nullptr;  // while nothing has run there yet; may lie beyond a stack
};

Place place_of(const ucontext_t& interrupted) noexcept {
  const auto& registers = interrupted.uc_mcontext;
#if defined(__x86_64__)
  return {reinterpret_cast<void*>(registers.gregs[REG_RIP]),
          reinterpret_cast<void* const*>(registers.gregs[REG_RSP])};
#elif defined(__aarch64__)
  return {reinterpret_cast<void*>(registers.pc),
          reinterpret_cast<void* const*>(&registers.regs[30])};
#endif
}

/// Who has called a function that is not there: from there the unwinder finds no way back.
std::optional<engine::ModuleHash> caller_of_nothing(const ucontext_t& interrupted) noexcept {
  const Place place = place_of(interrupted);
  dl_find_object found{};
  if (::_dl_find_object(place.code, &found) == 0) return std::nullopt;
  return build_with(*place.returns_to);
}

}  // namespace

void prepare_to_look_at_stacks() {
  std::array<void*, 1> none{};
  ::backtrace(none.data(), 1);
}

std::optional<engine::ModuleHash> build_on_stack(const ucontext_t* interrupted) noexcept {
  std::array<void*, frames_max> frames{};
  const int count = ::backtrace(frames.data(), static_cast<int>(frames.size()));
  for (void* code : std::span(frames).first(static_cast<std::size_t>(count))) {
    if (const auto build = build_with(code)) return build;
  }
  return interrupted ? caller_of_nothing(*interrupted) : std::nullopt;
}

}  // namespace stepd::plugin
