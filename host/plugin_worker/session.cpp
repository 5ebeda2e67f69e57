#include "host/plugin_worker/session.hpp"

#include <sys/eventfd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <system_error>
#include <utility>

#include "host/plugin_worker/call_execution.hpp"
#include "host/plugin_worker/messages.hpp"
#include "host/text/json_cursor.hpp"
#include "host/text/json_value.hpp"

namespace stepd::plugin_worker {
namespace {

using Level = cluster::LogLine::Level;
using std::chrono::milliseconds;
using workers::Message;
using workers::MessageWriter;

constexpr std::size_t turn_slots = 4;
constexpr std::size_t isolated_slots_max = 8;
constexpr std::size_t named_calls_max = 50'000;
constexpr int refusals_max = 3;
constexpr std::size_t logs_dropped_above_bytes = std::size_t{16} << 20U;

std::vector<std::string_view> list_in(const Message& message, std::string_view name) {
  std::vector<std::string_view> elements;
  text::JsonCursor cursor(message.json_unless_null(name));
  for (cursor.open(); cursor.more();) elements.push_back(cursor.take());
  return elements;
}

}  // namespace

Session::Session(const Settings& settings, Offer offer)
    : settings_(settings),
      offer_(std::move(offer)),
      labels_(workers::json_list(settings.labels)),
      wakeups_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)),
      steps_(*this, offer_.slots),
      turns_(*this, turn_slots) {
  if (!wakeups_.is_open()) throw std::system_error(errno, std::generic_category(), "eventfd");
}

void Session::report(Level level, std::string_view event, const std::string& reason) const {
  cluster::LogLine line{level, event, {{"plugin", offer_.plugin}, {"build", offer_.build}}};
  if (!reason.empty()) line.fields.emplace_back("reason", reason);
  settings_.log(line);
}

void Session::wake() const { ::eventfd_write(wakeups_.number(), 1); }

Clock::time_point Session::exit_at(const Call& call) const {
  return renewed_at_ + std::max<Clock::duration>(lease_, call.request.worker_lease) - lease_ / 4;
}

Session::State Session::tick() {
  const std::scoped_lock lock(mutex_);
  for (CallThreads* threads : {&steps_, &turns_}) {
    for (const SharedCall& call : threads->take_overdue())
      end_call(*call, {.kind = engine::OutcomeKind::not_started});
  }
  const bool is_cut_off = !has_lease();
  bool has_expired = !has_call_leases_ && has_lapsed();
  for (const auto& [number, call] : calls_) {
    // The stop comes a little early, so that `kill_after` ends a hung call before the worker exits.
    if (is_cut_off && Clock::now() >= exit_at(*call) - lease_ * 3 / 10) {
      call->stop.request_stop();
      has_expired = has_expired || Clock::now() >= exit_at(*call);
    }
    send_beat(*call);
  }
  if (is_cut_off) answered_.notify_all();
  const bool has_nothing_to_say =
      calls_.empty() &&
      std::ranges::all_of(outbox_.entries(), [](const auto& entry) { return entry.call == 0; });
  if (!id_.empty() && (has_expired || (is_leaving_ && link_ == Link::down && has_nothing_to_say)))
    end_session();
  if (link_ != Link::down && (outbox_.has_unsent() || is_ping_due())) wake();
  for (const auto& [call, limit] : dropped_) {
    if (Clock::now() < limit) continue;
    report(Level::warning, "exiting",
           "a call of " + call->request.type +
               " still runs, and stepd will repeat it when the lease ends");
    return State::overdue;
  }
  if (!id_.empty() || !dropped_.empty()) return State::working;
  if (is_refused_) return State::refused;
  return is_leaving_ && link_ == Link::down ? State::left : State::working;
}

void Session::leave() {
  const std::scoped_lock lock(mutex_);
  if (std::exchange(is_leaving_, true)) return;
  outbox_.post({.text = MessageWriter("drain").take()});
  wake();
}

void Session::interrupt_calls() {
  const std::scoped_lock lock(mutex_);
  for (const auto& [number, call] : calls_) call->stop.request_stop();
}

bool Session::wants_connection() {
  const std::scoped_lock lock(mutex_);
  return !id_.empty() || (!is_leaving_ && !is_refused_ && dropped_.empty());
}

Clock::duration Session::patience() {
  const std::scoped_lock lock(mutex_);
  return lease_ / 4;
}

std::string Session::hello() {
  const std::string steps = describe(offer_.steps, offer_.connectors);
  const bool has_functions = std::ranges::any_of(
      offer_.steps, [](const auto& entry) { return entry.second->type.is_function; });
  const std::scoped_lock lock(mutex_);
  link_ = Link::greeting;
  greeted_at_ = Clock::now();
  MessageWriter message("hello");
  message.integer("protocol", 1)
      .string("name", settings_.name)
      .string("build", offer_.build)
      .json("labels", labels_.view())
      .integer("slots", offer_.slots)
      .integer("turn_slots", has_functions ? turn_slots : 0)
      .integer("isolated_slots", std::min(offer_.slots, isolated_slots_max))
      .integer("age_ms", (greeted_at_ - created_at_) / milliseconds(1))
      .integer("stop_limit_ms", offer_.stop_limit / milliseconds(1))
      .flag("keeps_calls", true)
      .flag("call_leases", true)
      .flag("runs_plugin", true)
      .json("steps", steps);
  if (id_.empty()) return message.take();
  return message.string("session", id_)
      .integer("received", received_)
      .integer("last_call", last_call_)
      .json("calls", named_calls())
      .take();
}

/// Returns the calls without an acknowledged result as a list, or an empty text (U12).
std::string Session::named_calls() const {
  boost::json::array named;
  const auto add = [&named](std::uint64_t call, const std::string& ticket,
                            Clock::duration elapsed) {
    if (ticket.empty() || named.size() == named_calls_max) return;
    named.push_back(
        {{"call", call}, {"ticket", ticket}, {"elapsed_ms", elapsed / milliseconds(1)}});
  };
  for (const auto& [number, call] : calls_)
    add(number, call->ticket, Clock::now() - call->arrived_at);
  std::for_each(outbox_.entries().rbegin(), outbox_.entries().rend(),
                [&add](const auto& entry) { add(entry.call, entry.ticket, entry.elapsed); });
  return named.empty() ? "" : text::text_of(named);
}

/// A worker that only waits for its last acknowledgement asks for that sooner.
bool Session::is_ping_due() const {
  const bool is_done = (is_leaving_ || is_drained_by_host_) && calls_.empty();
  return Clock::now() - pinged_at_ >= (is_done ? milliseconds(20) : lease_ / 20);
}

std::optional<std::string> Session::next_frame() {
  const std::scoped_lock lock(mutex_);
  if (link_ == Link::down || Clock::now() - std::max(renewed_at_, greeted_at_) > lease_ / 4)
    return std::nullopt;
  if (link_ == Link::greeting) return "";
  if ((is_leaving_ || is_drained_by_host_) && calls_.empty() && outbox_.entries().empty()) {
    end_session();
    return MessageWriter("bye").take();
  }
  std::string frame = outbox_.take_frame();
  if (outbox_.has_unsent()) wake();
  if (!is_ping_due()) return frame;
  // The number of a ping is its time, from which the lease counts once it is answered.
  pinged_at_ = Clock::now();
  return frame + MessageWriter("ping")
                     .integer("ping", (pinged_at_ - created_at_) / milliseconds(1))
                     .integer("received", received_)
                     .take();
}

void Session::receive(std::string_view frame) {
  const std::scoped_lock lock(mutex_);
  while (!frame.empty() && link_ != Link::down) {
    const std::string_view line = frame.substr(0, frame.find('\n'));
    frame.remove_prefix(std::min(frame.size(), line.size() + 1));
    if (!line.empty()) take(line);
  }
  steps_.dispatch();
  turns_.dispatch();
}

void Session::take(std::string_view line) {
  const Message message(line);
  const std::string type = message.string("type");
  if (type == "welcome") return take_welcome(message);
  if (type == "error") return take_error(message);
  if (type == "pong") {
    renewed_at_ = std::max(renewed_at_, created_at_ + milliseconds(message.required("ping")));
    return outbox_.acknowledge(message.required("received"));
  }
  ++received_;
  if (type == "call") return take_call(message);
  if (type == "drain") {
    is_drained_by_host_ = true;
  } else if (type == "stop" && calls_.contains(message.required("call"))) {
    Call& call = *calls_.at(message.required("call"));
    call.is_stopped_by_host = true;
    call.stop.request_stop();
  } else if (type == "answer" && asks_.contains(message.required("ask"))) {
    asks_.at(message.required("ask")).answer = line;
    answered_.notify_all();
  }
}

void Session::take_welcome(const Message& welcome) {
  if (welcome.json_unless_null("labels").empty()) {
    return give_up("the server does not confirm the worker's labels; upgrade it to stepd 1.2");
  }
  if (welcome.flag("resumed")) {
    outbox_.acknowledge(welcome.required("received"));
    outbox_.rewind();
  } else {
    std::set<std::uint64_t> adopted;
    for (const auto number : list_in(welcome, "adopted"))
      adopted.insert(std::stoull(std::string(number)));
    keep_only(adopted);
  }
  link_ = Link::up;
  has_call_leases_ = welcome.flag("call_leases");
  refusals_ = 0;
  id_ = welcome.string("session");
  lease_ = milliseconds(welcome.required("lease_ms", 1));
  renewed_at_ = greeted_at_;
  report(Level::info, "connected", {});
  for (const auto warning : list_in(welcome, "warnings"))
    report(Level::warning, "step type omitted", text::unquoted(warning));
}

void Session::take_error(const Message& error) {
  const std::string code = error.string("code");
  const std::string reason = error.string("message");
  // After `revoked`, the next connection has the file's new token or is refused (U1).
  if (code == "unavailable" || code == "revoked") throw std::runtime_error(reason);
  link_ = Link::down;
  if (code == "unknown_session") {
    const bool is_hopeless = ++refusals_ >= refusals_max && calls_.empty() && has_lapsed();
    if (is_hopeless || named_calls().empty()) end_session();
  } else if (code == "session_ended") {
    report(Level::warning, "session ended", reason);
    end_session();
  } else {
    give_up(reason);
  }
}

void Session::take_call(const Message& message) {
  const SharedCall call = read_call(message, offer_.steps);
  call->request.worker_labels = labels_;
  last_call_ = call->number;
  if (is_leaving_ || !has_lease())
    return end_call(*call, {.kind = engine::OutcomeKind::not_started});
  if (const auto unfit = check_arguments(*call)) return end_call(*call, *unfit);
  calls_.emplace_hint(calls_.end(), call->number, call);
  (call->request.is_function ? turns_ : steps_).put(call);
}

/// Prepares the next session of the protocol, which has these calls of the last one.
void Session::keep_only(const std::set<std::uint64_t>& calls) {
  for (const auto& [number, call] : calls_) {
    if (calls.contains(number)) continue;
    call->is_dropped = true;
    call->stop.request_stop();
    dropped_.emplace(call.get(), exit_at(*call));
  }
  std::erase_if(calls_, [](const auto& entry) { return entry.second->is_dropped; });
  answered_.notify_all();
  received_ = 0;
  is_drained_by_host_ = false;
  outbox_.keep_only(calls);
  for (const auto& [number, open] : asks_) {
    if (calls.contains(open.call) && open.answer.empty()) outbox_.post({.text = open.question});
  }
  if (is_leaving_) outbox_.post({.text = MessageWriter("drain").take()});
}

void Session::end_session() {
  keep_only({});
  id_.clear();
  last_call_ = 0;
  link_ = Link::down;
  wake();
}

bool Session::disconnected() {
  const std::scoped_lock lock(mutex_);
  return std::exchange(link_, Link::down) == Link::up;
}

void Session::refuse(const std::string& reason) {
  const std::scoped_lock lock(mutex_);
  give_up(reason);
}

void Session::give_up(const std::string& reason) {
  report(Level::warning, "worker refused", reason);
  is_refused_ = true;
  end_session();
}

void Session::started(const Call& call) {
  const std::scoped_lock lock(mutex_);
  if (call.is_dropped) return;
  outbox_.post({MessageWriter("started").integer("call", call.number).take(), call.number});
}

void Session::beat(Call& call, std::optional<std::uint32_t> permille, const std::string& note) {
  MessageWriter message("beat");
  message.integer("call", call.number);
  if (permille)
    message.json("progress", std::to_string(*permille) + "e-3")
        .string("note", settings_.secrets.blotted(note));
  const std::scoped_lock lock(mutex_);
  if (permille || call.unsent_beat.empty()) call.unsent_beat = message.take();
  send_beat(call);
}

void Session::send_beat(Call& call) {
  if (call.unsent_beat.empty() || call.is_dropped || Clock::now() < call.next_beat_at) return;
  engine::Duration pause = std::chrono::seconds(1);
  if (call.request.heartbeat.count() != 0) pause = std::min(pause, call.request.heartbeat / 4);
  call.next_beat_at = Clock::now() + pause;
  outbox_.post({std::exchange(call.unsent_beat, {}), call.number});
  wake();
}

void Session::log(const runtime::CallLogLine& line, Call& call) {
  constexpr std::array levels{"debug", "info", "warning", "error"};
  MessageWriter message("log");
  message.integer("call", call.number)
      .string("level", levels.at(static_cast<std::size_t>(line.level)))
      .string("message", settings_.secrets.blotted(std::string(line.message)));
  // Hiding a secret may leave a text that is no JSON.
  const std::string fields = settings_.secrets.blotted(std::string(line.fields_json));
  if (fields == line.fields_json) message.json("fields", fields);
  const std::scoped_lock lock(mutex_);
  if (call.is_dropped || outbox_.bytes() > logs_dropped_above_bytes) {
    ++call.dropped_lines;
    return;
  }
  outbox_.post(
      {message.integer("dropped", std::exchange(call.dropped_lines, 0)).take(), call.number});
}

std::string Session::ask(const Call& call, MessageWriter question) {
  std::unique_lock lock(mutex_);
  const std::uint64_t number = ++last_ask_;
  Ask& open = asks_[number];
  open = {call.number, question.integer("call", call.number).integer("ask", number).take()};
  if (!call.is_dropped) outbox_.post({.text = open.question});
  wake();
  answered_.wait(lock, [&] {
    return !open.answer.empty() || call.is_dropped || (!has_lease() && call.stop.stop_requested());
  });
  std::string answer = std::move(open.answer);
  asks_.erase(number);
  if (answer.empty()) throw std::runtime_error("the worker has lost its connection to stepd");
  return answer;
}

void Session::finish(Call& call, engine::Outcome outcome) {
  settings_.secrets.blot(outcome.error);
  const std::scoped_lock lock(mutex_);
  end_call(call, outcome);
}

void Session::end_call(Call& call, const engine::Outcome& outcome) {
  if (dropped_.erase(&call) != 0) return;
  outbox_.post({result_message(call, outcome), call.number, std::move(call.ticket),
                Clock::now() - call.arrived_at});
  calls_.erase(call.number);
}

}  // namespace stepd::plugin_worker
