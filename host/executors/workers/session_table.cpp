#include "host/executors/workers/session_table.hpp"

#include <algorithm>
#include <tuple>

#include "base/encoding/hexadecimal.hpp"
#include "base/json/json_cursor.hpp"
#include "base/system/process_identity.hpp"
#include "base/system/sha256.hpp"
#include "host/core/runtime/logs/job_logs.hpp"
#include "host/core/runtime/store_name.hpp"
#include "host/executors/workers/call_messages.hpp"
#include "host/executors/workers/pool_slots.hpp"
#include "host/executors/workers/pool_state.hpp"
#include "host/executors/workers/session_line.hpp"
#include "model/worker_pool.hpp"

namespace stepd::workers {
namespace {

using Level = cluster::LogLine::Level;

constexpr engine::Duration hello_within = std::chrono::seconds(10);
constexpr engine::Duration members_delay_per_session = std::chrono::milliseconds(2);
constexpr int empty_pool_leases = 3;
constexpr std::size_t sessions_max = 2 * slots_max;
constexpr std::size_t pools_max = 1000;
constexpr std::size_t all_descriptions_bytes_max = std::size_t{64} << 20U;
constexpr std::size_t logged_warnings_max = 20;

/// Returns 64 random bits as hexadecimal digits.
std::string random_digits() {
  const std::string seed = std::to_string(runtime::random_store_name().value);
  return text::hexadecimal(plugin::sha256(seed).substr(0, 8));
}

/// Every host computes the same share from a session's id, which the share does not give away.
std::uint32_t share_of(std::string_view session) {
  return static_cast<std::uint32_t>(digest_of_arguments(session));
}

std::string in_milliseconds(engine::Duration span) {
  return std::to_string(span / std::chrono::milliseconds(1)) + " ms";
}

Refusal unavailable(HostState state) {
  if (state == HostState::starting) return {"unavailable", "stepd is starting"};
  if (state == HostState::stopping) return {"unavailable", "stepd is stopping"};
  if (state == HostState::draining) {
    return {"unavailable", "this host is draining (see: stepctl host list)"};
  }
  return {"unavailable", "this host cannot renew its lease in the database"};
}

Refusal token_ended() {
  return {"revoked",
          "the worker's token has been revoked or has expired; give it a new one (see: "
          "stepctl token add --help)"};
}

Refusal no_step_types(const Hello& hello) {
  std::string message = "the worker " + hello.name + " offers no step type";
  message +=
      hello.warnings.empty() ? "; register its steps before it connects" : " that stepd accepts";
  for (std::size_t at = 0; at < std::min(hello.warnings.size(), logged_warnings_max); ++at) {
    message.append("; ").append(hello.warnings[at]);
  }
  return {"no_step_types", message};
}

void require_room_for_pool(const Pools& pools, const Hello& hello) {
  std::size_t bytes = hello.description_bytes;
  for (const auto& [build, pool] : pools) bytes += pool.description_bytes;
  if (pools.size() < pools_max && bytes <= all_descriptions_bytes_max) return;
  throw Refusal("unavailable", "this host has " + std::to_string(pools.size()) +
                                   " pools and no room for another; give the workers of one "
                                   "release the same build label and steps");
}

void send_pong(Session& session, std::uint64_t ping, const runtime::JobLogs& logs) {
  if (session.receipts.holds_chunks()) session.receipts.release_chunks(logs.oldest_unstored());
  session.flush();
  session.connection->link->send(MessageWriter("pong")
                                     .integer("ping", ping)
                                     .integer("received", session.receipts.acknowledged())
                                     .take());
}

void send_drain(Session& session) {
  session.channel.post(MessageWriter("drain").take());
  session.flush();
}

bool shares_work(const Settings& settings) {
  return settings.shares_work && settings.shares_work();
}

}  // namespace

SessionTable::SessionTable(const Surroundings& surroundings, const Settings& settings,
                           const engine::Now& now, Pending& pending, CallTable& calls)
    : at_(surroundings),
      settings_(settings),
      now_(now),
      pending_(pending),
      calls_(calls),
      id_prefix_(random_digits()) {}

void SessionTable::greet(Connection& connection, Hello hello) {
  const bool resumes = !hello.session.empty();
  const HostState state = settings_.host_state();
  const bool needs_session = !resumes || (hello.has_call_leases && resumable(hello) == nullptr);
  if (needs_session ? state != HostState::serving : state == HostState::without_lease) {
    const Refusal refusal = unavailable(state);
    return close(connection, &refusal);
  }
  if (!resumes) return attach(connection, begin(connection, std::move(hello)), false);
  if (Session* session = resumable(hello)) {
    resume(*session, connection, hello);
    return attach(connection, *session, session->id == hello.session);
  }
  if (!hello.has_call_leases) {
    if (!hello.session.starts_with(id_prefix_))
      throw Refusal("unknown_session", "another host has the session, or stepd has restarted");
    throw Refusal("session_ended", "the session of the worker " + hello.name + " has ended");
  }
  if (!hello.calls.empty())
    throw Refusal("unavailable", "stepd cannot adopt the worker's calls yet");
  // Nothing is left to adopt. The worker goes on at once, also beside a call that cannot stop.
  Session& session = begin(connection, std::move(hello));
  session.adopted = "[]";
  attach(connection, session, false);
}

bool SessionTable::may_adopt(const Hello& hello) {
  if (hello.calls.empty() || (!hello.has_call_leases && hello.session.starts_with(id_prefix_)))
    return false;
  return resumable(hello) == nullptr && successor_of(hello) == nullptr &&
         settings_.host_state() == HostState::serving;
}

/// The calls that were left to other hosts come again under the same id, but without the rest.
Session* SessionTable::successor_of(const Hello& hello) {
  for (auto& [id, session] : sessions_) {
    if (session.adopted.empty() || session.hello.session != hello.session) continue;
    const auto is_adopted = [&calls = session.calls](const NamedCall& call) {
      return calls.contains(call.number);
    };
    if (session.elsewhere.empty() || std::ranges::any_of(hello.calls, is_adopted)) return &session;
  }
  return nullptr;
}

void SessionTable::attach(Connection& connection, Session& session, bool is_resumed) {
  ungreeted_.erase(&connection);
  connection.session = &session;
  session.connection = &connection;
  session.grant = connection.grant;
  session.awaits_token = false;
  if (!session.calls.empty()) session.catches_up_at = now_.steady + std::chrono::seconds(1);
  renew(session);
  note_change();
  log(Level::info, is_resumed ? "worker resumed" : "worker connected", session);
  // Whoever sees the welcome can submit a job of the worker's types.
  publish();
  connection.link->send(welcome(session, is_resumed));
  session.flush();
}

Session& SessionTable::begin(const Connection& connection, Hello hello) {
  if (const HostState state = settings_.host_state(); state != HostState::serving)
    throw unavailable(state);
  if (hello.types.empty()) throw no_step_types(hello);
  if (!hello.is_draining) require_slots(hello.slots, nullptr);
  if (sessions_.size() >= sessions_max) {
    throw Refusal("unavailable", "this host has " + std::to_string(sessions_max) +
                                     " sessions; those of lost workers end with their lease");
  }
  if (!pools_.contains(hello.pool)) require_room_for_pool(pools_, hello);
  const std::string id = id_prefix_ + random_digits() + random_digits();
  Pool& pool = pools_[hello.pool];
  std::vector<engine::StepType> types = std::exchange(hello.types, {});
  if (pool.sessions.empty()) {
    pool.types = std::move(types);
    pool.description_bytes = hello.description_bytes;
  }
  Session& session = sessions_[id];
  session = {
      .id = id, .hello = std::move(hello), .grant = connection.grant, .connected_at = now_.wall};
  session.steps = {.announced = session.hello.slots, .capacity = session.hello.slots};
  session.turns = {.announced = session.hello.turn_slots, .capacity = session.hello.turn_slots};
  session.last_call = session.hello.last_call;
  session.serial = ++last_serial_;
  session.share = share_of(id);
  if (const auto last = sessions_.find(session.hello.session);
      last != sessions_.end() && last->second.stage == Stage::ended) {
    calls_.finish_unreceived(last->second, session.last_call);
  }
  if (session.hello.is_draining) session.stage = Stage::draining;
  session.is_drained = drained_.contains(session.hello.name);
  session.key = engine::worker_key(session.hello.name);
  session.health = health_in(pool, session.key);
  pool.sessions.push_back(&session);
  const std::vector<std::string>& warnings = session.hello.warnings;
  for (std::size_t at = 0; at < std::min(warnings.size(), logged_warnings_max); ++at) {
    log(Level::warning, "step type of a worker omitted", session, warnings[at]);
  }
  return session;
}

Session* SessionTable::resumable(const Hello& hello) {
  const auto found = sessions_.find(hello.session);
  if (found != sessions_.end() && found->second.stage != Stage::ended) return &found->second;
  Session* successor = successor_of(hello);
  return successor != nullptr && successor->stage != Stage::ended ? successor : nullptr;
}

void SessionTable::resume(Session& session, const Connection& connection, const Hello& hello) {
  for (const engine::StepType& type : pools_.at(session.hello.pool).types) {
    if (covers(connection.grant, type.name)) continue;
    throw Refusal("bad_hello",
                  "the worker's token does not allow all step types of the session; "
                  "resume it with the token that began it");
  }
  if (session.stage == Stage::working && hello.is_draining) session.stage = Stage::draining;
  if (session.stage == Stage::working) require_slots(session.hello.slots, &session);
  session.channel.rewind(session.id == hello.session ? hello.received : 0);
  session.receipts.rewind();
  session.hello.process = hello.process;
  session.died_at.reset();
  session.left_at.reset();
  if (session.id != hello.session) session.hello.left = hello.left;
  if (session.connection != nullptr) close(*session.connection);
}

/// A worker that has gone or is leaving does not count, so that its successor is admitted.
void SessionTable::require_slots(std::size_t slots, const Session* own) const {
  std::size_t taken = 0;
  for (const auto& [id, session] : sessions_) {
    const bool counts = session.connection != nullptr && session.stage == Stage::working;
    if (counts && &session != own) taken += session.hello.slots;
  }
  if (taken + slots <= slots_max) return;
  throw Refusal("unavailable", "the workers of this host have " + std::to_string(taken) +
                                   " slots, and " + std::to_string(slots) +
                                   " more would exceed the limit of " + std::to_string(slots_max) +
                                   "; lower their concurrency, or add a host");
}

std::string SessionTable::welcome(const Session& session, bool is_resumed) const {
  return MessageWriter("welcome")
      .string("session", session.id)
      .flag("resumed", is_resumed)
      .integer("received", session.receipts.acknowledged())
      .integer("lease_ms", settings_.lease / std::chrono::milliseconds(1))
      .json("warnings", is_resumed ? "[]" : json_list(session.hello.warnings))
      .json("labels", json_list(session.hello.labels))
      .flag("supervision", true)
      .json("features", R"(["definitions","save_jobs","defaults","memos","settings","1.5"])")
      .flag("call_leases", session.hello.has_call_leases)
      .json("adopted", is_resumed ? std::string_view() : session.adopted)
      .json("elsewhere", is_resumed ? std::string_view() : session.elsewhere)
      .integer("frame_bytes_max", frame_bytes_max)
      .integer("message_bytes_max", session.hello.message_bytes_max())
      .integer("output_bytes_max", session.hello.output_bytes_max(settings_.limits))
      .integer("checkpoint_bytes_max", checkpoint_bytes_max(settings_.limits))
      .integer("jobs_max", submitted_jobs_max)
      .take();
}

void SessionTable::receive(Session& session, const Message& message) {
  const std::string type = message.string("type");
  if (type.empty()) reject_field("type", "the name of a message");
  session.adopted.clear();
  if (session.hello.left) report_left(session);
  if (type == "ping") return answer_ping(session, message);
  if (type == "fetch") {
    session.channel.fetch();
    session.connection->sending.note_crossing(now_.steady, settings_.lease);
    return session.flush();
  }
  if (type == "hello") throw BadMessage("a connection has only one hello");
  if (type == "welcome" || type == "error" || type == "pong") return;
  if (type == "bye") {
    log(Level::info, "worker left", session);
    return remove(session, busy_outcome());
  }
  if (session.stage == Stage::detached || !session.receipts.take()) return;
  if (type == "capacity") {
    set_capacity(session, message);
    return note_change();
  }
  if (type == "refusals") {
    session.refusals = read_refusals(message);
    return note_change();
  }
  if (type == "drain") {
    // Kept calls get no `stop`, so the host could not end in order without detaching them.
    if (session.stage != Stage::keeping) session.stage = Stage::draining;
    session.is_leaving = !message.flag("finishes_calls");
    return note_change();
  }
  calls_.receive(session, type, message);
  if (session.channel.bytes() > 2 * unacknowledged_bytes_max) {
    throw BadMessage("its pings do not acknowledge the messages of stepd");
  }
}

/// The worker's first message proves that it has its welcome, so it cannot return to its last
/// session and get further calls there.
void SessionTable::report_left(Session& session) {
  engine::SessionLeft left = std::exchange(session.hello.left, {}).value_or(engine::SessionLeft{});
  left.run = digest_of_arguments(session.hello.session.substr(0, id_prefix_.size()));
  left.pool = session.hello.pool;
  left.share = share_of(session.hello.session);
  if (settings_.on_session_left) settings_.on_session_left(left);
  at_.host.tell_engine(std::move(left));
}

void SessionTable::answer_ping(Session& session, const Message& ping) {
  const std::uint64_t number = ping.required("ping");
  session.channel.acknowledge(ping.required("received"));
  if (settings_.host_state() == HostState::without_lease) return;
  renew(session);
  send_pong(session, number, at_.job_logs);
}

bool SessionTable::begin_check() {
  bool is_needed = false;
  for (auto& [id, session] : sessions_) {
    session.receipts.begin_check();
    is_needed = is_needed || session.receipts.holds_results();
  }
  return is_needed;
}

/// A session that is about to end does not wait for its next ping. Number 0 renews no lease.
void SessionTable::end_check(const engine::OpenWorkerCalls& open) {
  for (auto& [id, session] : sessions_) {
    const bool has_news = session.receipts.end_check(open);
    if (has_news && session.stage != Stage::working && session.connection != nullptr)
      send_pong(session, 0, at_.job_logs);
  }
}

void SessionTable::renew(Session& session) {
  session.renewed_at = now_.steady;
  if (std::exchange(session.is_silent, false)) note_change();
}

void SessionTable::closed(Connection& connection) {
  if (connection.session != nullptr)
    log(Level::warning, "worker disconnected", *connection.session);
  close(connection);
}

void SessionTable::refuse(Connection& connection, const Refusal& refusal) {
  if (connection.session != nullptr) return end(*connection.session, refusal);
  // A worker asks one host after another for its session, which is no cause for concern.
  if (connection.link && refusal.code != "unknown_session") {
    pending_.lines.push_back({Level::warning,
                              "worker refused",
                              {{"actor", connection.grant.actor},
                               {"address", connection.grant.address},
                               {"code", std::string(refusal.code)},
                               {"reason", refusal.what()}}});
  }
  close(connection, &refusal);
}

void SessionTable::close(Connection& connection, const Refusal* refusal) {
  if (!connection.link) return;
  if (refusal != nullptr) {
    connection.link->send(MessageWriter("error")
                              .string("code", refusal->code)
                              .string("message", refusal->what())
                              .take());
  }
  std::exchange(connection.link, nullptr)->close();
  ungreeted_.erase(&connection);
  if (connection.session == nullptr) return;
  std::exchange(connection.session, nullptr)->connection = nullptr;
  note_change();
}

/// The worker may not hear of this, so its calls stay until the lease has run out.
void SessionTable::end(Session& session, const Refusal& refusal) {
  if (std::exchange(session.stage, Stage::ended) == Stage::ended) return;
  log(Level::warning, "worker session ended", session, refusal.what());
  if (session.connection != nullptr) close(*session.connection, &refusal);
  session.channel = {};
  if (session.calls.empty()) remove(session, {});
}

void SessionTable::remove(Session& session, const engine::Outcome& of_its_calls) {
  if (session.connection != nullptr) close(*session.connection);
  calls_.finish_all(session, of_its_calls);
  Pool& pool = pools_.at(session.hello.pool);
  std::erase(pool.sessions, &session);
  pool.emptied_at = now_.steady;
  pending_.unflushed.erase(&session);
  sessions_.erase(sessions_.find(session.id));
  note_change();
}

void SessionTable::follow_host() {
  if (!is_stopping_ && settings_.host_state() != HostState::draining) return;
  for (auto next = sessions_.begin(); next != sessions_.end();) {
    Session& session = (next++)->second;
    if (is_stopping_ && may_keep_calls(session)) {
      keep_calls(session);
    } else if (session.stage == Stage::working) {
      session.stage = Stage::draining;
      send_drain(session);
      note_change();
    }
  }
}

bool SessionTable::may_keep_calls(const Session& session) const {
  if (session.stage == Stage::keeping) return true;
  if (!session.hello.has_call_leases) {
    // Another host would take the jobs at once, and such a worker cannot follow them.
    return session.stage == Stage::working && session.hello.keeps_calls && !shares_work(settings_);
  }
  // A worker that leaves could not report its calls to the next host. But if it has died meanwhile,
  // it would hold up the stop for their leases.
  return session.stage != Stage::ended && (!session.is_leaving || session.connection == nullptr);
}

/// Short calls end here, so that they are not repeated if stepd stays away. Long ones do not delay
/// the stop.
void SessionTable::keep_calls(Session& session) {
  if (const Stage before = std::exchange(session.stage, Stage::keeping); before != Stage::keeping) {
    // The worker's free slots go to another host meanwhile (U18).
    if (before == Stage::working && session.hello.has_call_leases && shares_work(settings_))
      send_drain(session);
    engine::CallsKept kept;
    for (const auto& [number, call] : session.calls) kept.calls.push_back(call->request->id);
    at_.host.tell_engine(std::move(kept));
    note_change();
  }
  const auto is_young = [this](const auto& entry) {
    return now_.steady - entry.second->sent_at < settings_.stop_grace / 2;
  };
  if (std::ranges::any_of(session.calls, is_young) || session.receipts.holds_results()) return;
  if (session.hello.has_call_leases) return hand_over(session, unavailable(HostState::stopping));
  if (session.calls.empty()) return;
  log(Level::info, "worker keeps its calls", session);
  session.stage = Stage::detached;
  while (!session.calls.empty()) calls_.detach(*session.calls.begin()->second);
}

/// The next holder counts the calls' leases from when it takes their jobs, so no pong may follow.
/// A wait that has begun goes on there if this host stops (U26).
void SessionTable::hand_over(Session& session, const Refusal& refusal) {
  if (!session.calls.empty()) log(Level::info, "worker keeps its calls", session);
  const bool is_awaited = is_stopping_ && !session.is_reachable();
  if (session.connection != nullptr) close(*session.connection, &refusal);
  while (!session.calls.empty()) {
    Call& call = *session.calls.begin()->second;
    const engine::Duration rest = std::max(lease_end(call) - now_.steady, engine::Duration{});
    calls_.detach(call, is_awaited ? std::optional(rest) : std::nullopt);
  }
  remove(session, {});
}

/// A worker that has only just lost its connection soon finds this host again, and then gets the
/// calls that were on their way. A load balancer leads nobody to a draining host.
void SessionTable::follow_workers(const std::set<engine::JobId>& jobs) {
  const auto is_wanted = [&jobs](const auto& each) {
    return jobs.contains(each.second->request->id.job);
  };
  for (auto next = sessions_.begin(); next != sessions_.end();) {
    Session& session = (next++)->second;
    const bool is_away =
        session.is_silent || (session.connection == nullptr && session.stage != Stage::working);
    if (is_away && session.hello.has_call_leases && session.stage != Stage::ended &&
        std::ranges::any_of(session.calls, is_wanted)) {
      hand_over(session, {"unavailable", "another host has asked for the worker's calls"});
    }
  }
}

void SessionTable::bury(const std::set<engine::CallId>& calls) {
  for (auto next = sessions_.begin(); next != sessions_.end();) {
    Session& session = (next++)->second;
    const auto is_buried = [&calls](const auto& each) {
      return calls.contains(each.second->request->id);
    };
    if (session.is_reachable() || std::ranges::none_of(session.calls, is_buried)) continue;
    const Refusal refusal("session_ended",
                          "an operator has buried the worker " + session.hello.name);
    if (session.connection != nullptr) close(*session.connection, &refusal);
    while (!session.calls.empty()) calls_.lose(*session.calls.begin()->second, refusal.what());
    remove(session, {});
  }
}

void SessionTable::note_left(const engine::SessionLeft& left) {
  if (left.run != digest_of_arguments(id_prefix_)) return;
  for (auto& [id, session] : sessions_) {
    if (session.share != left.share || session.hello.pool != left.pool) continue;
    if (!session.left_at) session.left_at = now_.steady;
    std::ranges::copy(left.named, std::back_inserter(session.named_elsewhere));
  }
}

void SessionTable::check_times() {
  if (settings_.host_state() == HostState::without_lease) unanswered_at_ = now_.steady;
  for (auto next = ungreeted_.begin(); next != ungreeted_.end();) {
    const auto [connection, opened_at] = *next++;
    if (now_.steady - opened_at < hello_within) continue;
    refuse(*connection, {"unavailable", "the worker has sent no hello within 10 s"});
  }
  for (auto next = sessions_.begin(); next != sessions_.end();) check_times((next++)->second);
  bool has_dropped_type = false;
  for (auto& [build, pool] : pools_) {
    if (pool.sessions.empty() && drop_replaced_types(pool, *at_.host.catalogue()))
      has_dropped_type = true;
  }
  const auto has_expired = [this](const auto& entry) {
    return entry.second.sessions.empty() &&
           now_.steady - entry.second.emptied_at >= empty_pool_leases * settings_.lease;
  };
  if (std::erase_if(pools_, has_expired) == 0 && !has_dropped_type) return;
  has_dropped_pool_ = true;
  note_change();
}

void SessionTable::check_times(Session& session) {
  if (session.health->is_watched()) {
    if (session.health->check_times(now_.steady)) note_change();
    if (!session.health->is_watched()) pending_.slots_may_differ = true;
  }
  const int process = session.is_reachable() || session.died_at ? 0 : session.hello.process;
  if (process != 0 && plugin::has_ended(process)) session.died_at = now_.steady;
  const engine::Duration silence = now_.steady - session.renewed_at;
  // After an outage of the database, a worker gets a whole lease to bring its results (U16).
  const bool is_awaited =
      session.hello.has_call_leases && now_.steady - unanswered_at_ < settings_.lease;
  if (silence >= settings_.lease && !is_awaited) return expire(session, silence);
  if (silence >= settings_.lease / 2 && !std::exchange(session.is_silent, true)) note_change();
  if (session.is_silent && std::exchange(session.awaits_token, false)) {
    return end(session, token_ended());
  }
  const Call* stubborn = calls_.check_times(session);
  if (stubborn == nullptr) return;
  end(session, {"session_ended", "a call of " + stubborn->request->type + " in job " +
                                     engine::to_text(stubborn->request->id.job) +
                                     " has ignored stop for over " +
                                     in_milliseconds(2 * session.hello.stop_limit) +
                                     "; make the step check for cancellation"});
}

/// The session stays, and can be resumed, until the longest lease of its calls has ended (U15).
void SessionTable::expire(Session& session, engine::Duration silence) {
  const Refusal refusal(session.hello.has_call_leases ? "unavailable" : "session_ended",
                        "the lease of the worker " + session.hello.name + " was not renewed for " +
                            in_milliseconds(std::chrono::floor<std::chrono::seconds>(silence)));
  if (session.connection != nullptr) close(*session.connection, &refusal);
  const auto has_expired = [this](const auto& each) {
    return lease_end(*each.second) <= now_.steady;
  };
  const bool is_over = std::ranges::all_of(session.calls, has_expired);
  if (is_over) log(Level::warning, "worker lost", session, refusal.what());
  const std::string cause = session.died_at
                                ? "; its process has crashed or was killed"
                                : "; it has crashed, was killed, is frozen or is cut off";
  for (auto next = session.calls.begin(); next != session.calls.end();) {
    const auto each = *next++;
    if (has_expired(each)) calls_.lose(*each.second, refusal.what() + cause);
  }
  if (is_over) return remove(session, {});
  static_cast<void>(calls_.check_times(session));
}

/// A step's programs die later than their worker, so its death leaves the session's lease to wait.
engine::SteadyPoint SessionTable::lease_end(const Call& call) const {
  const Session& session = call.session;
  engine::SteadyPoint end =
      session.renewed_at + std::max(settings_.lease, call.request->worker_lease);
  if (session.died_at) end = std::min(end, *session.died_at + settings_.lease);
  if (session.left_at && std::ranges::count(session.named_elsewhere, call.request->id) == 0)
    end = std::min(end, *session.left_at + settings_.lease);
  const bool follows_outage = now_.steady - unanswered_at_ < settings_.lease;
  return session.hello.has_call_leases && follows_outage
             ? std::max(end, unanswered_at_ + settings_.lease)
             : end;
}

SilentCalls SessionTable::silent_calls() const {
  const auto by_wall = [this](engine::SteadyPoint at) { return now_.wall + (at - now_.steady); };
  SilentCalls silent;
  for (const auto& [id, session] : sessions_) {
    if (session.is_reachable()) continue;
    for (const auto& [number, call] : session.calls) {
      silent[call->request->id] = {session.hello.name, by_wall(session.renewed_at),
                                   by_wall(lease_end(*call))};
    }
  }
  return silent;
}

std::vector<std::pair<std::string, std::function<bool()>>> SessionTable::tokens() const {
  std::vector<std::pair<std::string, std::function<bool()>>> checks;
  for (const auto& [id, session] : sessions_) {
    if (session.grant.is_revoked && !session.awaits_token && session.stage != Stage::ended) {
      checks.emplace_back(id, session.grant.is_revoked);
    }
  }
  return checks;
}

void SessionTable::revoke(const std::string& id) {
  const auto found = sessions_.find(id);
  if (found == sessions_.end()) return;
  Session& session = found->second;
  const Refusal refusal = token_ended();
  session.awaits_token = true;
  log(Level::info, "worker token revoked or expired", session);
  if (session.connection != nullptr) close(*session.connection, &refusal);
}

/// Without this message, a worker would try to resume its session for most of a lease. One that
/// keeps its calls is meant to.
void SessionTable::end_all() {
  for (auto& [id, session] : sessions_) {
    const Refusal refusal(session.hello.keeps_calls ? "unavailable" : "session_ended",
                          "stepd has stopped");
    session.stage = Stage::ended;
    if (session.connection == nullptr) continue;
    close(*session.connection, &refusal);
  }
}

void SessionTable::set_drained(std::set<std::string> names) {
  drained_ = std::move(names);
  for (auto& [id, session] : sessions_) {
    const bool is_drained = drained_.contains(session.hello.name);
    if (std::exchange(session.is_drained, is_drained) == is_drained) continue;
    if (!is_drained) session.health->forget_streaks();
    note_change();
  }
}

void SessionTable::restart_plugin(const std::string& plugin) {
  for (auto& [id, session] : sessions_) {
    if (session.stage != Stage::working || session.hello.plugin.name != plugin) continue;
    session.channel.post(MessageWriter("restart").take());
    session.flush();
  }
}

void SessionTable::note_change() {
  pending_.slots_may_differ = pending_.members_may_differ = pending_.lines_differ = true;
}

/// A new catalogue is work for every host, so changes of members alone are collected for a while.
void SessionTable::publish() {
  const bool are_members_due = pending_.members_may_differ && now_.steady >= members_due_at_;
  if (!std::exchange(pending_.slots_may_differ, false) && !are_members_due) return;
  bool types_differ = std::exchange(has_dropped_pool_, false);
  std::vector<engine::PoolSlots> slots;
  for (auto& [build, pool] : pools_) {
    if (refresh(pool)) types_differ = true;
    update_roster(pool);
    for (const engine::PoolSlots& each : slots_of(build, pool)) slots.push_back(each);
  }
  if (types_differ || are_members_due) {
    pending_.members_may_differ = false;
    for (auto& [build, pool] : pools_) types_differ = refresh_members(pool) || types_differ;
  }
  if (types_differ) {
    members_due_at_ = now_.steady + members_delay_per_session * sessions_.size();
    std::vector<engine::StepType> types;
    for (const auto& [build, pool] : pools_) {
      for (engine::StepType type : pool.types) {
        type.pool = pool.state;
        type.workers.since = pool.since;
        types.push_back(std::move(type));
      }
    }
    settings_.on_pools(std::move(types));
  }
  if (slots == published_slots_) return;
  published_slots_ = slots;
  at_.host.slots_changed({std::move(slots)});
}

std::vector<WorkerLine> SessionTable::lines() const {
  std::vector<WorkerLine> all;
  all.reserve(sessions_.size());
  for (const auto& [id, session] : sessions_) {
    all.push_back(line_of(session, pools_.at(session.hello.pool), now_));
    all.back().host = settings_.host_name;
  }
  std::ranges::sort(all, {},
                    [](const WorkerLine& line) { return std::tie(line.name, line.connected_at); });
  return all;
}

void SessionTable::log(Level level, std::string_view event, const Session& session,
                       const std::string& reason) {
  cluster::LogLine line{level,
                        event,
                        {{"worker", session.hello.name},
                         {"build", session.hello.build_label},
                         {"actor", session.grant.actor},
                         {"slots", std::to_string(session.hello.slots)},
                         {"calls", std::to_string(session.calls.size())}}};
  if (!reason.empty()) line.fields.emplace_back("reason", reason);
  pending_.lines.push_back(std::move(line));
}

}  // namespace stepd::workers
