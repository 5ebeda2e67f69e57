#include "tests/transactions/transaction_story.hpp"

#include <array>
#include <map>
#include <set>
#include <vector>

#include "host/core/rules/why.hpp"
#include "tests/support/chance.hpp"
#include "tests/support/turn_by_turn.hpp"
#include "tests/transactions/order_book.hpp"

namespace stepd::testing {
namespace {

constexpr StepIndex mail = 0;
constexpr StepIndex transaction = 1;
constexpr int carts = 3;

/// One that places the order of a cart, and begins anew whenever it died. Two may be after the
/// same.
struct Application {
  enum class Stage { begins, prepared, has_inserted, has_committed, is_through };
  int cart = 0;
  Stage stage = Stage::begins;
  JobId job{};
  int order = 0;
};

class TransactionStory {
 public:
  TransactionStory(std::uint64_t seed, Breach breach)
      : chance_(seed),
        breach_(breach),
        book_(breach),
        host_({{.id = "mail", .after = std::vector<StepIndex>{transaction}},
               {.id = "transaction", .after = std::vector<StepIndex>{}}}) {
    for (int cart = 0; cart < carts; ++cart) applications_.push_back({.cart = cart});
    applications_.push_back({.cart = 0});
  }

  std::string complaint() {
    for (int act = 0; act < 60 && complaint_.empty(); ++act) do_something();
    wind_down();
    if (complaint_.empty()) judge();
    return complaint_;
  }

 private:
  using Stage = Application::Stage;

  void do_something() {
    switch (chance_.below(12)) {
      case 0:
      case 1:
      case 2:
        return end_a_call();
      case 3:
        return host_.pass(std::chrono::seconds(1 + chance_.below(12)));
      case 4:
        return lie_idle();
      case 5:
        return chance_.coin() ? die() : ask();
      case 6:
        book_.tidy();
        return lose(chance_.below(applications_.size()));
      default:
        return act(chance_.below(applications_.size()));
    }
  }

  /// One step of an application on its way.
  void act(std::size_t number) {
    Application& one = applications_[number];
    switch (one.stage) {
      case Stage::begins:
        return prepare(one);
      case Stage::prepared:
        return insert(number);
      case Stage::has_inserted:
        return end_transaction(number);
      case Stage::has_committed:
        return submit(one);
      case Stage::is_through:
        return;
    }
  }

  void prepare(Application& one) {
    auto definition = std::make_shared<JobDefinition>(host_.definition());
    definition->key = "cart " + std::to_string(one.cart);
    definition->deadline = 1h;
    definition->transaction = TransactionLink{.database = "orders"};
    const ReplyToken token = host_.offer(
        definition, SubmitKey{.key = definition->key, .content = {std::string(32, 'c')}});
    if (is_lost()) return;
    const auto& answer = std::get<runtime::SubmitAnswer>(host_.replies.at(token));
    if (const auto* made = std::get_if<runtime::JobAccepted>(&answer)) one.job = made->id;
    if (const auto* known = std::get_if<runtime::JobExists>(&answer)) one.job = known->id;
    const bool is_open = is_prepared(host_.on_disk(one.job));
    one.stage = is_open ? Stage::prepared : Stage::is_through;
  }

  void insert(std::size_t number) {
    Application& one = applications_[number];
    one.order = ++orders_;
    switch (book_.insert(to_text(one.job), number)) {
      case OrderBook::Insert::went_in:
        one.stage = Stage::has_inserted;
        if (breach_ == Breach::submits_early) tell(one);
        return;
      case OrderBook::Insert::locked:
        return;
      case OrderBook::Insert::done_there:
        one.stage = Stage::is_through;
        return;
      case OrderBook::Insert::void_there:
        if (breach_ == Breach::commits_when_refused) complain("an order stands without a job");
        one.stage = Stage::begins;
        return;
    }
  }

  void end_transaction(std::size_t number) {
    Application& one = applications_[number];
    if (may_die_ && chance_.below(4) == 0) return lose(number);
    book_.commit(to_text(one.job), one.order);
    if (++placed_[one.cart] > 1) complain("a cart was ordered twice");
    one.stage = Stage::has_committed;
  }

  void submit(Application& one) {
    tell(one);
    if (!is_lost()) one.stage = Stage::is_through;
  }

  void tell(const Application& one) {
    Verb verb{.kind = Verb::Kind::submit, .request_id = "r" + std::to_string(++requests_)};
    verb.output = JsonText(std::to_string(one.order));
    host_.ask(one.job, verb);
  }

  /// It dies, and somebody starts it again.
  void lose(std::size_t number) {
    book_.roll_back(number);
    if (applications_[number].stage != Stage::is_through) {
      applications_[number].stage = Stage::begins;
    }
  }

  /// What was asked for has no answer, for the host dies.
  bool is_lost() {
    if (!may_die_ || chance_.below(6) != 0) {
      host_.settle();
      return false;
    }
    die();
    return true;
  }

  void die() {
    if (chance_.coin()) host_.commit_alone();
    next_ = host_.started.size();
    host_.restart();
  }

  void ask() {
    const auto jobs = host_.reader().page({}, {}, 100);
    if (jobs.empty()) return;
    constexpr std::array kinds{Verb::Kind::cancel, Verb::Kind::check, Verb::Kind::retry};
    const Verb::Kind kind = kinds[chance_.below(kinds.size())];
    const JobId job = jobs[chance_.below(jobs.size())].id;
    host_.ask(job, {.kind = kind, .request_id = "r" + std::to_string(++requests_)});
    host_.settle();
    if (kind == Verb::Kind::cancel && is_prepared(host_.on_disk(job))) cancelled_.insert(job);
  }

  /// For longer than the deadline, with nothing under way that it would bound.
  void lie_idle() {
    host_.settle();
    for (const auto& line : host_.reader().page({}, {}, 1000)) {
      const JobState job = host_.on_disk(line.id);
      if (!job.settled && !is_prepared(job)) return;
    }
    host_.pass(2h);
  }

  void end_a_call() {
    if (next_ == host_.started.size()) return host_.settle();
    const CallRequest call = host_.started[next_++];
    const std::string key = to_text(call.id.job);
    Outcome outcome{.output = JsonText("1")};
    if (call.step == "mail") {
      const auto row = book_.find(key);
      if (!row || !row->done) complain("a mail left without its order");
    } else {
      outcome = check_back(key);
    }
    host_.end_call(call.id, outcome);
    if (chance_.below(4) != 0) host_.settle();
  }

  Outcome check_back(const std::string& key) {
    const Outcome no_answer{.kind = OutcomeKind::retry, .error = {"no_answer", "", {}}};
    if (!is_winding_down_ && chance_.below(4) == 0) return no_answer;
    const auto row = book_.check_back(key);
    if (!row || (!is_winding_down_ && chance_.below(4) == 0)) return no_answer;
    if (!row->done) return {.output = JsonText(R"({"committed":false})")};
    return {.output =
                JsonText(R"({"committed":true,"output":)" + std::to_string(row->order) + "}")};
  }

  /// Every application gets through, and every job comes to its end. That needs rounds without
  /// deaths, which outlast the backoff of a check-back.
  void wind_down() {
    is_winding_down_ = true;
    host_.settle();
    for (int round = 0; round < 80 && complaint_.empty(); ++round) {
      may_die_ = round < 40;
      for (std::size_t number = 0; number < applications_.size(); ++number) act(number);
      while (next_ < host_.started.size() && complaint_.empty()) end_a_call();
      host_.pass(20s);
    }
  }

  void judge() {
    for (const Application& one : applications_) {
      if (one.stage != Stage::is_through) complain("an application never gets through");
    }
    for (int cart = 0; cart < carts; ++cart) {
      if (placed_[cart] == 0) complain("a cart was never ordered");
    }
    for (const auto& line : host_.reader().page({}, {}, 1000)) judge(host_.on_disk(line.id));
  }

  void judge(const JobState& job) {
    const auto row = book_.find(to_text(job.id));
    const bool is_placed = row && row->done;
    if (!job.settled) return complain("a job hangs, " + std::string(name_of(word_of(job))));
    if (is_placed == (job.settled == SettledState::discarded)) {
      complain("an order and its job are not of one mind");
    }
    if (!is_placed) return;
    if (job.steps[transaction].output.view() != std::to_string(row->order)) {
      complain("a job has not what its transaction made");
    }
    const bool has_mailed = job.steps[mail].last_call != 0;
    if (cancelled_.contains(job.id) && has_mailed) complain("a job ran that was cancelled before");
    if (job.settled != SettledState::succeeded && job.settled != SettledState::cancelled) {
      complain("an order's job ended " + std::string(name_of(*job.settled)));
    }
  }

  void complain(const std::string& what) {
    if (complaint_.empty()) complaint_ = what;
  }

  tests::Chance chance_;
  Breach breach_;
  OrderBook book_;
  TurnByTurn host_;
  std::vector<Application> applications_;
  std::map<int, int> placed_;  // orders by cart
  std::set<JobId> cancelled_;  // while they were prepared
  std::size_t next_ = 0;       // of host_.started: the first call that has not ended
  int orders_ = 0;
  int requests_ = 0;
  bool is_winding_down_ = false;
  bool may_die_ = true;
  std::string complaint_;
};

}  // namespace

std::string play_orders(std::uint64_t seed, Breach breach) {
  const std::string complaint = TransactionStory(seed, breach).complaint();
  return complaint.empty() ? complaint : "seed " + std::to_string(seed) + ": " + complaint;
}

}  // namespace stepd::testing
