#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <utility>

#include "host/core/runtime/step_caller.hpp"

namespace stepd::tests {

/// Step types whose code is a function of the test's. A type without one succeeds with `{}`.
class ScriptedCaller final : public runtime::StepCaller {
 public:
  struct Call {
    const engine::CallRequest& request;
    plugin::CallPorts& ports;
    std::stop_token stop;
  };
  using Body = std::function<engine::Outcome(const Call&)>;

  void script(const std::string& type, Body body) {
    const std::scoped_lock lock(mutex_);
    bodies_[type] = std::move(body);
  }

  [[nodiscard]] engine::Outcome run(const engine::CallRequest& request, plugin::CallPorts& ports,
                                    std::stop_token stop) override {
    const auto body = find(request.type);
    if (body) return body({request, ports, std::move(stop)});
    return succeeded("{}");
  }

  /// Calls are sent ahead as to a process that begins with one when its turn comes.
  bool sends_ahead = false;
  [[nodiscard]] Share send_ahead(std::span<const engine::CallRequest* const> calls,
                                 engine::TimePoint) override {
    Share share{.count = calls.size()};
    if (sends_ahead) share.ahead = std::make_unique<Ahead>(*this, calls.size());
    return share;
  }

  [[nodiscard]] static engine::Outcome succeeded(std::string output) {
    engine::Outcome outcome;
    outcome.output = text::JsonText(std::move(output));
    return outcome;
  }
  [[nodiscard]] static engine::Outcome ended(engine::OutcomeKind kind, std::string code) {
    engine::Outcome outcome;
    outcome.kind = kind;
    outcome.error = {.code = std::move(code), .message = "as the test says", .details = {}};
    return outcome;
  }

 private:
  class Ahead final : public plugin::CallsAhead {
   public:
    Ahead(ScriptedCaller& caller, std::size_t count) : caller_(caller), left_(count) {}
    std::optional<engine::Outcome> next(const engine::CallRequest& request,
                                        plugin::CallPorts& ports, std::stop_token stop) override {
      --left_;
      return caller_.run(request, ports, std::move(stop));
    }
    std::size_t take_back() override { return left_.exchange(0); }

   private:
    ScriptedCaller& caller_;
    std::atomic<std::size_t> left_;
  };

  [[nodiscard]] Body find(const std::string& type) {
    const std::scoped_lock lock(mutex_);
    const auto found = bodies_.find(type);
    return found == bodies_.end() ? Body{} : found->second;
  }

  std::mutex mutex_;  // guards bodies_
  std::map<std::string, Body> bodies_;
};

}  // namespace stepd::tests
