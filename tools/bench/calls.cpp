#include "tools/bench/calls.hpp"

#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <stdexcept>
#include <string>
#include <vector>

#include "host/core/runtime/clock.hpp"
#include "host/executors/plugin_loader/module_library.hpp"
#include "host/executors/plugin_process/packet_line.hpp"
#include "host/executors/plugin_process/plugin_program.hpp"
#include "host/executors/plugin_process/process_containment.hpp"
#include "tools/bench/starts.hpp"
#include "tools/bench/trial.hpp"

namespace stepd::bench {
namespace {

constexpr int starts_measured = 50;

/// Offers a call nothing: one that does nothing asks for nothing.
class NoPorts final : public plugin::CallPorts {
 public:
  plugin::HostAnswer answer(plugin::CallQuestion question) override {
    return plugin::answered_by(plugin::EmptyHost(), question);
  }
  void heartbeat() override {}
  void progress(std::uint32_t, std::string) override {}
  void log(std::int32_t, std::string_view, std::string_view) override {}
  engine::Now now() override { return clock_.now(); }

 private:
  const runtime::SystemClock clock_;
};

contained::ProcessSettings settings(const Plan& plan) {
  contained::ProcessSettings settings;
  settings.command = {contained::plugin_program(plan.stepd).string()};
  settings.log = [](std::string_view, std::int32_t, std::string_view) {};
  return settings;
}

plugin::ContainedPlugin started(contained::ProcessContainment& containment, const Plan& plan) {
  auto opened = containment.open(plan.plugins / "demo.so", "demo", {}, {});
  if (const auto* bad = std::get_if<plugin::BadDescription>(&opened)) {
    throw std::runtime_error("demo.so " + bad->fact);
  }
  auto plugin = std::get<plugin::ContainedPlugin>(std::move(opened));
  if (const auto fault = plugin.module->start()) throw std::runtime_error("demo.so " + *fault);
  return plugin;
}

double at_half(std::vector<double>& values) {
  std::ranges::sort(values);
  return values[values.size() / 2];
}

/// What the system takes at least: a packet to another process and one back, nothing done there.
double packet_there_and_back(std::size_t times) {
  auto [ours, theirs] = contained::PacketLine::open();
  std::array<char, 200> packet{};
  const pid_t other = ::fork();
  if (other == 0) {
    ours.close();
    while (::recv(theirs.number(), packet.data(), packet.size(), 0) > 0) {
      static_cast<void>(::send(theirs.number(), packet.data(), packet.size(), MSG_NOSIGNAL));
    }
    ::_exit(0);
  }
  theirs.close();
  std::vector<double> trips;
  for (std::size_t trip = 0; trip < times; ++trip) {
    const auto begin = Clock::now();
    if (::send(ours.number(), packet.data(), packet.size(), MSG_NOSIGNAL) < 0 ||
        ::recv(ours.number(), packet.data(), packet.size(), 0) <= 0) {
      throw std::runtime_error("cannot send packets to another process");
    }
    trips.push_back(seconds_since(begin) * 1e6);
  }
  ours.close();
  ::waitpid(other, nullptr, 0);
  return at_half(trips);
}

engine::CallRequest call_of_noop() {
  return {.id = {{1}, 1},
          .tenant = "default",
          .job_name = "bench",
          .step = "a",
          .type = "demo.noop",
          .args = text::JsonText("{}"),
          .quick = true};
}

/// Of a call in this process, in microseconds: all that the host does before and after its code,
/// which does nothing. A clock is no finer than one of them, so they are timed together.
double call_within(const Plan& plan) {
  auto opened = plugin::open_module(plan.plugins / "demo.so", "{}");
  if (const auto* bad = std::get_if<plugin::BadDescription>(&opened)) {
    throw std::runtime_error("demo.so " + bad->fact);
  }
  const auto& steps = std::get<plugin::ModuleLibrary>(opened).description.steps;
  const engine::CallRequest request = call_of_noop();
  const auto step = std::ranges::find(
      steps, request.type, [](const plugin::StepModule& each) { return each.type.name; });
  if (step == steps.end()) throw std::runtime_error("demo.so offers no demo.noop");
  NoPorts ports;
  constexpr int together = 100;
  std::vector<double> calls;
  for (std::size_t done = 0; done < plan.calls; done += together) {
    const auto begin = Clock::now();
    for (int call = 0; call < together; ++call) {
      static_cast<void>(plugin::run_call(*step, request, ports, {}));
    }
    calls.push_back(seconds_since(begin) * 1e6 / together);
  }
  return at_half(calls);
}

}  // namespace

std::vector<Figure> measure_calls(const Plan& plan) {
  const double floor = packet_there_and_back(plan.calls);  // while this process has one thread
  contained::ProcessContainment containment(settings(plan));
  std::vector<double> starts;
  std::vector<double> bare_starts;
  for (int start = 0; start < starts_measured; ++start) {
    bare_starts.push_back(seconds_to_load(plan, {plan.plugins / "demo.so"}) * 1e3);
    const auto begin = Clock::now();
    const auto plugin = started(containment, plan);
    starts.push_back(seconds_since(begin) * 1e3);
  }
  const auto plugin = started(containment, plan);
  NoPorts ports;
  const engine::CallRequest request = call_of_noop();
  std::vector<double> calls;
  for (std::size_t at = 0; at < plan.calls; ++at) {
    const auto begin = Clock::now();
    const auto outcome = plugin.module->run(request, ports, {});
    calls.push_back(seconds_since(begin) * 1e6);
    if (outcome.kind != engine::OutcomeKind::succeeded) {
      throw std::runtime_error("a call of demo.noop failed: " + outcome.error.message);
    }
  }
  const double call = at_half(calls);
  const double start = at_half(starts);
  const double bare_start = at_half(bare_starts);
  return {{.name = "contained call, p50",
           .value = call,
           .unit = "us",
           .floor = floor,
           .ratio = call / floor},
          {.name = "call in the daemon's process, p50", .value = call_within(plan), .unit = "us"},
          {.name = "start of a plugin's process, p50",
           .value = start,
           .unit = "ms",
           .floor = bare_start,
           .ratio = start / bare_start}};
}

}  // namespace stepd::bench
