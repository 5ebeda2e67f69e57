#pragma once

#include <chrono>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/runtime/clock.hpp"
#include "storage/access_store.hpp"

namespace stepd::access {

/// How long a host relies on a token or session that it has read from a shared store.
inline constexpr std::chrono::milliseconds cached_for{400};
/// The same for a token of the role `observe` while the store is away, so that monitoring can read
/// the metrics that report the outage.
inline constexpr std::chrono::minutes observer_cached_for{5};

enum class TokenState : std::uint8_t { active, expired, revoked };
[[nodiscard]] TokenState state_of(const storage::TokenRow& token, engine::TimePoint now);
[[nodiscard]] std::string_view name_of(TokenState state);

/// An expiry is announced this long before it comes (X11).
inline constexpr std::chrono::days expiry_notice{14};

/// Returns the tokens that expire soon, or were in use and have just expired. A
/// token does not count once a longer-lived one of its name has taken over.
[[nodiscard]] std::vector<storage::TokenRow> expiring_tokens(
    const std::vector<storage::TokenRow>& tokens, engine::TimePoint now);

/// What `TokenRow::role` holds, such as "read" or "work shop. mail.". A version that knows no
/// workers takes the latter for an unknown role, which opens nothing.
struct TokenRole {
  std::string name{};
  std::vector<std::string> step_prefixes{};
};
[[nodiscard]] TokenRole role_of(const storage::TokenRow& token);
[[nodiscard]] std::string stored_text(const TokenRole& role);

[[nodiscard]] bool is_shaped_as_token(std::string_view text);
/// Of what is shaped so; any other text is taken for an id itself.
[[nodiscard]] std::string_view id_of_token(std::string_view text);

/// All tokens there are; one reads `stepd_ID_SECRET` (X7). Any thread. What changes one throws
/// StoreError. On a shared store so does any call, unless the token was read recently (N14).
class Tokens {
 public:
  /// Both are borrowed and outlive it.
  Tokens(storage::AccessStore& store, const runtime::Clock& clock);

  struct Made {
    storage::TokenRow row;
    std::string token;  // nobody keeps it
  };
  /// Of `wanted` its name, role, tenants and end count.
  [[nodiscard]] Made add(storage::TokenRow wanted);
  /// Nothing: there is none of this id. It is refused from here on even if that cannot be stored.
  std::optional<storage::TokenRow> revoke(std::string_view id);
  /// The oldest first.
  [[nodiscard]] std::vector<storage::TokenRow> all();

  /// The one that this is the text of, in whatever state; an active one counts as used.
  [[nodiscard]] std::optional<storage::TokenRow> shown(std::string_view token);
  [[nodiscard]] bool is_active(std::string_view id);

 private:
  struct Cached {
    storage::TokenRow row;
    engine::SteadyPoint asked_at{};
  };
  [[nodiscard]] std::optional<storage::TokenRow> find(std::string_view id);
  [[nodiscard]] std::optional<storage::TokenRow> revoke_shared(const std::string& id);
  void note_use(const std::string& id, engine::TimePoint day);
  /// With the mutex held.
  void apply_own_revocation(storage::TokenRow& row) const;

  storage::AccessStore& store_;
  storage::SharedAccess* const shared_;
  const runtime::Clock& clock_;
  std::mutex mutex_;  // guards the rest; held until a change is on disk, unless the store is shared
  std::map<std::string, Cached, std::less<>> by_id_;       // all, unless the store is shared
  std::map<std::string, engine::TimePoint> revoked_here_;  // of a shared store, stored or not
};

}  // namespace stepd::access
