#include <utility>

#include "host/core/runtime/live_host.hpp"

namespace stepd::runtime {

EventAnswer LiveHost::import_jobs(std::vector<engine::ImportedJob> jobs) {
  return record(engine::ImportAsked{{}, std::move(jobs)}, false);
}

EventAnswer LiveHost::send(engine::SentEvent event) {
  return record(engine::EventSent{.reply = {}, .event = std::move(event), .by = {}}, false);
}

EventAnswer LiveHost::send_of_call(engine::EventSent event) {
  return record(std::move(event), true);
}

EventAnswer LiveHost::publish(std::string tenant, engine::Publish message) {
  return record(engine::MessageSent{{}, std::move(tenant), std::move(message)}, false);
}

EventAnswer LiveHost::send_to(engine::Subscription function, engine::Publish message) {
  engine::MessageSent sent{.tenant = function.tenant, .message = std::move(message)};
  sent.recipient = std::move(function);
  return record(std::move(sent), false);
}

void LiveHost::send_then(engine::SentEvent event, const std::function<void(EventAnswer)>& then) {
  record_then(engine::EventSent{.reply = {}, .event = std::move(event), .by = {}}, then);
}

void LiveHost::publish_then(std::string tenant, engine::Publish message,
                            const std::function<void(EventAnswer)>& then) {
  record_then(engine::MessageSent{{}, std::move(tenant), std::move(message)}, then);
}

EventAnswer LiveHost::see_to(engine::LetterAsked letter) {
  return record(std::move(letter), false);
}

std::vector<EventAnswer> LiveHost::see_to_each(std::vector<engine::LetterAsked> letters) {
  return record_each(std::span(letters), false);
}

EventAnswer LiveHost::edit(engine::SubscriptionEdit subscription) {
  return confirmed(record(engine::SubscriptionAsked{{}, std::move(subscription)}, false));
}

EventAnswer LiveHost::define(engine::DefinitionEdit definitions) {
  EventAnswer answer = record(engine::DefinitionsAsked{{}, std::move(definitions)}, false);
  if (!waiting_.load() && listeners_.on_definitions) listeners_.on_definitions();
  return confirmed(std::move(answer));
}

EventAnswer LiveHost::edit_instance(engine::InstanceEdited edit) {
  return record(std::move(edit), false);
}

EventAnswer LiveHost::try_breakers(std::vector<engine::BreakerName> breakers) {
  return record(engine::TrialAsked{{}, std::move(breakers)}, false);
}

std::vector<EventAnswer> LiveHost::fire(std::vector<engine::FiringAsked> firings) {
  if (firings.empty()) return {};
  learn_queues();
  return record_each(std::span(firings), false);
}

std::optional<std::string> LiveHost::run_removal(std::function<void(engine::Epoch)> work) {
  if (auto obstacle = write_obstacle()) return obstacle;
  if (refusing_.load()) return refusal();
  return committer_->run_removal(std::move(work));
}

/// Call it after the question has been opened, so that whoever gives up later finds the question.
std::optional<std::string> LiveHost::record_obstacle(bool by_call) const {
  // The first calls may begin before `start` has returned.
  if (const auto obstacle = write_obstacle(); obstacle && (!by_call || damaged_.load())) {
    return "not recorded: " + *obstacle;
  }
  if (by_call ? closed_.load() : refusing_.load()) return refusal();
  if (!committer_->holding()) return std::nullopt;
  return "not recorded: " + committer_->trouble() + "; send it again once that is over";
}

template <class Wish>
void LiveHost::record_then(Wish wish, const std::function<void(EventAnswer)>& then) {
  const engine::ReplyToken token = desk_.open_event(then);
  wish.reply = token;
  const std::optional<std::string> obstacle = record_obstacle(false);
  const auto put = [&wish](EngineMail& mail) { mail.events.emplace_back(std::move(wish)); };
  if (!obstacle && inbox_.put_when_room(put)) return;
  std::vector<ReplyDesk::Delivery> refused;
  refused.emplace_back(token, EventAnswer{NotStored{obstacle.value_or(refusal())}});
  desk_.deliver(std::move(refused));
}

template <class Wish>
EventAnswer LiveHost::record(Wish wish, bool by_call) {
  return std::move(record_each(std::span(&wish, 1), by_call).front());
}

template <class Wish>
std::vector<EventAnswer> LiveHost::record_each(std::span<Wish> wishes, bool by_call) {
  const auto not_stored = [&wishes](const std::string& message) {
    return std::vector<EventAnswer>(wishes.size(), NotStored{message});
  };
  const auto ticket = desk_.open(Question::event, wishes.size());
  if (const auto obstacle = record_obstacle(by_call)) {
    desk_.withdraw(ticket);
    return not_stored(*obstacle);
  }
  const bool put = inbox_.put_when_room([&](EngineMail& mail) {
    auto token = ticket.first;
    for (Wish& wish : wishes) {
      wish.reply = token++;
      mail.events.emplace_back(std::move(wish));
    }
  });
  if (!put) {
    desk_.withdraw(ticket);
    return not_stored(refusal());
  }
  std::vector<EventAnswer> answers;
  answers.reserve(wishes.size());
  for (auto& reply : ticket.wait->wait())
    answers.push_back(std::get<EventAnswer>(std::move(reply)));
  return answers;
}

}  // namespace stepd::runtime
