#pragma once

#include <cstdint>
#include <exception>

namespace stepd::storage::postgres {

/// What a write transaction may touch (N21). All but `store` are shared, and include `jobs`.
enum class Access : std::uint8_t {
  jobs,     ///< It creates jobs, and changes those that `JobLocks` allows.
  claims,   ///< It has the claim lock, so it may give jobs a holder.
  permits,  ///< It has the permit lock, which guards permits, events and messages.
  store,    ///< It is exclusive, so no other write runs.
};

[[nodiscard]] constexpr bool includes(Access granted, Access needed) {
  return granted == Access::store || granted == needed || needed == Access::jobs;
}

/// Ends a shared write whose work needs more access. `CommitLog` repeats the work exclusively.
class AccessTooNarrow final : public std::exception {
 public:
  [[nodiscard]] const char* what() const noexcept override {
    return "a shared write has needed a row outside its locks";
  }
};

}  // namespace stepd::storage::postgres
