#include "base/http/event_loop.hpp"

// The thread sanitizer does not support fences; the loop's own lock orders what it runs.
#if defined(__SANITIZE_THREAD__)
#define BOOST_ASIO_DISABLE_FENCED_BLOCK
#endif
#include <atomic>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/basic_stream_descriptor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <mutex>
#include <utility>

#include "base/http/loop_threads.hpp"

namespace stepd::http {

namespace asio = boost::asio;

struct EventLoop::State {
  asio::io_context context;
  asio::executor_work_guard<asio::io_context::executor_type> busy = asio::make_work_guard(context);
  LoopThreads threads{[this] { return context.run_one() != 0; }};
};

/// Advances one task. Events set bits, and the thread that finds `busy` clear advances the task
/// until no bit is left; only that thread touches the other members. Owned by its handlers.
class EventLoop::Driver : public std::enable_shared_from_this<Driver> {
 public:
  Driver(State& loop, int descriptor, std::unique_ptr<SocketTask> task)
      : loop_(loop),
        task_(std::move(task)),
        socket_(loop.context.get_executor(), descriptor),
        timer_(loop.context.get_executor()) {
    link_->driver = this;
  }
  ~Driver() { detach(); }
  Driver(const Driver&) = delete;
  Driver& operator=(const Driver&) = delete;

  void post(unsigned events) {
    asio::post(loop_.context, [self = shared_from_this(), events] { self->signal(events); });
  }

 private:
  using Clock = std::chrono::steady_clock;
  using Executor = asio::io_context::executor_type;
  using Socket = asio::posix::basic_stream_descriptor<Executor>;

  static constexpr unsigned busy = 1;
  static constexpr unsigned readable = 2;
  static constexpr unsigned writable = 4;
  static constexpr unsigned expired = 8;
  static constexpr unsigned woken = 16;
  static constexpr unsigned next_turn = 32;

  /// Shared with the copies of the waker, which may outlive the loop.
  struct Link {
    std::mutex mutex;
    Driver* driver = nullptr;  // null once the task has ended
  };

  void signal(unsigned events) {
    if ((events_.fetch_or(events | busy) & busy) == 0) drive(Lane::quick);
  }

  /// The caller has set `busy`, and holds a place in the lane.
  void drive(Lane lane) {
    for (;;) {
      const Await next = advance(std::exchange(lane, Lane::quick));
      if (next.what == Await::What::end) return;  // it stays busy, so late events do nothing
      if (next.what == Await::What::lane) {
        lane = next.lane;
        const auto resume = [self = shared_from_this(), lane] { self->drive(lane); };
        if (!loop_.threads.take_place(lane, resume)) return;
        continue;
      }
      arm(next);
      unsigned no_events = busy;
      if (events_.compare_exchange_strong(no_events, 0)) return;
    }
  }

  Await advance(Lane lane) {
    const unsigned events = events_.exchange(busy);
    armed_ &= ~events;
    if ((events & writable) != 0) forget_writing();
    loop_.threads.begin_work(lane);
    const Await next = task_->advance({.wake = wake_,
                                       .lane = lane,
                                       .may_read = (events & (readable | expired)) != 0,
                                       .is_woken = (events & woken) != 0,
                                       .is_stalled = loop_.threads.is_stalled()});
    if (next.what == Await::What::end) {
      detach();
      timer_.cancel();
      task_.reset();
    }
    if (auto resume = loop_.threads.end_work(lane)) asio::post(loop_.context, std::move(resume));
    return next;
  }

  /// Waits are not cancelled when they are no longer needed: a needless turn is cheaper.
  void arm(const Await& next) {
    if (next.what == Await::What::next_turn) return post(next_turn);
    const bool is_either = next.what == Await::What::readable_or_writable;
    if (is_either || next.what == Await::What::readable) arm_socket(Socket::wait_read, readable);
    if (is_either || next.what == Await::What::writable) arm_socket(Socket::wait_write, writable);
    if ((armed_ & expired) != 0 && timer_.expiry() <= next.until) return;
    armed_ |= expired;
    timer_.expires_at(next.until);
    timer_.async_wait([self = shared_from_this()](const boost::system::error_code& cancelled) {
      if (!cancelled) self->signal(expired);
    });
  }

  void arm_socket(Socket::wait_type type, unsigned event) {
    if ((armed_ & event) != 0) return;
    armed_ |= event;
    socket_.async_wait(type, [self = shared_from_this(), event](const boost::system::error_code&) {
      self->signal(event);
    });
  }

  /// After one wait for writing, Asio would wake the loop whenever the client reads anything.
  void forget_writing() {
    boost::system::error_code failure;
    // NOLINTNEXTLINE(bugprone-unused-return-value): after a failure, each wait ends at once.
    socket_.assign(socket_.release(), failure);
  }

  void detach() {
    if (socket_.is_open()) socket_.release();
    const std::scoped_lock lock(link_->mutex);
    link_->driver = nullptr;
  }

  State& loop_;
  std::unique_ptr<SocketTask> task_;
  Socket socket_;
  asio::basic_waitable_timer<Clock, asio::wait_traits<Clock>, Executor> timer_;
  const std::shared_ptr<Link> link_ = std::make_shared<Link>();
  const Waker wake_ = [link = link_] {
    const std::scoped_lock lock(link->mutex);
    if (link->driver != nullptr) link->driver->post(woken);
  };
  std::atomic<unsigned> events_ = 0;
  unsigned armed_ = 0;  // the events that Asio has been asked for
};

EventLoop::EventLoop() : state_(std::make_unique<State>()) {}

EventLoop::~EventLoop() { stop(); }

void EventLoop::start() { state_->threads.start(); }

void EventLoop::stop() {
  state_->context.stop();
  state_->threads.join();
}

void EventLoop::run(int descriptor, std::unique_ptr<SocketTask> task) {
  std::make_shared<Driver>(*state_, descriptor, std::move(task))->post(0);
}

}  // namespace stepd::http
