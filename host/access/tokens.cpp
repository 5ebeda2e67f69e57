#include "host/access/tokens.hpp"

#include <algorithm>

#include "host/access/secret_text.hpp"
#include "storage/store.hpp"

namespace stepd::access {
namespace {

constexpr std::string_view token_mark = "stepd_";
constexpr std::size_t id_bytes = 6;

}  // namespace

TokenState state_of(const storage::TokenRow& token, engine::TimePoint now) {
  if (token.revoked_at) return TokenState::revoked;
  return token.expires_at && *token.expires_at <= now ? TokenState::expired : TokenState::active;
}

std::string_view name_of(TokenState state) {
  if (state == TokenState::active) return "active";
  return state == TokenState::expired ? "expired" : "revoked";
}

bool is_shaped_as_token(std::string_view text) { return text.starts_with(token_mark); }

std::string_view id_of_token(std::string_view text) {
  return is_shaped_as_token(text) ? text.substr(token_mark.size(), 2 * id_bytes) : text;
}

Tokens::Tokens(storage::AccessStore& store, const runtime::Clock& clock)
    : store_(store), clock_(clock) {
  for (const storage::TokenRow& row : store.tokens()) by_id_.emplace(row.id, row);
}

Tokens::Made Tokens::add(storage::TokenRow wanted) {
  wanted.id = random_digits(id_bytes);
  std::string token = std::string(token_mark) + wanted.id + "_" + random_digits(32);
  wanted.hash = hash_of(token);
  wanted.made_at = clock_.now().wall;
  const std::scoped_lock lock(mutex_);
  store_.keep(wanted);
  by_id_[wanted.id] = wanted;
  return {std::move(wanted), std::move(token)};
}

std::optional<storage::TokenRow> Tokens::revoke(std::string_view id) {
  const std::scoped_lock lock(mutex_);
  const auto found = by_id_.find(id);
  if (found == by_id_.end()) return std::nullopt;
  storage::TokenRow& row = found->second;
  if (!row.revoked_at) row.revoked_at = clock_.now().wall;
  store_.keep(row);
  return row;
}

std::vector<storage::TokenRow> Tokens::all() {
  const std::scoped_lock lock(mutex_);
  std::vector<storage::TokenRow> rows;
  for (const auto& [id, row] : by_id_) rows.push_back(row);
  std::ranges::stable_sort(rows, {}, &storage::TokenRow::made_at);
  return rows;
}

std::optional<storage::TokenRow> Tokens::shown(std::string_view token) {
  if (!is_shaped_as_token(token)) return std::nullopt;
  const std::string hash = hash_of(token);
  const engine::TimePoint now = clock_.now().wall;
  const engine::TimePoint today = std::chrono::floor<std::chrono::days>(now);
  const std::scoped_lock lock(mutex_);
  const auto found = by_id_.find(id_of_token(token));
  if (found == by_id_.end() || !same_secret(found->second.hash, hash)) return std::nullopt;
  storage::TokenRow& row = found->second;
  if (row.used_on == today || state_of(row, now) != TokenState::active) return row;
  row.used_on = today;
  try {
    store_.keep(row);
  } catch (const storage::StoreError&) {
    // A full disk keeps nobody from looking at it; the day is written with the next one.
  }
  return row;
}

bool Tokens::is_active(std::string_view id) {
  const std::scoped_lock lock(mutex_);
  const auto found = by_id_.find(id);
  return found != by_id_.end() && state_of(found->second, clock_.now().wall) == TokenState::active;
}

}  // namespace stepd::access
