#include "host/features/workers/functions/hello_gate.hpp"

#include <mutex>
#include <string>
#include <string_view>
#include <utility>

#include "host/executors/workers/hello.hpp"

namespace stepd::daemon {
namespace {

class HelloGate final : public workers::Receiver {
 public:
  HelloGate(std::unique_ptr<workers::Receiver> hub, workers::Grant grant,
            FunctionRegistry& registry, const runtime::Host& host)
      : grant_(std::move(grant)), registry_(registry), host_(host) {
    state_->hub = std::move(hub);
  }
  ~HelloGate() override {
    const std::scoped_lock lock(state_->mutex);
    state_->hub.reset();
  }
  HelloGate(const HelloGate&) = delete;
  HelloGate& operator=(const HelloGate&) = delete;

  /// A worker that sends more without waiting for `welcome` ends the wait.
  void receive(std::string_view frame) override {
    const std::scoped_lock lock(state_->mutex);
    if (std::exchange(is_first_, false) && hold(frame)) return;
    state_->release();
    state_->hub->receive(frame);
  }

  void violated(const std::string& reason) override {
    const std::scoped_lock lock(state_->mutex);
    state_->release();
    state_->hub->violated(reason);
  }

 private:
  struct State {
    std::mutex mutex;                        // It guards the rest.
    std::unique_ptr<workers::Receiver> hub;  // It is null once the connection has ended.
    std::string held;

    void release() {
      if (hub && !held.empty()) hub->receive(std::exchange(held, {}));
    }
  };

  bool hold(std::string_view frame) {
    FunctionRegistry::Documents documents = new_functions(frame.substr(0, frame.find('\n')));
    if (documents.empty()) return false;
    state_->held = frame;
    registry_.store_then(std::move(documents), [state = state_, &registry = registry_] {
      const std::scoped_lock lock(state->mutex);
      state->release();
      registry.wake();  // The hub may have refused the worker, which leaves the catalogue as it is.
    });
    return true;
  }

  /// The hub reads the message again, and answers one that is invalid.
  [[nodiscard]] FunctionRegistry::Documents new_functions(std::string_view line) try {
    const auto has = [line](const char* field) {
      return line.find(field) != std::string_view::npos;
    };
    if (!has("\"workflow\"") && !has("\"limit\"") && !has("\"queue\"")) return {};
    const workers::Message message(line);
    return registry_.missing(workers::read_hello(message, grant_, *host_.catalogue()).types);
  } catch (const workers::BadMessage&) {
    return {};
  } catch (const workers::Refusal&) {
    return {};
  }

  const workers::Grant grant_;
  FunctionRegistry& registry_;
  const runtime::Host& host_;
  bool is_first_ = true;
  const std::shared_ptr<State> state_ = std::make_shared<State>();  // The request shares it.
};

}  // namespace

std::unique_ptr<workers::Receiver> with_hello_gate(std::unique_ptr<workers::Receiver> hub,
                                                   workers::Grant grant, FunctionRegistry& registry,
                                                   const runtime::Host& host) {
  return std::make_unique<HelloGate>(std::move(hub), std::move(grant), registry, host);
}

}  // namespace stepd::daemon
