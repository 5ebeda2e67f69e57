#include "host/features/access/access.hpp"

#include <utility>

#include "host/features/access/secret_text.hpp"
#include "storage/store.hpp"

namespace stepd::access {

Access::Access(storage::AccessStore& kept, const runtime::Clock& clock, FileToken file_token,
               Audit::Report report)
    : store(kept),
      tokens(kept, clock),
      sessions(clock, kept.shared(), file_token),
      audit(kept, clock, report),
      clock_(clock),
      file_token_(std::move(file_token)),
      report_(std::move(report)) {}

std::variant<Caller, Denial> Access::identify(std::string_view secret) {
  if (!secret.empty() && same_secret(secret, file_token_())) {
    return Caller{
        .actor = file_token_actor, .role = Role::administer, .file_token = std::string(secret)};
  }
  if (auto token = tokens.shown(secret)) {
    std::string actor = "token:" + token->name;
    const TokenState state = state_of(*token, clock_.now().wall);
    if (state != TokenState::active) return Denial{actor, "token_" + std::string(name_of(state))};
    TokenRole role = role_of(*token);
    return Caller{.actor = std::move(actor),
                  .role = operations::parse_role(role.name).value_or(Role::none),
                  .tenants = std::move(token->tenants),
                  .token = std::move(token->id),
                  .step_prefixes = std::move(role.step_prefixes)};
  }
  auto caller = sessions.shown(secret);
  if (!caller) return Denial{.why = "token_unknown"};
  if (!admits(*caller)) return Denial{caller->actor, "session_ended"};
  return *std::move(caller);
}

bool Access::still_admits(const Caller& caller) {
  if (!caller.claim) return admits(caller);
  const auto current = sign_on();
  return current && current->still_admits(caller);
}

std::chrono::milliseconds Access::recheck_interval() const {
  constexpr std::chrono::milliseconds within_a_second{900};
  return store.shared() != nullptr ? within_a_second - cached_for : within_a_second;
}

bool Access::admits(const Caller& caller) {
  if (!caller.file_token.empty() && !same_secret(caller.file_token, file_token_())) return false;
  return (caller.token.empty() || tokens.is_active(caller.token)) &&
         (caller.session.empty() || sessions.goes_on(caller));
}

bool Access::turned_away(Deed deed) {
  constexpr std::size_t a_minute_max = 10;
  const std::size_t count = turned_away_.add(deed.door, clock_.steady());
  if (count == a_minute_max + 1) report_("turned away again and again address=" + deed.door);
  const bool too_often = count > a_minute_max;
  too_often ? audit.count_refusal() : audit.note_refusal(std::move(deed));
  return too_often;
}

std::shared_ptr<const SignOn> Access::sign_on() const {
  const std::scoped_lock lock(mutex_);
  return sign_on_;
}

void Access::replace_sign_on(std::shared_ptr<const SignOn> next) {
  const std::scoped_lock lock(mutex_);
  sign_on_ = std::move(next);
}

}  // namespace stepd::access
