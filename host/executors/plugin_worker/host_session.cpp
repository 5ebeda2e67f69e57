#include "host/executors/plugin_worker/host_session.hpp"

#include <sys/eventfd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "base/system/process_identity.hpp"
#include "host/executors/plugin_worker/call_execution.hpp"
#include "host/executors/plugin_worker/messages.hpp"

namespace stepd::plugin_worker {
namespace {

using Level = cluster::LogLine::Level;
using std::chrono::milliseconds;
using workers::Message;
using workers::MessageWriter;

constexpr std::size_t isolated_slots_max = 8;
constexpr std::size_t named_calls_max = 50'000;

std::vector<std::string_view> list_in(const Message& message, std::string_view name) {
  std::vector<std::string_view> elements;
  text::JsonCursor cursor(message.json_unless_null(name));
  for (cursor.open(); cursor.more();) elements.push_back(cursor.take());
  return elements;
}

std::set<std::uint64_t> numbers_in(const Message& message, std::string_view name) {
  std::set<std::uint64_t> numbers;
  for (const auto number : list_in(message, name)) numbers.insert(std::stoull(std::string(number)));
  return numbers;
}

}  // namespace

void SharedState::report(Level level, std::string_view event, const std::string& reason) const {
  cluster::LogLine line{level, event, {{"plugin", offer.plugin}, {"build", offer.build}}};
  if (!reason.empty()) line.fields.emplace_back("reason", reason);
  settings.log(line);
}

void SharedState::kill_at(Clock::time_point time) {
  if (std::exchange(killed_at, time) == time) return;
  if (time == Clock::time_point::max()) return kill_timer.disarm();
  // A worker that is not stopped exits by itself meanwhile, and says why.
  constexpr milliseconds margin(200);
  kill_timer.arm(std::chrono::ceil<std::chrono::microseconds>(time.time_since_epoch()) + margin);
}

void SharedState::update_kill_timer() {
  Clock::time_point first = Clock::time_point::max();
  for (const auto& session : sessions) {
    for (const auto& [number, call] : session->calls())
      first = std::min(first, session->exit_at(*call));
  }
  for (const auto& [call, limit] : dropped) first = std::min(first, limit);
  kill_at(first);
}

HostSession::HostSession(SharedState& shared)
    : shared_(shared), wakeups_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  if (!wakeups_.is_open()) throw std::system_error(errno, std::generic_category(), "eventfd");
}

void HostSession::wake() const { ::eventfd_write(wakeups_.number(), 1); }

Clock::time_point HostSession::exit_at(const Call& call) const {
  return renewed_at_ + std::max<Clock::duration>(lease_, call.request.worker_lease) - lease_ / 4;
}

void HostSession::tick() {
  bool has_expired = false;
  for (const auto& [number, call] : calls_) {
    // The stop comes a little early, so that `kill_after` ends a hung call before the worker exits.
    if (Clock::now() >= exit_at(*call) - lease_ * 3 / 10) {
      call->stop.request_stop();
      has_expired = has_expired || Clock::now() >= exit_at(*call);
    }
    send_beat(*call);
  }
  if (!has_lease()) shared_.answered.notify_all();
  const bool has_nothing_to_say =
      calls_.empty() &&
      std::ranges::all_of(outbox_.entries(), [](const auto& entry) { return entry.call == 0; });
  if (!id_.empty() &&
      (has_expired || (shared_.is_leaving && link_ == Link::down && has_nothing_to_say)))
    end_session();
  send_refusals();
  if (link_ != Link::down && (outbox_.has_unsent() || is_ping_due())) wake();
}

void HostSession::offer_slots(std::size_t slots) {
  if (link_ != Link::up || std::exchange(offered_slots_, slots) == slots) return;
  outbox_.post({.text = MessageWriter("capacity").integer("slots", slots).take()});
  wake();
}

void HostSession::send_refusals() {
  if (link_ != Link::up || sent_refusals_ == shared_.refusals) return;
  sent_refusals_ = shared_.refusals;
  outbox_.post({.text = MessageWriter("refusals").json("files", sent_refusals_).take()});
}

bool HostSession::wants_connection() {
  const std::scoped_lock lock(shared_.mutex);
  if (!id_.empty()) return true;
  return !is_draining_ && !shared_.is_leaving && !shared_.is_refused && shared_.dropped.empty();
}

Clock::duration HostSession::patience() {
  const std::scoped_lock lock(shared_.mutex);
  return lease_ / 4;
}

std::string HostSession::hello() {
  const std::string steps = describe(shared_.offer.steps, shared_.offer.connectors);
  const bool has_functions = std::ranges::any_of(
      shared_.offer.steps, [](const auto& entry) { return entry.second->type.is_function; });
  const plugin::ProcessIdentity own = plugin::own_identity();
  const boost::json::object process{
      {"pid", own.pid}, {"pid_namespace", own.pid_namespace}, {"boot_id", own.boot_id}};
  const std::scoped_lock lock(shared_.mutex);
  link_ = Link::greeting;
  replies_.clear();
  greeted_at_ = Clock::now();
  MessageWriter message("hello");
  message.integer("protocol", 1)
      .string("name", shared_.settings.name)
      .string("build", shared_.offer.build)
      .json("labels", shared_.labels.view())
      .integer("slots", shared_.offer.slots)
      .integer("turn_slots", has_functions ? turn_slots : 0)
      .integer("isolated_slots", std::min(shared_.offer.slots, isolated_slots_max))
      .integer("age_ms", (greeted_at_ - shared_.created_at) / milliseconds(1))
      .integer("stop_limit_ms", shared_.offer.stop_limit / milliseconds(1))
      .flag("keeps_calls", true)
      .flag("call_leases", true)
      .flag("draining", is_draining_)
      .flag("fragments", true)
      .flag("runs_plugin", true)
      .json("plugin", shared_.offer.source)
      .json("process", text::text_of(process))
      .json("steps", steps);
  if (id_.empty()) return message.take();
  return message.string("session", id_)
      .integer("received", received_)
      .integer("last_call", last_call_)
      .json("calls", named_calls())
      .take();
}

/// Returns the calls without an acknowledged result as a list, or an empty text (U12).
std::string HostSession::named_calls() const {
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

bool HostSession::is_done() const { return (shared_.is_leaving || is_draining_) && calls_.empty(); }

/// A worker that only waits for its last acknowledgement asks for that sooner.
bool HostSession::is_ping_due() const {
  return Clock::now() - pinged_at_ >= (is_done() ? milliseconds(20) : lease_ / 20);
}

std::optional<std::string> HostSession::next_frame() {
  const std::scoped_lock lock(shared_.mutex);
  if (link_ == Link::down || Clock::now() - std::max(renewed_at_, greeted_at_) > lease_ / 4)
    return std::nullopt;
  if (link_ == Link::greeting) return "";
  if (!replies_.empty() && !is_ping_due()) {
    std::string reply = std::move(replies_.front());
    replies_.pop_front();
    if (!replies_.empty() || outbox_.has_unsent()) wake();
    return reply;
  }
  if (is_done() && outbox_.entries().empty()) {
    end_session();
    return MessageWriter("bye").take();
  }
  std::string frame = outbox_.take_frame();
  if (outbox_.has_unsent() || !replies_.empty()) wake();
  if (!is_ping_due()) return frame;
  // The number of a ping is its time, from which the lease counts once it is answered.
  pinged_at_ = Clock::now();
  return frame + MessageWriter("ping")
                     .integer("ping", (pinged_at_ - shared_.created_at) / milliseconds(1))
                     .integer("received", received_)
                     .take();
}

void HostSession::receive(std::string_view frame) {
  const std::scoped_lock lock(shared_.mutex);
  if (const auto fragment = workers::fragment_in(frame)) {
    frame = {};
    if (link_ == Link::up) take(*fragment);
  }
  while (!frame.empty() && link_ != Link::down) {
    const std::string_view line = frame.substr(0, frame.find('\n'));
    frame.remove_prefix(std::min(frame.size(), line.size() + 1));
    if (!line.empty()) take(line);
  }
  shared_.steps.dispatch();
  shared_.turns.dispatch();
}

/// After a broken connection, stepd may repeat the last fragment.
void HostSession::take(const workers::Fragment& fragment) {
  if (fragment.from > incomplete_.size()) workers::reject_field("from", "the next byte");
  incomplete_.reserve(fragment.message_bytes);
  incomplete_.erase(fragment.from).append(fragment.text);
  if (!fragment.is_last()) return replies_.push_back(MessageWriter("fetch").take());
  take(std::exchange(incomplete_, {}));
  pinged_at_ = {};  // stepd keeps the message in memory until a ping acknowledges it.
}

void HostSession::take(std::string_view line) {
  const Message message(line);
  const std::string type = message.string("type");
  if (type == "welcome") return take_welcome(message);
  if (type == "error") return take_error(message);
  if (type == "pong") {
    renewed_at_ =
        std::max(renewed_at_, shared_.created_at + milliseconds(message.required("ping")));
    shared_.update_kill_timer();
    return outbox_.acknowledge(message.required("received"));
  }
  if (type == "fetch") {
    return replies_.push_back(
        workers::frame_of(workers::fragment_of(outbox_.large_result(message.required("call")),
                                               message.required("from"), message.required("to"))));
  }
  ++received_;
  incomplete_.clear();
  incomplete_.shrink_to_fit();
  if (type == "call") return take_call(message);
  if (type == "drain") {
    is_draining_ = true;
  } else if (type == "restart" && shared_.settings.restart) {
    shared_.settings.restart(shared_.offer.plugin);
  } else if (type == "stop" && calls_.contains(message.required("call"))) {
    Call& call = *calls_.at(message.required("call"));
    call.is_stopped_by_host = true;
    call.stop.request_stop();
  } else if (type == "answer" && shared_.asks.contains(message.required("ask"))) {
    shared_.asks.at(message.required("ask")).answer = line;
    shared_.answered.notify_all();
  }
}

void HostSession::take_welcome(const Message& welcome) {
  const auto features = list_in(welcome, "features");
  if (std::ranges::find(features, R"("1.5")") == features.end()) {
    return give_up("this worker needs stepd 1.5; upgrade the server");
  }
  if (welcome.flag("resumed")) {
    outbox_.acknowledge(welcome.required("received"));
    outbox_.rewind();
  } else {
    split_off(numbers_in(welcome, "elsewhere"));
    keep_only(numbers_in(welcome, "adopted"));
  }
  link_ = Link::up;
  id_ = welcome.string("session");
  lease_ = milliseconds(welcome.required("lease_ms", 1));
  renewed_at_ = greeted_at_;
  shared_.report(Level::info, "connected", {});
  for (const auto warning : list_in(welcome, "warnings"))
    shared_.report(Level::warning, "step type omitted", text::unquoted(warning));
}

void HostSession::take_error(const Message& error) {
  const std::string code = error.string("code");
  const std::string reason = error.string("message");
  // After `revoked`, the next connection has the file's new token or is refused (U1).
  if (code == "unavailable" || code == "revoked") throw std::runtime_error(reason);
  link_ = Link::down;
  if (code == "unknown_session") {
    if (named_calls().empty()) return end_session();
    if (Clock::now() - renewed_at_ >= lease_) is_draining_ = true;
  } else if (code == "session_ended") {
    shared_.report(Level::warning, "session ended", reason);
    end_session();
  } else {
    give_up(reason);
  }
}

void HostSession::take_call(const Message& message) {
  const SharedCall call = read_call(message, shared_.offer.steps);
  call->request.worker_labels = shared_.labels;
  last_call_ = call->number;
  if (shared_.is_leaving || is_draining_ || !has_lease())
    return end_call(*call, {.kind = engine::OutcomeKind::not_started});
  if (const auto unfit = check_arguments(*call)) return end_call(*call, *unfit);
  const engine::CallRequest& request = call->request;
  const auto refusal =
      grant_refusal(shared_.offer.grants, request.tenant, request.type, request.args.view());
  if (refusal && request.phase == engine::Phase::execute) {
    return end_call(*call, {.kind = engine::OutcomeKind::not_started,
                            .error = {std::string(engine::bad_input_code), refusal->message}});
  }
  shared_.kill_at(std::min(shared_.killed_at, exit_at(*call)));
  call->session = this;
  calls_.emplace_hint(calls_.end(), call->number, call);
  (call->request.is_function ? shared_.turns : shared_.steps).put(call);
}

/// These calls stay in the old session, which goes on looking for the host that has their jobs.
void HostSession::split_off(const Numbers& calls) {
  if (calls.empty()) return;
  const auto old = std::make_shared<HostSession>(shared_);
  old->is_draining_ = true;
  old->id_ = id_;
  old->lease_ = lease_;
  old->renewed_at_ = renewed_at_;
  old->received_ = received_;
  old->last_call_ = last_call_;
  old->outbox_ = outbox_.about(calls);
  old->incomplete_ = std::exchange(incomplete_, {});
  for (const std::uint64_t number : calls) {
    auto call = calls_.extract(number);
    if (!call) continue;
    call.mapped()->session = old.get();
    old->calls_.insert(std::move(call));
  }
  shared_.sessions.insert(shared_.sessions.begin(), old);
}

/// Prepares the next session of the protocol, which has these calls of the last one.
void HostSession::keep_only(const Numbers& calls) {
  for (const auto& [number, call] : calls_) {
    if (calls.contains(number)) continue;
    call->session = nullptr;
    call->stop.request_stop();
    shared_.dropped.emplace(call.get(), exit_at(*call));
  }
  std::erase_if(calls_, [](const auto& entry) { return entry.second->session == nullptr; });
  shared_.answered.notify_all();
  received_ = 0;
  offered_slots_ = shared_.offer.slots;
  sent_refusals_ = "[]";
  outbox_ = outbox_.about(calls);
  for (const auto& [number, open] : shared_.asks) {
    if (open.call->session == this && open.answer.empty()) outbox_.post({.text = open.question});
  }
  if (shared_.is_leaving) outbox_.post({.text = MessageWriter("drain").take()});
}

void HostSession::end_session() {
  keep_only({});
  id_.clear();
  last_call_ = 0;
  link_ = Link::down;
  wake();
}

bool HostSession::disconnected() {
  const std::scoped_lock lock(shared_.mutex);
  return std::exchange(link_, Link::down) == Link::up;
}

void HostSession::refuse(const std::string& reason) {
  const std::scoped_lock lock(shared_.mutex);
  give_up(reason);
}

void HostSession::give_up(const std::string& reason) {
  shared_.report(Level::warning, "worker refused", reason);
  shared_.is_refused = true;
  end_session();
}

void HostSession::send_beat(Call& call) {
  if (call.unsent_beat.empty() || Clock::now() < call.next_beat_at) return;
  engine::Duration pause = std::chrono::seconds(1);
  if (call.request.heartbeat.count() != 0) pause = std::min(pause, call.request.heartbeat / 4);
  call.next_beat_at = Clock::now() + pause;
  outbox_.post({std::exchange(call.unsent_beat, {}), call.number});
  wake();
}

void HostSession::end_call(Call& call, const engine::Outcome& outcome) {
  outbox_.post({result_message(call, outcome), call.number, std::move(call.ticket),
                Clock::now() - call.arrived_at});
  calls_.erase(call.number);
}

}  // namespace stepd::plugin_worker
