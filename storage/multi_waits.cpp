#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "storage/exchange.hpp"

/// A multi-wait takes events of several keys (E15). It is stored as one wait for each key, so each
/// has its place in that key's line.
namespace stepd::storage {

WaitSlot first_slot(const engine::StepWait& said) {
  if (!said.multi) return {.step = said.step};
  const auto count = static_cast<std::uint32_t>(said.multi->keys.size());
  return {.step = said.step, .multi = MultiWaitKey{.count = count}};
}

void Exchange::end_wait(JobId job, const WaitSlot& slot) {
  if (!slot.multi) return rows_.end_wait(job, slot);
  for (MultiWaitKey key{.count = slot.multi->count}; key.place < key.count; ++key.place) {
    rows_.end_wait(job, {slot.step, key});
  }
}

/// As in `listen_for_event`, a wait that is said again keeps its places, or its events (E9).
void Exchange::listen_for_events(const Change& change, const engine::StepWait& said) {
  const JobId job = change.job;
  if (!given_.empty()) return send({.job = job, .posts = given_}, change.now());
  const auto call = rows_.call_waiting(job, first_slot(said));
  if (call == said.call && !said.key.empty()) return;
  if (call) end_wait(job, first_slot(said));
  if (said.key.empty()) return;

  const auto& [keys, count] = *said.multi;
  rows_.expect_events(job, *said.multi);
  std::vector<engine::TakenEvent> heads;  // These are the oldest events of the keys that have any.
  const auto look_at = [&](const std::string& key) {
    if (auto event = first_kept(job, key, said.since)) heads.push_back(*std::move(event));
  };
  std::ranges::for_each(keys, look_at);
  Mail mail{.job = job};
  for (std::size_t bytes = 0; !heads.empty();) {
    const auto oldest = std::ranges::min_element(heads, {}, &engine::TakenEvent::number);
    mail.posts.push_back({said.step, said.call, std::move(*oldest)});
    heads.erase(oldest);
    const engine::TakenEvent& event = mail.posts.back().event;
    rows_.give(event.number, {job, {said.step}, said.call});
    note_given(event.id, job);
    bytes += event.data.view().size();
    if (mail.posts.size() >= count || bytes > engine::WantedEvents::bytes_max) break;
    look_at(event.key);
  }
  if (!mail.posts.empty()) return send(std::move(mail), change.now());
  for (MultiWaitKey key{.count = static_cast<std::uint32_t>(keys.size())}; key.place < key.count;
       ++key.place) {
    rows_.begin_wait({job, {said.step, key}, said.call}, keys[key.place]);
  }
}

}  // namespace stepd::storage
