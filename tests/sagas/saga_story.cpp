#include "tests/sagas/saga_story.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <sstream>

#include "tests/support/chance.hpp"
#include "tests/support/turn_by_turn.hpp"

namespace stepd::testing {
namespace {

using storage::DeadReason;

constexpr const char* saga_type = "type.order";
constexpr const char* auditor = "type.audit";
constexpr const char* timer = "late";
constexpr const char* parked = "parked";

StepSketch saga(bool restarts) {
  return {.id = "order",
          .attempts_max = 2,
          .hears = {{.type = "shop.ordered", .starts = true, .restarts = restarts},
                    {.type = "shop.paid", .joins = true}},
          .message_saga = true};
}

/// What an instance remembers: one line for each letter that it has handled, the oldest first.
struct Line {
  std::string letter;      // the message's id, or "timeout"
  std::int64_t ended = 0;  // seconds; likewise the next
  std::int64_t due = 0;    // of its time-out from here on; 0: it has none
};

std::vector<Line> lines_in(const std::string& state) {
  std::vector<Line> lines;
  std::istringstream text(state);
  for (Line line; text >> line.letter >> line.ended >> line.due;) lines.push_back(line);
  return lines;
}

class SagaStory {
 public:
  explicit SagaStory(std::uint64_t seed)
      : chance_(seed), restarts_(chance_.coin()), host_({saga(restarts_)}) {}

  std::string complaint() {
    for (int act = 0; act < 40 && complaint_.empty(); ++act) do_something();
    wind_down();
    if (complaint_.empty()) judge_audit();
    if (complaint_.empty()) judge();
    return complaint_;
  }

 private:
  void do_something() {
    switch (chance_.below(8)) {
      case 0:
      case 1:
        return publish_new();
      case 2:
      case 3:
      case 4:
        return end_a_call(false);
      case 5:
        return host_.pass(std::chrono::seconds(1 + chance_.below(6)));
      case 6:
        return chance_.below(3) == 0 ? toggle_subscription() : replay();
      default:
        return chance_.coin() ? die() : ask();
    }
  }

  void publish_new() {
    const std::string id = "m" + std::to_string(published_.size() + 1);
    const std::string correlation = chance_.below(4) == 0 ? "b" : "a";
    const bool starts = chance_.below(3) == 0;
    published_.push_back({.id = id,
                          .type = starts ? "shop.ordered" : "shop.paid",
                          .correlation = correlation,
                          .body = JsonText("{}")});
    if (is_audited_ && !starts) audited_.insert(id);
    host_.publish(published_.back());
    if (chance_.below(3) != 0) host_.settle();
  }

  /// Of a consumer whose plugin is away: its letters wait.
  void toggle_subscription() {
    host_.edit({{.tenant = "default", .subscriber = auditor, .hears = {.type = "shop.paid"}},
                is_audited_});
    host_.settle();
    is_audited_ = !is_audited_;
  }

  [[nodiscard]] std::string state_of(JobId job) {
    const auto blobs = host_.reader().blobs(job, 0);
    return blobs.empty() ? std::string{} : blobs.front().bytes;
  }

  [[nodiscard]] std::int64_t now() const {
    return std::chrono::duration_cast<std::chrono::seconds>(host_.now.wall.time_since_epoch())
        .count();
  }

  /// Of the calls that this host has begun, the first that has not ended.
  void end_a_call(bool in_peace) {
    if (next_ == host_.started.size()) return host_.settle();
    const CallRequest call = host_.started[next_++];
    const std::string before = call.checkpoint.empty() ? state_of(call.id.job) : call.checkpoint;
    const bool is_timeout = is_timeout_letter(call);
    judge_call(call, lines_in(before), is_timeout);
    const std::string name = is_timeout ? "timeout" : call.letter->id;

    Outcome outcome{.kind = OutcomeKind::suspended, .wait = Wait{}};
    std::int64_t due = is_timeout || before.empty() ? 0 : lines_in(before).back().due;
    if (!in_peace && chance_.below(3) == 0) {
      const bool sets = chance_.coin();
      const std::chrono::seconds span(2 + chance_.below(20));
      due = sets ? now() + span.count() : 0;
      outcome.timeouts = {{timer, sets ? std::optional<Duration>(span) : std::nullopt}};
    }
    outcome.checkpoint =
        before + name + " " + std::to_string(now()) + " " + std::to_string(due) + "\n";
    outcome.messages = {{.id = "seen " + to_text(call.id.job) + " " + name,
                         .type = "shop.seen",
                         .body = JsonText("{}")}};
    if (!in_peace && !is_timeout) spoil(outcome);
    host_.end_call(call.id, outcome);
    if (in_peace || chance_.below(4) != 0) host_.settle();
  }

  void spoil(Outcome& outcome) {
    switch (chance_.below(12)) {
      case 0:
        outcome.kind = OutcomeKind::refused;
        break;
      case 1:
      case 2:
        outcome.kind = OutcomeKind::retry;
        break;
      case 3:
        outcome.kind = OutcomeKind::crashed;
        break;
      case 4:
        outcome.kind = OutcomeKind::succeeded;
        outcome.wait.reset();
        return;
      default:
        return;
    }
    outcome.wait.reset();
    outcome.error = {"spoilt", "as the story says", {}};
  }

  [[nodiscard]] static bool is_timeout_letter(const CallRequest& call) {
    return is_timeout(call.letter->type);
  }

  void judge_call(const CallRequest& call, const std::vector<Line>& lines, bool is_timeout) {
    const Line last = lines.empty() ? Line{} : lines.back();
    if (is_timeout && last.due == 0) complain("a time-out came that was cancelled or never set");
    if (is_timeout && last.due > now()) complain("a time-out came too early");
    if (!call.letter) return complain("a call came without a letter");
    const std::int64_t published = call.letter->at.time_since_epoch() / std::chrono::seconds(1);
    const bool was_due = last.due != 0 && last.due < last.ended && last.due < published;
    if (!is_timeout && was_due && !has_abandoned_) {
      complain(call.letter->id + " went before a time-out that was due");
    }
    for (const Line& line : lines) {
      if (!is_timeout && line.letter == call.letter->id) complain(line.letter + " came twice");
    }
  }

  void replay() {
    const auto dead = host_.reader().dead_letters({.tenant = "default"}, {}, 100);
    if (dead.empty()) return;
    const auto& letter = dead[chance_.below(dead.size())];
    if (letter.reason == DeadReason::no_instance) return;  // comes by itself
    out_of_order_.insert(letter.message.id);
    host_.replay(letter);
    host_.settle();
  }

  void ask() {
    const auto instance = host_.reader().instance("default", {saga_type, "a"});
    if (!instance || instance->ended_at) return;
    constexpr std::array kinds{Verb::Kind::abandon, Verb::Kind::retry, Verb::Kind::cancel};
    const Verb::Kind kind = kinds[chance_.below(chance_.below(4) == 0 ? 3 : 2)];
    has_abandoned_ = has_abandoned_ || kind == Verb::Kind::abandon;
    host_.ask(instance->job, {.kind = kind,
                              .step = kind == Verb::Kind::cancel ? "" : "handle",
                              .reason = "chance",
                              .request_id = "r" + std::to_string(++requests_)});
    host_.settle();
  }

  /// Its publishers have no answer and ask again.
  void die() {
    if (chance_.coin()) host_.commit_alone();
    next_ = host_.started.size();
    host_.restart();
    for (const Publish& message : published_) host_.publish(message);
    host_.settle();
  }

  /// All that waits is handled without a fault, and time passes until nothing comes any more.
  void wind_down() {
    host_.settle();
    for (int quiet = 0; quiet < 3 && complaint_.empty();) {
      quiet = next_ == host_.started.size() ? quiet + 1 : 0;
      while (next_ < host_.started.size() && complaint_.empty()) end_a_call(true);
      host_.pass(30s);
    }
  }

  void judge() {
    std::map<std::string, int> handled;
    std::map<std::string, int> live;
    std::set<std::string> cancelled;
    for (const auto& line : host_.reader().page({.name = saga_type}, {}, 1000)) {
      const JobState job = host_.on_disk(line.id);
      const std::string state = state_of(line.id);
      judge_order(lines_in(state));
      if (job.settled == SettledState::cancelled) {
        cancelled.insert(job.definition->message->correlation);
      }
      if (!job.settled) judge_waiting(job, ++live[job.definition->message->correlation]);
      for (const Line& each : lines_in(state)) {
        if (each.letter == "timeout") continue;
        ++handled[each.letter];
        if (!host_.reader().message("default", "seen " + to_text(line.id) + " " + each.letter)) {
          complain(each.letter + " is in the state, and what it published is not");
        }
      }
    }
    std::map<std::string, int> dead;
    for (const auto& letter : host_.reader().dead_letters({.tenant = "default"}, {}, 1000)) {
      ++dead[letter.message.id];
      const bool had_one = std::ranges::any_of(published_, [&](const Publish& other) {
        return other.correlation == letter.message.correlation && handled[other.id] != 0;
      });
      const bool is_there =
          host_.reader().instance("default", {saga_type, letter.message.correlation}).has_value();
      if (letter.reason == DeadReason::no_instance && is_there) {
        complain(letter.message.id + " waits for an instance that has come");
      }
      if (letter.reason == DeadReason::ended && !had_one &&
          !cancelled.contains(letter.message.correlation)) {
        complain(letter.message.id + " is dead for an instance that never began");
      }
    }
    for (const Publish& message : published_) judge_fate(message.id, handled[message.id], dead);
    for (const auto& seen :
         host_.reader().messages({.tenant = "default", .type = "shop.seen"}, {}, 1000)) {
      const std::string letter = seen.id.substr(seen.id.rfind(' ') + 1);
      if (letter != "timeout" && handled[letter] == 0) {
        complain("what the handling of " + letter + " published is there, and its state is not");
      }
    }
  }

  void judge_audit() {
    std::multiset<std::string> heard;
    for (const auto& line : host_.reader().page({.name = auditor}, {}, 1000)) {
      heard.insert(host_.on_disk(line.id).definition->message.value().id);
    }
    if (heard != audited_) complain("a consumer has other letters than it had subscribed to");
  }

  void judge_fate(const std::string& id, int handled, std::map<std::string, int>& dead) {
    // One that an instance completed with is not in a state: completing saves it.
    if (handled > 1) complain(id + " was handled twice");
    if (handled + dead[id] == 0) complain(id + " is lost");
    if (handled != 0 && dead[id] != 0) complain(id + " was handled and is dead");
  }

  void judge_order(const std::vector<Line>& lines) {
    std::size_t last = 0;
    for (std::size_t place = 1; place < lines.size(); ++place) {  // the first one began it
      const std::string& id = lines[place].letter;
      if (id == "timeout" || out_of_order_.contains(id)) continue;
      const std::size_t number = std::stoul(id.substr(1));
      if (number < last) complain(id + " came after one that was published later");
      last = number;
    }
  }

  void judge_waiting(const JobState& job, int live) {
    if (live > 1) complain("two instances of one name are live");
    const StepState& step = job.steps.front();
    // What it has in its hand, and what waits behind that, is neither handled nor dead.
    if (std::holds_alternative<Parked>(step.condition)) return complain(parked);
    if (!std::holds_alternative<Suspended>(step.condition)) {
      complain("an instance hangs, " + std::string(name_of(step.condition)));
    }
    const auto lines = lines_in(state_of(job.id));
    if (!lines.empty() && lines.back().due != 0 && !has_abandoned_) {
      complain("a time-out never came");
    }
  }

  void complain(const std::string& what) {
    if (complaint_.empty()) complaint_ = what;
  }

  tests::Chance chance_;
  bool restarts_ = false;
  TurnByTurn host_;
  std::vector<Publish> published_;
  std::set<std::string> out_of_order_;  // replayed
  std::size_t next_ = 0;                // of host_.started: the first call that has not ended
  bool is_audited_ = false;
  std::multiset<std::string> audited_;  // messages that were published meanwhile
  int requests_ = 0;
  bool has_abandoned_ = false;  // perhaps a time-out, which the state goes on to name
  std::string complaint_;
};

}  // namespace

std::string play_saga(std::uint64_t seed) {
  const std::string complaint = SagaStory(seed).complaint();
  if (complaint.empty() || complaint == parked) return {};
  return "seed " + std::to_string(seed) + ": " + complaint;
}

}  // namespace stepd::testing
