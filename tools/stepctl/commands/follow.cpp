#include "tools/stepctl/commands/follow.hpp"

#include <poll.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <map>
#include <set>
#include <stdexcept>
#include <utility>

#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/views/steps_board.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr milliseconds frame(100);
constexpr int ending = 503;      // the daemon goes down, or is not ready yet
constexpr int over_quota = 429;  // The tenant has too many connections just now.
constexpr int no_such_job = 404;

// A signal handler can reach nothing but what has static storage.
std::array<char, 256> last_words{};

extern "C" void on_interrupt(int signal) {
  [[maybe_unused]] const auto written =
      ::write(STDERR_FILENO, last_words.data(), std::strlen(last_words.data()));
  ::raise(signal);  // as it would have ended without us: the handler was for once
}

/// While it lives, whoever interrupts the program is told these words.
class Interruption final {
 public:
  explicit Interruption(const std::string& words) {
    last_words.fill('\0');
    words.copy(last_words.data(), last_words.size() - 1);
    struct sigaction action {};
    action.sa_handler = on_interrupt;
    action.sa_flags = static_cast<int>(SA_RESETHAND);
    ::sigaction(SIGINT, nullptr, &before_);
    if (before_.sa_handler != SIG_IGN) ::sigaction(SIGINT, &action, nullptr);
  }
  ~Interruption() { ::sigaction(SIGINT, &before_, nullptr); }
  Interruption(const Interruption&) = delete;
  Interruption& operator=(const Interruption&) = delete;

 private:
  struct sigaction before_ {};
};

/// Draws nothing where there is no terminal.
class BoardFollower final : public Follower {
 public:
  BoardFollower(Output& output, const api::Job& job, std::optional<Instant> now,
                std::optional<Span> at_most)
      : output_(output), board_(job), id_(job.id), limit_(at_most) {
    const std::optional<Instant> created = parse_instant(job.created_at);
    if (created && now) elapsed_before_ = std::max(Span{0}, *now - *created);
  }

  void add_row(const api::Row& row, std::string_view /*text*/) override {
    board_.add_row(row);
    for (const api::Entry& entry : entries_of(row)) keep_trouble(entry);
  }
  void add_progress(std::string_view progress) override {
    board_.add_progress(api::from_json<api::Progress>(progress));
  }
  void draw(bool lost) override {
    limit_.check("job " + id_, 1);
    // A job of many quick steps would draw the screen more often than anybody can look.
    if (output_.shows_status() && steady_clock::now() - drawn_ >= frame / 2) draw_now(lost);
  }
  /// A parked job does not go on by itself: whoever waits, perhaps in a script, has to know. What
  /// was decided meanwhile has been read by now, too.
  void rest() override {
    for (const auto& [step, error] : std::exchange(parked_, {})) {
      output_.clear_status();
      output_.note("step " + printable(step) + " is parked: " + printable(error) +
                   "; it waits for an operator (stepctl job why " + printable(id_) + ")\n");
    }
    // A terminal shows it all the time.
    for (const auto& [step, error] : std::exchange(failing_, {})) {
      if (output_.shows_status() || !told_.insert(step).second) continue;
      output_.note("step " + printable(step) + " failed: " + printable(error) +
                   "; it will be retried (stepctl job why " + printable(id_) + ")\n");
    }
  }
  void draw_now(bool lost) {
    if (!output_.shows_status()) return;
    drawn_ = steady_clock::now();
    board_.set_lost(lost);
    const auto here = std::chrono::duration_cast<Span>(steady_clock::now() - began_);
    output_.status(board_.block(output_.err(), elapsed_before_ + here, steps_shown_max));
  }

 private:
  void keep_trouble(const api::Entry& entry) {
    const std::string& type = entry.type;
    const std::string step = or_empty(entry.step);
    const std::string state = or_empty(entry.state);
    if (type == "call_ended") {
      // A call that timed out has an outcome, but no error.
      const std::string error = error_text(or_empty(entry.error));
      last_error_[step] = error.empty() ? or_empty(entry.outcome) : error;
    }
    if (type != "step_moved") return;
    parked_.erase(step);
    if (state == "parked") parked_[step] = error_text(or_empty(entry.error));
    if (state == "retrying") failing_[step] = last_error_[step];
    if (state == "succeeded") failing_.erase(step);
  }

  static constexpr std::size_t steps_shown_max = 15;
  Output& output_;
  StepsBoard board_;
  std::string id_;
  Limit limit_;
  std::map<std::string, std::string> parked_;   // step: why; nobody has been told yet
  std::map<std::string, std::string> failing_;  // likewise
  std::map<std::string, std::string> last_error_;
  std::set<std::string> told_;  // steps whose first failure has been
  steady_clock::time_point drawn_{};
  steady_clock::time_point began_ = steady_clock::now();
  Span elapsed_before_{};
};

/// One connection's worth of events. True when the job settled.
bool drain(EventFeed& feed, std::int64_t& last_row, std::string& cursor, Follower& follower) {
  while (true) {
    const std::optional<EventFeed::News> news = feed.next(frame);
    if (!news) {
      follower.rest();
      follower.draw(false);
      continue;
    }
    const auto* event = std::get_if<StreamEvent>(&*news);
    if (event == nullptr) return false;
    if (event->name == "settled") return true;
    if (!event->id.empty()) cursor = event->id;
    if (!parse_object(event->text)) continue;
    if (event->name == "journal") {
      const auto row = api::from_json<api::Row>(event->text);
      if (row.row > last_row) follower.add_row(row, event->text);
      last_row = std::max(last_row, row.row.value);
    } else if (event->name == "progress") {
      follower.add_progress(event->text);
    } else if (event->name == "values") {
      follower.add_values(event->text);
    } else if (event->name == "chunk" || event->name == "gap" || event->name == "restart") {
      follower.add_chunk(event->name, event->text);
    }
    follower.draw(false);
  }
}

void print_document(const Session& session, const Answer& job) {
  if (session.json) session.output.print(indented(job.body));
}

}  // namespace

bool Patience::wait_again() {
  constexpr std::chrono::seconds patience(60);
  constexpr int pause_milliseconds = 200;
  const auto now = steady_clock::now();
  if (!failing_since_) failing_since_ = now;
  if (now - *failing_since_ > patience) return false;
  ::poll(nullptr, 0, pause_milliseconds);
  return true;
}

Answer follow(const Session& session, const std::string& id, Follower& follower) {
  const std::string path = "/v1/jobs/" + encoded(id);
  std::int64_t last_row = 0;
  std::string cursor = "0.0";
  Patience patience;
  while (true) {
    try {
      const auto opened = session.client.open_events(
          path +
          (follower.wants_chunks() ? ":watch?chunks=true&cursor=" + encoded(cursor)
                                   : ":watch?after=" + std::to_string(last_row)) +
          (follower.wants_whole_values() ? "" : "&summary=true"));
      if (opened.answer.status == ending || opened.answer.status == over_quota) {
        if (!patience.wait_again()) return opened.answer;
        follower.draw(true);
        continue;
      }
      if (!opened.feed) return opened.answer;
      patience.renew();
      if (drain(*opened.feed, last_row, cursor, follower)) return session.client.get(path);
    } catch (const Unreachable&) {
      if (!patience.wait_again()) throw;
      follower.draw(true);
      continue;
    } catch (const ConnectionLost&) {
      if (!patience.wait_again()) throw;
      follower.draw(true);
      continue;
    }
    // The stream ended without the end of the job: the daemon restarts, or let a slow reader go.
    follower.rest();
    follower.draw(true);
    ::poll(nullptr, 0, static_cast<int>(frame.count()));
  }
}

ExitCode report_end(const Session& session, const Answer& job) {
  const auto document = response_in<api::Job>(job);
  if (!document) return refuse(session, job);
  const std::string& state = document->state;
  const Screen& screen = session.output.err();
  std::string text = paint(printable(state), tone_of_state(state), screen);
  const auto created = parse_instant(document->created_at);
  const auto settled = parse_instant(or_empty(document->settled_at));
  if (created && settled) text += " after " + span_text(*settled - *created);
  if (const std::string reason = or_empty(document->reason); !reason.empty()) {
    text += ": " + printable(reason);
  }
  text += "\n";
  if (const std::string output = json_line(document->output); !output.empty()) {
    text += "output: " + printable(output) + "\n";
  }
  for (const std::string& left : document->left) {
    text += "not compensated: " + printable(text::in_quotes(left)) + "\n";
  }
  const bool good =
      state == (or_empty(document->origin).kind == "undo" ? "compensated" : "succeeded");
  if (!good) {
    text += "see: " + session.command("job show " + document->id) + " --journal\n";
  }
  session.output.note(text);
  return good ? ExitCode::done : ExitCode::refused;
}

void Limit::check(const std::string& jobs, std::size_t count) const {
  if (!at_most_ || steady_clock::now() - began_ < *at_most_) return;
  throw std::runtime_error(jobs + (count == 1 ? " has" : " have") + " not settled within " +
                           span_text(*at_most_) +
                           (count == 1 ? "; it keeps running" : "; they keep running"));
}

ExitCode wait_for(const Session& session, const std::string& id, std::optional<Span> at_most) {
  Patience patience;
  Answer first;
  while (true) {
    try {
      first = session.client.get("/v1/jobs/" + encoded(id) + "?summary=true");
      break;
    } catch (const Unreachable&) {
      if (!patience.wait_again()) throw;
    } catch (const ConnectionLost&) {
      if (!patience.wait_again()) throw;
    }
  }
  const auto job = response_in<api::Job>(first);
  if (first.status == no_such_job) {
    session.output.say(error_line("job " + id + " has been removed: its result is no longer known",
                                  session.output.err()));
    return ExitCode::refused;
  }
  if (!job) return refuse(session, first);
  BoardFollower follower(session.output, *job, first.at, at_most);
  const Answer last = [&] {
    const Interruption interruption(
        session.output.quiet() ? ""
                               : "\n"
                                 "the job keeps running; to watch it again: stepctl job watch " +
                                     printable(id) + "\n");
    return follow(session, id, follower);
  }();
  follower.draw_now(false);
  // The board stays on the screen, above the result.
  session.output.keep_status();
  if (!last.is_good()) return refuse(session, last);
  print_document(session, last);
  return report_end(session, last);
}

}  // namespace stepd::stepctl
