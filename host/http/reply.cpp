#include "host/http/reply.hpp"

#include <condition_variable>
#include <exception>
#include <mutex>
#include <utility>

namespace stepd::http {
namespace {

Answer concluded(Answer answer, Ending ending);

class EndingPending final : public Pending {
 public:
  EndingPending(Later later, Ending ending)
      : pending_(std::move(later.pending)), ending_(std::move(ending)) {}

  std::optional<Answer> poll(const Turn& turn) override {
    std::optional<Answer> answer;
    try {
      answer = pending_->poll(turn);
    } catch (const std::exception&) {
      if (!ending_.recover) throw;
      answer = ending_.recover();
    }
    if (!answer) return std::nullopt;
    return concluded(*std::move(answer), std::move(ending_));
  }
  [[nodiscard]] std::chrono::milliseconds patience() const override { return pending_->patience(); }
  [[nodiscard]] Lane lane() const override { return pending_->lane(); }

 private:
  std::shared_ptr<Pending> pending_;
  Ending ending_;
};

Answer concluded(Answer answer, Ending ending) {
  if (auto* later = std::get_if<Later>(&answer)) {
    return Later{std::make_shared<EndingPending>(std::move(*later), std::move(ending))};
  }
  auto* reply = std::get_if<Reply>(&answer);
  if (reply != nullptr && ending.finish) return ending.finish(std::move(*reply));
  return answer;
}

}  // namespace

Answer ending_with(const Work& work, Ending ending) {
  Answer answer;
  try {
    answer = work();
  } catch (const std::exception&) {
    if (!ending.recover) throw;
    answer = ending.recover();
  }
  return concluded(std::move(answer), std::move(ending));
}

Reply await_reply(Answer answer) {
  struct Signal {
    std::mutex mutex;
    std::condition_variable changed;
    bool is_woken = false;
  };
  const auto signal = std::make_shared<Signal>();  // with every copy of the waker
  const Waker wake = [signal] {
    const std::scoped_lock lock(signal->mutex);
    signal->is_woken = true;
    signal->changed.notify_one();
  };
  while (const auto* later = std::get_if<Later>(&answer)) {
    if (auto next = later->pending->poll({.wake = wake})) {
      answer = *std::move(next);
      continue;
    }
    const std::chrono::milliseconds patience = later->pending->patience();
    std::unique_lock lock(signal->mutex);
    signal->changed.wait_for(lock, patience, [&] { return signal->is_woken; });
    signal->is_woken = false;
  }
  return std::get<Reply>(std::move(answer));
}

}  // namespace stepd::http
