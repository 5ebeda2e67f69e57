#pragma once

#include <functional>
#include <optional>
#include <stepd/client/answers.hpp>
#include <string>
#include <string_view>
#include <utility>

/// Following a job by the events that stepd sends, over as many connections as it takes.
namespace stepd::client::detail {

/// Server-sent events, as far as stepd uses them (HTML standard, 9.2).
class EventLines {
 public:
  struct Event {
    std::string kind;
    std::string id;
    std::string content;
  };

  void add(std::string_view piece) { text_.append(piece); }

  /// The next whole event, if there is one.
  [[nodiscard]] std::optional<Event> next() {
    for (;;) {
      const std::size_t end = text_.find('\n', std::max(at_, searched_));
      if (end == std::string::npos) {
        text_.erase(0, at_);
        at_ = 0;
        searched_ = text_.size();
        return std::nullopt;
      }
      const std::string_view line = std::string_view(text_).substr(at_, end - at_);
      at_ = end + 1;
      if (!line.empty()) {
        take(line);
      } else if (!event_.content.empty()) {
        return std::exchange(event_, Event{});
      }
    }
  }

 private:
  void take(std::string_view line) {
    const std::size_t colon = std::min(line.find(':'), line.size());
    const std::string_view name = line.substr(0, colon);
    std::string_view value = line.substr(std::min(colon + 1, line.size()));
    if (begins_with(value, " ")) value.remove_prefix(1);
    if (name == "event") event_.kind = value;
    if (name == "id") event_.id = value;
    if (name == "data") event_.content.append(value);
  }

  std::string text_;
  std::size_t at_ = 0;
  std::size_t searched_ = 0;  // No line ends between `at_` and this place.
  Event event_;
};

/// Follows one job until it has settled.
class Watch {
 public:
  using Listener = std::function<void(const JobNews&)>;

  Watch(Requests& requests, const std::string& job, const Listener& listener)
      : requests_(requests), job_(encoded(job)), listener_(listener) {}

  /// Makes the watch report chunks too, from the start or after a cursor.
  void read_chunks_after(const std::string& cursor) {
    last_event_ = cursor.empty() ? "0.0" : cursor;
    has_chunks_ = true;
  }
  /// Returns the position of the last update.
  [[nodiscard]] const std::string& cursor() const { return last_event_; }

  /// Waits without a limit.
  JobRecord until_settled() {
    for (;;) {
      if (auto settled = until_settled(Span::max())) return std::move(*settled);
    }
  }

  /// Nothing when the time is up before. Throws Unreachable when stepd has not answered for as long
  /// as its client bears.
  std::optional<JobRecord> until_settled(Span at_most) {
    const TimeLeft time(at_most);
    // A watch that short may end before stepd has answered at all.
    if (at_most < first_answer_within) {
      if (auto found = record_if_settled()) return found;
      if (time.now() <= Span(0)) return std::nullopt;
    }
    TimeLeft patience(requests_.timeout());
    Pause pause;
    for (;;) {
      heard_ = false;
      const HttpAnswer answer = listen(time.now());
      if (settled_) return std::move(settled_);
      const bool answered = answer.end == HttpAnswer::End::answered;
      if (answered && answer.status == 204) return record();
      if (answered && answer.status >= 400 && !is_temporary(answer)) {
        throw_refusal(requests_.refusal_of(answer));
      }
      if (answer.is_untrusted) throw NotAllowed(requests_.refusal_of(answer));
      if (time.now() <= Span(0)) return std::nullopt;
      if (heard_) {
        patience = TimeLeft(requests_.timeout());
        pause.renew();
      }
      if (!pause.wait(patience, std::min<Span>(answer.retry_after, time.now()))) {
        throw Unreachable(requests_.refusal_of(answer));
      }
    }
  }

 private:
  static constexpr Span first_answer_within{1000};

  /// Errors other than a refusal are left to the watch that follows.
  std::optional<JobRecord> record_if_settled() {
    const HttpAnswer answer =
        requests_.exchange({"GET", "/v1/jobs/" + job_, {}, {}, {}}, first_answer_within);
    if (answer.end != HttpAnswer::End::answered || is_temporary(answer)) return std::nullopt;
    if (answer.status >= 400) throw_refusal(requests_.refusal_of(answer));
    JobRecord found(object_in(answer.body));
    if (!found.settled()) return std::nullopt;
    return found;
  }

  HttpAnswer listen(Span at_most) {
    EventLines lines;
    // Who does not listen asks for the rows behind the last one there can be.
    std::string path = "/v1/jobs/" + job_ + (listener_ ? ":watch" : ":watch?after=999999999");
    if (has_chunks_) path += "?chunks=true";
    const HttpRequest request{"GET", path, {}, {}, last_event_};
    return requests_.exchange(request, at_most, [&](std::string_view piece) {
      heard_ = true;
      lines.add(piece);
      while (auto event = lines.next()) tell(*event);
    });
  }

  void tell(const EventLines::Event& event) {
    if (listener_ && !event.id.empty()) last_event_ = event.id;
    if (event.kind == "settled") {
      settled_ = JobRecord(object_in(event.content));
    } else if (listener_) {
      listener_(JobNews{event.kind, object_in(event.content)});
    }
  }

  [[nodiscard]] JobRecord record() const { return JobRecord(requests_.get("/v1/jobs/" + job_)); }

  Requests& requests_;
  const std::string job_;
  const Listener& listener_;
  std::string last_event_;
  std::optional<JobRecord> settled_;
  bool has_chunks_ = false;
  bool heard_ = false;
};

}  // namespace stepd::client::detail
