#pragma once

#include <chrono>

#include "host/core/runtime/committer.hpp"
#include "model/codec.hpp"
#include "storage/memory/memory_store.hpp"
#include "tests/support/crowd_message.hpp"
#include "tests/support/faulty_store.hpp"
#include "tests/support/watched.hpp"

/// A committer on the memory store, and turns to give it.
namespace stepd::runtime::committing {

using engine::CommitEffect;
using storage::StoreError;
using support::FaultyStore;
using Fault = support::FaultyStore::Fault;
using std::chrono::milliseconds;

inline engine::JobId id_of(std::int64_t number) {
  return {(std::int64_t{1} << 60) + number * 1000};
}

inline engine::NewJob new_job(std::int64_t number) {
  const std::vector<engine::Entry> entries{engine::Submitted{}};
  engine::NewJob job;
  job.id = id_of(number);
  job.tenant = "default";
  job.name = "job";
  job.head.word = engine::JobWord::queued;
  job.head.due = engine::TimePoint{};
  job.definition = "definition";
  job.first_row = engine::encode(entries);
  job.claimed = true;
  return job;
}

inline engine::Change next_row(std::int64_t number, std::uint64_t row) {
  engine::Change change;
  change.job = id_of(number);
  change.row = row;
  change.entries = engine::encode(std::vector<engine::Entry>{engine::Paused{}});
  return change;
}

inline engine::StartCall start_of(std::int64_t number) {
  engine::StartCall start;
  start.request = std::make_unique<engine::CallRequest>();
  start.request->id = {.job = id_of(number), .number = 1};
  return start;
}

/// A turn that submits these jobs, each answered under `first_reply` and onwards.
inline engine::Turn submitting(engine::BatchId batch, engine::ReplyToken first_reply,
                               const std::vector<std::int64_t>& numbers) {
  engine::Turn turn;
  turn.batch = batch;
  for (const auto number : numbers) {
    const auto item = turn.submits.size();
    turn.submits.push_back(new_job(number));
    turn.effects.push_back({.on = CommitEffect::On::submit,
                            .item = item,
                            .action = engine::AnswerSubmit{first_reply + item, item}});
    turn.effects.push_back(
        {.on = CommitEffect::On::submit, .item = item, .action = start_of(number)});
  }
  return turn;
}

inline engine::Turn changing(engine::BatchId batch, const std::vector<engine::Change>& changes) {
  engine::Turn turn;
  turn.batch = batch;
  turn.changes = changes;
  return turn;
}

/// Notes what it is asked; whether the record was there at that moment is looked up in the store.
class NotingRunner final : public AttemptRunner {
 public:
  struct Noted {
    std::vector<engine::CallId> started;
    std::vector<engine::CallId> stopped;
    std::size_t before_commit = 0;
  };
  explicit NotingRunner(storage::Reader& reader) : reader_(reader) {}

  void start(std::vector<engine::BoxedCall> requests) override {
    for (const auto& request : requests) {
      const bool stored = reader_.find(request->id.job).has_value();
      noted.change([&](Noted& all) {
        all.started.push_back(request->id);
        if (!stored) ++all.before_commit;
      });
    }
  }
  void stop(const engine::CallId& call, engine::StopCause) override {
    noted.change([&](Noted& all) { all.stopped.push_back(call); });
  }
  void shut_down() override {}

  tests::Watched<Noted> noted;

 private:
  storage::Reader& reader_;
};

struct Fixture {
  Fixture() { settings.epoch = kept.acquire(); }

  /// From here on the committer runs.
  Committer& committer() {
    if (!made) {
      made.emplace(
          Committer::Surroundings{.store = store,
                                  .runner = runner,
                                  .desk = desk,
                                  .feed = feed,
                                  .inbox = inbox,
                                  .clock = clock},
          settings,
          Committer::Listeners{.on_loss =
                                   [this](StoreLoss loss, const std::string&) {
                                     losses.change([loss](auto& all) { all.push_back(loss); });
                                   },
                               .on_trouble =
                                   [this](const std::string& trouble) {
                                     troubles.change([&](auto& all) { all.push_back(trouble); });
                                   }});
    }
    return *made;
  }

  [[nodiscard]] std::vector<SubmitAnswer> answers(const ReplyDesk::Ticket& ticket) {
    std::vector<SubmitAnswer> said;
    for (auto& reply : ticket.wait->wait()) said.push_back(std::get<SubmitAnswer>(reply));
    return said;
  }

  /// Outcomes as they come, until there is one of this batch.
  engine::BatchOutcome outcome(engine::BatchId batch) {
    while (true) {
      for (const auto& seen : outcomes) {
        if (seen.batch == batch) return seen;
      }
      take_mail();
    }
  }

  /// Until each has its letter; the engine is told of every bundle.
  void wait_for_crowd() {
    while (kept.letters("default", "news", 1000).size() < storage::testing::crowd) take_mail();
  }

  void take_mail() {
    EngineMail mail;
    inbox.take(mail, std::nullopt);
    outcomes.insert(outcomes.end(), mail.outcomes.begin(), mail.outcomes.end());
    for (auto& event : mail.events) events.push_back(std::move(event));
  }

  storage::MemoryStore kept;
  FaultyStore store{kept};
  NotingRunner runner{kept};
  ReplyDesk desk;
  NewsFeed feed;
  EngineInbox inbox{1000};
  SystemClock clock;
  CommitterSettings settings{.pause_first = milliseconds(1), .pause_max = milliseconds(4)};
  std::vector<engine::BatchOutcome> outcomes;
  std::vector<engine::Event> events;
  tests::Watched<std::vector<StoreLoss>> losses;
  tests::Watched<std::vector<std::string>> troubles;  // empty: one is over
  std::optional<Committer> made;
};

}  // namespace stepd::runtime::committing
