#include "host/testing/plugin_checker/step_bench.hpp"

#include <algorithm>
#include <array>
#include <boost/json.hpp>
#include <cstdio>
#include <functional>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "host/executors/diagnostics/sanitizers.hpp"
#include "host/executors/plugin_loader/module_library.hpp"
#include "host/executors/plugin_loader/plugin_init.hpp"
#include "host/testing/plugin_checker/interruption.hpp"
#include "host/testing/plugin_checker/module_steps.hpp"
#include "host/testing/plugin_checker/trial.hpp"
#include "host/testing/plugin_checker/tried_message.hpp"

namespace stepd::workshop {

namespace json = boost::json;
using engine::OutcomeKind;
using engine::Phase;
using std::chrono::microseconds;
using std::chrono::nanoseconds;
using std::chrono::steady_clock;

namespace {

/// So that what is made at the first call does not count, and to see how long a call takes.
constexpr int calls_before = 20;
/// A daemon treats such types as quick ones, and so does this.
constexpr microseconds quick_below{100};

/// One call of a new job; what is wrong when it does not succeed.
using OneCall = std::function<std::optional<std::string>(bool quick)>;

struct Measured {
  std::vector<nanoseconds> calls;  // in ascending order
  nanoseconds all{};
  std::string trouble;  // empty: every call succeeded

  [[nodiscard]] double per_second() const {
    const double seconds = std::chrono::duration<double>(all).count();
    return seconds > 0 ? static_cast<double>(calls.size()) / seconds : 0;
  }
  /// What so many of a thousand calls stay below.
  [[nodiscard]] nanoseconds quantile(std::size_t permille) const {
    return calls[(calls.size() - 1) * permille / 1000];
  }
};

Measured measure(const BenchStep& work, const OneCall& call) {
  Measured measured;
  const auto first = steady_clock::now();
  for (int before = 0; before < calls_before; ++before) {
    if (auto trouble = call(false)) return {.trouble = *std::move(trouble)};
  }
  const bool quick = steady_clock::now() - first < calls_before * quick_below;
  const auto began = steady_clock::now();
  const auto is_enough = [&] {
    if (work.calls) return measured.calls.size() >= *work.calls;
    return steady_clock::now() - began >= work.lasts && !measured.calls.empty();
  };
  while (!is_enough()) {
    const auto start = steady_clock::now();
    if (auto trouble = call(quick)) return {.trouble = *std::move(trouble)};
    measured.calls.push_back(steady_clock::now() - start);
  }
  measured.all = steady_clock::now() - began;
  std::ranges::sort(measured.calls);
  return measured;
}

std::optional<std::string> trouble_of(const engine::StepType& type,
                                      const engine::Outcome& outcome) {
  const bool goes_on = type.message_saga && outcome.kind == OutcomeKind::suspended;
  if (outcome.kind == OutcomeKind::succeeded || goes_on) return std::nullopt;
  return "with these arguments it " + words_of(outcome);
}

Measured measure_contained(const BenchStep& work, TrialProcess& process,
                           const engine::StepType& type, const text::JsonText& args) {
  return measure(work, [&](bool quick) -> std::optional<std::string> {
    TrialJob job(type, args);
    const CallEnd end = process.call(job, {.phase = Phase::execute, .quick = quick}, {});
    if (end.outcome()) return trouble_of(type, *end.outcome());
    return contained::in_words(*end.death(), "its process");
  });
}

/// As a daemon that has it run in its own process. Throws std::runtime_error when it does not
/// start.
Measured measure_here(const BenchStep& work, const ModuleCopy& module,
                      const std::string& configuration, const engine::StepType& type,
                      const text::JsonText& args) {
  auto opened = plugin::open_module(module.file(), configuration);
  if (const auto* bad = std::get_if<plugin::BadDescription>(&opened)) {
    throw std::runtime_error(work.file + " " + bad->fact);
  }
  auto& library = std::get<plugin::ModuleLibrary>(opened);
  // The plugin may keep it for as long as the process is there.
  static plugin::HostFacts facts("workshop", [](std::int32_t, std::string_view) {});
  if (const auto fact = plugin::initialise(*library.plugin, facts, configuration)) {
    throw std::runtime_error(work.file + " " + *fact);
  }
  auto& steps = library.description.steps;
  const auto step = std::ranges::find_if(
      steps, [&](const plugin::StepModule& one) { return one.type.name == work.type; });
  step->configuration = plugin::by_key(text::value_of(configuration).as_object());
  const Listener nobody;
  Measured measured = measure(work, [&](bool) {
    TrialJob job(type, args);
    TrialPorts ports(job.records(), Phase::execute, nobody);
    return trouble_of(type, plugin::run_call(*step, job.next_call(Phase::execute), ports, {}));
  });
  // Its threads end before this process does.
  if (const auto trouble = plugin::quiesce(*library.plugin, std::chrono::seconds(5))) {
    measured.trouble = work.file + " " + *trouble;
  }
  return measured;
}

json::object told(const Measured& measured) {
  return {{"calls", measured.calls.size()},
          {"per_second", static_cast<std::int64_t>(measured.per_second())},
          {"p50_ns", measured.quantile(500).count()},
          {"p99_ns", measured.quantile(990).count()}};
}

std::string row(const char* where, const Measured& measured) {
  const auto in_us = [](nanoseconds span) { return static_cast<double>(span.count()) / 1e3; };
  std::array<char, 120> line{};
  std::snprintf(line.data(), line.size(), "%-12s %9zu %12.0f %10.1f %10.1f\n", where,
                measured.calls.size(), measured.per_second(), in_us(measured.quantile(500)),
                in_us(measured.quantile(990)));
  return line.data();
}

}  // namespace

int bench_step(const BenchStep& work, bool as_json, Report& report) {
  const std::string args = object_text(work.args, "--args");
  const std::string configuration = object_text(work.configuration, "--config");
  const Interruption interruption;
  const auto copied = ModuleCopy::of(work.file);
  if (const auto* refusal = std::get_if<plugin::Refusal>(&copied)) {
    report.say("error: " + refusal->sentence);
    return 1;
  }
  const auto& module = std::get<ModuleCopy>(copied);
  if (!diagnostics::sanitizer_setup(module.file(), diagnostics::OnFinding::go_on).preload.empty()) {
    report.say("error: " + work.file + " is built with a sanitizer; benchmark a build without one");
    return 1;
  }
  const auto watch = interruption.end_after([&module] { module.remove(); });
  auto started = TrialProcess::start(module, {.configuration = configuration});
  if (const auto* fault = std::get_if<TrialProcess::Fault>(&started)) {
    report.say("error: " + work.file + " " + fault->fact);
    return 1;
  }
  auto& process = *std::get<std::unique_ptr<TrialProcess>>(started);
  const auto* offered = type_named(process.description(), work.type, work.file, report);
  if (offered == nullptr) return 1;
  const auto type = tried_with(*offered, {});
  const auto whole_args = completed(*type, args, report);
  if (!whole_args) return 1;
  const Measured contained = measure_contained(work, process, *type, *whole_args);
  // What does not bear its own process is not brought into this one.
  const Measured here = contained.trouble.empty()
                            ? measure_here(work, module, configuration, *type, *whole_args)
                            : Measured{};
  for (const Measured* measured : {&contained, &here}) {
    if (measured->trouble.empty()) continue;
    report.say("error: " + work.type + ": " + measured->trouble);
    return 1;
  }
  if (as_json) {
    const json::object document{{"file", work.file},
                                {"type", work.type},
                                {"contained", told(contained)},
                                {"in_process", told(here)}};
    report.print(text::indented(text::text_of(document)));
    return 0;
  }
  report.print("                 calls   per second     p50 us     p99 us\n");
  report.print(row("contained", contained) + row("in process", here));
  return 0;
}

}  // namespace stepd::workshop
