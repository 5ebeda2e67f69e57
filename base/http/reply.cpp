#include "base/http/reply.hpp"

#include <exception>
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

}  // namespace stepd::http
