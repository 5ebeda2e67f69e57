#include "host/features/dtm/grpc/call_dispatcher.hpp"

#include <condition_variable>
#include <deque>
#include <map>
#include <mutex>
#include <optional>
#include <system_error>
#include <thread>
#include <utility>
#include <variant>

namespace stepd::dtm_grpc {
namespace {

constexpr std::size_t threads_max = 256;

struct DispatchedCall {
  // Used by the thread that runs it.
  Request request;
  std::string peer;
  http::Waker wake;
  std::shared_ptr<http::Pending> pending{};

  // Guarded by the dispatcher's mutex.
  std::optional<Clock::time_point> waits_until{};  // absent: queued or running
  bool is_woken = false;                           // since its turn began
  bool is_last = false;
};

/// One turn. Nothing: the call goes on waiting.
std::optional<Response> run_turn(const CallHandler& handler, DispatchedCall& call, bool is_last) {
  try {
    const http::Turn turn{.wake = call.wake, .is_last = is_last};
    std::optional<http::Answer> answer =
        call.pending ? call.pending->poll(turn) : handler(call.request, call.peer);
    std::string().swap(call.request.message);
    while (answer && std::holds_alternative<http::Later>(*answer)) {
      call.pending = std::get<http::Later>(*answer).pending;
      answer = call.pending->poll(turn);
    }
    if (!answer) return std::nullopt;
    auto& reply = std::get<http::Reply>(*answer);
    return Response{static_cast<Code>(reply.status), std::move(reply.body)};
  } catch (const std::exception& error) {
    return Response{Code::internal, error.what()};
  }
}

}  // namespace

struct CallDispatcher::State {
  using Calls = std::map<CallId, DispatchedCall>;

  State(CallHandler call_handler, std::function<void()> notify)
      : handler(std::move(call_handler)), on_finished(std::move(notify)) {}

  void work();
  /// With the mutex held. A waiting call goes before new ones, so that it frees its memory.
  void wake(Calls::value_type& entry) {
    DispatchedCall& call = entry.second;
    call.is_woken = true;
    if (!std::exchange(call.waits_until, std::nullopt)) return;
    queue.push_front(&entry);
    queued.notify_one();
  }

  const CallHandler handler;
  const std::function<void()> on_finished;
  std::vector<std::jthread> threads;

  std::condition_variable queued;
  std::mutex mutex;
  Calls calls;
  std::deque<Calls::value_type*> queue;
  std::vector<Finished> finished;
  std::size_t idle_threads = 0;
  bool is_ending = false;
};

void CallDispatcher::State::work() {
  std::unique_lock lock(mutex);
  while (true) {
    ++idle_threads;
    queued.wait(lock, [this] { return is_ending || !queue.empty(); });
    --idle_threads;
    if (is_ending) return;
    Calls::value_type& entry = *queue.front();
    queue.pop_front();
    DispatchedCall& call = entry.second;
    call.is_woken = false;
    const bool is_last = call.is_last;
    lock.unlock();

    std::optional<Response> response = run_turn(handler, call, is_last);
    if (response) call.pending.reset();  // its destructor may take a lock that wakers run under
    const auto patience = call.pending ? call.pending->patience() : std::chrono::milliseconds{};

    lock.lock();
    if (response) {
      const CallId id = entry.first;
      calls.erase(id);
      finished.push_back({id, std::move(*response)});
      if (finished.size() == 1) on_finished();
    } else if (call.is_woken) {
      queue.push_back(&entry);
    } else {
      call.waits_until = Clock::now() + patience;
    }
  }
}

CallDispatcher::CallDispatcher(CallHandler handler, std::function<void()> on_finished)
    : state_(std::make_shared<State>(std::move(handler), std::move(on_finished))) {}

CallDispatcher::~CallDispatcher() {
  {
    const std::scoped_lock lock(state_->mutex);
    state_->is_ending = true;
  }
  state_->queued.notify_all();
  state_->threads.clear();
  State::Calls dropped;  // destroyed without the mutex
  const std::scoped_lock lock(state_->mutex);
  state_->queue.clear();
  dropped.swap(state_->calls);
}

void CallDispatcher::begin(std::uint64_t connection, Request request, std::string peer) {
  State& state = *state_;
  const CallId id{connection, request.stream};
  http::Waker wake = [weak = std::weak_ptr(state_), id] {
    const auto alive = weak.lock();
    if (!alive) return;
    const std::scoped_lock lock(alive->mutex);
    const auto found = alive->calls.find(id);
    if (found != alive->calls.end()) alive->wake(*found);
  };
  std::unique_lock lock(state.mutex);
  const auto added =
      state.calls.emplace(id, DispatchedCall{std::move(request), std::move(peer), std::move(wake)});
  state.queue.push_back(&*added.first);
  const bool lacks_thread = state.queue.size() > state.idle_threads;
  lock.unlock();
  state.queued.notify_one();
  if (!lacks_thread || state.threads.size() == threads_max) return;
  try {
    state.threads.emplace_back([&state] { state.work(); });
  } catch (const std::system_error&) {
    if (state.threads.empty()) throw;  // otherwise the call waits for one of those
  }
}

void CallDispatcher::hurry(CallId id) {
  const std::scoped_lock lock(state_->mutex);
  const auto found = state_->calls.find(id);
  if (found == state_->calls.end()) return;
  found->second.is_last = true;
  state_->wake(*found);
}

void CallDispatcher::hurry(std::uint64_t connection) {
  const std::scoped_lock lock(state_->mutex);
  for (auto each = state_->calls.lower_bound({connection, 0});
       each != state_->calls.end() && each->first.connection == connection; ++each) {
    each->second.is_last = true;
    state_->wake(*each);
  }
}

void CallDispatcher::wake_due(Clock::time_point now) {
  const std::scoped_lock lock(state_->mutex);
  for (auto& entry : state_->calls) {
    if (entry.second.waits_until.value_or(Clock::time_point::max()) <= now) state_->wake(entry);
  }
}

std::vector<CallDispatcher::Finished> CallDispatcher::take_finished() {
  const std::scoped_lock lock(state_->mutex);
  return std::exchange(state_->finished, {});
}

bool CallDispatcher::is_empty() const {
  const std::scoped_lock lock(state_->mutex);
  return state_->calls.empty() && state_->finished.empty();
}

}  // namespace stepd::dtm_grpc
