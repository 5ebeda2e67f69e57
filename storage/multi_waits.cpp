#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "storage/exchange.hpp"

/// A multi-wait takes events of several keys (E15). It is stored as one wait for each key, so each
/// has its place in that key's line. A backend knows a wait by its job and step. The multi-wait is
/// its job's only step, so its rows have steps that no job can have, which also tell their count.
namespace stepd::storage {
namespace {

constexpr engine::StepIndex multi_wait_mark = 1U << 30U;
constexpr unsigned key_place_bits = 8;
static_assert(engine::WantedEvents::keys_max < (1U << key_place_bits));

engine::StepIndex step_of_key(std::size_t place, std::size_t count) {
  return multi_wait_mark | static_cast<engine::StepIndex>((count << key_place_bits) | place);
}

}  // namespace

engine::StepIndex stored_step(const engine::StepWait& said) {
  return said.multi ? step_of_key(0, said.multi->keys.size()) : said.step;
}

EventWait Exchange::end_wait(EventWait stored) {
  if (stored.step < multi_wait_mark) {
    rows_.end_wait(stored.job, stored.step);
    return stored;
  }
  const std::size_t count = (stored.step - multi_wait_mark) >> key_place_bits;
  for (std::size_t place = 0; place < count; ++place) {
    rows_.end_wait(stored.job, step_of_key(place, count));
  }
  return {.job = stored.job, .step = 0, .call = stored.call};
}

/// As in `listen_for_event`, a wait that is said again keeps its places, or its events (E9).
void Exchange::listen_for_events(const Change& change, const engine::StepWait& said) {
  const JobId job = change.job;
  if (!given_.empty()) return send({.job = job, .posts = given_}, change.now());
  const auto call = rows_.call_waiting(job, stored_step(said));
  if (call == said.call && !said.key.empty()) return;
  if (call) end_wait({.job = job, .step = stored_step(said)});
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
    rows_.give(event.number, {job, said.step, said.call});
    note_given(event.id, job);
    bytes += event.data.view().size();
    if (mail.posts.size() >= count || bytes > engine::WantedEvents::bytes_max) break;
    look_at(event.key);
  }
  if (!mail.posts.empty()) return send(std::move(mail), change.now());
  for (std::size_t place = 0; place < keys.size(); ++place) {
    rows_.begin_wait({job, step_of_key(place, keys.size()), said.call}, keys[place]);
  }
}

}  // namespace stepd::storage
