#pragma once

#include <chrono>
#include <cstdint>
#include <span>
#include <string>
#include <unordered_map>

namespace stepd::storage::postgres {

/// Whether the server plans a statement for each set of values, or once for all of them.
enum class Plans : std::uint8_t { custom, generic };

/// One more column for a `SELECT set_config(…)`, which selects the plans of this transaction.
[[nodiscard]] const char* plan_setting(Plans plans);

/// Decides which statements of one connection are prepared, and knows their names. One thread.
class PreparedStatements {
 public:
  /// How a statement is to be sent.
  struct Use {
    std::string name{};           // empty: without a name
    bool is_new = false;          // it must be prepared first
    bool discards_plans = false;  // DISCARD PLANS must go before it
  };

  /// No statement is prepared outside a session.
  void begin_session();
  void end_session() noexcept;
  /// The server has lost a statement, so no later session prepares any.
  void give_up() { has_given_up_ = true; }

  [[nodiscard]] Use use(const std::string& sql, std::span<const unsigned> parameter_types);
  /// The server has not prepared the statement of this name.
  void forget(const std::string& name);

 private:
  struct Known {
    std::uint32_t uses = 0;
    std::string name{};
  };

  std::unordered_map<std::string, Known> known_;  // by text and parameter types
  std::uint64_t names_given_ = 0;
  std::chrono::steady_clock::time_point planned_at_{};
  bool is_in_session_ = false;
  bool has_given_up_ = false;
};

}  // namespace stepd::storage::postgres
