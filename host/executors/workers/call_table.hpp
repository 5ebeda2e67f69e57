#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "host/executors/workers/call_preparer.hpp"
#include "host/executors/workers/process_death.hpp"
#include "host/executors/workers/session.hpp"
#include "host/executors/workers/surroundings.hpp"
#include "host/executors/workers/task_threads.hpp"
#include "model/pending_sends.hpp"

namespace stepd::workers {

/// A call saves one checkpoint at a time, and only the latest waits behind that. So no call can
/// flood the engine. The lists hold the numbers of the `ask`s that each will answer.
struct Checkpoints {
  bool is_saving = false;
  std::string saving{};  // Only a call with its own lease keeps this, to try again.
  std::vector<std::uint64_t> saving_for{};
  std::string next{};
  std::vector<std::uint64_t> next_for{};
  /// These jobs go with every checkpoint until one of those is on disk (W3).
  std::vector<engine::Spawn> jobs{};
  bool is_saving_jobs = false;
  bool is_memo = false;                   // The latest is no checkpoint, but the JSON of a memo.
  engine::Rare<engine::Outcome> sends{};  // The latest commits these spawns and messages (W3).
  engine::SendsSeen seen{};
};

/// A result of more than `whole_bytes_max`, from its announcement until a task has read it (Z6).
struct LargeResult {
  enum class Stage : std::uint8_t { queued, awaiting_memory, arriving };
  std::size_t bytes = 0;
  std::string text{};  // A worker without fragments has sent all of it at once.
  Stage stage = Stage::queued;
  LeasedMemory memory{};
};

/// A call that was sent to a worker.
struct Call {
  std::shared_ptr<const engine::CallRequest> request;  // Its unwritten log lines share it.
  text::Blotter secrets;
  Session& session;
  runtime::StepCounters::Place& counter;
  std::uint64_t number = 0;
  std::uint64_t message = 0;  // This is the number of the message `call` in the channel.
  const runtime::CallBudget* budget = nullptr;
  engine::SteadyPoint sent_at{};
  engine::SteadyPoint beat_at{};
  std::optional<engine::SteadyPoint> stopped_at{};
  std::uint32_t permille = 0;  // This is its last progress.
  bool has_overrun = false;
  std::optional<engine::Error> over_budget{};
  std::optional<engine::Error> fault{};  // It parks the step, unless its process has died.
  Checkpoints checkpoints{};
  std::shared_ptr<flow::GuardedTurn> turn{};  // See PreparedCall.
  bool reads_history = false;                 // A task uses the turn.
  std::optional<engine::StopCause> stop_cause{};
  bool awaits_process = false;     // It is isolated, and its time does not count yet (U10).
  engine::SteadyPoint began_at{};  // Its timeout counts from here.
  bool is_stuck = false;           // Its job was asked for attention (U5).
  bool is_silent = false;          // Its job was asked for attention (A5).
  std::shared_ptr<values::CallValues> large_values{};  // See PreparedCall.
  std::unique_ptr<LargeResult> large_result{};
  /// Its times do not count while this message about it is held back, or awaits its memory.
  std::uint64_t awaited_message = 0;
  bool awaits_memory = false;

  [[nodiscard]] bool has_own_lease() const { return request->worker_lease != engine::Duration{}; }
};

/// A line from a step, which is written after the hub's lock is released.
struct StepLogLine {
  std::shared_ptr<const engine::CallRequest> request{};  // The call shares it.
  std::int32_t level = 0;
  std::string message{};
  std::string fields{};
};

/// What a change under the hub's lock leaves to be done, so that it is done once for a whole batch.
struct Pending {
  std::vector<engine::CallReported> reports{};
  std::set<Session*> unflushed{};
  bool slots_may_differ = false;
  bool members_may_differ = false;  // It stays until the catalogue has been compared.
  bool lines_differ = false;        // The list of workers has changed in more than its calls.
  bool has_run_turn = false;        // One change begins or ends only one turn without a task.
  std::vector<StepLogLine> step_lines{};
  std::vector<cluster::LogLine> lines{};
};

/// The calls on workers, from their start to their report. The hub's lock guards it.
class CallTable {
 public:
  /// Another thread calls this when a checkpoint is saved or refused. It must lead to `saved`.
  using OnSaved = std::function<void(const engine::CallId&, engine::BlobStatus)>;
  /// The references are borrowed. The hub keeps `now` current.
  CallTable(const Surroundings& surroundings, const Settings& settings, const engine::Now& now,
            Pending& pending, TaskThreads& tasks, OnSaved on_saved);

  /// Sends the call to the least loaded worker of its pool, or reports that none has room.
  void send(PreparedCall prepared, const Pools& pools);
  /// Takes over a call that the session's worker has from an earlier host (U12).
  void adopt(PreparedCall prepared, Session& session, const NamedCall& named);
  /// Forgets a call without ending it, for the next host to adopt. `rest` is what is left of its
  /// lease, unless that is to begin again.
  void detach(Call& call, std::optional<engine::Duration> rest = {});
  /// Returns null if no worker has the call.
  [[nodiscard]] const Session* session_of(const engine::CallId& id) const;
  /// Returns false if no worker has the call.
  bool stop(const engine::CallId& id, engine::StopCause cause);
  /// Tells the workers that may have cached a function that this call rolls it back (H2).
  void forget_function(const engine::CallRequest& rollback, const Pools& pools);
  /// Takes `wake` and the messages about a call, and ignores other types. Throws BadMessage.
  void receive(Session& session, std::string_view type, const Message& message);
  /// Takes the next part of a large result. Throws BadMessage.
  void receive(Session& session, const Fragment& fragment);
  void saved(const engine::CallId& id, engine::BlobStatus status);
  /// Stops the session's calls that have overrun. Returns one that has ignored `stop` for too long,
  /// or null (U5).
  [[nodiscard]] const Call* check_times(Session& session);
  /// Reports all calls of a session of which none can be running.
  void finish_all(Session& session, const engine::Outcome& outcome);
  /// Reports the calls that come after the last one that the worker has received (U24).
  void finish_unreceived(Session& session, std::uint64_t last_call);
  /// Reports a call of a session without a connection as lost.
  void lose(Call& call, const std::string& message);

 private:
  std::uint64_t post(Session& session, std::string message, plugin::ByteBudget::Lease memory = {});
  [[nodiscard]] LeasedMemory for_a_while(plugin::ByteBudget::Lease memory) const;
  /// Returns null if the call has left the table.
  [[nodiscard]] Call* find(const engine::CallRequest& request);
  Call& add(PreparedCall prepared, Session& session, std::uint64_t number);
  void erase(Call& call);
  void turn_away(const engine::CallRequest& request, const Pools& pools);
  void note_health(const Call& call, const engine::Outcome& outcome);
  void stop(Call& call, engine::StopCause cause);
  void check_overrun(Call& call);
  void take_result(Call& call, const Message& message, bool is_whole);
  void fetch_result(Session& session);
  void read_large_result(Call& call);
  /// The outcome is what the result says, without the call's secrets.
  void finish_with(Call& call, const Message& result, engine::Outcome outcome);
  void log_death(const Call& call, const ProcessDeath& death);
  void take_wake(const Session& session, const Message& wake);
  void take_beat(Call& call, const Message& beat);
  void take_ask(Session& session, Call* call, const Message& ask);
  void read_history(Call& call, std::uint64_t ask, std::string_view operations);
  void fill_history(Call& call, std::uint64_t ask, text::JsonText history);
  void send_history(Call& call, std::string answer, plugin::ByteBudget::Lease memory = {});
  void take_log(Call& call, const Message& line);
  void take_chunk(Call& call, const Message& chunk);
  bool take_checkpoint(Call& call, const Message& message) const;
  bool take_sends(Call& call, std::string_view pending) const;
  static bool take_memo(Call& call, std::string_view json);
  bool take_jobs(Call& call, const Message& ask) const;
  void save_next(Call& call);
  void save_last(Call& call);
  void answer(Session& session, std::uint64_t call, const std::vector<std::uint64_t>& asks,
              bool is_saved);
  void finish(Call& call, engine::Outcome outcome, engine::Duration took);
  void report(const Call& call, engine::CallReported reported);

  const Surroundings& at_;
  const Settings& settings_;
  const engine::Now& now_;
  Pending& pending_;
  TaskThreads& tasks_;
  const OnSaved on_saved_;
  std::map<engine::CallId, Call> calls_;
  std::uint64_t turns_ = 0;
  std::size_t open_wakes_ = 0;
  std::size_t last_output_hash_ = 0;
};

}  // namespace stepd::workers
