#pragma once

#include <algorithm>
#include <stepd/client/answers.hpp>
#include <stepd/client/job.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace stepd::client::detail {

/// Many jobs, sent as JSON Lines in as few requests as stepd takes.
class Batch {
 public:
  Batch(Requests& requests, const std::vector<Job>& jobs)
      : requests_(requests), answers_(jobs.size()) {
    lines_.reserve(jobs.size());
    for (const Job& job : jobs) {
      const boost::json::object keyed = with_key(as_sent(job.json()));
      answers_[lines_.size()].submitted.key = text_at(keyed, "key");
      lines_.push_back(text_of(keyed) + "\n");
    }
  }

  std::vector<BatchAnswer> submit() {
    std::size_t first = 0;
    while (first < lines_.size()) {
      std::vector<std::size_t> part;
      for (std::size_t bytes = 0; first < lines_.size() && fits(part.size(), bytes); ++first) {
        bytes += lines_[first].size();
        part.push_back(first);
      }
      submit(std::move(part));
    }
    return std::move(answers_);
  }

 private:
  static bool fits(std::size_t jobs, std::size_t bytes) {
    return jobs == 0 || (jobs < 10'000 && bytes < std::size_t{8} << 20U);
  }

  /// Lines that stepd could not take now are sent again, under their keys.
  void submit(std::vector<std::size_t> open) {
    const TimeLeft time(requests_.timeout());
    Pause pause;
    try {
      do {
        open = attempt(open, time.now());
      } while (!open.empty() && pause.wait(time));
    } catch (const Error& error) {
      // What became of the jobs before is not to be lost.
      for (const std::size_t line : open) answers_[line].refusal = error.refusal();
    }
  }

  /// Answers with the lines that are to be sent again.
  std::vector<std::size_t> attempt(const std::vector<std::size_t>& open, Span at_most) {
    std::string body;
    for (const std::size_t line : open) body += lines_[line];
    const Told told = requests_.ask(
        {{"POST", "/v1/jobs:batch", std::move(body), "application/x-ndjson", {}}, "of each job"},
        at_most);
    if (told.status != 200) throw_refusal(refusal_in(told.status, object_in(told.body)));
    std::vector<std::size_t> again;
    std::string_view rest = told.body;
    boost::json::object answer;
    for (const std::size_t line : open) {
      const std::size_t end = std::min(rest.find('\n'), rest.size());
      // A batch that is refused half-way says so in its last line, which stands for all after it.
      if (end > 0) answer = object_in(std::string(rest.substr(0, end)));
      rest.remove_prefix(std::min(end + 1, rest.size()));
      if (is_temporary(take(answers_[line], answer), answer)) again.push_back(line);
    }
    return again;
  }

  /// Answers with the status.
  static int take(BatchAnswer& taken, const boost::json::object& answer) {
    const int status = static_cast<int>(number_at(answer, "status"));
    taken.refusal.reset();
    if (status == 200 || status == 201) {
      taken.submitted = submitted_in(answer, taken.submitted.key);
    } else {
      taken.refusal = refusal_in(status, answer);
    }
    return status;
  }

  Requests& requests_;
  std::vector<std::string> lines_;
  std::vector<BatchAnswer> answers_;
};

}  // namespace stepd::client::detail
