#include "host/core/runtime/reply_desk.hpp"

#include <algorithm>

namespace stepd::runtime {

namespace {

Reply excuse(Question kind, const std::string& message) {
  switch (kind) {
    case Question::submit:
      return SubmitAnswer{StoreUnsure{message}};
    case Question::verb:
      return engine::Verdict{engine::Refused{engine::Refused::Why::unsure, message}};
    case Question::event:
      return EventAnswer{StoreUnsure{message}};
    case Question::blob:
      break;
  }
  return engine::BlobStatus::fenced;
}

}  // namespace

std::vector<Reply> ReplyWait::wait() {
  for (auto round = rounds_.load(); !done_.load(std::memory_order_acquire);
       round = rounds_.load()) {
    rounds_.wait(round);
  }
  std::vector<Reply> replies;
  replies.reserve(replies_.size());
  for (auto& reply : replies_) replies.push_back(std::move(*reply));
  return replies;
}

ReplyDesk::Ticket ReplyDesk::open(Question kind, std::size_t questions) {
  auto wait = std::make_shared<ReplyWait>(kind, questions, rounds_);
  if (questions == 0) {
    wait->done_.store(true, std::memory_order_release);
    return {.first = 0, .wait = std::move(wait)};
  }
  const std::scoped_lock lock(mutex_);
  const auto first = next_;
  next_ += questions;
  waits_.emplace_hint(waits_.end(), first, wait);
  return {.first = first, .wait = std::move(wait)};
}

engine::ReplyToken ReplyDesk::open_submit(OnSubmitted then) {
  const std::scoped_lock lock(mutex_);
  callbacks_.emplace_hint(callbacks_.end(), next_, std::move(then));
  return next_++;
}

engine::ReplyToken ReplyDesk::open_blob(OnSaved then) {
  const std::scoped_lock lock(mutex_);
  blob_callbacks_.emplace_hint(blob_callbacks_.end(), next_, std::move(then));
  return next_++;
}

engine::ReplyToken ReplyDesk::open_adoption(OnAdopted then) {
  const std::scoped_lock lock(mutex_);
  adoption_callbacks_.emplace_hint(adoption_callbacks_.end(), next_, std::move(then));
  return next_++;
}

engine::ReplyToken ReplyDesk::open_event(OnRecorded then) {
  const std::scoped_lock lock(mutex_);
  event_callbacks_.emplace_hint(event_callbacks_.end(), next_, std::move(then));
  return next_++;
}

void ReplyDesk::withdraw(const Ticket& ticket) {
  const std::scoped_lock lock(mutex_);
  waits_.erase(ticket.first);
}

void ReplyDesk::deliver(std::vector<Delivery> deliveries) {
  std::unique_lock lock(mutex_);
  Calls calls;
  calls.submits.reserve(std::min(deliveries.size(), callbacks_.size()));
  for (auto& [token, reply] : deliveries) {
    if (auto callback = callbacks_.extract(token)) {
      calls.submits.emplace_back(std::move(callback.mapped()),
                                 std::get<SubmitAnswer>(std::move(reply)));
      continue;
    }
    if (auto callback = blob_callbacks_.extract(token)) {
      calls.blobs.emplace_back(std::move(callback.mapped()), std::get<engine::BlobStatus>(reply));
      continue;
    }
    if (auto callback = event_callbacks_.extract(token)) {
      calls.events.emplace_back(std::move(callback.mapped()),
                                std::get<EventAnswer>(std::move(reply)));
      continue;
    }
    if (auto callback = adoption_callbacks_.extract(token)) {
      calls.adoptions.emplace_back(std::move(callback.mapped()), std::get<engine::Holder>(reply));
      continue;
    }
    auto found = waits_.upper_bound(token);
    if (found == waits_.begin()) continue;
    --found;
    ReplyWait& wait = *found->second;
    const auto index = static_cast<std::size_t>(token - found->first);
    if (index >= wait.replies_.size() || wait.replies_[index]) continue;
    put_reply(wait, index, std::move(reply));
    if (wait.open_ == 0) waits_.erase(found);
  }
  end_round(std::move(lock), std::move(calls));
}

void ReplyDesk::give_up(Question kind, const std::string& message) {
  std::unique_lock lock(mutex_);
  for (auto at = waits_.begin(); at != waits_.end();) {
    ReplyWait& wait = *at->second;
    if (wait.kind_ != kind) {
      ++at;
      continue;
    }
    for (std::size_t index = 0; index < wait.replies_.size(); ++index) {
      if (!wait.replies_[index]) put_reply(wait, index, excuse(kind, message));
    }
    at = waits_.erase(at);
  }
  Calls calls;
  if (kind == Question::submit) {
    calls.submits.reserve(callbacks_.size());
    for (auto& [token, then] : callbacks_)
      calls.submits.emplace_back(std::move(then), StoreUnsure{message});
    callbacks_.clear();
  }
  if (kind == Question::event) {
    for (auto& [token, then] : std::exchange(event_callbacks_, {})) {
      calls.events.emplace_back(std::move(then), StoreUnsure{message});
    }
  }
  if (kind == Question::blob) {
    for (auto& [token, then] : std::exchange(blob_callbacks_, {})) {
      calls.blobs.emplace_back(std::move(then), engine::BlobStatus::fenced);
    }
    for (auto& [token, then] : std::exchange(adoption_callbacks_, {})) {
      calls.adoptions.emplace_back(std::move(then), engine::Holder::other_host);
    }
  }
  end_round(std::move(lock), std::move(calls));
}

void ReplyDesk::end_round(std::unique_lock<std::mutex> lock, Calls calls) {
  lock.unlock();
  ++rounds_;
  rounds_.notify_all();
  for (auto& [then, answer] : calls.submits) then(std::move(answer));
  for (auto& [then, status] : calls.blobs) then(status);
  for (auto& [then, answer] : calls.events) then(std::move(answer));
  for (auto& [then, holder] : calls.adoptions) then(holder);
}

void ReplyDesk::put_reply(ReplyWait& wait, std::size_t index, Reply reply) {
  wait.replies_[index] = std::move(reply);
  if (--wait.open_ != 0) return;
  wait.done_.store(true, std::memory_order_release);
}

}  // namespace stepd::runtime
