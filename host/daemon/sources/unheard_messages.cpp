#include "host/daemon/sources/unheard_messages.hpp"

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "host/model/source_message.hpp"
#include "host/runtime/postings/letter_replay.hpp"
#include "host/runtime/tenant_subscriptions.hpp"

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

UnheardMessages::Progress& UnheardMessages::progress_of(const std::string& tenant) {
  const std::scoped_lock lock(mutex_);
  return tenants_[tenant];
}

MessageTypes UnheardMessages::deliver(const std::string& tenant, const std::stop_token& stop) try {
  Progress& progress = progress_of(tenant);
  const std::scoped_lock lock(progress.mutex);
  MessageTypes types = subscribed_types(host_.reader(), tenant);
  if (!std::ranges::includes(progress.types, types)) progress.seen = {};
  progress.types = types;
  return catch_up(tenant, progress, stop) ? types : MessageTypes{};
} catch (const storage::StoreError&) {
  return {};
}

/// Returns the numbers in ascending order.
std::vector<engine::EventNumber> UnheardMessages::letters_after(const std::string& tenant,
                                                                engine::EventNumber seen) const {
  constexpr std::size_t page_size = 1000;
  const storage::DeadLetterFilter filter{.tenant = tenant,
                                         .error = std::string(engine::unheard_code)};
  std::vector<engine::EventNumber> numbers;
  for (std::optional<engine::EventNumber> before;;) {
    const auto page = survey_.dead_letter_numbers(filter, before, page_size);
    std::ranges::copy_if(page, std::back_inserter(numbers),
                         [seen](engine::EventNumber number) { return number.value > seen.value; });
    if (page.size() < page_size || page.back().value <= seen.value) break;
    before = page.back();
  }
  std::ranges::reverse(numbers);
  return numbers;
}

bool UnheardMessages::catch_up(const std::string& tenant, Progress& progress,
                               const std::stop_token& stop) {
  const auto newest = survey_.dead_letter_numbers({.tenant = tenant}, {}, 1);
  if (progress.types.empty() || newest.empty() || newest.front().value <= progress.seen.value) {
    return true;
  }
  const auto until = std::chrono::steady_clock::now() + work_per_call;
  const std::vector<engine::EventNumber> numbers = letters_after(tenant, progress.seen);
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
