#include "host/features/connectors/sources/unheard_messages.hpp"

#include <algorithm>
#include <chrono>
#include <limits>
#include <utility>
#include <vector>

#include "host/core/runtime/postings/letter_replay.hpp"
#include "host/core/runtime/tenant_subscriptions.hpp"
#include "model/source_message.hpp"

namespace stepd::daemon {
namespace {

constexpr std::size_t letters_per_commit = 256;
constexpr std::size_t bytes_per_commit = std::size_t{4} << 20U;
/// The source's call does this work, and must end well within its timeout.
constexpr std::chrono::seconds work_per_call{20};

}  // namespace

MessageTypes subscribed_types(storage::Reader& reader, const std::string& tenant) {
  MessageTypes types;
  for (engine::Subscription& each : runtime::subscriptions_of(reader, tenant)) {
    types.insert(std::move(each.hears.type));
  }
  return types;
}

bool UnheardMessages::is_heard(const std::string& tenant, const std::string& type) {
  const std::scoped_lock lock(mutex_);
  return tenants_[tenant].heard.contains(type);
}

MessageTypes UnheardMessages::deliver(const std::string& tenant, const MessageTypes& subscribed,
                                      const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  Progress& progress = tenants_[tenant];
  lock.unlock();
  const std::unique_lock work(progress.work, std::chrono::seconds(1));
  if (work) {
    if (!std::ranges::includes(progress.types, subscribed)) progress.seen = {};
    progress.types = subscribed;
  }
  const bool is_done = work && catch_up(tenant, progress, stop);
  lock.lock();
  if (is_done) progress.heard = subscribed;
  std::erase_if(progress.heard,
                [&](const std::string& type) { return !subscribed.contains(type); });
  return progress.heard;
}

bool UnheardMessages::catch_up(const std::string& tenant, Progress& progress,
                               const std::stop_token& stop) {
  if (progress.types.empty()) return true;
  storage::DeadLetterFilter filter{.tenant = tenant, .after = progress.seen};
  const auto newest = survey_.dead_letter_numbers(filter, {}, 1);
  if (newest.empty()) return true;
  filter.error = engine::unheard_code;
  std::vector<engine::EventNumber> numbers =
      survey_.dead_letter_numbers(filter, {}, std::numeric_limits<std::int32_t>::max());
  std::ranges::reverse(numbers);
  const auto until = std::chrono::steady_clock::now() + work_per_call;
  for (std::size_t next = 0; next < numbers.size();) {
    if (stop.stop_requested() || std::chrono::steady_clock::now() > until) return false;
    std::vector<engine::LetterAsked> replays;
    const std::size_t end = std::min(next + letters_per_commit, numbers.size());
    for (std::size_t bytes = 0; next < end && bytes < bytes_per_commit; ++next) {
      const auto letter = host_.reader().dead_letter(tenant, numbers[next]);
      if (!letter || !progress.types.contains(letter->message.type)) continue;
      if (letter->message.damaged || letter->message.body.empty()) continue;
      bytes += letter->message.body.view().size();
      replays.push_back(runtime::replay_of(*letter, tenant));
    }
    // The engine may not know the subscription yet. Another host may have replayed the letter.
    for (const runtime::EventAnswer& answer : host_.see_to_each(std::move(replays))) {
      if (!std::holds_alternative<runtime::MessageAccepted>(answer)) return false;
    }
    progress.seen = numbers[next - 1];
  }
  progress.seen.value = std::max(progress.seen.value, newest.front().value);
  return true;
}

}  // namespace stepd::daemon
