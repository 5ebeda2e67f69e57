#include "host/executors/workers/worker_hub.hpp"

#include <algorithm>
#include <exception>
#include <system_error>
#include <utility>

#include "host/executors/workers/call_placement.hpp"

namespace stepd::workers {
namespace {

constexpr engine::Duration tick_interval = std::chrono::milliseconds(50);
constexpr engine::Duration token_interval = std::chrono::milliseconds(500);
constexpr engine::Duration idle_interval = std::chrono::hours(1);
constexpr engine::Duration sharing_interval = std::chrono::seconds(10);
constexpr engine::Duration frozen_after = std::chrono::milliseconds(500);
constexpr engine::Duration catching_up = std::chrono::seconds(1);
constexpr std::size_t batch_messages_max = 1024;

Refusal protocol_error(const std::string& fact) {
  return {"protocol_error", "the worker has broken the protocol: " + fact};
}

bool may_roll_function_back(const engine::CallRequest& request) {
  return request.phase == engine::Phase::compensate && request.flow_job && !request.executed_in &&
         !request.flow_job->steps[request.step_index].flow;
}

}  // namespace

template <class Work>
void WorkerHub::change(const Work& work) {
  std::unique_lock lock(mutex_);
  now_ = at_.clock.now();
  work();
  pending_.has_run_turn = false;
  // The event loop writes to several workers, so that the committer is not held up by many.
  const bool is_alone = pending_.unflushed.size() == 1;
  for (Session* session : std::exchange(pending_.unflushed, {})) session->flush(is_alone);
  sessions_.publish();
  if (!pending_.reports.empty()) at_.sink.ended(std::exchange(pending_.reports, {}));
  const auto lines = std::exchange(pending_.lines, {});
  const auto step_lines = std::exchange(pending_.step_lines, {});
  lock.unlock();
  for (const StepLogLine& line : step_lines) {
    at_.log_call({*line.request, line.level, line.message, line.fields});
  }
  for (const cluster::LogLine& line : lines) at_.log(line);
}

/// Splits the frames of one connection into messages outside the lock, and hands them over in
/// batches.
class WorkerHub::Reception final : public Receiver {
 public:
  Reception(WorkerHub& hub, Grant grant, std::shared_ptr<Link> link)
      : hub_(hub), connection_{std::move(grant), std::move(link)} {}
  ~Reception() override {
    hub_.change([this] {
      hub_.adoptions_.closed(connection_);
      hub_.sessions_.closed(connection_);
    });
  }
  Reception(const Reception&) = delete;
  Reception& operator=(const Reception&) = delete;

  [[nodiscard]] Connection& connection() { return connection_; }

  void receive(std::string_view frame) override {
    std::optional<Refusal> refusal;
    try {
      if (const auto fragment = has_greeted_ ? fragment_in(frame) : std::nullopt) {
        return while_open([&] {
          if (connection_.session != nullptr) hub_.calls_.receive(*connection_.session, *fragment);
        });
      }
      while (!frame.empty()) {
        const std::string_view line = frame.substr(0, frame.find('\n'));
        frame.remove_prefix(std::min(frame.size(), line.size() + 1));
        if (line.find_first_not_of(" \t\r") != std::string_view::npos) take(line);
      }
    } catch (const BadMessage& error) {
      refusal = protocol_error(error.what());
    } catch (const Refusal& error) {
      refusal = error;
    }
    deliver();  // The results before a broken message count.
    if (refusal) refuse(*refusal);
  }

  void violated(const std::string& reason) override { refuse(protocol_error(reason)); }

 private:
  void take(std::string_view line) {
    if (std::exchange(has_greeted_, true)) {
      batch_.emplace_back(line);
      if (batch_.size() == batch_messages_max) deliver();
      return;
    }
    Hello hello = read_hello(Message(line), connection_.grant, *hub_.at_.host.catalogue());
    while_open([&] {
      if (hub_.sessions_.may_adopt(hello))
        return hub_.adoptions_.begin(connection_, std::move(hello));
      hub_.sessions_.greet(connection_, std::move(hello));
    });
  }

  void deliver() {
    while_open([this] {
      for (const Message& message : batch_) {
        if (connection_.session != nullptr) hub_.sessions_.receive(*connection_.session, message);
      }
    });
    batch_.clear();
  }

  void refuse(const Refusal& refusal) {
    while_open([&] { hub_.sessions_.refuse(connection_, refusal); });
  }

  template <class Work>
  void while_open(const Work& work) {
    hub_.change([&] {
      try {
        if (connection_.link) work();
      } catch (const BadMessage& error) {
        hub_.sessions_.refuse(connection_, protocol_error(error.what()));
      } catch (const Refusal& refusal) {
        hub_.sessions_.refuse(connection_, refusal);
      }
    });
  }

  WorkerHub& hub_;
  Connection connection_;
  bool has_greeted_ = false;
  std::vector<Message> batch_;
};

WorkerHub::WorkerHub(runtime::AttemptRunner& local, Surroundings surroundings, Settings settings)
    : local_(local),
      at_(std::move(surroundings)),
      settings_(std::move(settings)),
      calls_(at_, settings_, now_, pending_, tasks_, std::bind_front(&WorkerHub::saved, this)),
      sessions_(at_, settings_, now_, pending_, calls_),
      adoptions_({at_, settings_, pending_, calls_, sessions_, tasks_}),
      tasks_(std::bind_front(&WorkerHub::complete, this)) {}

std::unique_ptr<Receiver> WorkerHub::connect(Grant grant, std::shared_ptr<Link> link) {
  auto reception = std::make_unique<Reception>(*this, std::move(grant), std::move(link));
  change([&] {
    if (sessions_.is_empty()) {
      ticked_at_ = now_.steady;
      timekeeper_.wake();
      token_checker_.wake();
    }
    sessions_.opened(reception->connection());
    try {
      tasks_.start();
      timekeeper_.start([this] { return keep_time(); });
      token_checker_.start([this] { return check_tokens(); });
    } catch (const std::system_error& error) {
      sessions_.refuse(reception->connection(),
                       {"unavailable", std::string("stepd cannot start a thread: ") + error.what() +
                                           "; raise its limit (TasksMax, ulimit -u)"});
    }
  });
  return reception;
}

std::vector<WorkerLine> WorkerHub::list() const {
  const std::scoped_lock lock(mutex_);
  return sessions_.lines();
}

std::string WorkerHub::worker_of(const engine::CallId& call) const {
  const std::scoped_lock lock(mutex_);
  const Session* session = calls_.session_of(call);
  return session == nullptr ? std::string() : session->hello.name;
}

void WorkerHub::set_drained(std::set<std::string> names) {
  change([&] { sessions_.set_drained(std::move(names)); });
}

void WorkerHub::restart_plugin(const std::string& id) {
  change([&] { sessions_.restart_plugin(id); });
}

void WorkerHub::begin_stop() {
  change([this] {
    sessions_.begin_stop();
    sessions_.follow_host();
  });
}

void WorkerHub::release_jobs(engine::JobsWanted wanted) {
  change([&] { sessions_.follow_workers({wanted.jobs.begin(), wanted.jobs.end()}); });
  at_.host.tell_engine(std::move(wanted));
}

void WorkerHub::bury(std::vector<engine::CallId> calls) {
  change([&] { sessions_.bury({calls.begin(), calls.end()}); });
  at_.host.tell_engine(engine::CallsBuried{std::move(calls)});
}

void WorkerHub::note_left(engine::SessionLeft left) {
  change([&] { sessions_.note_left(left); });
  at_.host.tell_engine(std::move(left));
}

SilentCalls WorkerHub::silent_calls() {
  SilentCalls silent;
  change([&] { silent = sessions_.silent_calls(); });
  for (const auto& [call, wait] :
       at_.host.open_worker_calls().value_or(engine::OpenWorkerCalls{})) {
    if (!wait) continue;
    silent[call] = {std::string(wait->is_of_host ? "" : unknown_worker), wait->since, wait->until};
  }
  return silent;
}

void WorkerHub::acknowledge_all() {
  change([this] {
    if (sessions_.begin_check()) sessions_.end_check({});
  });
}

/// One question to the engine covers all results so far, so that a call costs no more (U16).
void WorkerHub::check_results() {
  if (is_checking_results_ || !sessions_.begin_check()) return;
  is_checking_results_ = true;
  tasks_.put([this]() -> TaskThreads::Completion {
    return [this, open = at_.host.open_worker_calls()] {
      is_checking_results_ = false;
      if (open) sessions_.end_check(*open);
    };
  });
}

void WorkerHub::end_sessions() {
  change([this] { sessions_.end_all(); });
}

void WorkerHub::start(std::vector<engine::BoxedCall> requests) {
  if (std::ranges::any_of(requests, &engine::CallRequest::on_worker)) {
    change([&] {
      for (engine::BoxedCall& request : requests) {
        if (!request->on_worker) continue;
        if (request->is_adopted) {
          adoptions_.take(std::move(request));
        } else if (needs_preparing(*request) && sessions_.pools().contains(request->module)) {
          prepare_and_send(std::move(request));
        } else {
          calls_.send({.request = std::move(request)}, sessions_.pools());
        }
      }
    });
    std::erase(requests, nullptr);
  }
  for (const engine::BoxedCall& request : requests) {
    if (!may_roll_function_back(*request)) continue;
    change([&] { calls_.forget_function(*request, sessions_.pools()); });
  }
  if (!requests.empty()) local_.start(std::move(requests));
}

void WorkerHub::prepare_and_send(engine::BoxedCall request) {
  PreparedCall call{.request = std::move(request)};
  if (call.request->is_function && !std::exchange(pending_.has_run_turn, true) &&
      prepare_from_memory(call, at_, settings_.limits) && !has_gaps(*call.request) &&
      !is_large(*call.request)) {
    return calls_.send(std::move(call), sessions_.pools());
  }
  preparing_.insert(call.request->id);
  tasks_.put([this, call = std::move(call)]() mutable -> TaskThreads::Completion {
    auto outcome = prepare(call, at_, settings_.limits);
    if (!outcome && is_large(*call.request)) {
      return [this, call = std::move(call)]() mutable { fill_in_and_send(std::move(call)); };
    }
    if (!outcome) outcome = fill_in(call, at_);
    return sending(std::move(call), std::move(outcome));
  });
}

/// A large call waits for its memory, unless no worker could take it anyway (Z6).
void WorkerHub::fill_in_and_send(PreparedCall call) {
  if (session_for(call, sessions_.pools()) == nullptr) return sending(std::move(call), {})();
  const std::size_t bytes = values::filled_size(*call.request);
  tasks_.put_leased(at_.host.large_values().outgoing(), bytes,
                    [this, call = std::move(call)](plugin::ByteBudget::Lease memory) mutable {
                      call.memory = std::move(memory);
                      auto outcome = fill_in(call, at_);
                      return sending(std::move(call), std::move(outcome));
                    });
}

TaskThreads::Completion WorkerHub::sending(PreparedCall call,
                                           std::optional<engine::Outcome> outcome) {
  return [this, call = std::move(call), outcome = std::move(outcome)]() mutable {
    const engine::CallId id = call.request->id;
    if (preparing_.erase(id) == 0) return;  // It was stopped meanwhile.
    if (outcome) return pending_.reports.push_back({.call = id, .outcome = *std::move(outcome)});
    calls_.send(std::move(call), sessions_.pools());
  };
}

void WorkerHub::complete(std::span<const TaskThreads::Completion> completions) {
  change([&] {
    for (const TaskThreads::Completion& completion : completions) completion();
  });
}

void WorkerHub::stop(const engine::CallId& call, engine::StopCause cause) {
  bool is_on_worker = true;
  change([&] {
    if (preparing_.erase(call) == 0) {
      is_on_worker = calls_.stop(call, cause) || adoptions_.stop(call, cause);
    } else {
      pending_.reports.push_back({call, runtime::stopped_before_it_began()});
    }
  });
  if (!is_on_worker) local_.stop(call, cause);
}

void WorkerHub::saved(const engine::CallId& call, engine::BlobStatus status) {
  change([&] { calls_.saved(call, status); });
}

/// A daemon that was frozen first reads the pings, beats and results that wait in its sockets. It
/// is not lenient twice in a row, so that limits also apply on an overloaded machine.
engine::Duration WorkerHub::keep_time() {
  engine::Duration interval = tick_interval;
  change([&] {
    const engine::SteadyPoint before = std::exchange(ticked_at_, now_.steady);
    if (now_.steady - before > frozen_after && before >= lenient_until_) {
      lenient_until_ = now_.steady + catching_up;
    }
    sessions_.follow_host();
    if (now_.steady >= lenient_until_) sessions_.check_times();
    check_results();
    share_lines();
    if (sessions_.is_empty()) interval = idle_interval;
  });
  return interval;
}

/// Each change makes all hosts read this one's catalogue again, so changes are collected first.
void WorkerHub::share_lines() {
  const engine::Duration interval = pending_.lines_differ ? token_interval : sharing_interval;
  if (!settings_.on_lines || now_.steady - shared_at_ < interval) return;
  shared_at_ = now_.steady;
  pending_.lines_differ = false;
  settings_.on_lines(sessions_.lines());
}

/// This has its own thread, because it may wait for the store.
engine::Duration WorkerHub::check_tokens() {
  std::unique_lock lock(mutex_);
  if (sessions_.is_empty()) return idle_interval;
  const auto tokens = sessions_.tokens();
  lock.unlock();
  for (const auto& token : tokens) {
    if (token.second()) change([&] { sessions_.revoke(token.first); });
  }
  return token_interval;
}

}  // namespace stepd::workers
