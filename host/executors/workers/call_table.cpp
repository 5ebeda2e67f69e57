#include "host/executors/workers/call_table.hpp"

#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

#include "base/encoding/utf8.hpp"
#include "host/core/call/call_limits.hpp"
#include "host/core/call/job_folder.hpp"
#include "host/core/call/json_object.hpp"
#include "host/core/call/stream_chunk.hpp"
#include "host/core/runtime/logs/job_logs.hpp"
#include "host/executors/workers/call_messages.hpp"
#include "host/executors/workers/call_placement.hpp"
#include "host/executors/workers/function_wake.hpp"
#include "host/executors/workers/memo_json.hpp"
#include "model/assertion.hpp"
#include "model/call_silence.hpp"
#include "model/left_out.hpp"
#include "model/names.hpp"

namespace stepd::workers {
namespace {

using engine::OutcomeKind;
using engine::StopCause;

constexpr std::size_t open_asks_max = 1000;
constexpr std::size_t open_wakes_max = 1000;
constexpr std::size_t answer_head_bytes_max = 100;
constexpr std::size_t log_bytes_per_second = 1'000'000;
constexpr std::size_t log_line_bytes_min = 1000;  // A shorter line counts as this long.
constexpr double duration_us_max = 1e15;
constexpr engine::Duration process_start_max = std::chrono::minutes(1);

engine::Error call_too_large(const std::string& what, std::size_t bytes, const Hello& worker) {
  return {"call_too_large",
          what + " has " + std::to_string(bytes) + " bytes, and the worker " + worker.name +
              " takes at most " + std::to_string(worker.message_bytes_max()) +
              (worker.has_fragments ? "; pass less data"
                                    : "; upgrade its stepd package, then retry the step")};
}

/// Adds the remedy to an outcome that refuses an output for its size. A worker without fragments
/// may state no code for that, but its words name the limit that it was told.
void advise_on_size(engine::Outcome& outcome, const Hello& worker, const engine::Limits& limits) {
  if (outcome.kind != OutcomeKind::bad_answer) return;
  engine::Error& error = outcome.error;
  const std::size_t told = worker.output_bytes_max(limits);
  const bool needs_fragments = !worker.has_fragments && told < limits.output_bytes_max &&
                               error.message.contains(std::to_string(told));
  if (needs_fragments) error.code = engine::output_too_large_code;
  if (error.code != engine::output_too_large_code) return;
  error.message +=
      ". The step has had its effect, so do not retry it: resolve it with a smaller output";
  if (needs_fragments) error.message += ". For larger outputs, upgrade the worker's stepd package";
}

std::string history_answer(std::uint64_t call, std::uint64_t ask, std::string_view history) {
  return MessageWriter("answer", history.size() + answer_head_bytes_max)
      .integer("call", call)
      .integer("ask", ask)
      .json("history", history)
      .take();
}

void add_sends(const Call& call, std::vector<engine::Spawn>& spawns,
               std::vector<engine::Publish>& messages) {
  if (!call.checkpoints.sends) return;
  spawns.append_range(call.checkpoints.sends->spawns);
  messages.insert_range(messages.begin(), call.checkpoints.sends->messages);
}

engine::BlobOffered take_next_record(Call& call) {
  std::string next = std::exchange(call.checkpoints.next, {});
  if (!call.checkpoints.is_memo) {
    engine::BlobOffered offered{
        .call = call.request->id, .bytes = std::move(next), .spawns = call.checkpoints.jobs};
    add_sends(call, offered.spawns, offered.messages);
    return offered;
  }
  engine::StepBlob memo = read_memo(next);
  return {.call = call.request->id,
          .kind = memo.kind,
          .key = std::move(memo.key),
          .bytes = std::move(memo.bytes)};
}

/// Returns the level as CallLogLine numbers it.
std::int32_t log_level_of(std::string_view word) {
  if (word == "debug") return 0;
  if (word == "warning") return 2;
  return word == "error" ? 3 : 1;
}

}  // namespace

CallTable::CallTable(const Surroundings& surroundings, const Settings& settings,
                     const engine::Now& now, Pending& pending, TaskThreads& tasks, OnSaved on_saved)
    : at_(surroundings),
      settings_(settings),
      now_(now),
      pending_(pending),
      tasks_(tasks),
      on_saved_(std::move(on_saved)) {}

std::uint64_t CallTable::post(Session& session, std::string message,
                              plugin::ByteBudget::Lease memory) {
  pending_.unflushed.insert(&session);
  return session.channel.post(std::move(message), for_a_while(std::move(memory)));
}

LeasedMemory CallTable::for_a_while(plugin::ByteBudget::Lease memory) const {
  return {.lease = std::move(memory), .until = now_.steady + settings_.lease / 2};
}

/// A call that was detached may be adopted again, with another request.
Call* CallTable::find(const engine::CallRequest& request) {
  const auto found = calls_.find(request.id);
  const bool is_it = found != calls_.end() && found->second.request.get() == &request;
  return is_it ? &found->second : nullptr;
}

void CallTable::send(PreparedCall prepared, const Pools& pools) {
  engine::CallRequest& request = *prepared.request;
  Session* session = session_for(prepared, pools);
  if (session == nullptr) return turn_away(request, pools);
  if (!session->hello.has_call_leases) request.worker_lease = {};
  const Slots& slots = slots_for(request, *session);
  Placement placement{.number = session->last_call + 1,
                      .is_ahead = request.quick && slots.calls() >= slots.capacity,
                      .is_isolated = request.is_suspect && session->hello.isolated_slots != 0,
                      .labels = session->hello.labels,
                      .is_for_plugin = session->hello.runs_plugin,
                      .execute_checkpoint = prepared.execute_checkpoint,
                      .memos = prepared.memos};
  if (!settings_.files.empty() && !request.is_function) {
    placement.files = plugin::job_folder_of(settings_.files, request);
    placement.has_files_group = settings_.files_groups.contains(request.tenant);
  }
  if (session->hello.keeps_calls) {
    placement.ticket = ticket_text({request.id, request.session_token, prepared.secrets_digest});
  }
  std::string message = call_message(request, placement, now_.wall);
  if (message.size() > session->hello.message_bytes_max()) {
    return pending_.reports.push_back(
        {request.id,
         {.kind = OutcomeKind::bad_answer,
          .error = call_too_large("the call", message.size(), session->hello)}});
  }
  auto memory = std::move(prepared.memory);
  Call& call = add(std::move(prepared), *session, ++session->last_call);
  call.message = call.awaited_message = post(*session, std::move(message), std::move(memory));
  call.awaits_process = placement.is_isolated;
  session->last_turn = ++turns_;
  if (session->health->call_sent(request, now_.steady)) pending_.members_may_differ = true;
}

/// The engine may have counted on the slots of barred workers, so it now learns of them (U20).
void CallTable::turn_away(const engine::CallRequest& request, const Pools& pools) {
  pending_.reports.push_back({request.id, busy_outcome()});
  const auto pool = pools.find(request.module);
  if (!request.barred || pool == pools.end()) return;
  for (Session* session : pool->second.sessions) {
    if (is_barred(*session, request)) session->health->watch(now_.steady);
  }
  pending_.slots_may_differ = true;
}

const Session* CallTable::session_of(const engine::CallId& id) const {
  const auto found = calls_.find(id);
  return found == calls_.end() ? nullptr : &found->second.session;
}

void CallTable::adopt(PreparedCall prepared, Session& session, const NamedCall& named) {
  prepared.request->ready_since = now_.steady - named.elapsed;
  Call& call = add(std::move(prepared), session, named.number);
  call.sent_at = call.began_at = call.request->ready_since;
}

Call& CallTable::add(PreparedCall prepared, Session& session, std::uint64_t number) {
  engine::CallRequest& request = *prepared.request;
  // A running call needs none of these, and they may be large.
  request.args = {};
  request.own_output = {};
  request.turn = {};
  const bool has_checkpoint = !request.checkpoint.empty();
  std::string().swap(request.checkpoint);

  const auto budget = settings_.budgets.find(request.type);
  Call sent{.request = std::move(prepared.request),
            .secrets = std::move(prepared.secrets),
            .session = session,
            .counter = at_.counters.of(request.type),
            .number = number,
            .budget = budget == settings_.budgets.end() ? nullptr : &budget->second,
            .sent_at = now_.steady,
            .beat_at = now_.steady,
            .checkpoints = {.seen = {.has_begun_at_checkpoint = has_checkpoint}},
            .turn = std::move(prepared.turn),
            .began_at = now_.steady,
            .large_values = std::move(prepared.large_values)};
  engine::assert_that(!calls_.contains(request.id), request.id.job, "a call is in one session");
  Call& call = calls_.emplace(request.id, std::move(sent)).first->second;
  call.counter.begin();
  session.calls.emplace_hint(session.calls.end(), number, &call);
  Slots& slots = slots_for(request, session);
  ++(request.quick ? slots.quick_calls : slots.long_calls);
  if (request.is_suspect) ++session.suspect_calls;
  if (slots.is_closed() || session.health->is_watched()) pending_.slots_may_differ = true;
  return call;
}

void CallTable::erase(Call& call) {
  Session& session = call.session;
  const engine::CallRequest& request = *call.request;
  Slots& slots = slots_for(request, session);
  if (!session.takes_calls() || slots.is_closed() || request.is_suspect ||
      session.health->is_watched()) {
    pending_.slots_may_differ = true;
  }
  if (session.is_drained) pending_.lines_differ = true;
  --(request.quick ? slots.quick_calls : slots.long_calls);
  if (request.is_suspect) --session.suspect_calls;
  session.calls.erase(call.number);
  calls_.erase(calls_.find(request.id));
}

/// Open `ask`s get no answer, so the worker repeats them.
void CallTable::detach(Call& call, std::optional<engine::Duration> rest) {
  save_last(call);
  pending_.reports.push_back({.call = call.request->id, .detachment = engine::Detachment{rest}});
  erase(call);
}

bool CallTable::stop(const engine::CallId& id, StopCause cause) {
  const auto found = calls_.find(id);
  if (found == calls_.end()) return false;
  stop(found->second, cause);
  return true;
}

void CallTable::stop(Call& call, StopCause cause) {
  if (call.stopped_at) return;
  call.stopped_at = now_.steady;
  call.stop_cause = cause;
  call.has_overrun = cause == StopCause::timed_out || cause == StopCause::silent;
  // The protocol has no word for a check-back that has become needless.
  const auto reason = engine::name_of(cause == StopCause::submitted ? StopCause::cancel : cause);
  call.awaited_message =
      post(call.session,
           MessageWriter("stop").integer("call", call.number).string("reason", reason).take());
}

const Call* CallTable::check_times(Session& session) {
  // A supervisor needs time to kill a process and report its calls, however short its limit is.
  const engine::Duration kill_time =
      std::chrono::seconds(session.hello.isolated_slots != 0 ? 10 : 0);
  const engine::Duration limit = session.hello.stop_limit;
  // A worker that has just returned first sends the results that it has kept.
  const bool is_away = !session.is_reachable() || now_.steady < session.catches_up_at;
  session.channel.check_times(now_.steady);
  fetch_result(session);
  const Call* stubborn = nullptr;
  for (const auto& [number, call] : session.calls) {
    // The call's lease bounds it meanwhile, and a dead worker must not cost it an attempt (U15).
    if (call->has_own_lease() && is_away) {
      call->beat_at = now_.steady;
      if (call->stopped_at) call->stopped_at = now_.steady;
      continue;
    }
    save_next(*call);
    if (call->large_result) continue;
    if (call->awaits_memory || session.channel.holds_back(call->awaited_message)) {
      call->began_at = call->beat_at = now_.steady;
      if (call->stopped_at) call->stopped_at = now_.steady;
    }
    if (!call->stopped_at) check_overrun(*call);
    const engine::Duration ignored_for = now_.steady - call->stopped_at.value_or(now_.steady);
    if (!session.hello.keeps_stuck_calls) {
      if (ignored_for > limit + std::max(limit, kill_time)) stubborn = call;
    } else if (ignored_for > limit && !std::exchange(call->is_stuck, true)) {
      const std::string text =
          "the call ignores its stop; to end it, restart the worker " + session.hello.name;
      at_.job_logs.add({*call->request, log_level_of("error"), text, {}});
      at_.sink.overran({.call = call->request->id, .is_stuck = true});
    }
  }
  return stubborn;
}

void CallTable::check_overrun(Call& call) {
  if (call.awaits_process) {
    call.began_at = call.beat_at = now_.steady;
    call.awaits_process = now_.steady - call.sent_at < process_start_max;
  }
  // A broken connection ends no call, although no beat can arrive (U6).
  if (call.session.connection == nullptr) call.beat_at = now_.steady;
  const auto is_over = [this](engine::Duration limit, engine::SteadyPoint since) {
    return limit.count() > 0 && now_.steady - since >= limit;
  };
  if (call.budget != nullptr &&
      is_over(call.budget->time.value_or(engine::Duration{}), call.began_at)) {
    call.over_budget = runtime::over_time_budget(*call.budget, now_.steady - call.began_at);
  }
  const bool is_too_long = call.over_budget || is_over(call.request->timeout, call.began_at);
  if (!call.is_silent && is_over(engine::silence_max_of(*call.request), call.beat_at)) {
    call.is_silent = true;
    at_.sink.overran({.call = call.request->id, .is_stuck = true});
  }
  if (!is_too_long && !is_over(call.request->heartbeat, call.beat_at)) return;
  at_.sink.overran({.call = call.request->id, .silent = !is_too_long});
  stop(call, is_too_long ? StopCause::timed_out : StopCause::silent);
}

void CallTable::forget_function(const engine::CallRequest& rollback, const Pools& pools) {
  const std::string& type = rollback.flow_job->steps[rollback.step_index].type;
  const std::string key = engine::idempotency_key(rollback, engine::Phase::execute);
  const auto is_it = [&](const auto& each) { return each.is_function && each.name == type; };
  for (const auto& [hash, pool] : pools) {
    if (std::ranges::none_of(pool.types, is_it)) continue;
    for (Session* session : pool.sessions) {
      if (session->takes_calls()) post(*session, MessageWriter("forget").string("key", key).take());
    }
  }
}

/// A worker repeats its `wake` until the turn comes, so one may be dropped.
void CallTable::take_wake(const Session& session, const Message& wake) {
  const auto job = engine::parse_job_id(wake.string("job"));
  if (!job || open_wakes_ == open_wakes_max) return;
  tasks_.put([this, job = *job, step = wake.string("step"),
              pool = session.hello.pool]() -> TaskThreads::Completion {
    wake_function(at_.host, job, step, pool);
    return [this] { --open_wakes_; };
  });
  ++open_wakes_;
}

void CallTable::receive(Session& session, std::string_view type, const Message& message) {
  if (type == "wake") return take_wake(session, message);
  const bool is_result = type == "result" || type == "large_result";
  if (!is_result && type != "beat" && type != "ask" && type != "log" && type != "started" &&
      type != "chunk")
    return;
  const auto found = session.calls.find(message.required("call"));
  const bool has_ended = found == session.calls.end() || found->second->large_result;
  Call* call = has_ended ? nullptr : found->second;
  if (type == "ask") return take_ask(session, call, message);
  if (call == nullptr) return;
  if (is_result) return take_result(*call, message, type == "result");
  if (type == "beat") return take_beat(*call, message);
  if (type == "log") return take_log(*call, message);
  if (type == "chunk") return take_chunk(*call, message);
  if (std::exchange(call->awaits_process, false)) call->began_at = call->beat_at = now_.steady;
}

void CallTable::take_result(Call& call, const Message& message, bool is_whole) {
  Session& session = call.session;
  // A result proves that its call has arrived, long before the next ping does.
  session.channel.acknowledge(call.message);
  const std::size_t bytes = is_whole ? message.line().size() : message.required("bytes", 1);
  const bool is_small = is_whole && bytes <= whole_bytes_max;
  if (session.hello.has_call_leases || !is_small) session.receipts.hold(call.request->id);
  if (is_small) {
    return finish_with(
        call, message,
        runtime::without_secrets(outcome_of(message, *call.request, settings_.limits, now_.wall),
                                 call.secrets));
  }
  if (bytes > fragmented_bytes_max) {
    const std::string fact = "the result has " + std::to_string(bytes) +
                             " bytes, and the limit is " + std::to_string(fragmented_bytes_max);
    return finish_with(call, message,
                       {.kind = OutcomeKind::bad_answer,
                        .error = {std::string(engine::output_too_large_code), fact}});
  }
  call.large_result = std::make_unique<LargeResult>(
      LargeResult{.bytes = bytes, .text = std::string(is_whole ? message.line() : "")});
  session.large_results.push_back(call.number);
  fetch_result(session);
}

/// Does what is due for the session's first large result. The worker keeps the others meanwhile.
void CallTable::fetch_result(Session& session) {
  using enum LargeResult::Stage;
  auto& queue = session.large_results;
  while (!queue.empty() && !session.calls.contains(queue.front())) queue.pop_front();
  if (queue.empty()) return;
  Call& call = *session.calls.at(queue.front());
  LargeResult& result = *call.large_result;
  if (result.stage == queued) {
    result.stage = awaiting_memory;
    const auto task = [this, request = call.request](plugin::ByteBudget::Lease memory) {
      return [this, request, memory = std::move(memory)]() mutable {
        Call* waiter = find(*request);
        if (waiter == nullptr) return;
        waiter->large_result->stage = arriving;
        waiter->large_result->memory = for_a_while(std::move(memory));
        fetch_result(waiter->session);
      };
    };
    return tasks_.put_leased(at_.host.large_values().incoming(), result.bytes, task);
  }
  if (result.stage != arriving) return;
  if (result.text.size() == result.bytes) {
    queue.pop_front();
    read_large_result(call);
    return fetch_result(session);
  }
  result.memory.check_time(now_.steady);
  Connection* connection = session.connection;
  if (connection == nullptr || std::exchange(connection->awaits_fragment, true)) return;
  result.text.reserve(result.bytes);
  connection->link->send(MessageWriter("fetch")
                             .integer("call", call.number)
                             .integer("from", result.text.size())
                             .integer("to", result.text.size() + connection->fetching.bytes())
                             .take());
}

void CallTable::receive(Session& session, const Fragment& fragment) {
  if (!std::exchange(session.connection->awaits_fragment, false)) {
    throw BadMessage("it sends a fragment that stepd has not fetched");
  }
  const auto found =
      session.calls.find(session.large_results.empty() ? 0 : session.large_results.front());
  LargeResult* result = found == session.calls.end() ? nullptr : found->second->large_result.get();
  if (result == nullptr || fragment.from != result->text.size() ||
      fragment.message_bytes != result->bytes) {
    throw BadMessage("it sends another fragment than stepd has fetched");
  }
  result->text += fragment.text;
  if (!fragment.is_last()) session.connection->fetching.note_crossing(now_.steady, settings_.lease);
  fetch_result(session);
}

/// A task parses, checks and blots the result, which takes too long for the hub's lock.
void CallTable::read_large_result(Call& call) {
  tasks_.put([this, request = call.request, secrets = call.secrets, now = now_.wall,
              line = text::JsonText(std::move(call.large_result->text)),
              memory = std::move(call.large_result->memory.lease)]() -> TaskThreads::Completion {
    Message result("{}");
    engine::Outcome outcome;
    try {
      result = Message(line.view());
      outcome =
          runtime::without_secrets(outcome_of(result, *request, settings_.limits, now), secrets);
    } catch (const BadMessage& error) {
      outcome = bad_result(error, *request);
    }
    outcome.memory = memory;
    // The message has views of the line, which therefore stays with it.
    return [this, request, line, result, outcome = std::move(outcome)]() mutable {
      if (Call* ended = find(*request)) finish_with(*ended, result, std::move(outcome));
    };
  });
}

void CallTable::finish_with(Call& call, const Message& result, engine::Outcome outcome) {
  if (!take_checkpoint(call, result) && !call.fault && result.json("outcome") == R"("succeeded")") {
    take_sends(call, result.json_unless_null("pending"));
  }
  const bool is_isolated = call.request->is_suspect && call.session.hello.isolated_slots != 0;
  const auto death = read_death(result, {is_isolated, call.stop_cause}, at_.secrets);
  if (death) {
    log_death(call, *death);
    outcome = death->outcome;
  }
  advise_on_size(outcome, call.session.hello, settings_.limits);
  if (call.fault && !death) outcome = {.kind = OutcomeKind::bad_answer, .error = *call.fault};
  at_.secrets.blot(outcome.error);
  engine::Duration took = now_.steady - call.sent_at;
  if (const auto told = result.number("duration_us")) {
    took = engine::Duration(std::llround(std::clamp(*told, 0.0, duration_us_max)));
  }
  finish(call, std::move(outcome), took);
}

/// The calls of one process report the same output, which is logged once.
void CallTable::log_death(const Call& call, const ProcessDeath& death) {
  const std::string& message = death.outcome.error.message;
  if (call.fault) at_.job_logs.add({*call.request, log_level_of("error"), call.fault->message, {}});
  if (death.is_own_output && !death.output.empty()) {
    at_.job_logs.add({*call.request, log_level_of("error"), death.output, {}});
  }
  if (call.stop_cause == engine::StopCause::timed_out && death.outcome.error.code != "timed_out") {
    at_.job_logs.add({*call.request, log_level_of("warning"), "the call has timed out", {}});
  }
  const bool is_blameless = death.outcome.kind == OutcomeKind::interrupted;
  at_.job_logs.add({*call.request, log_level_of(is_blameless ? "warning" : "error"), message, {}});
  const std::size_t hash = std::hash<std::string>{}(death.output);
  if (death.output.empty() || std::exchange(last_output_hash_, hash) == hash) return;
  pending_.lines.push_back({cluster::LogLine::Level::warning,
                            "step process of a worker ended",
                            {{"worker", call.session.hello.name},
                             {"job", engine::to_text(call.request->id.job)},
                             {"reason", message},
                             {"stderr", death.output}}});
}

void CallTable::take_beat(Call& call, const Message& beat) {
  call.beat_at = now_.steady;
  if (take_checkpoint(call, beat)) save_next(call);
  const auto progress = beat.number("progress");
  const std::string note = call.secrets.blotted(beat.string("note"));
  if (progress)
    call.permille = static_cast<std::uint32_t>(std::lround(std::clamp(*progress, 0.0, 1.0) * 1000));
  if (!progress && note.empty()) return;
  at_.sink.progressed(*call.request, call.permille,
                      text::readable(note, plugin::call_limits::note_bytes_max));
}

void CallTable::take_ask(Session& session, Call* call, const Message& ask) {
  const std::uint64_t number = ask.required("ask");
  if (call != nullptr && call->turn && !call->reads_history && ask.flag("history")) {
    return read_history(*call, number, ask.json_unless_null("arguments"));
  }
  const auto take = [&] {
    const std::string_view memo = ask.json_unless_null("memo");
    return memo.empty() ? take_jobs(*call, ask) && take_checkpoint(*call, ask)
                        : take_memo(*call, memo);
  };
  if (call == nullptr || call->checkpoints.next_for.size() >= open_asks_max || !take()) {
    return answer(session, ask.required("call"), {number}, false);
  }
  call->beat_at = now_.steady;
  call->checkpoints.next_for.push_back(number);
  save_next(*call);
}

void CallTable::read_history(Call& call, std::uint64_t ask, std::string_view operations) {
  call.reads_history = true;
  call.session.channel.acknowledge(call.message);  // The history may need the call's memory.
  tasks_.put([this, request = call.request, turn = call.turn, ask,
              asked = std::string(operations)]() -> TaskThreads::Completion {
    const text::JsonText history(turn->history(asked));
    return [this, request, ask, history] {
      if (Call* asker = find(*request)) fill_history(*asker, ask, history);
    };
  });
}

/// A worker that gets no history returns the turn, which is then repeated or parks with its fault.
void CallTable::fill_history(Call& call, std::uint64_t ask, text::JsonText history) {
  const std::size_t bytes = engine::whole_size(history.view());
  const bool needs_memory = bytes > engine::readable_bytes_max;
  if (bytes + answer_head_bytes_max > call.session.hello.message_bytes_max()) {
    call.fault = call_too_large("the function's history", bytes, call.session.hello);
    return send_history(call, history_answer(call.number, ask, {}));
  }
  if (!needs_memory && !text::has_stand_in(history.view())) {
    return send_history(call, history_answer(call.number, ask, history.view()));
  }
  values::LargeValues& shared = at_.host.large_values();
  if (!call.large_values)
    call.large_values = std::make_shared<values::CallValues>(shared, *call.request);
  auto task = [this, request = call.request, parts = call.large_values, number = call.number, ask,
               history = std::move(history)](plugin::ByteBudget::Lease memory) {
    std::string answer;
    std::optional<engine::Error> fault;
    try {
      answer = history_answer(number, ask, parts->filled(history).view());
    } catch (const std::exception& error) {
      const engine::Outcome trouble = outcome_of_trouble(error, request->phase);
      if (trouble.kind != OutcomeKind::not_started) fault = trouble.error;
    }
    return [=, this, answer = std::move(answer), memory = std::move(memory)]() mutable {
      Call* asker = find(*request);
      if (asker == nullptr) return;
      if (fault) asker->fault = fault;
      if (answer.empty() || (memory && asker->session.channel.is_behind())) {
        return send_history(*asker, history_answer(number, ask, {}));
      }
      send_history(*asker, std::move(answer), std::move(memory));
    };
  };
  call.awaits_memory = needs_memory;
  if (needs_memory) return tasks_.put_leased(shared.outgoing(), bytes, std::move(task));
  tasks_.put([task = std::move(task)]() -> TaskThreads::Completion { return task({}); });
}

void CallTable::send_history(Call& call, std::string answer, plugin::ByteBudget::Lease memory) {
  call.reads_history = call.awaits_memory = false;
  call.awaited_message = post(call.session, std::move(answer), std::move(memory));
}

void CallTable::take_log(Call& call, const Message& line) {
  using namespace plugin::call_limits;
  StepLogLine said{.request = call.request};
  said.level = log_level_of(line.string("level"));
  said.message = text::readable(call.secrets.blotted(line.string("message")), log_bytes_max);
  const std::string_view fields = line.json("fields");
  if (fields.size() <= log_bytes_max && plugin::is_json_object(fields, log_fields_depth_max)) {
    said.fields = call.secrets.blotted(text::JsonText(std::string(fields))).text();
  }
  // The job gets the line before the call's result is reported, and has limits of its own.
  const auto dropped = line.integer("dropped", 0, std::numeric_limits<std::int32_t>::max());
  at_.job_logs.add({*call.request, said.level, said.message, said.fields},
                   static_cast<std::uint64_t>(dropped.value_or(0)));
  Session& session = call.session;
  if (now_.steady - session.log_window >= std::chrono::seconds(1)) {
    session.log_window = now_.steady;
    session.log_bytes = 0;
  }
  if (session.log_bytes > log_bytes_per_second) return;
  session.log_bytes += std::max(said.message.size() + said.fields.size(), log_line_bytes_min);
  if (session.log_bytes <= log_bytes_per_second)
    return pending_.step_lines.push_back(std::move(said));
  pending_.lines.push_back({cluster::LogLine::Level::warning,
                            "log lines of a worker dropped",
                            {{"worker", session.hello.name},
                             {"reason", "it logs more than 1000 lines or 1 MB a second"}}});
}

void CallTable::take_chunk(Call& call, const Message& chunk) {
  constexpr std::int64_t index_max = std::int64_t{1} << 53U;
  const std::string_view data = chunk.json("data");
  text::JsonText json;
  if (plugin::is_chunk(data)) json = call.secrets.blotted(text::JsonText(std::string(data)));
  const std::uint64_t serial =
      at_.job_logs.add_chunk({*call.request, chunk.required("index", 0, index_max), json.view()});
  if (call.session.hello.has_call_leases)
    call.session.receipts.hold_chunk(serial, json.view().size());
}

/// Makes the message's checkpoint the next to be saved. Returns false if there is no valid one.
bool CallTable::take_checkpoint(Call& call, const Message& message) const {
  const std::string_view checkpoint = message.json("checkpoint");
  if (checkpoint.empty() || call.fault || call.turn) return false;
  call.fault = checkpoint_fault(checkpoint, settings_.limits);
  if (!call.fault && !call.request->secrets.empty() &&
      call.secrets.blotted(text::JsonText(std::string(checkpoint))).view() != checkpoint) {
    call.fault = runtime::secret_handed_back("its checkpoint", {}).error;
  }
  if (call.fault || !take_sends(call, message.json_unless_null("pending"))) return false;
  call.checkpoints.next = checkpoint;
  call.checkpoints.is_memo = false;
  return true;
}

/// A checkpoint comes with all earlier sends of which the worker has no confirmation.
bool CallTable::take_sends(Call& call, std::string_view pending) const {
  Checkpoints& checkpoints = call.checkpoints;
  engine::Rare<engine::Outcome> sends;
  if (!pending.empty()) {
    sends.ensure() = runtime::without_secrets(
        sends_of_checkpoint(pending, *call.request, settings_.limits, checkpoints.seen),
        call.secrets);
    if (sends->kind != OutcomeKind::succeeded) call.fault = sends->error;
  }
  if (!call.fault) checkpoints.sends = std::move(sends);
  return !call.fault;
}

/// A plugin saves one record at a time, so its memo never has to wait behind a checkpoint.
bool CallTable::take_memo(Call& call, std::string_view json) {
  Checkpoints& checkpoints = call.checkpoints;
  if (call.fault || call.turn || !checkpoints.next.empty() || !checkpoints.jobs.empty())
    return false;
  const engine::StepBlob memo = read_memo(json);
  if (call.secrets.blotted(memo.key) != memo.key ||
      call.secrets.blotted(memo.bytes) != memo.bytes) {
    call.fault = runtime::secret_handed_back("a memo", {}).error;
    return false;
  }
  checkpoints.next = json;
  checkpoints.is_memo = true;
  return true;
}

/// Returns false if the `ask` has jobs that cannot be taken.
bool CallTable::take_jobs(Call& call, const Message& ask) const {
  const std::string_view jobs = ask.json_unless_null("jobs");
  if (jobs.empty()) return true;
  if (call.fault || !call.checkpoints.jobs.empty() || ask.json("checkpoint").empty()) return false;
  engine::Outcome read = runtime::without_secrets(
      jobs_of_checkpoint(jobs, *call.request, settings_.limits), call.secrets);
  if (read.kind != OutcomeKind::succeeded) call.fault = std::move(read.error);
  if (!call.fault && take_checkpoint(call, ask)) call.checkpoints.jobs = std::move(read.spawns);
  return !call.fault;
}

/// Saves the checkpoint that waits when a call leaves the table. Nobody awaits the answer.
void CallTable::save_last(Call& call) {
  Checkpoints& checkpoints = call.checkpoints;
  if (checkpoints.next.empty()) return;
  at_.host.save_then(take_next_record(call), [](engine::BlobStatus) {});
}

void CallTable::save_next(Call& call) {
  Checkpoints& checkpoints = call.checkpoints;
  if (checkpoints.is_saving || checkpoints.next.empty()) return;
  const engine::CallId id = call.request->id;
  checkpoints.saving_for = std::exchange(checkpoints.next_for, {});
  if (call.has_own_lease()) checkpoints.saving = checkpoints.next;
  checkpoints.is_saving_jobs = !checkpoints.jobs.empty();
  checkpoints.is_saving = at_.host.save_then(
      take_next_record(call), [this, id](engine::BlobStatus status) { on_saved_(id, status); });
  if (!checkpoints.is_saving) saved(id, engine::BlobStatus::fenced);
}

void CallTable::saved(const engine::CallId& id, engine::BlobStatus status) {
  const auto found = calls_.find(id);
  if (found == calls_.end()) return;
  Call& call = found->second;
  Checkpoints& checkpoints = call.checkpoints;
  checkpoints.is_saving = false;
  std::string bytes = std::exchange(checkpoints.saving, {});
  // The host gives up on checkpoints while its database is away. `check_times` tries again.
  if (status != engine::BlobStatus::stored && call.has_own_lease() && !call.stopped_at) {
    if (checkpoints.next.empty()) checkpoints.next = std::move(bytes);
    for (const auto ask : std::exchange(checkpoints.saving_for, {}))
      checkpoints.next_for.push_back(ask);
    return;
  }
  // If they were refused, the step is told so and may save them again.
  if (checkpoints.is_saving_jobs &&
      (status == engine::BlobStatus::stored || checkpoints.next.empty())) {
    checkpoints.jobs.clear();
  }
  answer(call.session, call.number, std::exchange(call.checkpoints.saving_for, {}),
         status == engine::BlobStatus::stored);
  save_next(call);
}

void CallTable::answer(Session& session, std::uint64_t call, const std::vector<std::uint64_t>& asks,
                       bool is_saved) {
  for (const std::uint64_t ask : asks) {
    post(session, MessageWriter("answer")
                      .integer("call", call)
                      .integer("ask", ask)
                      .flag("saved", is_saved)
                      .take());
  }
}

/// The host completes a function's outcome, which may read the store. A call that has ended while
/// its history is read has started nothing, and is repeated.
void CallTable::report(const Call& call, engine::CallReported reported) {
  const bool goes_on = reported.outcome.kind == OutcomeKind::succeeded ||
                       reported.outcome.kind == OutcomeKind::suspended;
  if (call.reads_history && goes_on) reported.outcome = busy_outcome();
  const auto ready = [this, memory = std::exchange(reported.outcome.memory, {}),
                      cutter = call.reads_history ? nullptr : call.large_values](
                         const engine::CallRequest& request, engine::Outcome& outcome) {
    outcome.cutter = cutter;
    outcome.memory = memory;
    values::attach_cutter(at_.host.large_values(), request, outcome);
  };
  bool is_complete = !call.turn || call.reads_history;
  if (!is_complete && !engine::is_large_value(reported.outcome.output.view()) &&
      !std::exchange(pending_.has_run_turn, true)) {
    auto outcome = call.turn->end_from_memory(reported.outcome, worker_of(call.session));
    is_complete = outcome.has_value();
    if (outcome) reported.outcome = *std::move(outcome);
  }
  if (is_complete) {
    ready(*call.request, reported.outcome);
    return pending_.reports.push_back(std::move(reported));
  }
  tasks_.put([this, request = call.request, turn = call.turn, worker = worker_of(call.session),
              ready, reported = std::move(reported)]() mutable -> TaskThreads::Completion {
    reported.outcome = turn->end(reported.outcome, worker);
    ready(*request, reported.outcome);
    return [this, reported = std::move(reported)]() mutable {
      pending_.reports.push_back(std::move(reported));
    };
  });
}

void CallTable::finish_all(Session& session, const engine::Outcome& outcome) {
  while (!session.calls.empty()) {
    Call& call = *session.calls.begin()->second;
    finish(call, outcome, now_.steady - call.sent_at);
  }
}

void CallTable::finish_unreceived(Session& session, std::uint64_t last_call) {
  for (auto next = session.calls.upper_bound(last_call); next != session.calls.end();)
    finish(*(next++)->second, busy_outcome(), {});
}

/// The session may still be resumed. Its worker must then neither begin nor continue the call.
void CallTable::lose(Call& call, const std::string& message) {
  engine::assert_that(call.session.connection == nullptr, call.request->id.job,
                      "a lost call cannot reach its worker any more");
  const engine::Outcome outcome{.kind = OutcomeKind::lost, .error = {"lost", message}};
  call.session.channel.replace(call.message,
                               MessageWriter("stop").integer("call", call.number).take());
  stop(call, StopCause::shutdown);
  log_death(call, {.outcome = outcome});
  finish(call, outcome, now_.steady - call.sent_at);
}

void CallTable::finish(Call& call, engine::Outcome outcome, engine::Duration took) {
  Session& session = call.session;
  const engine::CallId id = call.request->id;
  answer(session, call.number, call.checkpoints.saving_for, false);
  answer(session, call.number, call.checkpoints.next_for, false);
  engine::name_last_sends(outcome, *call.request, call.checkpoints.seen);
  // The engine keeps the checkpoint of an outcome only if the step goes on with that outcome.
  const Checkpoints& checkpoints = call.checkpoints;
  const bool has_succeeded = outcome.kind == OutcomeKind::succeeded;
  const bool goes_on = outcome.kind == OutcomeKind::suspended ||
                       (has_succeeded && call.request->phase == engine::Phase::execute);
  const bool keeps_checkpoint = goes_on && !checkpoints.next.empty() && !call.stopped_at &&
                                checkpoints.jobs.empty() && !checkpoints.is_memo;
  if (keeps_checkpoint || has_succeeded) add_sends(call, outcome.spawns, outcome.messages);
  if (keeps_checkpoint) {
    outcome.checkpoint = std::exchange(call.checkpoints.next, {});
  }
  save_last(call);

  if (outcome.kind != OutcomeKind::not_started) {
    outcome.used.waited = std::max(call.sent_at - call.request->ready_since, engine::Duration{});
    outcome.used.ran = std::min(took, now_.steady - call.sent_at);
  }
  if (call.has_overrun && outcome.kind == OutcomeKind::lost) {
    outcome.kind = OutcomeKind::timed_out;
    outcome.error.code = "timed_out";
  }
  const bool timed_out = call.has_overrun && runtime::says_only_that_it_stopped(outcome.kind);
  if (timed_out && call.over_budget) outcome.error = *call.over_budget;
  call.counter.end(timed_out ? OutcomeKind::timed_out : outcome.kind, outcome.used);
  outcome.worker = session.hello.name;
  note_health(call, outcome);
  report(call, {.call = id, .outcome = std::move(outcome), .took = took});
  erase(call);
}

/// What a call answers to a stop says nothing about its worker, unless its time was up.
void CallTable::note_health(const Call& call, const engine::Outcome& outcome) {
  if (call.stop_cause && !call.has_overrun) return;
  const engine::CallRequest& request = *call.request;
  WorkerHealth& health = *call.session.health;
  const bool timed_out = call.has_overrun && runtime::says_only_that_it_stopped(outcome.kind);
  const bool has_changed =
      timed_out
          ? health.call_ended(request, {.kind = OutcomeKind::timed_out, .error = {"timed_out"}},
                              call.sent_at, now_)
          : health.call_ended(request, outcome, call.sent_at, now_);
  if (!has_changed) return;
  pending_.members_may_differ = pending_.lines_differ = true;
  const bool is_healthy = health.of(request.type) == engine::Health::healthy;
  pending_.lines.push_back({cluster::LogLine::Level::info,
                            is_healthy ? "worker succeeds again" : "worker keeps failing",
                            {{"worker", call.session.hello.name}, {"type", request.type}}});
}

}  // namespace stepd::workers
