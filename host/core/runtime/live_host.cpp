#include "host/core/runtime/live_host.hpp"

#include <algorithm>
#include <iterator>
#include <utility>
#include <variant>

#include "host/core/runtime/metrics/settled_jobs.hpp"
#include "host/core/runtime/recorded_settings.hpp"
#include "host/core/runtime/store_name.hpp"

namespace stepd::runtime {

namespace {

using Why = engine::Refused::Why;

std::vector<SubmitAnswer> all_not_stored(std::size_t count, const std::string& message) {
  return std::vector<SubmitAnswer>(count, NotStored{message});
}

bool names_a_queue(const JobOffer& offer) {
  return offer.definition->admission && !offer.definition->admission->queue.empty();
}

bool was_stopped_by_storage(const engine::Verdict& verdict) {
  const auto* refused = std::get_if<engine::Refused>(&verdict);
  return refused != nullptr && (refused->why == engine::Refused::Why::not_stored ||
                                refused->why == engine::Refused::Why::unsure);
}

}  // namespace

LiveHost::LiveHost(Surroundings surroundings, HostSettings settings, Plugins plugins)
    : at_(surroundings),
      settings_(std::move(settings)),
      started_at_(surroundings.clock.now().wall),
      inbox_(settings_.submits_waiting_max),
      settled_(std::make_unique<SettledJobs>()),
      plugins_(std::move(plugins)) {}

LiveHost::~LiveHost() { stop(engine::Duration::zero()); }

engine::Epoch LiveHost::take_store() {
  const auto epoch = at_.store.acquire(random_store_name());
  // The clock may have been set back while no host ran.
  at_.store.move_waits(epoch, at_.clock.now().wall, engine::Duration::zero());
  return epoch;
}

void LiveHost::start(AttemptRunner& runner, Listeners listeners) {
  if (!waiting_.load()) listeners_ = std::move(listeners);  // else other threads read them
  const auto epoch = peers_ != nullptr ? take_shared_store() : take_store();
  settings_.engine.epoch = epoch;
  settings_.engine.session_token = static_cast<std::uint32_t>(random_store_name().value);
  settings_.engine.highest_id = at_.store.highest_id();
  settings_.engine.eras = at_.store.eras();
  settings_.engine.lineage = at_.store.lineage();
  settings_.engine.subscriptions = at_.reader.subscriptions();
  settings_.engine.definitions_revision = at_.reader.definitions_revision();
  read_queues_and_limits(at_.reader, settings_.engine);
  settings_.engine.events_kept = settings_.committer.retention.events;
  settings_.committer.epoch = epoch;
  settings_.committer.bundled = at_.store.last_bundled();
  auto engine = std::make_unique<engine::Engine>(settings_.engine, catalogue());
  if (shared_ != nullptr) {
    log_ = std::make_unique<LogFollower>(
        LogFollower::Surroundings{*shared_, *committer_reader_, feed_, inbox_, at_.clock,
                                  listeners_.on_definitions},
        epoch, settings_.engine.definitions_revision);
  }
  const auto on_assertion = [this](const engine::FailedAssertion& failure) {
    if (listeners_.on_assertion) listeners_.on_assertion(failure);
    lose(HostLoss::assertion_failed, failure.what());
  };
  committer_ = std::make_unique<Committer>(
      Committer::Surroundings{.store = at_.store,
                              .runner = runner,
                              .desk = desk_,
                              .feed = feed_,
                              .inbox = inbox_,
                              .clock = at_.clock,
                              .log = log_.get(),
                              .job_logs = at_.job_logs,
                              .settled = settled_.get(),
                              .retention = [this] { return retention(); },
                              .run_engine = [this] { return has_engine_ && engine_->turn_here(); }},
      settings_.committer,
      Committer::Listeners{.on_loss =
                               [this](StoreLoss loss, const std::string& message) {
                                 const bool fenced = loss == StoreLoss::fenced;
                                 lose(fenced ? HostLoss::fenced : HostLoss::storage_broken,
                                      message);
                               },
                           .on_trouble = listeners_.on_trouble,
                           .on_step_trouble = listeners_.on_step_trouble,
                           .on_spans = listeners_.on_spans,
                           .on_away = listeners_.on_away,
                           .on_expired = listeners_.on_expired,
                           .on_assertion = on_assertion});
  start_engine(std::move(engine), runner, on_assertion);
  waiting_.store(false);
}

void LiveHost::start_engine(
    std::unique_ptr<engine::Engine> engine, AttemptRunner& runner,
    const std::function<void(const engine::FailedAssertion&)>& on_assertion) {
  early_ = std::make_unique<EarlyCalls>(EarlyCalls::Surroundings{
      .start = std::bind_front(&AttemptRunner::start, &runner),
      .post = [this](std::vector<engine::Turn> turns) { committer_->post(std::move(turns)); },
      .wake = [this] { inbox_.wake(); },
      .clock = at_.clock});
  engine_ = std::make_unique<EngineThread>(
      std::move(engine),
      EngineThread::Surroundings{
          .inbox = inbox_,
          .clock = at_.clock,
          .hand_on = [this](engine::Turn turn) { early_->hand_on(std::move(turn)); },
          .on_failure = [this](const std::string& why) { lose(HostLoss::engine_failed, why); },
          .on_assertion = on_assertion,
          .early = early_.get(),
          .observe = at_.observe});
  has_engine_ = true;
  inbox_.set_deputy([this] { return committer_->stand_in_for_engine(); });
}

void LiveHost::wait_for_room(const std::string& reason) {
  const std::scoped_lock lock(mutex_);
  no_room_ = reason;
  waiting_.store(true);
}

void LiveHost::offer(Plugins plugins) {
  auto catalogue = plugins.catalogue;
  bool changed = false;
  {
    const std::scoped_lock lock(mutex_);
    changed = plugins_.catalogue != catalogue;
    plugins_ = std::move(plugins);
  }
  if (!changed) return;
  inbox_.put([&](EngineMail& mail) {
    mail.events.emplace_back(engine::CatalogueChanged{std::move(catalogue)});
  });
}

void LiveHost::set_retention(const Retention& kept) {
  inbox_.put([&](EngineMail& mail) { mail.events_kept = kept.events; });
  const std::scoped_lock lock(mutex_);
  settings_.committer.retention = kept;
}

Retention LiveHost::retention() const {
  const std::scoped_lock lock(mutex_);
  return settings_.committer.retention;
}

std::optional<engine::Duration> LiveHost::skip_time(SkippingClock& clock, engine::Duration most) {
  return engine_->skip_time(clock, most, [this] { return committer_->is_idle(); });
}

void LiveHost::finish_requests(engine::Duration patience) {
  if (is_up() && !refusing_.load()) engine_->finish_requests(at_.clock.steady() + patience);
}

bool LiveHost::stop(engine::Duration grace) {
  if (!is_up() || std::exchange(stopped_, true)) return all_over_;
  const bool lost = refusing_.load();
  close_doors("stepd is ending; nothing was recorded; submit again once it is back");
  all_over_ = !lost && engine_->wind_down(at_.clock.steady() + grace);
  value_writer_.stop();
  engine_->stop();
  if (all_over_) committer_->leave_at_end();
  committer_->stop();
  closed_.store(true);
  for (const auto kind : {Question::submit, Question::verb, Question::blob, Question::event}) {
    desk_.give_up(kind,
                  "stepd ended before this was answered, and it is not known whether it was "
                  "recorded: ask again with the same key or request id once it is back");
  }
  feed_.stop();
  return all_over_;
}

void LiveHost::lose(HostLoss loss, const std::string& message) {
  close_doors(message);
  closed_.store(true);
  inbox_.close();  // nobody waits for room that nobody makes
  desk_.give_up(Question::submit, message +
                                      "; it is not known whether the job was recorded: ask "
                                      "again with the same key");
  desk_.give_up(Question::verb, message +
                                    "; it is not known whether this was recorded: ask again "
                                    "with the same request id");
  desk_.give_up(Question::event, message +
                                     "; it is not known whether the event was recorded: send it "
                                     "again with the same id");
  desk_.give_up(Question::blob, {});
  if (!lost_.exchange(true)) listeners_.on_loss(loss, message);
}

void LiveHost::close_doors(const std::string& why) {
  const std::scoped_lock lock(mutex_);
  if (refusal_.empty()) refusal_ = why;
  refusing_.store(true);
}

std::string LiveHost::refusal() const {
  const std::scoped_lock lock(mutex_);
  return refusal_;
}

void LiveHost::found_damage(const std::string& what) {
  {
    const std::scoped_lock lock(mutex_);
    if (!damage_.empty()) return;
    damage_ = what;
  }
  damaged_.store(true);
  if (listeners_.on_trouble) listeners_.on_trouble(what);
}

std::string LiveHost::damage() const {
  const std::scoped_lock lock(mutex_);
  return damage_;
}

std::optional<std::string> LiveHost::write_obstacle() const {
  if (damaged_.load()) return damage();
  if (!waiting_.load()) return outage();
  const std::scoped_lock lock(mutex_);
  return no_room_;
}

std::optional<std::string> LiveHost::prepare_submits(std::span<JobOffer> offers) {
  if (const auto obstacle = write_obstacle()) return "not recorded: " + *obstacle;
  const Retention kept = retention();
  for (JobOffer& offer : offers) {
    if (offer.key) {
      offer.key->kept_after_success = std::max(kept.keys, kept.succeeded);
      offer.key->kept_otherwise = std::max(kept.keys, kept.unsuccessful);
    }
  }
  try {
    if (log_ && std::ranges::any_of(offers, names_a_queue)) learn_queues();
    cut_large_values(offers);
  } catch (const std::runtime_error& error) {
    return std::string("not recorded: ") + error.what();
  }
  return std::nullopt;
}

/// The ticket is opened before: whoever gives up on questions afterwards finds it.
bool LiveHost::enqueue(std::span<JobOffer> offers, engine::ReplyToken first) {
  if (refusing_.load()) return false;
  return inbox_.put_when_room([&](EngineMail& mail) {
    auto token = first;
    for (auto& offer : offers) {
      mail.events.emplace_back(engine::Submission{.reply = token++,
                                                  .definition = std::move(offer.definition),
                                                  .encoded = std::move(offer.encoded),
                                                  .key = std::move(offer.key)});
    }
  });
}

void LiveHost::submit_then(JobOffer offer, const std::function<void(SubmitAnswer)>& then) {
  const std::span<JobOffer> offers(&offer, 1);
  if (auto obstacle = prepare_submits(offers)) return then(NotStored{*std::move(obstacle)});
  const engine::ReplyToken token = desk_.open_submit(then);
  if (enqueue(offers, token)) return;
  std::vector<ReplyDesk::Delivery> refused;
  refused.emplace_back(token, SubmitAnswer{NotStored{refusal()}});
  desk_.deliver(std::move(refused));
}

std::vector<SubmitAnswer> LiveHost::submit(std::vector<JobOffer> offers) {
  if (const auto obstacle = prepare_submits(offers))
    return all_not_stored(offers.size(), *obstacle);
  const auto ticket = desk_.open(Question::submit, offers.size());
  if (!enqueue(offers, ticket.first)) {
    desk_.withdraw(ticket);
    return all_not_stored(offers.size(), refusal());
  }
  std::vector<SubmitAnswer> answers;
  answers.reserve(offers.size());
  for (auto& reply : ticket.wait->wait()) {
    answers.push_back(std::get<SubmitAnswer>(std::move(reply)));
  }
  return answers;
}

AskJobs LiveHost::ask_jobs() {
  return [this](std::vector<engine::VerbRequested> verbs) {
    return peers_ != nullptr ? peers_->act(std::move(verbs)) : act_here(std::move(verbs));
  };
}

std::vector<engine::Verdict> LiveHost::act_on_each(std::vector<engine::JobId> jobs,
                                                   const engine::Verb& verb) {
  return act_on_trees(reader(), ask_jobs(), jobs, verb);
}

/// A settled job may be removed without the engine, as retention does.
std::vector<engine::Verdict> LiveHost::act_here(std::vector<engine::VerbRequested> verbs) {
  std::vector<engine::VerbRequested> removals;  // Each one's `reply` is its place in `verbs`.
  for (std::size_t at = 0; at < verbs.size(); ++at) {
    if (verbs[at].verb.kind != engine::Verb::Kind::remove) continue;
    removals.push_back(verbs[at]);
    removals.back().reply = at;
  }
  std::vector<engine::Verdict> verdicts = ask_engine(std::move(verbs));
  if (removals.empty() || shared_ != nullptr || write_obstacle() || refusing_.load()) {
    return verdicts;
  }
  engine::Turn turn;
  for (const engine::VerbRequested& asked : removals) {
    if (!was_stopped_by_storage(verdicts[asked.reply])) continue;
    const auto job = at_.reader.find(asked.job);
    if (!job || !engine::is_settled(job->head.word)) continue;
    if (!asked.tenant.empty() && asked.tenant != job->tenant) continue;
    turn.effects.push_back({.on = engine::CommitEffect::On::change,
                            .item = turn.changes.size(),
                            .action = engine::AnswerVerb{asked.reply, engine::Accepted{}}});
    turn.changes.push_back({.job = asked.job, .at = at_.clock.now().wall, .remove = true});
  }
  if (turn.changes.empty()) return verdicts;
  for (auto& [place, reply] : committer_->remove_ahead(std::move(turn))) {
    verdicts[place] = std::get<engine::Verdict>(std::move(reply));
  }
  return verdicts;
}

std::vector<engine::Verdict> LiveHost::ask_engine(std::vector<engine::VerbRequested> verbs) {
  const auto refused = [&verbs](Why why, const std::string& message) {
    return std::vector<engine::Verdict>(verbs.size(), engine::Refused{why, message});
  };
  if (const auto obstacle = write_obstacle()) {
    return refused(Why::not_stored, "not recorded: " + *obstacle);
  }
  const auto ticket = desk_.open(Question::verb, verbs.size());
  if (refusing_.load() || committer_->holding()) {
    desk_.withdraw(ticket);
    if (refusing_.load()) return refused(Why::ending, refusal());
    return refused(Why::not_stored,
                   "not recorded: " + committer_->trouble() + "; ask again once that is over");
  }
  const bool put = inbox_.put_when_room([&](EngineMail& mail) {
    auto token = ticket.first;
    for (engine::VerbRequested& verb : verbs) {
      verb.reply = token++;
      mail.events.emplace_back(std::move(verb));
    }
  });
  if (!put) {
    desk_.withdraw(ticket);
    return refused(Why::ending, refusal());
  }
  std::vector<engine::Verdict> verdicts;
  verdicts.reserve(verbs.size());
  for (auto& reply : ticket.wait->wait()) {
    verdicts.push_back(std::get<engine::Verdict>(std::move(reply)));
  }
  return verdicts;
}

void LiveHost::tell(engine::JobId job, engine::Verb verb, std::string tenant) {
  constexpr engine::ReplyToken nobody = 0;
  // A host that takes in nothing any more asks the database once it is back.
  if (waiting_.load()) return;
  if (peers_ != nullptr) return peers_->tell({nobody, job, std::move(verb), std::move(tenant)});
  static_cast<void>(inbox_.put_when_room([&](EngineMail& mail) {
    mail.events.emplace_back(
        engine::VerbRequested{nobody, job, std::move(verb), std::move(tenant)});
  }));
}

std::shared_ptr<const engine::Catalogue> LiveHost::catalogue() const {
  const std::scoped_lock lock(mutex_);
  return plugins_.catalogue;
}

std::vector<plugin::PluginLine> LiveHost::plugins() const {
  const std::scoped_lock lock(mutex_);
  return plugins_.lines;
}

HostHealth LiveHost::health() const {
  HostHealth health;
  health.started_at = started_at_;
  health.ending = refusing_.load();
  health.store_damaged = damaged_.load();
  if (peers_ != nullptr) health.clock_trouble = peers_->clock_trouble();
  if (waiting_.load()) {
    health.storage_trouble = write_obstacle().value_or("");
    return health;
  }
  if (!is_up()) return health;
  const auto load = engine_->load();
  if (shared_ != nullptr) health.write_lock = shared_->lock_use();
  health.jobs_in_memory = load.jobs;
  health.calls_running = load.calls;
  health.expired = committer_->expired();
  health.store_has_room = peers_ != nullptr && !health.store_damaged && !committer_->is_full();
  health.storage_trouble = damaged_.load() ? damage() : committer_->trouble();
  if (auto reason = damaged_.load() ? std::nullopt : outage()) {
    health.storage_trouble = *std::move(reason);
    health.store_away = true;
  } else if (peers_ != nullptr && health.storage_trouble.empty()) {
    health.storage_trouble = peers_->link_trouble();
    health.store_away = !health.storage_trouble.empty();
  }
  return health;
}

engine::Duration LiveHost::unresponsive_for() {
  return waiting_.load() || !is_up() ? engine::Duration{} : engine_->unresponsive_for();
}

std::vector<StepLoad> LiveHost::step_loads() {
  std::map<std::string, StepLoad, std::less<>> loads;
  const auto known = catalogue();
  for (const auto& [name, type] : known->types) {
    if (!type.elsewhere) loads[name];
  }
  if (!waiting_.load() && is_up()) {
    for (const auto& [type, steps] : engine_->steps_now()) {
      StepLoad& load = loads[type];
      load.ready = steps.ready;
      load.in_calls = steps.in_calls;
      load.over_quota = steps.over_quota;
      load.for_cores = steps.for_cores;
    }
  }
  for (StepCounters::Line& line : at_.counters.lines()) {
    loads[line.type].count = std::move(line.count);
  }
  std::vector<StepLoad> all;
  all.reserve(loads.size());
  for (auto& [type, load] : loads) {
    load.type = type;
    all.push_back(std::move(load));
  }
  return all;
}

std::optional<engine::JobsInMemory> LiveHost::jobs_in_memory() {
  if (waiting_.load() || !is_up()) return engine::JobsInMemory{};
  return engine_->jobs_in_memory();
}

std::unique_ptr<Host::Subscription> LiveHost::subscribe(
    std::function<void(const JobNews&)> on_news) {
  auto subscription = feed_.subscribe(std::move(on_news));
  if (!waiting_.load() && log_) log_->wait_for_skipped_rows();
  return subscription;
}

void LiveHost::overran(engine::CallOverran overran) {
  inbox_.put([&](EngineMail& mail) { mail.events.emplace_back(overran); });
}

engine::BlobStatus LiveHost::save(engine::BlobOffered offered) {
  const auto ticket = desk_.open(Question::blob);
  if (closed_.load()) {
    desk_.withdraw(ticket);
    return engine::BlobStatus::fenced;
  }
  offered.reply = ticket.first;
  inbox_.put([&](EngineMail& mail) { mail.events.emplace_back(std::move(offered)); });
  return std::get<engine::BlobStatus>(ticket.wait->wait().front());
}

bool LiveHost::save_then(engine::BlobOffered offered, ReplyDesk::OnSaved then) {
  if (closed_.load()) return false;
  offered.reply = desk_.open_blob(std::move(then));
  inbox_.put([&](EngineMail& mail) { mail.events.emplace_back(std::move(offered)); });
  return true;
}

void LiveHost::slots_changed(engine::SlotsChanged change) {
  inbox_.put([&](EngineMail& mail) { mail.events.emplace_back(std::move(change)); });
}

bool LiveHost::adopt_then(engine::CallNamed named, ReplyDesk::OnAdopted then) {
  if (closed_.load()) return false;
  named.reply = desk_.open_adoption(std::move(then));
  inbox_.put([&](EngineMail& mail) { mail.events.emplace_back(named); });
  return true;
}

void LiveHost::tell_engine(WorkerNews news) {
  inbox_.put([&](EngineMail& mail) {
    std::visit([&mail](auto& event) { mail.events.emplace_back(std::move(event)); }, news);
  });
}

/// The engine answers a question after its turn, so `health` then counts all calls that it starts.
void LiveHost::set_draining(bool draining) {
  inbox_.put([&](EngineMail& mail) {
    draining_.store(draining);
    mail.events.emplace_back(engine::HostsChanged{.draining = draining});
  });
  static_cast<void>(calls_by_tenant());
}

std::optional<engine::OpenWorkerCalls> LiveHost::open_worker_calls() {
  if (waiting_.load() || !is_up() || closed_.load()) return std::nullopt;
  return engine_->open_worker_calls();
}

void LiveHost::await_record(const engine::CallId& call) {
  while (!early_->await_record(call, std::chrono::milliseconds(100))) {
    if (!closed_.load() && !committer_->holding()) continue;
    throw storage::StoreError(storage::StoreError::Kind::away, "the store takes no writes now");
  }
}

void LiveHost::quotas_changed(engine::Quotas quotas) {
  inbox_.put([&](EngineMail& mail) {
    mail.events.emplace_back(engine::QuotasChanged{std::move(quotas)});
  });
}

engine::CallsByTenant LiveHost::calls_by_tenant() {
  return !waiting_.load() && is_up() ? engine_->calls_by_tenant() : engine::CallsByTenant{};
}

void LiveHost::progressed(const engine::CallRequest& call, std::uint32_t permille,
                          std::string note) {
  CallProgress progress{call.id, call.outermost, call.step, permille, std::move(note)};
  if (at_.progress != nullptr) at_.progress->add_own(progress);
  tell_followers(std::move(progress));
}

void LiveHost::tell_followers(CallProgress progress) {
  if (!feed_.heard()) return;
  JobNews news;
  news.job = progress.call.job;
  news.outermost = progress.outermost;
  news.at = at_.clock.now().wall;
  news.step = std::move(progress.step);
  news.permille = progress.permille;
  news.note = std::move(progress.note);
  feed_.publish(std::move(news));
}

}  // namespace stepd::runtime
