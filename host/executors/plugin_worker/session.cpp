#include "host/executors/plugin_worker/session.hpp"

#include <algorithm>
#include <array>
#include <system_error>
#include <utility>

#include "host/core/call/stream_chunk.hpp"
#include "host/executors/workers/workers.hpp"

namespace stepd::plugin_worker {
namespace {

using workers::MessageWriter;

constexpr std::size_t logs_dropped_above_bytes = std::size_t{16} << 20U;
constexpr std::size_t chunks_dropped_above_bytes = std::size_t{8} << 20U;

Outbox::Entry chunk_message(const Call& call, std::string_view json) {
  MessageWriter message("chunk");
  message.integer("call", call.number).integer("index", call.chunks - 1).json("data", json);
  return {message.take(), call.number};
}

std::size_t steps_held_by(const HostSession& session) {
  const auto is_step = [](const auto& entry) { return !entry.second->request.is_function; };
  return static_cast<std::size_t>(std::ranges::count_if(session.calls(), is_step));
}

}  // namespace

Session::Session(const Settings& settings, Offer offer)
    : shared_{.settings = settings, .offer = std::move(offer), .steps = steps_, .turns = turns_},
      steps_(*this, shared_.offer.slots),
      turns_(*this, turn_slots) {
  shared_.sessions.push_back(std::make_shared<HostSession>(shared_));
}

HostSessions Session::host_sessions() {
  const std::scoped_lock lock(shared_.mutex);
  return shared_.sessions;
}

void Session::wake() {
  const std::scoped_lock lock(shared_.mutex);
  for (const auto& each : shared_.sessions) each->wake();
}

Session::State Session::tick() {
  for (CallThreads* threads : {&steps_, &turns_}) {
    for (const SharedCall& call : threads->take_overdue())
      finish(*call, {.kind = engine::OutcomeKind::not_started});
  }
  const std::scoped_lock lock(shared_.mutex);
  HostSessions& sessions = shared_.sessions;
  for (const auto& each : sessions) each->tick();
  shared_.update_kill_timer();
  std::erase_if(sessions, [](const auto& each) { return each->is_draining() && !each->is_open(); });
  offer_free_slots();
  for (const auto& [call, limit] : shared_.dropped) {
    if (Clock::now() < limit) continue;
    shared_.report(cluster::LogLine::Level::warning, "exiting",
                   "a call of " + call->request.type +
                       " still runs, and stepd will repeat it when the lease ends");
    return State::overdue;
  }
  if (std::ranges::any_of(sessions, &HostSession::is_open) || !shared_.dropped.empty())
    return State::working;
  if (shared_.is_refused) return State::refused;
  const bool is_connected = std::ranges::any_of(sessions, &HostSession::is_connected);
  return shared_.is_leaving && !is_connected ? State::left : State::working;
}

void Session::offer_free_slots() try {
  HostSessions& sessions = shared_.sessions;
  if (sessions.empty() || sessions.back()->is_draining())
    sessions.push_back(std::make_shared<HostSession>(shared_));
  std::size_t taken = 0;
  for (const auto& each : sessions) {
    if (each->is_draining()) taken += steps_held_by(*each);
  }
  sessions.back()->offer_slots(slots_ - std::min(taken, slots_));
} catch (const std::system_error&) {
  return;  // No file descriptor is free, and the next tick tries again.
}

std::size_t Session::share_slots(std::size_t taken) {
  const std::scoped_lock lock(shared_.mutex);
  slots_ = shared_.offer.slots - std::min(taken, shared_.offer.slots);
  steps_.set_slots(slots_);
  std::size_t held = shared_.dropped.size();
  for (const auto& each : shared_.sessions) held += steps_held_by(*each);
  return held;
}

void Session::set_refusals(const std::string& files) {
  const std::scoped_lock lock(shared_.mutex);
  shared_.refusals = files;
}

bool Session::takes_calls() {
  const std::scoped_lock lock(shared_.mutex);
  return !shared_.is_leaving && std::ranges::any_of(shared_.sessions, &HostSession::takes_calls);
}

void Session::leave() {
  const std::scoped_lock lock(shared_.mutex);
  if (std::exchange(shared_.is_leaving, true)) return;
  for (const auto& each : shared_.sessions) {
    each->post({.text = MessageWriter("drain").take()});
    each->wake();
  }
}

void Session::interrupt_calls() {
  const std::scoped_lock lock(shared_.mutex);
  for (const auto& each : shared_.sessions) {
    for (const auto& [number, call] : each->calls()) call->stop.request_stop();
  }
}

void Session::started(const Call& call) {
  const std::scoped_lock lock(shared_.mutex);
  if (call.session == nullptr) return;
  call.session->post({MessageWriter("started").integer("call", call.number).take(), call.number});
}

void Session::beat(Call& call, std::optional<std::uint32_t> permille, const std::string& note) {
  MessageWriter message("beat");
  message.integer("call", call.number);
  if (permille)
    message.json("progress", std::to_string(*permille) + "e-3")
        .string("note", shared_.settings.secrets.blotted(note));
  const std::scoped_lock lock(shared_.mutex);
  if (permille || call.unsent_beat.empty()) call.unsent_beat = message.take();
  if (call.session != nullptr) call.session->send_beat(call);
}

void Session::log(const runtime::CallLogLine& line, Call& call) {
  constexpr std::array levels{"debug", "info", "warning", "error"};
  MessageWriter message("log");
  message.integer("call", call.number)
      .string("level", levels.at(static_cast<std::size_t>(line.level)))
      .string("message", shared_.settings.secrets.blotted(std::string(line.message)));
  // Hiding a secret may leave a text that is no JSON.
  const std::string fields = shared_.settings.secrets.blotted(std::string(line.fields_json));
  if (fields == line.fields_json) message.json("fields", fields);
  const std::scoped_lock lock(shared_.mutex);
  if (call.session == nullptr || call.session->unacknowledged_bytes() > logs_dropped_above_bytes) {
    ++call.dropped_lines;
    return;
  }
  call.session->post(
      {message.integer("dropped", std::exchange(call.dropped_lines, 0)).take(), call.number});
}

void Session::stream(std::string_view chunk, Call& call) {
  std::string json = shared_.settings.secrets.blotted(std::string(chunk));
  if (json != chunk && !plugin::is_chunk(json)) json.clear();
  const std::scoped_lock lock(shared_.mutex);
  ++call.chunks;
  call.is_last_chunk_lost =
      call.session == nullptr || call.session->unacknowledged_bytes() > chunks_dropped_above_bytes;
  if (!call.is_last_chunk_lost) call.session->post(chunk_message(call, json));
}

std::string Session::ask(const Call& call, MessageWriter question) {
  std::unique_lock lock(shared_.mutex);
  const std::uint64_t number = ++last_ask_;
  std::string line = question.integer("call", call.number).integer("ask", number).take();
  if (line.size() > workers::frame_bytes_max - workers::whole_bytes_max) {
    throw std::runtime_error(
        "a checkpoint has over 31 MiB with its jobs and messages; submit large jobs after the last "
        "checkpoint");
  }
  SharedState::Ask& open = shared_.asks[number];
  open = {&call, std::move(line)};
  if (call.session != nullptr) {
    call.session->post({.text = open.question});
    call.session->wake();
  }
  shared_.answered.wait(lock, [&] {
    return !open.answer.empty() || call.session == nullptr ||
           (!call.session->has_lease() && call.stop.stop_requested());
  });
  std::string answer = std::move(open.answer);
  shared_.asks.erase(number);
  if (answer.empty()) throw std::runtime_error("the worker has lost its connection to stepd");
  return answer;
}

void Session::finish(Call& call, engine::Outcome outcome) {
  shared_.settings.secrets.blot(call.request, outcome);
  const std::scoped_lock lock(shared_.mutex);
  const engine::Error& error = outcome.error;
  if (outcome.kind == engine::OutcomeKind::bad_answer && error.code == "unsupported_on_worker" &&
      shared_.unsupported.insert(call.request.type).second) {
    shared_.report(cluster::LogLine::Level::warning, "step not served", error.message);
  }
  if (call.session == nullptr) {
    shared_.dropped.erase(&call);
  } else {
    if (call.is_last_chunk_lost) call.session->post(chunk_message(call, {}));
    std::exchange(call.session, nullptr)->end_call(call, outcome);
  }
}

}  // namespace stepd::plugin_worker
