#pragma once

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "model/assertion.hpp"
#include "model/permit.hpp"
#include "model/rare.hpp"
#include "model/record.hpp"

namespace stepd::engine {

/// What the engine knows of one job's permits, and what this turn does to them.
class JobPermits {
 public:
  struct Known {
    Permit permit;
    bool is_answered = false;  // the store has told its state
  };

  [[nodiscard]] bool empty() const { return known_.empty(); }
  [[nodiscard]] const std::map<PermitSlot, Known>& all() const { return known_; }
  [[nodiscard]] bool has_changes() const { return static_cast<bool>(changes_); }

  /// A call asks for the permits of its limits one by one, so the last one stands for all.
  [[nodiscard]] const Known* find(PermitSlot slot) const {
    const auto found = known_.find(slot);
    if (found == known_.end()) return nullptr;
    const Known* later = is_of_call(slot) ? find(slot + next_limit_slot) : nullptr;
    return later != nullptr ? later : &found->second;
  }
  [[nodiscard]] bool is_vacant() const { return known_.contains(vacancy_slot); }
  /// An earlier message with the job's correlation id is not handled yet (M34).
  [[nodiscard]] bool awaits_predecessor() const {
    const Known* known = find(order_slot);
    return known != nullptr && is_waiting(known->permit.state);
  }
  /// The store has said that the step has to wait, for its own request or for its job's place.
  [[nodiscard]] bool waits(PermitSlot step) const {
    if (known_.empty()) return false;
    if (awaits_predecessor()) return true;
    const Known* known = find(is_vacant() ? return_slot : step);
    return known != nullptr && known->is_answered && is_waiting(known->permit.state);
  }
  [[nodiscard]] bool is_granted(PermitSlot slot) const {
    const Known* known = find(slot);
    return known != nullptr && known->permit.state == PermitState::granted;
  }
  [[nodiscard]] bool awaits_answer() const {
    return std::ranges::any_of(known_, [](const auto& one) { return !one.second.is_answered; });
  }

  void load(const std::vector<Permit>& permits) {
    for (const Permit& permit : permits) known_.emplace(permit.slot, Known{permit, true});
  }
  /// False: it is about an earlier request.
  bool hear(const Permit& news) {
    const auto found = known_.find(news.slot);
    if (found == known_.end() || found->second.permit.ticket != news.ticket) return false;
    auto& [permit, is_answered] = found->second;
    is_answered = true;
    permit.key = news.key;  // The store may have chosen another spelling.
    permit.cancelled = permit.cancelled || news.cancelled;
    // A use may be on its way to the store, which refuses it if this news contradicts it.
    if (permit.state != PermitState::used) permit.state = news.state;
    return true;
  }

  void request(PermitRequest asked) {
    known_.insert_or_assign(asked.permit.slot,
                            Known{asked.permit, asked.permit.slot == vacancy_slot});
    changes_.ensure().requests.push_back(std::move(asked));
  }
  /// This and `release` also concern the call's later permits.
  void use(PermitSlot slot) {
    Permit& permit = known_.at(slot).permit;
    assert_that(permit.state == PermitState::granted, permit.job,
                "a job uses only a permit that it was granted");
    permit.state = PermitState::used;
    changes_.ensure().updates.push_back(update_of(permit, PermitUpdate::Kind::use));
    if (has_later(slot)) use(slot + next_limit_slot);
  }
  void reorder(PermitSlot slot, std::int32_t priority) {
    Permit& permit = known_.at(slot).permit;
    permit.turn = turn_of(permit.since, priority);
    PermitUpdate update = update_of(permit, PermitUpdate::Kind::reorder);
    update.priority = priority;
    changes_.ensure().updates.push_back(std::move(update));
  }
  void release(PermitSlot slot, CallHealth health) {
    if (has_later(slot)) release(slot + next_limit_slot, health);
    PermitUpdate update = update_of(known_.at(slot).permit, PermitUpdate::Kind::release);
    update.health = health;
    const std::int64_t ticket = update.ticket;
    known_.erase(slot);
    PermitChanges& changes = changes_.ensure();
    const auto is_it = [ticket](const PermitRequest& one) { return one.permit.ticket == ticket; };
    if (std::erase_if(changes.requests, is_it) != 0) return;
    changes.updates.push_back(std::move(update));
  }
  /// Returns whether the job has just regained the place that it had left in its queue (Q19).
  bool end_vacancy() {
    if (!is_granted(return_slot)) return false;
    release(return_slot, CallHealth::unknown);
    release(vacancy_slot, CallHealth::unknown);
    return true;
  }
  void count_skipped(SemaphoreOwner schedule) { changes_.ensure().skipped = std::move(schedule); }

  /// Ends the turn; see Change::permits.
  [[nodiscard]] Rare<PermitChanges> take_changes(TimePoint now, bool with_head) {
    if (!changes_ && (!with_head || known_.empty())) return {};
    PermitChanges& changes = changes_.ensure();
    changes.now = now;
    changes.knows_cancellation =
        std::ranges::any_of(known_, [](const auto& one) { return one.second.permit.cancelled; });
    return std::move(changes_);
  }

 private:
  [[nodiscard]] bool has_later(PermitSlot slot) const {
    return is_of_call(slot) && known_.contains(slot + next_limit_slot);
  }
  [[nodiscard]] static PermitUpdate update_of(const Permit& permit, PermitUpdate::Kind kind) {
    return {.kind = kind,
            .slot = permit.slot,
            .ticket = permit.ticket,
            .owner = permit.owner,
            .key = permit.key};
  }

  std::map<PermitSlot, Known> known_;
  Rare<PermitChanges> changes_;
};

}  // namespace stepd::engine
