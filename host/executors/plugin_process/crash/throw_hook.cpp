#include <dlfcn.h>

#include <cstdlib>

#include "host/executors/plugin_process/crash/throw_site.hpp"

/// `stepd-plugin` exports this in place of the C++ runtime's function behind every `throw`. The
/// name is a label, because compilers and headers declare that function with different types.
extern "C" [[noreturn, gnu::visibility("default")]] void throw_noted(
    void* object, void* type, void (*destroy)(void*)) __asm__("__cxa_throw");

void throw_noted(void* object, void* type, void (*destroy)(void*)) {
  using Throw = void (*)(void*, void*, void (*)(void*));
  static const auto original = reinterpret_cast<Throw>(::dlsym(RTLD_NEXT, "__cxa_throw"));
  stepd::contained::note_throw(*static_cast<const std::type_info*>(type));
  original(object, type, destroy);
  std::abort();
}
