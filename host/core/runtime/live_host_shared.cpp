#include <algorithm>
#include <utility>

#include "host/core/runtime/live_host.hpp"

/// What LiveHost does only on a shared store.
namespace stepd::runtime {
namespace {

constexpr engine::Duration blocked_max = std::chrono::seconds(5);
constexpr const char* not_answering = "the database has not answered for 5 s";

}  // namespace

void LiveHost::share(storage::SharedStore& store, storage::Reader& own_reader, Peers& peers) {
  shared_ = &store;
  committer_reader_ = &own_reader;
  peers_ = &peers;
}

/// Beside other hosts the waits on record already follow the database's clock.
engine::Epoch LiveHost::take_shared_store() {
  const storage::Membership membership = peers_->membership();
  if (membership.alone) {
    at_.store.move_waits(membership.epoch, at_.clock.now().wall, engine::Duration::zero());
  }
  settings_.engine.host_number = membership.number;
  settings_.engine.shares_work = peers_->shares_work();
  return membership.epoch;
}

storage::Hosts* LiveHost::hosts() { return peers_ != nullptr ? &peers_->hosts() : nullptr; }

engine::Epoch LiveHost::epoch() const {
  return peers_ != nullptr ? peers_->membership().epoch : engine::Epoch{};
}

void LiveHost::hosts_changed(const engine::HostsChanged& change) {
  inbox_.put([&](EngineMail& mail) { mail.events.emplace_back(change); });
  if (!change.some_ended) return;
  committer_->look_for_bundles();
  if (listeners_.on_definitions) listeners_.on_definitions();
}

engine::Duration LiveHost::stuck_for() { return std::max(engine_->silent_for(), blocked_for()); }

engine::Duration LiveHost::blocked_for() const {
  const bool is_transferring = shared_ != nullptr && shared_->is_transferring();
  return is_transferring ? engine::Duration{} : committer_->blocked_for();
}

std::string LiveHost::write_failure() const {
  return committer_->is_away() ? committer_->trouble() : std::string();
}

std::optional<std::string> LiveHost::outage() const {
  if (!log_ || closed_.load()) return std::nullopt;
  if (std::string reason = write_failure(); !reason.empty()) return reason;
  if (blocked_for() > blocked_max) return not_answering;
  return std::nullopt;
}

void LiveHost::release_waiters(bool calls_must_end) {
  if (calls_must_end) desk_.give_up(Question::blob, {});
  const bool is_blocked = blocked_for() > blocked_max;
  if (!is_blocked && !calls_must_end) return;
  const std::string unknown =
      std::string(is_blocked ? not_answering : "this host's heartbeats are not answered") +
      "; it is not known whether this was recorded: ask again with the same ";
  desk_.give_up(Question::event, unknown + "id");
  if (!is_blocked) return;
  desk_.give_up(Question::submit, unknown + "key");
  desk_.give_up(Question::verb, unknown + "request id");
}

void LiveHost::learn_queues() {
  if (!log_ || log_->wait_for_definitions(at_.reader.definitions_revision(), blocked_max)) return;
  throw storage::StoreError(storage::StoreError::Kind::away,
                            "this host has not read the current queues from the database in 5 s");
}

/// What is no longer there may have been removed by an earlier try of the same request.
EventAnswer LiveHost::confirmed(EventAnswer answer) {
  const auto* refusal = std::get_if<NotPossible>(&answer);
  const bool is_gone = refusal != nullptr && refusal->not_found;
  if (peers_ == nullptr || !(is_gone || std::holds_alternative<Done>(answer))) return answer;
  const auto doubt = peers_->wait_for_confirmation();
  if (!doubt) return answer;
  return StoreUnsure{"the change is stored, but may not be in effect on all hosts yet: " + *doubt};
}

}  // namespace stepd::runtime
