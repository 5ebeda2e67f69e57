#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "host/core/engine/engine.hpp"
#include "host/core/runtime/host.hpp"

namespace stepd::runtime {

using Reply =
    std::variant<SubmitAnswer, engine::Verdict, engine::BlobStatus, EventAnswer, engine::Holder>;
enum class Question : std::uint8_t { submit, verb, blob, event };

/// What one thread waits for: as many replies as it asked questions.
class ReplyWait {
 public:
  ReplyWait(Question kind, std::size_t questions, const std::atomic<std::uint32_t>& rounds)
      : kind_(kind), rounds_(rounds), replies_(questions), open_(questions) {}

  /// The thread that asked, once. Blocks until every reply is there.
  [[nodiscard]] std::vector<Reply> wait();

 private:
  friend class ReplyDesk;
  const Question kind_;
  const std::atomic<std::uint32_t>& rounds_;  // the desk's
  // Written under the desk's lock until `done_`, read by the waiting thread afterwards.
  std::vector<std::optional<Reply>> replies_;
  std::size_t open_;
  std::atomic<bool> done_{false};
};

/// Brings replies to the threads that wait for them. Any thread. A reply nobody waits for any more
/// is dropped, so late and repeated ones do no harm.
class ReplyDesk {
 public:
  struct Ticket {
    engine::ReplyToken first = 0;     // the tokens are first … first + questions - 1
    std::shared_ptr<ReplyWait> wait;  // owned by the desk until answered, and by the one who waits
  };
  [[nodiscard]] Ticket open(Question kind, std::size_t questions = 1);

  /// Opens one submit for which no thread waits. `then` is called by whoever brings the reply.
  using OnSubmitted = std::function<void(SubmitAnswer)>;
  [[nodiscard]] engine::ReplyToken open_submit(OnSubmitted then);

  /// Opens one blob in the same way.
  using OnSaved = std::function<void(engine::BlobStatus)>;
  [[nodiscard]] engine::ReplyToken open_blob(OnSaved then);

  /// Opens one adoption in the same way. It is given up together with the blobs.
  using OnAdopted = std::function<void(engine::Holder)>;
  [[nodiscard]] engine::ReplyToken open_adoption(OnAdopted then);

  /// Opens one event or message in the same way.
  using OnRecorded = std::function<void(EventAnswer)>;
  [[nodiscard]] engine::ReplyToken open_event(OnRecorded then);

  /// Nobody waits for it any more.
  void withdraw(const Ticket& ticket);

  using Delivery = std::pair<engine::ReplyToken, Reply>;
  void deliver(std::vector<Delivery> deliveries);

  /// Answers all questions of a kind that are still open: a submit, a verb or an
  /// event is then unsure, a blob is fenced.
  void give_up(Question kind, const std::string& message);

 private:
  static void put_reply(ReplyWait& wait, std::size_t index, Reply reply);
  struct Calls {
    std::vector<std::pair<OnSubmitted, SubmitAnswer>> submits;
    std::vector<std::pair<OnSaved, engine::BlobStatus>> blobs;
    std::vector<std::pair<OnRecorded, EventAnswer>> events;
    std::vector<std::pair<OnAdopted, engine::Holder>> adoptions;
  };
  void end_round(std::unique_lock<std::mutex> lock, Calls calls);

  // Of replies. All sleep on this one word, so that one call wakes those of a whole batch.
  std::atomic<std::uint32_t> rounds_{0};
  std::mutex mutex_;
  engine::ReplyToken next_ = 1;
  std::map<engine::ReplyToken, std::shared_ptr<ReplyWait>> waits_;  // by first token
  std::map<engine::ReplyToken, OnSubmitted> callbacks_;
  std::map<engine::ReplyToken, OnSaved> blob_callbacks_;
  std::map<engine::ReplyToken, OnRecorded> event_callbacks_;
  std::map<engine::ReplyToken, OnAdopted> adoption_callbacks_;
};

}  // namespace stepd::runtime
