#pragma once

#include <stepd/context.hpp>
#include <utility>

namespace stepd {
namespace detail {

/// Makes a context this thread's current call for as long as it lives.
class CurrentCall final {
 public:
  /// `steps` are those of the call's plugin.
  CurrentCall(Context& context, const PluginSteps* steps) noexcept
      : outer_(std::exchange(of_thread(), &context)) {
    context.steps_ = steps;
  }
  ~CurrentCall() { of_thread() = outer_; }
  CurrentCall(const CurrentCall&) = delete;
  CurrentCall& operator=(const CurrentCall&) = delete;

  [[nodiscard]] static Context*& of_thread() noexcept {
    static thread_local Context* context = nullptr;
    return context;
  }

 private:
  Context* outer_;
};

}  // namespace detail

/// Returns the call of the step that this thread runs, for code that is not handed its context. It
/// is null in a workflow function, in a message saga, and in a thread that the step has started.
[[nodiscard]] inline Context* current_call() noexcept { return detail::CurrentCall::of_thread(); }

}  // namespace stepd
