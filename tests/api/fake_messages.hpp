#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "host/core/runtime/host.hpp"

namespace stepd::http::testing {

/// What a host keeps of messages, for the tenant "default" alone. It delivers none: letters and
/// instances are there because the test has put them there. One thread at a time.
struct FakeMessages {
  std::vector<storage::MessageLine> messages{};  // the newest last, as all of these
  std::vector<storage::LetterLine> letters{};
  std::vector<storage::InstanceLine> instances{};
  std::vector<engine::Subscription> subscriptions{};
  std::optional<runtime::EventAnswer> answer{};  // to all that is posted; nothing is kept

  // What the host was asked for.
  std::vector<engine::Publish> published{};
  std::vector<engine::LetterAsked> letters_asked{};
  std::vector<engine::SubscriptionEdit> edits{};

  runtime::EventAnswer publish(const engine::Publish& message, engine::TimePoint at) {
    published.push_back(message);
    if (answer) return *answer;
    const std::string correlation = message.correlation.empty() ? message.id : message.correlation;
    if (const auto first = find("default", message.id)) {
      const bool same = first->type == message.type && first->correlation == correlation &&
                        first->body == message.body;
      if (!same) return runtime::EventIdTaken{};
      return runtime::MessageAccepted{.id = first->id, .letters = first->letters, .repeated = true};
    }
    const auto heard = std::ranges::count_if(
        subscriptions, [&](const auto& each) { return each.hears.type == message.type; });
    messages.push_back({.number = {messages.size() + 1},
                        .id = message.id,
                        .type = message.type,
                        .correlation = correlation,
                        .body = message.body,
                        .at = at,
                        .by = {},
                        .letters = static_cast<std::uint32_t>(heard)});
    return runtime::MessageAccepted{.id = message.id, .letters = messages.back().letters};
  }

  runtime::EventAnswer see_to(const engine::LetterAsked& letter) {
    letters_asked.push_back(letter);
    if (answer) return *answer;
    std::erase_if(letters, [&](const auto& each) { return each.number == letter.letter; });
    return runtime::Done{};
  }

  runtime::EventAnswer edit(const engine::SubscriptionEdit& edit) {
    edits.push_back(edit);
    if (answer) return *answer;
    if (edit.ends) {
      std::erase_if(subscriptions, [&](const engine::Subscription& each) {
        return each.hears.type == edit.subscription.hears.type &&
               each.subscriber == edit.subscription.subscriber;
      });
    } else {
      subscriptions.push_back(edit.subscription);
    }
    return runtime::Done{};
  }

  [[nodiscard]] std::vector<storage::MessageLine> page(const storage::MessageFilter& filter,
                                                       std::optional<engine::EventNumber> before,
                                                       std::size_t limit) const {
    return newest(messages, limit, [&](const storage::MessageLine& each) {
      return filter.tenant == "default" && (!before || each.number < *before) &&
             fits(filter.type, each.type) && fits(filter.correlation, each.correlation);
    });
  }

  [[nodiscard]] std::optional<storage::MessageLine> find(const std::string& tenant,
                                                         const std::string& id) const {
    const auto found = std::ranges::find(messages, id, &storage::MessageLine::id);
    const bool is_there = found != messages.end() && tenant == "default";
    return is_there ? std::optional(*found) : std::nullopt;
  }

  [[nodiscard]] std::vector<storage::LetterLine> letters_of(const std::string& message) const {
    std::vector<storage::LetterLine> lines;
    std::ranges::copy_if(letters, std::back_inserter(lines),
                         [&](const auto& each) { return each.message.id == message; });
    return lines;
  }

  /// Those that the job has and has not taken.
  [[nodiscard]] std::vector<storage::LetterLine> open(engine::JobId instance) const {
    std::vector<storage::LetterLine> lines;
    std::ranges::copy_if(letters, std::back_inserter(lines), [&](const auto& each) {
      return each.job == instance && each.state < storage::LetterState::taken;
    });
    return lines;
  }

  [[nodiscard]] std::vector<storage::LetterLine> dead(const storage::LetterFilter& filter,
                                                      std::optional<engine::EventNumber> before,
                                                      std::size_t limit) const {
    return newest(letters, limit, [&](const storage::LetterLine& each) {
      return filter.tenant == "default" && each.state == storage::LetterState::dead &&
             (!before || each.number < *before) && fits(filter.subscriber, each.subscriber) &&
             fits(filter.type, each.message.type);
    });
  }

  [[nodiscard]] std::vector<storage::InstanceLine> page(
      const storage::InstanceFilter& filter, const std::optional<storage::InstancePlace>& after,
      std::size_t limit) const {
    std::vector<storage::InstanceLine> lines;
    for (const storage::InstanceLine& each : instances) {
      const bool comes = !after || std::pair(each.saga, each.correlation) >
                                       std::pair(after->saga, after->correlation);
      const bool matches = filter.tenant == "default" && fits(filter.saga, each.saga) &&
                           !(filter.live_only && each.ended_at);
      if (comes && matches && lines.size() < limit) lines.push_back(each);
    }
    return lines;
  }

 private:
  static bool fits(const std::string& wanted, const std::string& text) {
    return wanted.empty() || wanted == text;
  }

  template <class Line, class Fits>
  static std::vector<Line> newest(const std::vector<Line>& lines, std::size_t limit,
                                  const Fits& fit) {
    std::vector<Line> found;
    for (auto line = lines.rbegin(); line != lines.rend() && found.size() < limit; ++line) {
      if (fit(*line)) found.push_back(*line);
    }
    return found;
  }
};

}  // namespace stepd::http::testing
