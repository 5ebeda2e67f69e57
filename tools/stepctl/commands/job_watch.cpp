#include <algorithm>
#include <optional>
#include <utility>

#include "tools/stepctl/commands/body_watch.hpp"
#include "tools/stepctl/commands/follow.hpp"
#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/views/flow_text.hpp"
#include "tools/stepctl/views/job_tree.hpp"
#include "tools/stepctl/views/steps_board.hpp"
#include "tools/stepctl/views/stream_lines.hpp"
#include "tools/stepctl/views/timeline.hpp"
#include "tools/stepctl/views/value_views.hpp"

namespace stepd::stepctl {
namespace {

/// Prints each line of the journal when it comes, and keeps the running steps below them.
/// The lines of a job with bodies wait for the next look at those, to be merged with theirs.
class TimelineFollower final : public Follower {
 public:
  TimelineFollower(const Session& session, const Answer& answer, const api::Job& job,
                   bool wants_chunks)
      : session_(session),
        wants_chunks_(wants_chunks),
        id_(job.id),
        board_(job),
        timeline_(job, Timeline::Detail::course) {
    if (has_bodies(job) && !session.json) bodies_.emplace(session.client, id_);
    for (const api::Step& step : job.steps) {
      step_width_ = std::max(step_width_, width_of(printable(step.id)));
    }
    const std::optional<Instant> created = parse_instant(job.created_at);
    if (created && answer.at) elapsed_before_ = std::max(Span{0}, *answer.at - *created);
  }

  void add_row(const api::Row& row, std::string_view text) override {
    if (session_.json) return session_.output.print(compact(text) + "\n");
    if (text.find("\"snapshot_completed\"") != std::string::npos) look_for_functions();
    board_.add_row(row);
    timeline_.add_own_row(row);
    if (!bodies_) return print(timeline_.take());
    if (!bodies_->is_due()) return;
    read_bodies(*bodies_);
    print(timeline_.take_up_to_own_row());
  }

  void rest() override {
    if (bodies_ && bodies_->is_due()) catch_up();
  }

  void finish_chunks() { session_.output.print(stream_.finish()); }

  /// Prints all that is known by now.
  void catch_up() {
    if (!bodies_) return;
    read_bodies(*bodies_);
    print(timeline_.take());
  }

  void add_progress(std::string_view progress) override {
    if (session_.json) {
      session_.output.print("{\"progress\":" + compact(progress) + "}\n");
    } else {
      board_.add_progress(api::from_json<api::Progress>(progress));
    }
  }

  void add_values(std::string_view values) override {
    if (session_.json) return session_.output.print(compact(values) + "\n");
    rest();
    const json::object event = or_empty(parse_object(values));
    for (const auto& value : object_at(event, "values")) {
      session_.output.print("value " + printable(named_value_text(value)) + "\n");
    }
  }

  [[nodiscard]] bool wants_chunks() const override { return wants_chunks_; }
  [[nodiscard]] bool wants_whole_values() const override { return session_.json; }

  void add_chunk(const std::string& type, std::string_view event) override {
    const std::string lines = session_.json ? "{\"" + type + "\":" + compact(event) + "}\n"
                                            : stream_.add(type, api::from_json<api::Chunk>(event));
    if (!lines.empty()) session_.output.print(lines);
  }

  void draw(bool lost) override {
    if (session_.json || !session_.output.shows_status()) return;
    constexpr std::size_t steps_shown_max = 5;
    board_.set_lost(lost);
    const auto here = std::chrono::duration_cast<Span>(std::chrono::steady_clock::now() - began_);
    session_.output.status(
        stream_.unfinished(session_.output.err()) +
        board_.block(session_.output.err(), elapsed_before_ + here, steps_shown_max));
  }

 private:
  /// A step whose type was unknown at first may turn out to be a workflow function.
  void look_for_functions() {
    api::Job job;
    try {
      job = or_empty(
          response_in<api::Job>(session_.client.get("/v1/jobs/" + encoded(id_) + "?summary=true")));
    } catch (const Unreachable&) {
      return;
    } catch (const ConnectionLost&) {
      return;
    }
    timeline_.note_steps(job);
    if (has_bodies(job) && !bodies_) bodies_.emplace(session_.client, id_);
  }

  void read_bodies(BodyWatch& bodies) {
    const api::Tree tree = bodies.read();
    timeline_.add_tree(tree);
    for (const api::TreeStep& step : tree.steps) {
      if (step.bodies.empty() || step.iterations.empty()) continue;
      board_.set_iterations(step.path, iterations_text(step));
      const bool is_partial = or_empty(step.from) != 0 || step.next.value_or(std::nullopt);
      if (!is_partial || std::exchange(has_noted_pages_, true)) continue;
      const std::string part = is_function(step) ? "of a long function, only some operations"
                                                 : "of a long loop, only some iterations";
      session_.output.note(part + " are printed; for others see: " +
                           session_.command("job show " + id_ + " --journal --from " +
                                            in_shell_quotes(step.path + "[0]")) +
                           "\n");
    }
  }

  void print(const std::vector<TimelineLine>& lines) {
    for (const TimelineLine& line : lines) {
      if (bodies_) step_width_ = std::max(step_width_, width_of(printable(line.step)));
    }
    if (!lines.empty()) session_.output.print(stream_.finish());
    session_.output.print(timeline_text(lines, step_width_, session_.output.out()));
  }

  const Session& session_;
  bool wants_chunks_;
  std::string id_;
  StepsBoard board_;
  TreeTimeline timeline_;
  StreamLines stream_;
  std::optional<BodyWatch> bodies_;
  bool has_noted_pages_ = false;
  std::size_t step_width_ = 0;
  std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
  Span elapsed_before_{};
};

}  // namespace

ExitCode run(const Session& session, const WatchJob& command) {
  const Answer first = session.client.get("/v1/jobs/" + encoded(command.id()) + "?summary=true");
  const auto job = response_in<api::Job>(first);
  if (!job) return refuse(session, first);
  TimelineFollower follower(session, first, *job, command.asked.text("chunks") == "true");
  const Answer last = follow(session, command.id(), follower);
  follower.finish_chunks();
  follower.catch_up();
  session.output.clear_status();
  if (!last.is_good()) return refuse(session, last);
  if (session.json) session.output.print("{\"settled\":" + compact(last.body) + "}\n");
  return report_end(session, last);
}

}  // namespace stepd::stepctl
