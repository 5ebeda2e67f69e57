#include "host/core/runtime/quick_lane.hpp"

#include <algorithm>
#include <iterator>
#include <system_error>
#include <utility>

namespace stepd::runtime {

namespace {

/// Reports are kept back for each other's company for no longer than this.
constexpr engine::Duration collect_for = std::chrono::milliseconds(1);

}  // namespace

QuickLane::QuickLane(WorkFloor& floor, const Settings& settings)
    : floor_(floor), settings_(settings) {}

QuickLane::~QuickLane() { shut_down(); }

void QuickLane::put(std::vector<engine::BoxedCall> requests) {
  if (requests.empty()) return;
  std::vector<engine::CallReported> given_back;
  {
    const std::scoped_lock lock(mutex_);
    std::move(requests.begin(), requests.end(), std::back_inserter(waiting_));
    call_in();
    if (hands_ == 0) given_back = without_worker(std::exchange(waiting_, {}), trouble_);
    return_calls_of_stuck_types(given_back);
  }
  if (!given_back.empty()) floor_.sink.ended(std::move(given_back));
}

bool QuickLane::withdraw(const engine::CallId& call) {
  const auto is_it = [&call](const engine::BoxedCall& request) { return request->id == call; };
  const std::scoped_lock lock(mutex_);
  if (std::erase_if(waiting_, is_it) != 0) return true;
  for (const auto& worker : workers_) {
    if (std::ranges::any_of(worker->chunk, is_it)) stopped_early_.insert(call);
  }
  return false;
}

void QuickLane::shut_down() {
  std::vector<std::jthread> ending;
  {
    const std::scoped_lock lock(mutex_);
    closed_ = true;
    for (const auto& worker : workers_) ending.push_back(std::move(worker->thread));
    arrived_.notify_all();
  }
}

/// Sees to it that somebody who is not stuck is at the work that waits.
void QuickLane::call_in() {
  if (waiting_.empty()) return;
  if (idle_ > 0) {
    arrived_.notify_one();
    return;
  }
  if (closed_ || hands_ - stuck_ >= settings_.workers || hands_ >= settings_.workers_max) return;
  std::erase_if(workers_, [](const auto& worker) { return worker->gone; });
  make_worker();
}

/// Without a thread for another worker, the work waits for one of those there are.
void QuickLane::make_worker() {
  const auto& worker = workers_.emplace_back(std::make_shared<Worker>());
  try {
    worker->thread = std::jthread([this, shared = std::weak_ptr(worker)] { run(shared); });
    ++hands_;
  } catch (const std::system_error& error) {
    trouble_ = error.what();
    workers_.pop_back();
  }
}

/// The worker cannot own itself: its last owner joins its thread.
void QuickLane::run(const std::weak_ptr<Worker>& shared) {
  WorkPlace place(floor_, [this, shared](const engine::CallId& call) {
    if (const auto worker = shared.lock()) on_stuck(*worker, call);
  });
  Lock lock(mutex_);
  Worker& self = *shared.lock();  // the list owns it until it has gone
  while (true) {
    take_up(self);
    if (!self.chunk.empty()) {
      work_through(self, place, lock);
      continue;
    }
    // One that was called in for a stuck worker leaves when that one is back.
    if (closed_ || hands_ - stuck_ > settings_.workers) break;
    ++idle_;
    arrived_.wait(lock);
    --idle_;
  }
  --hands_;
  self.gone = true;
}

void QuickLane::take_up(Worker& self) {
  const auto count = std::min(settings_.chunk, waiting_.size());
  const auto end = waiting_.begin() + static_cast<std::ptrdiff_t>(count);
  std::move(waiting_.begin(), end, std::back_inserter(self.chunk));
  waiting_.erase(waiting_.begin(), end);
  // Those of one plugin are sent to it together.
  std::ranges::stable_sort(
      self.chunk, {}, [](const engine::BoxedCall& call) -> std::string_view { return call->type; });
}

void QuickLane::work_through(Worker& self, WorkPlace& place, Lock& lock) {
  while (!self.chunk.empty()) {
    if (self.share == 0) send_ahead(self, place, lock);
    auto report = run_next(self, place, lock);
    self.collected += report.took;
    self.reports.push_back(std::move(report));
    if (self.collected >= collect_for) hand_on(self, lock);
  }
  release(self, lock);
  hand_on(self, lock);
}

/// Nobody else touches what a worker without a call has taken up.
void QuickLane::send_ahead(Worker& self, const WorkPlace& place, Lock& lock) {
  release(self, lock);
  std::vector<const engine::CallRequest*> calls;
  for (const engine::BoxedCall& call : self.chunk) calls.push_back(call.get());
  lock.unlock();
  auto share = place.send_ahead(calls);
  lock.lock();
  self.share = share.count;
  self.ahead = std::move(share.ahead);
}

/// A process that was only waiting for these calls ends with them, which takes its time.
void QuickLane::release(Worker& self, Lock& lock) {
  if (!self.ahead) return;
  hand_on(self, lock);
  auto over = std::move(self.ahead);
  lock.unlock();
  over.reset();
  lock.lock();
}

engine::CallReported QuickLane::run_next(Worker& self, WorkPlace& place, Lock& lock) {
  const engine::BoxedCall request = std::move(self.chunk.front());
  self.chunk.pop_front();
  --self.share;
  self.call = request.get();
  // Under the lock: a call is in the line, in a chunk or in a slot, so that a stop finds it.
  place.begin(*request, settings_.stuck_after);
  const bool stop = !stopped_early_.empty() && stopped_early_.erase(request->id) != 0;
  lock.unlock();
  if (stop) place.ask_to_stop();
  auto report = place.run(*request, self.ahead.get());
  lock.lock();
  self.call = nullptr;
  if (self.stuck) {
    self.stuck = false;
    --stuck_;
  }
  return report;
}

void QuickLane::on_stuck(Worker& worker, const engine::CallId& call) {
  Lock lock(mutex_);
  if (worker.call == nullptr || worker.call->id != call) return;  // it is over meanwhile
  worker.stuck = true;
  ++stuck_;
  give_back(worker);
  return_calls_of_stuck_types(worker.reports);
  call_in();
  hand_on(worker, lock);
}

/// Those that its process has begun with stay: they are over, or soon will be.
void QuickLane::give_back(Worker& worker) {
  const std::size_t taken_back = worker.ahead ? worker.ahead->take_back() : worker.share;
  worker.share -= std::min(worker.share, taken_back);
  const auto rest = worker.chunk.begin() + static_cast<std::ptrdiff_t>(worker.share);
  waiting_.insert(waiting_.begin(), std::make_move_iterator(rest),
                  std::make_move_iterator(worker.chunk.end()));
  worker.chunk.erase(rest, worker.chunk.end());
}

/// The engine counts these reports as long calls, and gives the next ones a slow slot.
void QuickLane::return_calls_of_stuck_types(std::vector<engine::CallReported>& reports) {
  if (stuck_ == 0 || 2 * stuck_ < settings_.workers_max) return;
  engine::Outcome outcome;
  outcome.kind = engine::OutcomeKind::not_started;
  outcome.error = {.code = "no_worker",
                   .message = "other calls of this type take long, so it needs a call slot",
                   .details = {}};
  std::erase_if(waiting_, [&](const engine::BoxedCall& request) {
    const bool is_stuck = std::ranges::any_of(workers_, [&](const auto& worker) {
      return worker->stuck && worker->call->type == request->type;
    });
    if (!is_stuck) return false;
    stopped_early_.erase(request->id);
    reports.push_back({.call = request->id, .outcome = outcome, .took = settings_.stuck_after});
    return true;
  });
}

void QuickLane::hand_on(Worker& worker, Lock& lock) {
  if (worker.reports.empty()) return;
  auto reports = std::exchange(worker.reports, {});
  worker.collected = engine::Duration::zero();
  lock.unlock();
  floor_.sink.ended(std::move(reports));
  lock.lock();
}

}  // namespace stepd::runtime
