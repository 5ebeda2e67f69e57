#include "tools/bench/shapes.hpp"

#include <chrono>
#include <stdexcept>
#include <thread>

#include "tools/bench/floor.hpp"
#include "tools/bench/measured_daemon.hpp"
#include "tools/bench/trial.hpp"

namespace stepd::bench {
namespace {

using engine::JobDefinition;
using engine::StepDefinition;
using text::JsonText;

StepDefinition step_of(std::string id, std::string type, const std::string& args) {
  return {.id = std::move(id),
          .type = std::move(type),
          .args = JsonText(args),
          .snapshot = engine::StepTypeSnapshot{}};
}

Figure beside(Figure figure, const Floor& floor) {
  figure.floor = floor.jobs_per_second;
  figure.ratio = figure.value / figure.floor;
  return figure;
}

/// The rate at which a daemon works off so many copies of the job.
Figure drained(const Plan& plan, const std::string& name, const JobDefinition& job,
               std::size_t jobs) {
  std::filesystem::remove_all(plan.folder / "shape");
  const std::filesystem::path state = fresh_state(plan.folder, "shape");
  preload(state, job, jobs);
  Figure figure{.name = name, .unit = "jobs/s"};
  const MeasuredDaemon daemon({plan.stepd, state, plan.plugins, plan.in_process});
  figure.value = rate_until(daemon.socket(), "succeeded", jobs);
  figure.cpu_microseconds_per_job = daemon.cpu_seconds() / static_cast<double>(jobs) * 1e6;
  return figure;
}

/// Ten steps that do nothing, side by side in one job.
Figure side_by_side(const Plan& plan) {
  constexpr int steps = 10;
  const std::size_t jobs = plan.jobs / 4;
  JobDefinition job{.name = "side by side"};
  for (int step = 0; step < steps; ++step) {
    job.steps.push_back(step_of("s" + std::to_string(step), "demo.noop", "{}"));
  }
  return beside(
      drained(plan, "ten steps side by side", job, jobs),
      measure_floor(plan.folder / "floor", {.jobs = jobs, .rows = steps, .queued = jobs}));
}

/// The plain chain with a true condition on each step, beside the same without.
Figure conditions(const Plan& plan) {
  JobDefinition job = chain_of_noops();
  const Figure plain = drained(plan, "no conditions", job, plan.jobs);
  for (StepDefinition& step : job.steps) step.condition = "size(args.note) > 10";
  return beside(drained(plan, "an if on each step", job, plan.jobs), {plain.value});
}

/// Every job waits on disk; then all come due at once, while the daemon is away.
std::vector<Figure> timers(const Plan& plan) {
  constexpr std::size_t set_per_second_least = 4000;
  const std::chrono::seconds wait(6 + plan.timers / set_per_second_least);
  JobDefinition job{.name = "timer"};
  job.steps.push_back(step_of("wait", "demo.suspend",
                              "{\"milliseconds\":" + std::to_string(wait.count() * 1000) + "}"));
  const std::filesystem::path state = fresh_state(plan.folder, "timers");
  preload(state, job, plan.timers);
  const auto floor = [&](bool sets_timer) {
    return measure_floor(
        plan.folder / "floor",
        {.jobs = plan.timers, .rows = 1, .queued = plan.timers, .sets_timer = sets_timer});
  };
  const Floor setting = floor(true);
  const Floor firing = floor(false);
  Figure set{.name = "timers set", .unit = "jobs/s"};
  Figure resident{.name = "resident with the timers", .unit = "MB"};
  {
    const MeasuredDaemon daemon({plan.stepd, state, plan.plugins, plan.in_process});
    set.value = rate_until(daemon.socket(), "waiting", plan.timers);
    set.cpu_microseconds_per_job = daemon.cpu_seconds() / static_cast<double>(plan.timers) * 1e6;
    resident.value = daemon.resident_bytes() / 1e6;
  }
  std::this_thread::sleep_for(wait);  // until the last of them is due
  Figure fired{.name = "timers fired, all at once", .unit = "jobs/s"};
  const MeasuredDaemon daemon({plan.stepd, state, plan.plugins, plan.in_process});
  fired.value = rate_until(daemon.socket(), "succeeded", plan.timers);
  fired.cpu_microseconds_per_job = daemon.cpu_seconds() / static_cast<double>(plan.timers) * 1e6;
  return {beside(set, setting), resident, beside(fired, firing)};
}

/// The rate of the children of one job, which has `plan.subtasks` of them, and the daemon's memory.
std::vector<Figure> children_of(const Plan& plan, const std::string& name, const std::string& job) {
  std::filesystem::remove_all(plan.folder / "children");
  const std::filesystem::path state = fresh_state(plan.folder, "children");
  Figure figure{.name = name, .unit = "jobs/s"};
  const MeasuredDaemon daemon({plan.stepd, state, plan.plugins, plan.in_process});
  SocketClient client(daemon.socket());
  const auto begin = Clock::now();
  const auto answer = client.ask("POST", "/v1/jobs", job);
  if (answer.status != 201) throw std::runtime_error("the task was refused: " + answer.body);
  wait_until_succeeded(client, plan.subtasks + 1);
  figure.value = static_cast<double>(plan.subtasks) / seconds_since(begin);
  figure.cpu_microseconds_per_job = daemon.cpu_seconds() / static_cast<double>(plan.subtasks) * 1e6;
  return {figure,
          {.name = "resident with its subtasks, at most",
           .value = daemon.resident_bytes_max() / 1e6,
           .unit = "MB"}};
}

/// One distributed task whose subtasks do nothing; a subtask is a job of one step. Then a loop of
/// that size, with as many in flight.
std::vector<Figure> subtasks(const Plan& plan) {
  const Floor floor = measure_floor(plan.folder / "floor", {.jobs = plan.subtasks, .rows = 1});
  std::vector<Figure> figures = children_of(
      plan, "subtasks of one task",
      R"({"name":"task","steps":[{"id":"split","step":"demo.split","args":{"subtasks":)" +
          std::to_string(plan.subtasks) + "}}]}");
  figures.front() = beside(figures.front(), floor);
  std::string loop = R"({"steps":[{"id":"each","for_each":"args.items","parallel":256,)"
                     R"("step":"demo.noop"}],"args":{"items":[0)";
  for (std::size_t item = 1; item < plan.subtasks; ++item) loop += ",0";
  figures.push_back(beside(children_of(plan, "iterations of one for_each", loop + "]}}").front(),
                           {figures.front().value}));
  return figures;
}

}  // namespace

std::vector<Figure> measure_shapes(const Plan& plan, void (*say)(const std::string&)) {
  std::vector<Figure> figures;
  if (plan.wants("side_by_side")) {
    say("shapes: ten steps side by side");
    figures.push_back(side_by_side(plan));
  }
  if (plan.wants("conditions")) {
    say("shapes: an if on each step");
    figures.push_back(conditions(plan));
  }
  if (plan.wants("timers")) {
    say("shapes: " + std::to_string(plan.timers) + " timers");
    for (Figure& figure : timers(plan)) figures.push_back(std::move(figure));
  }
  if (plan.wants("subtasks")) {
    say("shapes: a task of " + std::to_string(plan.subtasks) + " subtasks");
    for (Figure& figure : subtasks(plan)) figures.push_back(std::move(figure));
  }
  return figures;
}

}  // namespace stepd::bench
