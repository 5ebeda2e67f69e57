#include "host/features/access/tokens.hpp"

#include <algorithm>

#include "host/features/access/secret_text.hpp"
#include "storage/store.hpp"

namespace stepd::access {
namespace {

constexpr std::string_view token_mark = "stepd_";
constexpr std::size_t id_bytes = 6;

/// A worker uses its new token only when the old one ends (U1).
bool has_taken_over(const storage::TokenRow& next, const storage::TokenRow& old) {
  return next.name == old.name && !next.revoked_at &&
         (!next.expires_at || next.expires_at > old.expires_at) &&
         (next.used_on || !old.used_on || role_of(next).name == "work");
}

}  // namespace

std::vector<storage::TokenRow> expiring_tokens(const std::vector<storage::TokenRow>& tokens,
                                               engine::TimePoint now) {
  std::vector<storage::TokenRow> found;
  for (const storage::TokenRow& token : tokens) {
    if (!token.expires_at || token.revoked_at) continue;
    const engine::TimePoint end = *token.expires_at;
    // A short-lived token would otherwise be announced from its first day.
    const auto notice = std::min<engine::Duration>(expiry_notice, (end - token.made_at) / 4);
    if (std::chrono::abs(end - now) > notice || (end <= now && !token.used_on)) continue;
    const auto replaces = [&token](const auto& next) { return has_taken_over(next, token); };
    if (std::ranges::none_of(tokens, replaces)) found.push_back(token);
  }
  return found;
}

TokenState state_of(const storage::TokenRow& token, engine::TimePoint now) {
  if (token.revoked_at) return TokenState::revoked;
  return token.expires_at && *token.expires_at <= now ? TokenState::expired : TokenState::active;
}

std::string_view name_of(TokenState state) {
  if (state == TokenState::active) return "active";
  return state == TokenState::expired ? "expired" : "revoked";
}

TokenRole role_of(const storage::TokenRow& token) {
  std::size_t end = token.role.find(' ');
  TokenRole role{.name = token.role.substr(0, end)};
  while (end != std::string::npos) {
    const std::size_t begin = end + 1;
    end = token.role.find(' ', begin);
    role.step_prefixes.push_back(token.role.substr(begin, end - begin));
  }
  return role;
}

std::string stored_text(const TokenRole& role) {
  std::string text = role.name;
  for (const std::string& prefix : role.step_prefixes) text.append(" ").append(prefix);
  return text;
}

bool is_shaped_as_token(std::string_view text) { return text.starts_with(token_mark); }

std::string_view id_of_token(std::string_view text) {
  return is_shaped_as_token(text) ? text.substr(token_mark.size(), 2 * id_bytes) : text;
}

Tokens::Tokens(storage::AccessStore& store, const runtime::Clock& clock)
    : store_(store), shared_(store.shared()), clock_(clock) {
  if (shared_ != nullptr) return;
  for (const storage::TokenRow& row : store.tokens()) by_id_.emplace(row.id, Cached{row});
}

Tokens::Made Tokens::add(storage::TokenRow wanted) {
  wanted.id = random_digits(id_bytes);
  std::string token = std::string(token_mark) + wanted.id + "_" + random_digits(32);
  wanted.hash = hash_of(token);
  wanted.made_at = clock_.now().wall;
  store_.keep(wanted);
  if (shared_ == nullptr) {
    const std::scoped_lock lock(mutex_);
    by_id_[wanted.id] = {wanted};
  }
  return {std::move(wanted), std::move(token)};
}

std::optional<storage::TokenRow> Tokens::revoke(std::string_view id) {
  if (shared_ != nullptr) return revoke_shared(std::string(id));
  const std::scoped_lock lock(mutex_);
  const auto found = by_id_.find(id);
  if (found == by_id_.end()) return std::nullopt;
  storage::TokenRow& row = found->second.row;
  if (!row.revoked_at) row.revoked_at = clock_.now().wall;
  store_.keep(row);
  return row;
}

std::optional<storage::TokenRow> Tokens::revoke_shared(const std::string& id) {
  const engine::TimePoint now = clock_.now().wall;
  {
    const std::scoped_lock lock(mutex_);
    revoked_here_.emplace(id, now);
  }
  std::optional<storage::TokenRow> row = shared_->revoke(id, now);
  const std::scoped_lock lock(mutex_);
  if (!row) revoked_here_.erase(id);
  return row;
}

void Tokens::apply_own_revocation(storage::TokenRow& row) const {
  const auto revoked = revoked_here_.find(row.id);
  if (!row.revoked_at && revoked != revoked_here_.end()) row.revoked_at = revoked->second;
}

/// Of a shared store as it is recorded: a revocation that failed is still to be repeated.
std::vector<storage::TokenRow> Tokens::all() {
  if (shared_ != nullptr) return store_.tokens();
  const std::scoped_lock lock(mutex_);
  std::vector<storage::TokenRow> rows;
  rows.reserve(by_id_.size());
  for (const auto& [id, cached] : by_id_) rows.push_back(cached.row);
  std::ranges::stable_sort(rows, {}, &storage::TokenRow::made_at);
  return rows;
}

/// That there is no such token is not cached, so a new one works on every host at once.
std::optional<storage::TokenRow> Tokens::find(std::string_view id) {
  const engine::SteadyPoint now = clock_.steady();
  std::unique_lock lock(mutex_);
  auto found = by_id_.find(id);
  const bool is_known = found != by_id_.end();
  if (shared_ != nullptr && (!is_known || now - found->second.asked_at >= cached_for)) {
    const bool outlasts_outage = is_known && found->second.row.role == "observe" &&
                                 now - found->second.asked_at < observer_cached_for;
    lock.unlock();
    try {
      std::optional<storage::TokenRow> read = shared_->token(std::string(id));
      if (!read) return std::nullopt;
      lock.lock();
      found = by_id_.insert_or_assign(std::string(id), Cached{*std::move(read), now}).first;
    } catch (const storage::StoreError& error) {
      if (error.kind != storage::StoreError::Kind::away || !outlasts_outage) throw;
      lock.lock();
    }
  }
  if (found == by_id_.end()) return std::nullopt;
  apply_own_revocation(found->second.row);
  return found->second.row;
}

void Tokens::note_use(const std::string& id, engine::TimePoint day) try {
  std::unique_lock lock(mutex_);
  storage::TokenRow& row = by_id_.at(id).row;
  row.used_on = day;
  if (shared_ == nullptr) return store_.keep(row);
  lock.unlock();
  shared_->note_use(id, day);
} catch (const storage::StoreError&) {
  return;  // a full disk must not lock anybody out; the day is written with the next one
}

std::optional<storage::TokenRow> Tokens::shown(std::string_view token) {
  if (!is_shaped_as_token(token)) return std::nullopt;
  const std::string hash = hash_of(token);
  std::optional<storage::TokenRow> row = find(id_of_token(token));
  if (!row || !same_secret(row->hash, hash)) return std::nullopt;
  const engine::TimePoint now = clock_.now().wall;
  const engine::TimePoint today = std::chrono::floor<std::chrono::days>(now);
  if (row->used_on == today || state_of(*row, now) != TokenState::active) return row;
  row->used_on = today;
  note_use(row->id, today);
  return row;
}

bool Tokens::is_active(std::string_view id) {
  const std::optional<storage::TokenRow> row = find(id);
  return row && state_of(*row, clock_.now().wall) == TokenState::active;
}

}  // namespace stepd::access
