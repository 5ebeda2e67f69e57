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

bool is_under_way(const json::object& run) {
  return !run.empty() && member(object_at(run, "job"), "settled_at") == nullptr;
}

/// Asks again until the nested functions have a whole page too, in place of three operations.
Answer read_with_functions(const Client& client, std::string target) {
  for (std::size_t added = 0;;) {
    Answer answer = client.get(target);
    const std::size_t before = added;
    for (const std::string& path :
         cut_functions(parse_object(answer.body).value_or(json::object{}))) {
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

Answer read_tree(const Session& session, const json::object& job,
                 const std::vector<std::string>& from) {
  std::string target = "/v1/jobs/" + encoded(text_at(job, "id")) + "/tree";
  constexpr std::size_t operations_shown = 100;
  char separator = '?';
  if (std::ranges::any_of(list_at(job, "steps"), [](const json::value& step) {
        return step.is_object() && is_function(step.get_object());
      })) {
    target.append(1, std::exchange(separator, '&'))
        .append("limit=")
        .append(std::to_string(operations_shown));
  }
  for (const std::string& path : from) {
    target.append(1, std::exchange(separator, '&')).append("from=").append(encoded(path));
  }
  return read_with_functions(session.client, std::move(target));
}

json::object BodyWatch::read() {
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
  json::object tree = parse_object(answer.body).value_or(json::object{});
  move_on(tree);
  return tree;
}

std::string BodyWatch::target() const {
  std::string text =
      "/v1/jobs/" + encoded(job_) + "/tree?limit=" + std::to_string(watched_iterations);
  for (const auto& [loop, first] : pages_) {
    text.append("&from=").append(encoded(loop + "[" + std::to_string(first) + "]"));
  }
  for (const std::string& path : unsettled_) text.append("&include=").append(encoded(path));
  return text;
}

/// A page stays at the last iterations, because a rollback undoes those first.
void BodyWatch::move_on(const json::object& tree) {
  unsettled_.clear();
  for (const json::value& entry : list_at(tree, "steps")) {
    if (!entry.is_object()) continue;
    const json::object& step = entry.get_object();
    const std::string path = text_at(step, "path");
    const std::int64_t started = number_at(object_at(step, "iterations"), "started");
    const std::int64_t unpaged = is_function(step) ? watched_iterations : watched_iterations / 2;
    const bool is_paged = started > unpaged && path.find(']') == std::string::npos;
    if (is_paged && (pages_.size() < watched_loops_max || pages_.contains(path))) {
      pages_[path] = started - watched_iterations / 2;
    }
    for (const json::value& each : list_at(step, "bodies")) {
      if (!each.is_object() || unsettled_.size() == watched_bodies_max) continue;
      const json::object& body = each.get_object();
      if (is_under_way(object_at(body, "run")) || is_under_way(object_at(body, "undo"))) {
        unsettled_.insert(text_at(body, "path"));
      }
    }
  }
}

}  // namespace stepd::stepctl
