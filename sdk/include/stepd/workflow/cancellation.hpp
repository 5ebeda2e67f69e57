#pragma once

#include <cstddef>
#include <exception>
#include <memory>
#include <set>
#include <source_location>
#include <stepd/outcome.hpp>
#include <stepd/separate_compilation.hpp>
#include <stepd/workflow/turn.hpp>
#include <string>
#include <string_view>
#include <utility>

namespace stepd {

/// Thrown where a workflow function waits, when its job rolls back. It is no std::exception. Steps
/// still run in a handler of it and in destructors. Any other wait throws it again.
struct FlowCancelled : Cancelled {
  std::string code{};     // The cause, such as "cancelled" or "deadline".
  std::string message{};  // The cause, for people.
};

namespace detail {

/// Knows whether a function's code is cleaning up, and raises its cancel. Only the function's
/// thread may call this class.
class Cancellation final {
 public:
  /// Marks the code of Flow::cleanup, which catches every exception.
  class Scope final {
   public:
    explicit Scope(Cancellation& owner)
        : owner_(&owner), uncaught_(std::exchange(owner.uncaught_, std::uncaught_exceptions())) {
      ++owner.scopes_;
    }
    Scope(const Scope&) = delete;
    Scope& operator=(const Scope&) = delete;
    ~Scope() {
      owner_->uncaught_ = uncaught_;
      --owner_->scopes_;
    }

   private:
    Cancellation* owner_;
    int uncaught_;
  };

  /// Returns whether the caller is a destructor, or is called by one during unwinding. An exception
  /// would end the process there. A lambda's name goes on after that of its destructor.
  [[nodiscard]] bool is_in_destructor(const std::source_location& caller) const {
    if (std::uncaught_exceptions() > uncaught_) return true;
    const std::string_view name = caller.function_name();
    const std::size_t tilde = name.rfind('~');
    const std::size_t end = name.find("()", tilde);
    return end != std::string_view::npos && !name.substr(end).starts_with("()::");
  }
  [[nodiscard]] bool is_in_scope() const { return scopes_ != 0; }

  /// An exception object lives until its handler ends, unless the function stores it.
  [[nodiscard]] bool allows_step() const {
    if (is_in_scope()) return true;
    return cause_.use_count() > 1 &&
           (std::uncaught_exceptions() > uncaught_ || std::current_exception() != nullptr);
  }

  void begin(const TurnCancel& cancel);
  [[nodiscard]] bool has_begun() const { return cause_ != nullptr; }
  [[nodiscard]] const FlowCancelled& cause() const { return *cause_; }

  /// True for a function that swallows the cancel again and again.
  [[nodiscard]] bool is_ignored() const;
  [[noreturn]] void raise();
  /// Raises the cancel in place of a step. If Flow::cleanup has caught it so far, the function only
  /// learns of it now, and has skipped nothing.
  [[noreturn]] void skip(std::string_view step) {
    if (has_reached_function_) note_skipped(step);
    raise();
  }
  void note_skipped(std::string_view step);
  [[nodiscard]] const std::set<std::string>& skipped() const { return skipped_; }

 private:
  struct Raised : FlowCancelled {
    std::shared_ptr<const FlowCancelled> cause;
  };

  std::shared_ptr<const FlowCancelled> cause_;  // Each exception object is a further owner.
  std::set<std::string> skipped_;
  std::size_t raises_ = 0;
  std::size_t scopes_ = 0;
  int uncaught_ = std::uncaught_exceptions();  // So many were in flight when the scope began.
  bool has_reached_function_ = false;
};

#if STEPD_DEFINITIONS

STEPD_INLINE void Cancellation::begin(const TurnCancel& cancel) {
  cause_ = std::make_shared<const FlowCancelled>(FlowCancelled{{}, cancel.code, cancel.message});
}

STEPD_INLINE bool Cancellation::is_ignored() const {
  constexpr std::size_t raises_max = 1000;
  return raises_ > raises_max;
}

STEPD_INLINE void Cancellation::raise() {
  ++raises_;
  has_reached_function_ |= !is_in_scope();
  if (is_ignored() && !is_in_scope()) throw Suspended{};
  throw Raised{*cause_, cause_};
}

STEPD_INLINE void Cancellation::note_skipped(std::string_view step) {
  constexpr std::size_t skipped_max = 10;
  if (skipped_.size() < skipped_max) skipped_.emplace(step);
}

#endif

}  // namespace detail
}  // namespace stepd
