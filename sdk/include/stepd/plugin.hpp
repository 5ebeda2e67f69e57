/// The C++20 face of the plugin ABI: everything a plugin needs, and the macro that makes it one.
///
///     struct Greeting { std::string name; };
///     BOOST_DESCRIBE_STRUCT(Greeting, (), (name))
///     struct Reply { std::string text; };
///     BOOST_DESCRIBE_STRUCT(Reply, (), (text))
///
///     Reply greet(stepd::Context&, const Greeting& greeting) { return {"hello " + greeting.name};
///     }
///
///     STEPD_PLUGIN("demo.hello", "1.0.0", plugin) { plugin.step<greet>("demo.greet"); }
#pragma once

#if __cplusplus < 202002L
#error "stepd: this header is C++20: compile with -std=c++20, as stepd_add_plugin does"
#endif

#include <stepd/plugin.h>

#include <atomic>
#include <boost/describe.hpp>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <exception>
#include <list>
#include <memory>
#include <stepd/bad_value.hpp>
#include <stepd/context.hpp>
#include <stepd/nothing.hpp>
#include <stepd/outcome.hpp>
#include <stepd/plugin_definition.hpp>
#include <stepd/step.hpp>
#include <stepd/step_definition.hpp>
#include <stepd/thrown.hpp>
#include <string>
#include <string_view>
#include <utility>

namespace stepd::detail {

/// It is set once a workflow function is kept, so that its local objects end before `on_quiesce`.
inline std::atomic<void (*)()> evict_kept_functions{};

/// The body of STEPD_PLUGIN.
using DescribePlugin = void (*)(Plugin&);

/// The one plugin of a shared object, described on first use. It is never destroyed: calls may
/// still be running while the process ends.
template <DescribePlugin describe>
class DefinedPlugin {
 public:
  [[nodiscard]] static const stepd_plugin* abi(const char* id, const char* version) noexcept {
    try {
      static const stepd_plugin* const described = describe_once(id, version);
      return described;
    } catch (const std::exception& error) {
      return nothing(id, error.what());
    } catch (...) {
      return nothing(id, (thrown_type() + ": no std::exception").c_str());
    }
  }

 private:
  struct Kept {
    Plugin plugin;
    stepd_plugin described;
    const Kept* previous;  // The host may still hold the description of a replaced plugin.
  };

  /// What the ABI says of a plugin that cannot describe itself. It has no words for the reason; the
  /// host shows what is printed.
  [[nodiscard]] static const stepd_plugin* nothing(const char* id, const char* reason) noexcept {
    std::fprintf(stderr, "%s cannot describe itself: %s\n", id, reason);
    return nullptr;
  }

  [[nodiscard]] static const stepd_plugin* describe_once(const char* id, const char* version) {
    // An optimiser that knows the text splits it into instructions. The empty statement hides it,
    // so that the version can be found and replaced in the file, as the tests of deploys do.
    __asm__("" : "+r"(version));
    id_ = id;
    version_ = version;
    return kept(new_plugin());
  }

  [[nodiscard]] static Kept& new_plugin() {
    static Kept* newest = nullptr;
    newest = new Kept{Plugin(id_, version_), {}, newest};
    describe(newest->plugin);
    return *newest;
  }

  /// From here on it is the one that is started and ended.
  [[nodiscard]] static const stepd_plugin* kept(Kept& one) {
    plugin_ = &one.plugin;
    one.described = one.plugin.abi();
    if (plugin_->has_init() || plugin_->is_configurable()) one.described.init = &init;
    if (plugin_->has_quiesce()) one.described.quiesce = &quiesce;
    if (plugin_->is_configurable()) one.described.extension = &extension;
    return &one.described;
  }

  static const void* extension(const char* name) noexcept {
    static constexpr stepd_by_configuration by_configuration{sizeof(stepd_by_configuration), 0,
                                                             &describe_configured};
    return std::string_view(name) == STEPD_BY_CONFIGURATION ? &by_configuration : nullptr;
  }

  static const stepd_plugin* describe_configured(stepd_str configuration) noexcept {
    try {
      Kept& one = new_plugin();
      one.plugin.configure(text_of(configuration));
      unusable_.clear();
      return kept(one);
    } catch (...) {
      unusable_ = words_of_exception();
      return nullptr;
    }
  }

  static stepd_status init(const stepd_host*, stepd_str configuration,
                           void (*refuse)(void*, stepd_str), void* refusal) noexcept {
    std::string words = unusable_;
    try {
      if (words.empty()) {
        plugin_->init(text_of(configuration));
        return STEPD_OK;
      }
    } catch (...) {
      words = words_of_exception();
    }
    refuse(refusal, borrowed(words));
    return STEPD_INVALID;
  }

  /// For the operator. In a catch block only.
  [[nodiscard]] static std::string words_of_exception() {
    try {
      throw;
    } catch (const Refused& error) {
      return error.message;
    } catch (const std::exception& error) {
      return error.what();
    } catch (...) {
      return "its init threw " + thrown_type() + ", no std::exception";
    }
  }

  static stepd_status quiesce(std::int64_t budget_ms) noexcept {
    try {
      if (const auto evict = evict_kept_functions.load()) evict();
      plugin_->quiesce(std::chrono::milliseconds(budget_ms));
      return STEPD_OK;
    } catch (...) {
      return STEPD_UNAVAILABLE;  // the ABI has no words for it, and the process ends anyway
    }
  }

  static inline const char* id_ = nullptr;
  static inline const char* version_ = nullptr;
  static inline const Plugin* plugin_ = nullptr;
  static inline std::string unusable_;  // why the configuration cannot be used; empty: it can
};

}  // namespace stepd::detail

/// Makes the shared object a plugin: its note, its one exported symbol, and the head of the
/// function that describes it. Once per plugin, at namespace scope, outside any namespace.
#define STEPD_PLUGIN(ID, VERSION, PLUGIN)                                            \
  static void stepd_describe_plugin(::stepd::Plugin& PLUGIN);                        \
  STEPD_NOTE(ID, VERSION, STEPD_ABI_MINOR);                                          \
  extern "C" STEPD_EXPORT const stepd_plugin* stepd_plugin_v1() noexcept {           \
    return ::stepd::detail::DefinedPlugin<&stepd_describe_plugin>::abi(ID, VERSION); \
  }                                                                                  \
  static void stepd_describe_plugin(::stepd::Plugin& PLUGIN)
