#include "host/core/runtime/committer.hpp"

#include <algorithm>
#include <exception>
#include <iterator>
#include <utility>

#include "host/core/flow/flow_records.hpp"
#include "host/core/runtime/logs/job_logs.hpp"
#include "host/core/runtime/metrics/settled_jobs.hpp"
#include "storage/bundle.hpp"
#include "storage/record_size.hpp"

namespace stepd::runtime {

namespace {

// With nothing committed for so long, the store may take its time.
constexpr std::chrono::milliseconds quiet_after{250};

// Mail to the committer is bounded by the engine's window, never by waiting.
constexpr std::size_t mailbox_capacity = 1024;

// The pieces of a deleted job go after the first, and those that no record names after the second.
constexpr std::chrono::seconds sweep_after{1};
constexpr std::chrono::minutes unlinked_kept{10};

constexpr std::chrono::milliseconds reconnect_after{100};
constexpr std::chrono::seconds interrupt_after{2};  // at the end, without progress

}  // namespace

engine::Duration expiry_interval(const Retention& retention) {
  constexpr std::chrono::seconds shortest{1};
  constexpr std::chrono::seconds longest{30 * 60};
  const auto soonest = std::min({retention.succeeded, retention.unsuccessful, retention.events,
                                 retention.keys, retention.messages, retention.dead_letters});
  return std::clamp(soonest / 8, shortest, longest);
}

Committer::Committer(Surroundings surroundings, CommitterSettings settings, Listeners listeners)
    : at_(std::move(surroundings)),
      settings_(settings),
      listeners_(std::move(listeners)),
      mailbox_(mailbox_capacity),
      pause_(settings.pause_first),
      expiry_({.interval = expiry_interval(settings.retention), .removed_max = settings.expire_max},
              at_.clock.now().steady),
      progress_at_(at_.clock.steady()),
      thread_([this] { run(); }) {}

Committer::~Committer() { stop(); }

void Committer::post(engine::Turn turn) {
  mailbox_.put([&](std::vector<engine::Turn>& turns) { turns.push_back(std::move(turn)); });
}

void Committer::post(std::vector<engine::Turn> turns) {
  mailbox_.put(
      [&](std::vector<engine::Turn>& all) { std::ranges::move(turns, std::back_inserter(all)); });
}

bool Committer::stand_in_for_engine() {
  return mailbox_.put_if_asleep([this](std::vector<engine::Turn>&) { stands_in_ = true; });
}

void Committer::rouse_engine() {
  const bool is_idle = !has_work() && !mailbox_.stirred();
  if (!is_idle || !at_.run_engine || !at_.run_engine()) at_.inbox.wake();
}

void Committer::stop() {
  mailbox_.close();
  if (!thread_.joinable()) return;
  if (at_.log != nullptr) {
    const auto ended = ended_.get_future();
    while (ended.wait_for(reconnect_after) != std::future_status::ready) {
      if (blocked_for() > interrupt_after) at_.log->store().interrupt();
    }
  }
  thread_.join();
}

engine::Duration Committer::blocked_for() const { return at_.clock.steady() - progress_at_.load(); }

std::string Committer::trouble() const {
  const std::scoped_lock lock(trouble_mutex_);
  return trouble_;
}

void Committer::run() {
  if (settings_.bundled) open_later({.up_to = *settings_.bundled});
  if (at_.job_logs != nullptr) at_.job_logs->on_due([this] { mailbox_.wake(); });
  std::vector<engine::Turn> turns;
  while (true) {
    turns.clear();
    const bool last = mailbox_.closed();
    if (busy() || last) {
      mailbox_.take_now(turns);
    } else {
      mailbox_.take(turns, wake_at());
    }
    if (at_.log != nullptr) progress_at_ = at_.clock.steady();
    absorb(turns);
    if (stands_in_.exchange(false)) {
      rouse_engine();
      turns.clear();
      mailbox_.take_now(turns);
      absorb(turns);
    }
    serve_removals();
    if (blocked_) expire_while_held();
    if (last && blocked_) retry_at_.reset();
    work(last);
    // Bundles are on disk, and can be left to the next host.
    if (last && (lost_ || blocked_ || (turns_.empty() && requests_.empty()))) break;
  }
  if (at_.job_logs != nullptr) at_.job_logs->on_due({});
  removals_.close();
  serve_removals();
  answer_publishers();
  if (at_.log != nullptr && leaves_ && !lost_ && !blocked_) leave();
  ended_.set_value();
}

/// If it fails, the other hosts bury this one.
void Committer::leave() try {
  at_.log->store().leave(settings_.epoch);
} catch (const storage::StoreError& error) {
  say_trouble(error.what());
}

bool Committer::has_work() const {
  return !turns_.empty() || !requests_.empty() || (!unbundlings_.empty() && !unbundle_at_);
}

bool Committer::busy() const { return !lost_ && !blocked_ && has_work(); }

std::optional<engine::SteadyPoint> Committer::wake_at() const {
  if (lost_) return std::nullopt;
  if (blocked_ && at_.log == nullptr) {
    return std::min(retry_at_.value_or(expiry_.due()), expiry_.due());
  }
  if (blocked_) {
    // It must not look hung while it waits for room.
    const engine::SteadyPoint soon = at_.clock.steady() + std::chrono::seconds(1);
    return std::min(retry_at_.value_or(soon), soon);
  }
  engine::SteadyPoint earliest = expiry_.due();
  if (at_.log != nullptr) earliest = std::min(earliest, at_.log->read_at());
  if (retry_at_) earliest = std::min(earliest, *retry_at_);
  if (unbundle_at_) earliest = std::min(earliest, *unbundle_at_);
  if (tidy_at_) earliest = std::min(earliest, *tidy_at_);
  if (at_.job_logs != nullptr)
    earliest = std::min(earliest, at_.job_logs->due().value_or(earliest));
  return earliest;
}

void Committer::absorb(std::vector<engine::Turn>& turns) {
  for (auto& turn : turns) {
    turns_.push_back({.turn = std::move(turn), .lost = {}});
    if (blocked_) refuse_submits(turns_.back());
  }
}

/// The disk is known to be full: these are answered at once instead of waiting with the rest.
void Committer::refuse_submits(Waiting& waiting) {
  auto& turn = waiting.turn;
  std::vector<ReplyDesk::Delivery> replies;
  const auto message = trouble();
  std::erase_if(turn.effects, [&](const engine::CommitEffect& effect) {
    if (const auto* answer = std::get_if<engine::AnswerSubmit>(&effect.action)) {
      replies.emplace_back(answer->reply, SubmitAnswer{NotStored{message}});
      return true;
    }
    if (const auto* answer = std::get_if<engine::AnswerDerived>(&effect.action)) {
      replies.emplace_back(answer->reply, engine::Verdict{engine::Refused{
                                              engine::Refused::Why::not_stored, message}});
      return true;
    }
    return effect.on == engine::CommitEffect::On::submit;
  });
  for (const auto& submit : turn.submits) waiting.lost.push_back(submit.id);
  turn.submits.clear();
  at_.desk.deliver(std::move(replies));
}

void Committer::work(bool last) {
  if (lost_) {
    turns_.clear();
    return;
  }
  if (retry_at_) {
    if (at_.clock.now().steady < *retry_at_) {
      if (blocked_) return;
    } else {
      retry_at_.reset();
      if (!blocked_ && !lacks_room_for_upkeep()) say_trouble({});
    }
  }
  blocked_ = false;
  told_engine_ = false;
  try {
    follow_log();
    commit_next();
    serve_requests();
    if (!last && looks_for_bundles_.load()) adopt_bundles();
    if (!last && !unbundlings_.empty()) open_bundle();
    if (holding_.load()) recovered();
    if (told_engine_) rouse_engine();
    write_job_logs(last);
    if (!last) keep_house();
    follow_log();
    if (away_.load()) database_is_back();
  } catch (const storage::StoreError& error) {
    on_error(error);
    at_.inbox.wake();
  } catch (const engine::FailedAssertion& failure) {
    if (listeners_.on_assertion) listeners_.on_assertion(failure);
    lose(StoreLoss::broken, failure.what());
  } catch (const std::exception& error) {
    lose(StoreLoss::broken, error.what());
  }
}

void Committer::follow_log() {
  if (at_.log == nullptr) return;
  progress_at_ = at_.clock.steady();
  at_.log->catch_up();
}

void Committer::commit_next() {
  while (!turns_.empty() && (batch_.empty() || batch_.size() < settings_.items_max)) {
    if (at_.job_logs != nullptr) at_.job_logs->add_notices(turns_.front().turn);
    batch_.add(std::move(turns_.front().turn), std::move(turns_.front().lost));
    turns_.pop_front();
  }
  if (batch_.empty()) return;
  const std::size_t recorded = batch_.open();
  batch_.commit(at_.store, settings_.epoch, at_.log != nullptr, at_.job_logs);
  engine::assert_that(batch_.open() == 0, {}, "nothing is answered or started before its commit");
  if (recorded != 0) {
    expiry_.recorded(recorded);
    if (batch_.removes_jobs()) expiry_.hurry(at_.clock.now().steady + sweep_after);
    recovered();
    tidy_soon();
  }
  if (recorded != 0 && at_.log != nullptr) {
    at_.log->note_write();
    at_.log->take_news();
  }
  carry_out(std::exchange(batch_, Batch{}).conclude(at_.feed.heard()));
  follow_log();
}

void Committer::write_job_logs(bool last) {
  const auto due = at_.job_logs != nullptr ? at_.job_logs->due() : std::nullopt;
  if (!due || (!last && at_.clock.steady() < *due)) return;
  // The last turn writes the whole buffer, but does not wait for a call that goes on logging.
  constexpr std::size_t writes_at_end = 2 * JobLogs::buffered_bytes_max / JobLogs::write_bytes_max;
  for (std::size_t left = last ? writes_at_end : 1; left > 0 && at_.job_logs->due(); --left) {
    at_.job_logs->write(settings_.epoch);
  }
  tidy_soon();
}

void Committer::carry_out(Consequences consequences) {
  // The engine hears of the commit before it can hear of what the commit set going.
  if (!consequences.outcomes.empty()) {
    told_engine_ = true;
    at_.inbox.put_quietly([&](EngineMail& mail) {
      std::move(consequences.outcomes.begin(), consequences.outcomes.end(),
                std::back_inserter(mail.outcomes));
    });
  }
  if (!consequences.events.empty()) {
    told_engine_ = true;
    at_.inbox.put_quietly([&](EngineMail& mail) {
      std::move(consequences.events.begin(), consequences.events.end(),
                std::back_inserter(mail.events));
    });
  }
  flow::add_step_records(at_.store, consequences.starts);
  if (!consequences.starts.empty()) at_.runner.start(std::move(consequences.starts));
  for (const auto& stop : consequences.stops) at_.runner.stop(stop.call, stop.cause);
  if (at_.settled != nullptr && !consequences.settled.empty())
    at_.settled->add(consequences.settled);
  if (!consequences.replies.empty()) at_.desk.deliver(std::move(consequences.replies));
  if (!consequences.rows.empty()) at_.feed.publish(std::move(consequences.rows));
  if (!consequences.spans.empty()) listeners_.on_spans(std::move(consequences.spans));
  for (const auto& trouble : consequences.troubles) {
    const bool is_notice = trouble.kind == engine::StepTrouble::Kind::notice;
    if (is_notice && at_.settled != nullptr) at_.settled->add_notice(trouble.reason);
    if (listeners_.on_step_trouble) listeners_.on_step_trouble(trouble);
  }
  if (consequences.unbundling) open_later(*std::move(consequences.unbundling));
  std::move(consequences.requests.begin(), consequences.requests.end(),
            std::back_inserter(requests_));
}

void Committer::serve_requests() {
  loaded_bytes_ = 0;
  for (bool is_done = true; is_done && !requests_.empty();) {
    const bool is_load = std::holds_alternative<engine::LoadJob>(requests_.front());
    if (is_load && at_.log != nullptr && loaded_bytes_ < storage::claim_bytes_max) {
      load_first_jobs();
    } else {
      is_done = serve(requests_.front());
      if (is_done) requests_.pop_front();
    }
    follow_log();
  }
}

/// False: there is more to do for it, after whatever else has collected meanwhile.
bool Committer::serve(const engine::StoreRequest& request) {
  const auto now = at_.clock.now().wall;
  if (const auto* claim = std::get_if<engine::ClaimJobs>(&request)) {
    auto claimed = at_.store.claim(settings_.epoch, now, *claim);
    put_event(engine::JobsClaimed{
        .jobs = std::move(claimed.jobs),
        .next_due = claimed.next_due,
        .fencing_token = at_.log != nullptr ? at_.log->store().fencing_token() : engine::Epoch{},
        .is_cut_short = claimed.is_cut_short,
        .is_of_backlogs = !claim->backlogs.empty()});
  } else if (const auto* wanted = std::get_if<engine::LoadJob>(&request)) {
    load(wanted->id);
  } else if (const auto* confirm = std::get_if<engine::ConfirmSettings>(&request)) {
    if (at_.log != nullptr) at_.log->store().confirm_settings(settings_.epoch, confirm->revision);
  } else if (const auto* move = std::get_if<engine::MoveWaits>(&request)) {
    // Every host sees a leap of the database's clock, and would move the waits once more (N11).
    at_.store.move_waits(settings_.epoch, now, at_.log != nullptr ? engine::Duration{} : move->by);
    tidy_soon();
    put_event(engine::WaitsMoved{});
  } else if (const auto* offer = std::get_if<engine::OfferTypes>(&request)) {
    tidy_soon();
    return at_.store.offer(settings_.epoch, offer->types, now, settings_.offer_max) <
           settings_.offer_max;
  }
  return true;
}

/// A bulk action asks for hundreds of jobs at once. The engine repeats a postponed request behind
/// the records of the jobs that it has got, so those leave memory before more arrive (D14).
void Committer::load(engine::JobId id) {
  engine::JobLoaded answer{.id = id, .is_postponed = loaded_bytes_ >= storage::claim_bytes_max};
  if (!answer.is_postponed) answer.job = at_.store.load(settings_.epoch, id);
  if (answer.job) loaded_bytes_ += storage::bytes_in(*answer.job);
  put_event(std::move(answer));
}

/// On a shared store, consecutive loads share their round trips (N20).
void Committer::load_first_jobs() {
  constexpr std::size_t jobs_max = 256;
  std::vector<engine::JobId> ids;
  for (const engine::StoreRequest& request : requests_) {
    const auto* wanted = std::get_if<engine::LoadJob>(&request);
    if (wanted == nullptr || ids.size() == jobs_max) break;
    ids.push_back(wanted->id);
  }
  storage::SharedStore& store = at_.log->store();
  std::vector<storage::SharedLoad> loads = store.load_first(settings_.epoch, ids);
  for (std::size_t at = 0; at < loads.size(); ++at) {
    if (const auto& job = loads[at].job) loaded_bytes_ += storage::bytes_in(*job);
    put_event(engine::JobLoaded{.id = ids[at],
                                .job = std::move(loads[at].job),
                                .held_elsewhere = loads[at].held_elsewhere,
                                .fencing_token = store.fencing_token()});
    requests_.pop_front();
  }
}

/// If the read fails, `database_is_back` asks for it again.
void Committer::adopt_bundles() {
  looks_for_bundles_ = false;
  if (const auto last = at_.store.last_bundled()) open_later({.up_to = *last});
}

/// Those that nobody waits for are opened on the way to the next: only publishers take up room.
void Committer::open_later(Unbundling bundles) {
  if (!unbundlings_.empty() && unbundlings_.back().replies.empty()) unbundlings_.pop_back();
  unbundlings_.push_back(std::move(bundles));
}

/// One, and whatever else has collected has its turn again. One that finds no room holds nothing
/// up: what is smaller may fit, and what expires makes room.
void Committer::open_bundle() try {
  if (unbundle_at_ && at_.clock.now().steady < *unbundle_at_) return;
  if (!at_.store.open_bundle(settings_.epoch, unbundlings_.front().up_to)) {
    at_.desk.deliver(std::move(unbundlings_.front().replies));
    unbundlings_.pop_front();
  } else {
    expiry_.recorded(storage::Bundle::letters_max);
    tidy_soon();
  }
  told_engine_ = true;
  at_.inbox.put_quietly([](EngineMail& mail) { mail.outcomes.push_back({.woke = true}); });
  if (std::exchange(unbundle_at_, std::nullopt)) recovered();
} catch (const storage::StoreError& error) {
  if (error.kind != storage::StoreError::Kind::full) throw;
  unbundle_at_ = at_.clock.now().steady + settings_.pause_first;
  say_full(error.what());
  answer_publishers();
}

/// Their messages are on disk, however long the bundles stay unopened.
void Committer::answer_publishers() {
  for (Unbundling& each : unbundlings_) at_.desk.deliver(std::exchange(each.replies, {}));
}

void Committer::put_event(engine::Event event) {
  if (at_.log != nullptr) return at_.log->keep(std::move(event));
  told_engine_ = true;
  at_.inbox.put_quietly([&](EngineMail& mail) { mail.events.push_back(std::move(event)); });
}

/// One piece of what can wait, so that new mail is never kept waiting for more than that.
void Committer::keep_house() {
  const auto now = at_.clock.now();
  leaps_.look(now);
  const bool idle = !has_work() && !mailbox_.stirred();
  if (expiry_.is_due(now.steady)) {
    if (at_.log == nullptr) return make_room([&] { return expire(idle) != 0; });
    if (expire(idle) != 0) tidy_soon();
    return;
  }
  if (!idle || !tidy_at_) return;
  const bool quiet = now.steady >= *tidy_at_;
  if (quiet || !lacks_room_to_tidy_) tidy(quiet ? storage::Lull::quiet : storage::Lull::moment);
}

std::vector<ReplyDesk::Delivery> Committer::remove_ahead(engine::Turn turn) {
  std::vector<ReplyDesk::Delivery> replies;
  static_cast<void>(run_removal([&](engine::Epoch epoch) {
    Batch batch;
    batch.add(std::move(turn), {});
    batch.commit(at_.store, epoch);
    expiry_.hurry(at_.clock.now().steady);
    replies = batch.conclude(false).replies;
  }));
  return replies;
}

std::optional<std::string> Committer::run_removal(std::function<void(engine::Epoch)> work) {
  Removal removal{.work = std::move(work), .failure = {}};
  auto failure = removal.failure.get_future();
  const auto add = [&](std::vector<Removal>& all) { all.push_back(std::move(removal)); };
  if (!removals_.put_when_room(add)) return "stepd is stopping";
  mailbox_.wake();
  return failure.get();
}

/// A lack of room is passed on as a refusal, because each retry would otherwise put off retention.
void Committer::keep_pieces(std::span<const storage::Piece> pieces) {
  using storage::StoreError;
  auto kind = StoreError::Kind::away;
  const auto failure = run_removal([&](engine::Epoch epoch) {
    kind = StoreError::Kind::full;
    if (blocked_) throw StoreError(StoreError::Kind::refused, trouble());
    try {
      at_.store.keep_pieces(epoch, pieces, at_.clock.now().wall);
    } catch (const StoreError& error) {
      kind = error.kind;
      if (kind != StoreError::Kind::full) throw;
      say_full(error.what());
      throw StoreError(StoreError::Kind::refused, error.what());
    }
  });
  if (failure) throw StoreError(kind, *failure);
}

void Committer::serve_removals() {
  std::vector<Removal> removals;
  removals_.take_now(removals);
  for (Removal& removal : removals) {
    std::optional<std::string> failure = "the store takes no writes now";
    make_room([&] {
      if (blocked_ && at_.log != nullptr) return false;
      try {
        removal.work(settings_.epoch);
        failure.reset();
      } catch (const storage::StoreError& error) {
        failure = error.what();
        if (error.kind != storage::StoreError::Kind::refused) throw;
      }
      return !failure;
    });
    removal.failure.set_value(std::move(failure));
  }
}

void Committer::expire_while_held() {
  sweeps_unlinked_at_ = at_.clock.now().steady + std::chrono::minutes(1);
  if (at_.log != nullptr || !expiry_.is_due(at_.clock.now().steady)) return;
  make_room([this] { return expire(true) != 0; });
}

void Committer::make_room(const std::function<bool()>& remove) try {
  if (lost_ || !remove()) return;
  tidy_soon();
  if (blocked_) retry_at_ = at_.clock.now().steady;
} catch (const storage::StoreError& error) {
  if (error.kind != storage::StoreError::Kind::full) return on_error(error);
  expiry_.wait_until(at_.clock.now().steady + settings_.pause_max);
} catch (const engine::FailedAssertion& failure) {
  if (listeners_.on_assertion) listeners_.on_assertion(failure);
  lose(StoreLoss::broken, failure.what());
} catch (const std::exception& error) {
  lose(StoreLoss::broken, error.what());
}

/// Removes one piece of what has outlived its retention, and returns how much that was.
std::size_t Committer::expire(bool is_alone) {
  const auto now = at_.clock.now();
  leaps_.look(now);
  const auto ago = [&](engine::Duration age) { return leaps_.ago(age, now.wall); };
  const Retention kept = at_.retention ? at_.retention() : settings_.retention;
  storage::UnusedRecords unused;
  const bool sweeps_unlinked = now.steady >= sweeps_unlinked_at_;
  const storage::Expiry expiry{
      .succeeded_before = ago(kept.succeeded),
      .unsuccessful_before = ago(kept.unsuccessful),
      .events_before = ago(kept.events),
      .messages_before = ago(kept.messages),
      .letters_before = ago(kept.dead_letters),
      .keys_before = ago(kept.keys),
      .generated_keys_before = ago(std::chrono::days(1)),
      .unused = &unused,
      .unlinked_before = sweeps_unlinked ? ago(unlinked_kept) : engine::TimePoint{}};
  const auto removed = at_.store.expire(settings_.epoch, expiry, expiry_.limit());
  if (removed != 0 && unused.events + unused.dead_letters != 0) {
    events_expired_ += unused.events;
    dead_letters_expired_ += unused.dead_letters;
    if (listeners_.on_expired) listeners_.on_expired(unused);
  }
  expiry_.removed({.count = removed,
                   .began = now.steady,
                   .over = at_.clock.now().steady,
                   .is_alone = is_alone});
  return removed;
}

void Committer::tidy_soon() {
  if (!lacks_room_to_tidy_) tidy_at_ = at_.clock.now().steady + quiet_after;
}

/// Commits may find room where this finds none: nothing is held then, and that they succeed does
/// not say that there is room again.
void Committer::tidy(storage::Lull lull) {
  try {
    const bool more = at_.store.tidy(lull);
    if (lull == storage::Lull::quiet && !more) tidy_at_.reset();
  } catch (const storage::StoreError& error) {
    if (error.kind != storage::StoreError::Kind::full) throw;
    lacks_room_to_tidy_ = true;
    tidy_at_ = at_.clock.now().steady + settings_.pause_first;
    return say_full(error.what());
  }
  if (std::exchange(lacks_room_to_tidy_, false)) recovered();
}

void Committer::on_error(const storage::StoreError& error) {
  switch (error.kind) {
    case storage::StoreError::Kind::full:
      return hold(error.what());
    case storage::StoreError::Kind::away:
      return wait_for_database(error.what());
    case storage::StoreError::Kind::fenced:
      return lose(StoreLoss::fenced, error.what());
    case storage::StoreError::Kind::refused:  // of a claim or a load: what is stored is damaged
    case storage::StoreError::Kind::broken:
    case storage::StoreError::Kind::damaged:
      return lose(StoreLoss::broken, error.what());
  }
}

void Committer::answer_open_submits(const std::string& message) {
  batch_.give_up_submits(message);
  if (!batch_.empty() && batch_.open() == 0) {
    carry_out(std::exchange(batch_, Batch{}).conclude(at_.feed.heard()));
  }
  at_.desk.deliver(batch_.submit_answers());
  for (auto& waiting : turns_) refuse_submits(waiting);
  answer_publishers();
}

void Committer::give_up_waiters(const std::string& message) {
  at_.desk.give_up(
      Question::verb,
      message +
          ". What you asked for is not recorded yet; ask again later with the same request id");
  at_.desk.give_up(
      Question::event,
      message + ". The event is not recorded yet; send it again later with the same id");
}

/// It stays blocked even with nothing held, because the log has to be read.
void Committer::wait_for_database(const std::string& message) {
  say_trouble(message);
  if (!away_.exchange(true) && listeners_.on_away) listeners_.on_away(message);
  answer_open_submits(message);
  blocked_ = true;
  holding_.store(true);
  give_up_waiters(message);
  retry_at_ = at_.clock.now().steady + reconnect_after;
}

void Committer::database_is_back() {
  holding_.store(false);
  away_.store(false);
  if (!full_) say_trouble({});
  look_for_bundles();
  if (listeners_.on_away) listeners_.on_away({});
}

void Committer::hold(const std::string& message) {
  if (away_.load()) database_is_back();
  say_full(message);
  answer_open_submits(message);
  blocked_ = !batch_.empty() || has_work();
  holding_.store(blocked_);
  if (blocked_) give_up_waiters(message);
  // With nothing held the next submit tries by itself; until one does, this is all that is known.
  retry_at_ = at_.clock.now().steady + (blocked_ ? pause_ : settings_.pause_max);
  if (at_.log != nullptr) expiry_.wait_until(*retry_at_);
  if (!lacks_room_to_tidy_) tidy_at_.reset();
  pause_ = std::min(pause_ * 2, settings_.pause_max);
}

void Committer::recovered() {
  if (!full_) return;
  pause_ = settings_.pause_first;
  retry_at_.reset();
  holding_.store(false);
  if (lacks_room_for_upkeep()) return;
  full_ = false;
  if (listeners_.on_trouble) listeners_.on_trouble({});
  say_trouble({});
}

void Committer::say_full(const std::string& message) {
  if (!full_.exchange(true) && listeners_.on_trouble) listeners_.on_trouble(message);
  say_trouble(message);
}

void Committer::lose(StoreLoss loss, const std::string& message) {
  lost_ = true;
  say_trouble(message);
  turns_.clear();
  requests_.clear();
  answer_publishers();
  listeners_.on_loss(loss, message);
}

void Committer::say_trouble(const std::string& message) {
  const std::scoped_lock lock(trouble_mutex_);
  trouble_ = message;
}

}  // namespace stepd::runtime
