#include "host/features/access/sessions.hpp"

#include <utility>

#include "host/features/access/secret_text.hpp"
#include "host/features/access/tokens.hpp"

namespace stepd::access {

std::string Sessions::invite(const Caller& caller) {
  std::string secret = random_digits(32);
  hold(hash_of(secret), caller, std::chrono::minutes(1));
  return secret;
}

std::string Sessions::begin(const Caller& caller) {
  std::string secret = random_digits(32);
  Caller of_browser = caller;
  of_browser.session = hash_of(secret);
  hold(of_browser.session, of_browser, std::chrono::hours(12));
  return secret;
}

void Sessions::hold(const std::string& hash, Caller caller, engine::Duration span) {
  constexpr std::size_t of_one_actor_max = 100;
  if (shared_ != nullptr) {
    const bool is_of_file = caller.actor == file_token_actor;
    return shared_->begin_session(
        {.hash = hash,
         .actor = caller.actor,
         .role = std::string(name_of(caller.role)),
         .tenants = caller.tenants,
         .token = is_of_file ? hash_of(hash + caller.file_token) : caller.token,
         .is_invitation = caller.session.empty()},
        span, of_one_actor_max);
  }
  const engine::SteadyPoint now = clock_.steady();
  const std::scoped_lock lock(mutex_);
  std::erase_if(held_, [now](const auto& each) { return each.second.until <= now; });
  std::multimap<engine::SteadyPoint, std::string> own;
  for (const auto& [key, held] : held_) {
    if (held.caller.actor == caller.actor) own.emplace(held.until, key);
  }
  if (own.size() >= of_one_actor_max) held_.erase(own.begin()->second);
  held_.emplace(hash, Held{std::move(caller), now + span});
}

void Sessions::end(const Caller& caller) {
  if (shared_ != nullptr) shared_->end_session(caller.session);
  const std::scoped_lock lock(mutex_);
  held_.erase(caller.session);
}

std::optional<Caller> Sessions::shown(std::string_view secret) {
  std::optional<Caller> caller = find(hash_of(secret));
  if (caller) caller->is_invited = caller->session.empty();
  return caller;
}

bool Sessions::goes_on(const Caller& caller) { return find(caller.session).has_value(); }

/// It uses an invitation up.
std::optional<Caller> Sessions::find(const std::string& hash) {
  {
    const std::scoped_lock lock(mutex_);
    const auto found = held_.find(hash);
    if (found != held_.end() && clock_.steady() < found->second.until) {
      Caller caller = found->second.caller;
      if (caller.session.empty()) held_.erase(found);
      return caller;
    }
  }
  return shared_ != nullptr ? find_shared(hash) : std::nullopt;
}

std::optional<Caller> Sessions::find_shared(const std::string& hash) {
  const engine::SteadyPoint now = clock_.steady();
  std::optional<storage::SessionRow> row = shared_->use_session(hash);
  if (!row) return std::nullopt;
  const bool is_of_file = row->actor == file_token_actor;
  const std::string file_token = is_of_file ? file_token_() : "";
  if (is_of_file && !same_secret(row->token, hash_of(hash + file_token))) return std::nullopt;
  Caller caller{.actor = row->actor,
                .role = operations::parse_role(row->role).value_or(Role::none),
                .tenants = row->tenants,
                .token = is_of_file ? "" : row->token,
                .session = row->is_invitation ? "" : hash,
                .file_token = file_token};
  if (row->is_invitation) return caller;
  const std::scoped_lock lock(mutex_);
  std::erase_if(held_, [now](const auto& each) { return each.second.until <= now; });
  held_.insert_or_assign(hash, Held{caller, now + cached_for});
  return caller;
}

}  // namespace stepd::access
