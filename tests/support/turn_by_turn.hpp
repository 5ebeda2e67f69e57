#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "host/core/runtime/batch.hpp"
#include "storage/memory/memory_store.hpp"
#include "tests/support/course.hpp"
#include "tests/support/faulty_store.hpp"

/// Drives the engine turn by turn: what it wants kept stays on its way until the test commits it.
namespace stepd::testing {

class TurnByTurn {
 public:
  explicit TurnByTurn(std::vector<StepSketch> sketches, std::optional<Duration> deadline = {})
      : deadline_(deadline),
        sketches_(std::move(sketches)),
        catalogue_(std::make_shared<const Catalogue>(catalogue_of(sketches_))) {
    restart();
  }

  /// What was not committed is gone, and so are all calls; those that crashed are known.
  void restart(std::set<CallId> crashed = {}) {
    turns_.clear();
    events_.clear();
    epoch_ = store.acquire();
    store.move_waits(epoch_, now.wall, Duration::zero());
    EngineSettings settings{.epoch = epoch_, .highest_id = store.highest_id()};
    settings.window = window;
    settings.calls_max = calls_max;
    settings.crashed = std::move(crashed);
    settings.subscriptions = memory_.subscriptions();
    engine_ = std::make_unique<Engine>(std::move(settings), catalogue_);
    settle();
  }

  /// Time passes on both clocks, and nobody looks.
  void skip(Duration span) { now = {now.wall + span, now.steady + span}; }

  /// Time passes on both clocks, and the engine is woken whenever it wants to be.
  void pass(Duration span) {
    const Now end{now.wall + span, now.steady + span};
    const Duration offset = end.wall.time_since_epoch() - end.steady.time_since_epoch();
    while (const auto wake = engine_->wake_at()) {
      if (*wake >= end.steady) break;
      now.steady = std::max(now.steady, *wake);
      now.wall = TimePoint(now.steady.time_since_epoch() + offset);
      settle();
    }
    now = end;
    settle();
  }

  /// Adds a journal row that nobody can read.
  void damage(JobId job) {
    const Change change{.job = job, .row = rows_on_disk(job).back().number + 1, .entries = "~"};
    static_cast<void>(memory_.commit(epoch_, {}, {&change, 1}));
  }

  /// Takes the job off the disk, whatever it is doing.
  void remove(JobId job) {
    const Change change{.job = job, .remove = true};
    static_cast<void>(memory_.commit(epoch_, {}, {&change, 1}));
  }

  void load_build(ModuleHash module) {
    Catalogue catalogue = *catalogue_;
    for (auto& [name, type] : catalogue.types) type.module = module;
    catalogue_ = std::make_shared<const Catalogue>(std::move(catalogue));
    turn(CatalogueChanged{catalogue_});
  }

  /// All types are loaded but these.
  void load_all_but(const std::set<std::string>& types) {
    Catalogue catalogue = catalogue_of(sketches_);
    for (const std::string& type : types) catalogue.types.erase(type);
    catalogue_ = std::make_shared<const Catalogue>(std::move(catalogue));
    turn(CatalogueChanged{catalogue_});
  }

  BlobStatus save(const CallId& call) {
    const ReplyToken token = next_token_++;
    turn(BlobOffered{call, token, StepBlob::Kind::checkpoint, "", "bytes"});
    settle();
    return std::get<BlobStatus>(replies.at(token));
  }

  /// Accepts a job of these steps, on this build alone if one is given; its first call is under way
  /// when this returns, if it can be.
  JobId submit(std::optional<ModuleHash> build = {}) {
    auto made = std::make_shared<JobDefinition>(*job_of(sketches_));
    made->deadline = deadline_;
    if (build) made->pin = Pin::exact;
    for (StepDefinition& step : made->steps) step.snapshot->build = build;
    return submit(std::move(made));
  }

  /// Accepts a job of these steps whose last one is the transaction of an application's.
  JobId prepare() {
    auto made = std::make_shared<JobDefinition>(*job_of(sketches_));
    made->deadline = deadline_;
    made->transaction = TransactionLink{.database = "orders"};
    return submit(std::move(made));
  }

  /// A job like that, not submitted.
  [[nodiscard]] JobDefinition definition() const { return *job_of(sketches_); }

  /// Sends a job; the answer will be under the token.
  ReplyToken offer(const std::shared_ptr<const JobDefinition>& definition,
                   std::optional<SubmitKey> key = {}) {
    const ReplyToken token = next_token_++;
    turn(Submission{token, definition, encode(*definition), std::move(key)});
    return token;
  }

  JobId submit(const std::shared_ptr<const JobDefinition>& definition) {
    const ReplyToken token = offer(definition);
    settle();
    const auto said = std::get<runtime::SubmitAnswer>(replies.at(token));
    return std::get<runtime::JobAccepted>(said).id;
  }

  /// Sends an event; the answer will be under the token.
  ReplyToken send(std::string id, std::string key) {
    const ReplyToken token = next_token_++;
    turn(EventSent{
        token,
        {.tenant = "default", .id = std::move(id), .key = std::move(key), .data = JsonText("1")},
        {}});
    return token;
  }

  /// Publishes a message; the answer will be under the token.
  ReplyToken publish(Publish message) {
    const ReplyToken token = next_token_++;
    turn(MessageSent{token, "default", std::move(message)});
    return token;
  }

  void edit(SubscriptionEdit edit) { turn(SubscriptionAsked{next_token_++, std::move(edit)}); }

  /// Has a dead letter delivered once more.
  ReplyToken replay(const storage::LetterLine& letter) {
    const ReplyToken token = next_token_++;
    turn(LetterAsked{.reply = token,
                     .tenant = "default",
                     .letter = letter.number,
                     .subscriber = letter.subscriber,
                     .message = {.id = letter.message.id,
                                 .type = letter.message.type,
                                 .correlation = letter.message.correlation,
                                 .body = letter.message.body}});
    return token;
  }

  /// Asks for a verb; the answer will be under the token, once there is one.
  ReplyToken ask(JobId job, Verb verb) {
    const ReplyToken token = next_token_++;
    turn(VerbRequested{token, job, std::move(verb)});
    return token;
  }

  void end_call(const CallId& call, const Outcome& outcome) { turn(CallReported{call, outcome}); }

  void turn(Event event) {
    events_.push_back(std::move(event));
    turn();
  }
  void turn() {
    Turn turn = engine_->turn(events_, now);
    events_.clear();
    if (turn.batch != 0 || !turn.requests.empty()) turns_.push_back(std::move(turn));
  }

  void commit() {
    while (!turns_.empty()) commit_first();
  }
  /// Of what is on its way, the turn that was first.
  void commit_first() {
    runtime::Batch batch;
    batch.add(std::move(turns_.front()), {});
    turns_.pop_front();
    batch.commit(store, epoch_);
    carry_out(batch.conclude(false));
  }

  /// Commits what is on its way, and the host dies before anything of it happens.
  void commit_alone() {
    for (Turn& turn : turns_) {
      runtime::Batch batch;
      batch.add(std::move(turn), {});
      batch.commit(store, epoch_);
    }
    turns_.clear();
  }

  /// Another host takes over; what was on its way reaches the store after that, and the error that
  /// it meets there is told.
  std::optional<storage::StoreError::Kind> commit_overtaken() {
    std::deque<Turn> late = std::exchange(turns_, {});
    const Epoch lost = epoch_;
    restart();
    for (Turn& turn : late) {
      runtime::Batch batch;
      batch.add(std::move(turn), {});
      try {
        batch.commit(store, lost);
      } catch (const storage::StoreError& error) {
        return error.kind;
      }
    }
    return std::nullopt;
  }

  /// Commits and takes turns until the engine has nothing more to say.
  void settle() {
    do {
      commit();
      turn();
    } while (!turns_.empty());
  }

  /// What of the reply is known: "accepted", "open", or why it was refused.
  [[nodiscard]] std::string verdict(ReplyToken token) const {
    const auto found = replies.find(token);
    if (found == replies.end()) return "open";
    const auto& verdict = std::get<Verdict>(found->second);
    const auto* refused = std::get_if<Refused>(&verdict);
    return refused ? refused->message : "accepted";
  }

  [[nodiscard]] storage::Reader& reader() { return memory_; }
  [[nodiscard]] Engine::Load load() const { return engine_->load(); }
  [[nodiscard]] std::optional<SteadyPoint> wake_at() const { return engine_->wake_at(); }
  /// The job as its journal on disk says.
  [[nodiscard]] JobState on_disk(JobId job) { return fold(memory_.find(job).value()); }
  [[nodiscard]] std::vector<StoredRow> rows_on_disk(JobId job) { return memory_.find(job)->rows; }
  /// The engine has left it to the store until its wait is over.
  [[nodiscard]] bool is_set_aside(JobId job) {
    return memory_.find(job)->head.wait > Duration::zero();
  }
  [[nodiscard]] std::string step_on_disk(JobId job, StepIndex step) {
    return std::string(name_of(on_disk(job).steps.at(step).condition));
  }

 private:
  void carry_out(runtime::Consequences consequences) {
    for (auto& [token, reply] : consequences.replies) replies.emplace(token, std::move(reply));
    for (const BoxedCall& call : consequences.starts) started.push_back(std::move(*call));
    for (const StopCall& stop : consequences.stops) stopped.push_back(stop.call);
    for (const BatchOutcome& outcome : consequences.outcomes) engine_->settled(outcome);
    for (Event& event : consequences.events) events_.push_back(std::move(event));
    for (const StoreRequest& request : consequences.requests) serve(request);
  }

  void serve(const StoreRequest& request) {
    if (const auto* claim = std::get_if<ClaimJobs>(&request)) {
      ++claims;
      auto claimed = store.claim(epoch_, now.wall, *claim);
      events_.push_back(JobsClaimed{.jobs = std::move(claimed.jobs),
                                    .next_due = claimed.next_due,
                                    .is_of_backlogs = !claim->backlogs.empty()});
    } else if (const auto* load = std::get_if<LoadJob>(&request)) {
      events_.push_back(JobLoaded{load->id, store.load(epoch_, load->id)});
    } else if (const auto* move = std::get_if<MoveWaits>(&request)) {
      store.move_waits(epoch_, now.wall, move->by);
      events_.push_back(WaitsMoved{});
    } else if (const auto* offer = std::get_if<OfferTypes>(&request)) {
      store.offer(epoch_, offer->types, now.wall, 100);
    }
  }

  storage::MemoryStore memory_;

 public:
  support::FaultyStore store{memory_};
  Now now{noon, SteadyPoint(1h)};
  std::size_t window = EngineSettings{}.window;  // these two apply from the next restart
  std::size_t calls_max = EngineSettings{}.calls_max;
  std::size_t claims = 0;  // served so far
  std::vector<CallRequest> started;
  std::vector<CallId> stopped;
  std::map<ReplyToken, runtime::ReplyDesk::Delivery::second_type> replies;

 private:
  std::optional<Duration> deadline_;
  std::vector<StepSketch> sketches_;
  std::shared_ptr<const Catalogue> catalogue_;  // the engine's and its own
  Epoch epoch_{};
  std::unique_ptr<Engine> engine_;
  std::vector<Event> events_;
  std::deque<Turn> turns_;
  ReplyToken next_token_ = 1;
};

}  // namespace stepd::testing
