#include "host/executors/plugin_process/call_line.hpp"

#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <exception>
#include <functional>
#include <optional>
#include <utility>

#include "base/system/alternate_stack.hpp"
#include "base/system/cpu_meter.hpp"
#include "base/system/exit_watch.hpp"
#include "base/system/thread_clock.hpp"
#include "host/core/call/step_call.hpp"
#include "host/executors/plugin_loader/described_steps.hpp"
#include "host/executors/plugin_process/crash/throw_site.hpp"
#include "host/executors/plugin_process/own_process.hpp"
#include "host/executors/plugin_process/step_prints.hpp"

namespace stepd::contained {
namespace {

// Initial-exec: allocated with the thread, not on first use inside a signal handler.
__attribute__((tls_model("initial-exec"))) constinit thread_local std::atomic<std::uint32_t>
    this_line{0};

/// What this thread had had of a processor when its call began, in microseconds; -1: not known.
__attribute__((tls_model("initial-exec"))) constinit thread_local std::atomic<std::int64_t>
    cpu_before_call{-1};

engine::Outcome trouble_of_the_host(const std::string& what) {
  engine::Outcome outcome;
  outcome.kind = engine::OutcomeKind::retry;
  outcome.error = {.code = "host_trouble",
                   .message = "the process of the plugin could not run the call: " + what,
                   .details = {}};
  return outcome;
}

}  // namespace

std::uint32_t line_of_this_thread_plus_1() noexcept {
  return this_line.load(std::memory_order_relaxed);
}

std::optional<engine::Duration> cpu_of_this_call() noexcept {
  const std::int64_t before = cpu_before_call.load(std::memory_order_relaxed);
  if (before < 0) return std::nullopt;
  return plugin::cpu_of_this_thread() - engine::Duration(before);
}

void CallLine::serve() {
  const plugin::AlternateStack stack;
  this_line.store(number_ + 1, std::memory_order_relaxed);
  memory_.page().thread[number_].store(::gettid());
  bool awake = false;
  while (true) {
    auto received =
        line_.receive_soon(awake ? awake_for_quick_calls : std::chrono::microseconds::zero());
    auto* message = std::get_if<PacketLine::Message>(&received);
    if (message == nullptr) return;
    const ToCall decoded = to_call(message->bytes);
    message->mapping.reset();
    const auto* calls = std::get_if<RunCalls>(&decoded);
    if (calls == nullptr || !run_all(*calls)) return;
    awake = calls->requests.size() == 1 && calls->requests.front().quick;
  }
}

/// False: the host is gone.
bool CallLine::run_all(const RunCalls& calls) {
  const bool together = calls.requests.size() > 1;
  AnswerBoard* const board = together ? &memory_.page().boards.at(calls.board) : nullptr;
  const std::function<void()> wake_host =
      together ? [this] { memory_.ring(number_); } : std::function<void()>();
  std::uint32_t serial = calls.serial;
  for (const engine::CallRequest& request : calls.requests) {
    if (!memory_.page().gates[number_].begin(calls.serial)) {
      if (serial != calls.serial) break;
      // The first is never taken back.
      throw BadMessage("the memory shared with the host has been written to");
    }
    RemotePorts ports(line_, calls.now, wake_host);
    const std::string answer = encode(FromCall(run(request, serial, ports)));
    // What it has said stands before its answer on the line.
    const bool on_board = board && !ports.has_spoken() && board->put(serial, answer);
    if (!on_board && !line_.send(answer)) return false;
    ++serial;
  }
  if (together) wake_host();
  return true;
}

Ended CallLine::run(const engine::CallRequest& request, std::uint32_t serial, RemotePorts& ports) {
  const auto step_named = [this](std::string_view type) {
    return std::ranges::find_if(served_.steps, [type](const plugin::StepModule& module) {
      return module.type.name == type;
    });
  };
  auto step = step_named(request.type);
  // Only the daemon knows the types that step servers describe.
  if (step == served_.steps.end()) step = step_named(plugin::call_server_type);
  if (step == served_.steps.end()) {
    return {serial, trouble_of_the_host("it offers no step type " + request.type), {}};
  }
  const StepPrints prints(ports);
  std::stop_token stop = begin(serial);
  Ended ended{.serial = serial, .outcome = {}, .kept = {}};
  peak_.call_begins();
  const auto began = std::chrono::steady_clock::now();
  const plugin::CpuMeter meter(request.quick);
  cpu_before_call.store(meter.before().value_or(engine::Duration(-1)).count(),
                        std::memory_order_relaxed);
  try {
    ended.outcome = plugin::run_call(*step, request, ports, std::move(stop), served_.limits);
    ended.kept = ports.kept(ended.outcome.spawns);
    const engine::Error& error = ended.outcome.error;
    ended.thrown_at =
        take_throw_site(error.code == "exception" ? error.message : std::string_view());
  } catch (const std::exception& error) {
    ended = {serial, trouble_of_the_host(error.what()), {}};
  }
  // A copy that the step has forked and that came back from its code has nothing to say here.
  if (!is_own_process()) plugin::exit_unheard(1);
  cpu_before_call.store(-1, std::memory_order_relaxed);
  const auto ran = std::chrono::steady_clock::now() - began;
  ended.outcome.used = {.ran = std::chrono::floor<engine::Duration>(ran),
                        .cpu = meter.spent(),
                        .memory_kib = peak_.call_ends(ran)};
  end();
  return ended;
}

std::stop_token CallLine::begin(std::uint32_t serial) {
  std::stop_token token;
  {
    const std::scoped_lock lock(mutex_);
    serial_ = serial;
    stop_ = std::stop_source();
    token = stop_.get_token();
  }
  look_for_stop();  // it may have come before the call
  return token;
}

void CallLine::end() {
  const std::scoped_lock lock(mutex_);
  serial_ = 0;
}

void CallLine::look_for_stop() {
  std::optional<std::stop_source> stop;
  {
    const std::scoped_lock lock(mutex_);
    if (serial_ == 0 || memory_.page().stop[number_].load() != serial_) return;
    stop = stop_;
  }
  // Outside the lock: it runs what the call has hung on its token.
  stop->request_stop();
}

}  // namespace stepd::contained
