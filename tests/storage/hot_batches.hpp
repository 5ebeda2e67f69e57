#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "tests/storage/permit_builders.hpp"

/// Items of the batches that a busy host writes. `number` names the job.
namespace stepd::storage::testing {

/// Made by `item(number)` for `count` numbers from `first` on.
template <class Item>
auto batch_of(std::int64_t first, std::int64_t count, const Item& item) {
  std::vector<decltype(item(first))> items;
  for (std::int64_t number = first; number < first + count; ++number) items.push_back(item(number));
  return items;
}

inline NewJob with_own_key(std::int64_t number) {
  NewJob made = keyed_job(number, {.key = std::to_string(number), .content = content('a')});
  made.claimed = true;
  return made;
}

/// Journal row 2 starts the job `child`, and waits for it.
inline Change spawning(std::int64_t number, std::int64_t child) {
  Change change = released(row(number, 2, waiting(std::nullopt)));
  change.children = {claimed_job(child)};
  change.children[0].parent = {id_of(number), 0, "child"};
  change.waits = {{.call = 1, .children = engine::ChildWait{}}};
  return change;
}
inline Change settling_child(std::int64_t child, std::int64_t parent) {
  Change change = row(child, 2, settled(JobWord::succeeded));
  change.for_parent = engine::ForParent{{id_of(parent), 0, "child"}, engine::ChildOutcome{}};
  return change;
}

/// The first one begins the instance.
inline Posting saga_message(std::int64_t number, int which) {
  const std::string name = std::to_string(number);
  engine::Delivery to{.subscriber = "saga", .to_instance = true, .name = name};
  to.hears = {.type = "t", .starts = which == 1, .joins = true};
  if (which == 1) to.job = claimed_job(number);
  return SentMessage{.tenant = "default",
                     .id = name + "/" + std::to_string(which),
                     .type = "t",
                     .body = text::JsonText("{}"),
                     .at = noon,
                     .deliveries = {std::move(to)}};
}
/// The instance saves its state and waits for the next letter.
inline Change taking_letter(std::int64_t number, std::uint64_t row_number,
                            engine::EventNumber letter) {
  Change change = row(number, row_number, waiting(std::nullopt));
  change.hears_letters = true;
  change.taken = {letter};
  change.blobs = {{.bytes = "state"}};
  change.waits = {{.call = row_number, .key = "letters"}};
  return change;
}

inline Change awaiting_own_event(std::int64_t number) {
  Change change = row(number, 2, waiting(std::nullopt));
  change.waits = {{.call = 1, .key = std::to_string(number)}};
  return change;
}
inline Posting event_for(std::int64_t number) {
  const std::string name = std::to_string(number);
  return SentEvent{.tenant = "default", .id = name, .key = name, .at = noon};
}

inline NewJob asking_at_key(std::int64_t number, std::int64_t key) {
  NewJob made = job_asking({permit_of(number, std::to_string(key))});
  made.claimed = true;
  return made;
}

}  // namespace stepd::storage::testing
