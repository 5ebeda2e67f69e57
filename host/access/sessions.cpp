#include "host/access/sessions.hpp"

#include <utility>

#include "host/access/secret_text.hpp"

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
  const std::scoped_lock lock(mutex_);
  held_.erase(caller.session);
}

std::optional<Caller> Sessions::shown(std::string_view secret) {
  const std::string hash = hash_of(secret);
  const std::scoped_lock lock(mutex_);
  const auto found = held_.find(hash);
  if (found == held_.end() || found->second.until <= clock_.steady()) return std::nullopt;
  Caller caller = found->second.caller;
  caller.is_invited = caller.session.empty();
  if (caller.is_invited) held_.erase(found);
  return caller;
}

bool Sessions::goes_on(const Caller& caller) {
  const std::scoped_lock lock(mutex_);
  const auto found = held_.find(caller.session);
  return found != held_.end() && clock_.steady() < found->second.until;
}

}  // namespace stepd::access
