#include "tools/stepctl/commands/body_watch.hpp"

#include <algorithm>
#include <functional>
#include <utility>

#include "tools/stepctl/views/flow_text.hpp"
#include "tools/stepctl/views/job_tree.hpp"

namespace stepd::stepctl {
namespace {

constexpr std::int64_t watched_iterations = 50;
// The daemon takes 100 parameters.
constexpr std::size_t watched_loops_max = 20;
constexpr std::size_t watched_bodies_max = 60;
constexpr std::size_t nested_functions_max = 15;

bool is_under_way(const api::TreeBody& body) {
  return !body.run.job.settled_at || (body.undo && !body.undo->job.settled_at);
}

api::Tree tree_in(const Answer& answer) {
  return response_in<api::Tree>(answer).value_or(api::Tree{});
}

/// Asks again until the nested functions have a whole page too, in place of three operations.
Answer read_with_functions(const Client& client, std::string target) {
  for (std::size_t added = 0;;) {
    Answer answer = client.get(target);
    const std::size_t before = added;
    for (const std::string& path : cut_functions(tree_in(answer))) {
      const std::string page = "from=" + encoded(path + "[0]");
      const bool is_nested = path.find(']') != std::string::npos;
      if (!is_nested || added == nested_functions_max || target.find(page) != std::string::npos)
        continue;
      target.append(target.find('?') == std::string::npos ? "?" : "&").append(page);
      ++added;
    }
    if (added == before) return answer;
  }
}

}  // namespace

Answer read_tree(const Session& session, const api::Job& job,
                 const std::vector<std::string>& from) {
  std::string target = "/v1/jobs/" + encoded(job.id) + "/tree";
  constexpr std::size_t operations_shown = 100;
  if (!session.json) target += "?summary=true";
  char separator = session.json ? '?' : '&';
  if (std::ranges::any_of(job.steps, [](const api::Step& step) { return is_function(step); })) {
    target.append(1, std::exchange(separator, '&'))
        .append("limit=")
        .append(std::to_string(operations_shown));
  }
  for (const std::string& path : from) {
    target.append(1, std::exchange(separator, '&')).append("from=").append(encoded(path));
  }
  return read_with_functions(session.client, std::move(target));
}

api::Tree BodyWatch::read() {
  using Clock = std::chrono::steady_clock;
  constexpr Clock::duration shortest = std::chrono::milliseconds(250);
  constexpr Clock::duration longest = std::chrono::seconds(4);
  const Clock::time_point began = Clock::now();
  Answer answer;
  try {
    answer = read_with_functions(client_, target());
  } catch (const Unreachable&) {
    answer = {};
  } catch (const ConnectionLost&) {
    answer = {};
  }
  const std::size_t hash = std::hash<std::string>{}(answer.body);
  const bool has_news = std::exchange(last_hash_, hash) != hash;
  interval_ = has_news ? shortest : std::clamp(interval_ * 3 / 2, shortest, longest);
  due_ = Clock::now() + std::max(interval_, 4 * (Clock::now() - began));
  if (!answer.is_good()) return {};
  api::Tree tree = tree_in(answer);
  move_on(tree);
  return tree;
}

std::string BodyWatch::target() const {
  std::string text = "/v1/jobs/" + encoded(job_) +
                     "/tree?summary=true&limit=" + std::to_string(watched_iterations);
  for (const auto& [loop, first] : pages_) {
    text.append("&from=").append(encoded(loop + "[" + std::to_string(first) + "]"));
  }
  for (const std::string& path : unsettled_) text.append("&include=").append(encoded(path));
  return text;
}

/// A page stays at the last iterations, because a rollback undoes those first.
void BodyWatch::move_on(const api::Tree& tree) {
  unsettled_.clear();
  for (const api::TreeStep& step : tree.steps) {
    const std::string& path = step.path;
    const std::int64_t started = or_empty(iterations_of(step)).started;
    const std::int64_t unpaged = is_function(step) ? watched_iterations : watched_iterations / 2;
    const bool is_paged = started > unpaged && path.find(']') == std::string::npos;
    if (is_paged && (pages_.size() < watched_loops_max || pages_.contains(path))) {
      pages_[path] = started - watched_iterations / 2;
    }
    for (const api::TreeBody& body : step.bodies) {
      if (is_under_way(body) && unsettled_.size() < watched_bodies_max)
        unsettled_.insert(body.path);
    }
  }
}

}  // namespace stepd::stepctl
