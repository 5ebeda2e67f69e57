#include "tests/cluster/cluster_host.hpp"

#include <algorithm>
#include <chrono>
#include <string>
#include <string_view>
#include <utility>

#include "model/shared_catalogue.hpp"
#include "tests/cluster/workload.hpp"

namespace stepd::cluster_tests {

using namespace engine;
using namespace std::chrono_literals;

namespace {

/// Any other message between hosts is the token of a client's request.
constexpr std::string_view wanted_prefix = "wanted ";

}  // namespace

ClusterHost::ClusterHost(World& world, bool other_build)
    : world_(world),
      own_(step_types(other_build)),
      store_(world.shared),
      member_(store_.join({.lease = lease_length, .workers = workers}, {world.chance.bits()})) {
  world_.shared.announce(epoch(), encode_catalogue(own_));
  SettingsChanged recorded = read_settings(member_.settings_revision);
  EngineSettings settings{.epoch = epoch(),
                          .highest_id = store_.highest_id(),
                          .host_number = member_.number,
                          .shares_work = !member_.alone,
                          .eras = store_.eras(),
                          .lineage = store_.lineage(),
                          .window = 64,
                          .calls_max = workers,
                          .quick_below = Duration::zero(),
                          .subscriptions = std::move(recorded.subscriptions),
                          .queues_and_limits = std::move(recorded.queues_and_limits),
                          .has_due_semaphores = member_.alone,
                          .worker_lease = session_lease,
                          .worker_outage = worker_outage,
                          .session_token = static_cast<std::uint32_t>(epoch().value)};
  engine_ = std::make_unique<Engine>(std::move(settings), std::make_shared<const Catalogue>(own_));
  heartbeat();
}

bool ClusterHost::is_well() const {
  const SteadyPoint now = world_.now.steady;
  return is_alive() && !is_ending_ && now >= std::max(frozen_until_, cut_until_);
}

WorkerSessions* ClusterHost::sessions() {
  return is_alive() && world_.now.steady >= frozen_until_ ? &sessions_ : nullptr;
}

bool ClusterHost::is_serving() const {
  return !is_ending_ && has_lease() && !hosts_draining_.at(epoch());
}

bool ClusterHost::is_open(const CallId& call) const {
  return engine_->open_worker_calls().contains(call);
}

void ClusterHost::offer_pool(PoolState state) {
  extract_pools(own_);
  own_ = with_pools(std::move(own_), pool_types(state));
  has_announced_ = false;
  offer_catalogue();
}

void ClusterHost::offer_catalogue() {
  post(CatalogueChanged{std::make_shared<const Catalogue>(with_other_hosts(own_, others_))});
}

void ClusterHost::ask_for_job(JobId job) {
  const std::string body = std::string(wanted_prefix) + std::to_string(job.value);
  for (const auto& [host, drains] : hosts_draining_) {
    if (host != epoch()) world_.shared.send({{epoch(), host, body}});
  }
}

void ClusterHost::kill() {
  for (const Call& call : std::exchange(calls_, {})) world_.judge.call_ends(call.request, false);
  engine_.reset();
}

void ClusterHost::shut_down() {
  if (std::exchange(is_ending_, true)) return;
  sessions_.keep_calls();
  post(ShutdownAsked{});
}

void ClusterHost::tick() {
  const SteadyPoint now = world_.now.steady;
  if (!calls_.empty() && now >= lease_.kill_at()) {
    ++world_.judge.seen["kills by the kernel"];
    kill();
  }
  if (!is_alive() || now < frozen_until_) return;
  end_calls();
  sessions_.tick();
  if (is_prompt()) turn();
  if (now < cut_until_) return;
  try {
    work_with_database();
  } catch (const storage::StoreError& error) {
    if (error.kind != storage::StoreError::Kind::fenced) throw;
    ++world_.judge.seen["fenced hosts"];
    kill();
  }
}

void ClusterHost::work_with_database() {
  const SteadyPoint now = world_.now.steady;
  if (!turns_.empty() && is_prompt()) commit();
  for (; !requests_.empty() && is_prompt(); requests_.pop_front()) serve(requests_.front());
  if (now >= poll_at_ && is_prompt()) {
    poll_at_ = now + 50ms;
    take_news({.read_log = true}, {});
    release_replies();
    for (const storage::HostMessage& message : world_.shared.receive(epoch())) {
      if (message.body.starts_with(wanted_prefix)) {
        const JobId job{std::stoll(message.body.substr(wanted_prefix.size()))};
        if (world_.shared.holder(job) == epoch()) ++world_.judge.seen["requests to a holder"];
        sessions_.follow_workers(job);
        post(JobsWanted{{job}});
        continue;
      }
      const auto request = world_.requests.find(std::stoull(message.body));
      if (request != world_.requests.end()) post(request->second);
    }
  }
  if (now >= beat_at_ && is_prompt()) heartbeat();
  if (is_ending_ && events_.empty() && turns_.empty() && engine_->idle()) {
    ++world_.judge.seen["orderly ends"];
    store_.leave(epoch());
    kill();
  }
}

void ClusterHost::heartbeat() {
  const SteadyPoint now = world_.now.steady;
  beat_at_ = now + cluster::heartbeat_interval;
  if (!std::exchange(has_announced_, true)) world_.shared.announce(epoch(), encode_catalogue(own_));
  storage::HostList list = world_.shared.beat(epoch(), calls_.size());
  lease_.renew(now);
  learn(list);
  std::erase_if(list.hosts, [this](const auto& host) { return host.epoch == epoch(); });
  watch_.observe(list.hosts, now);
  for (const auto& silent : watch_.overdue(now)) {
    if (world_.shared.bury(silent.epoch, silent.beat)) ++world_.judge.seen["burials"];
  }
}

void ClusterHost::learn(const storage::HostList& list) {
  std::map<Epoch, bool> draining;
  std::uint64_t revisions = 0;
  for (const storage::HostLine& host : list.hosts) {
    draining[host.epoch] = host.draining;
    revisions += host.catalogue_revision;
  }
  if (std::exchange(catalogue_revisions_, revisions) == revisions && draining == hosts_draining_)
    return;
  others_.clear();
  for (const auto& [host, drains] : draining) {
    const auto encoded = world_.shared.catalogue(host);
    if (host != epoch() && !drains && encoded) others_.push_back(decode_catalogue(*encoded));
  }
  const auto has_ended = [&draining](const auto& host) { return !draining.contains(host.first); };
  if (draining != hosts_draining_) {
    post(HostsChanged{.shares_work = !others_.empty(),
                      .draining = draining.at(epoch()),
                      .some_ended = std::ranges::any_of(hosts_draining_, has_ended)});
  }
  offer_catalogue();
  hosts_draining_ = std::move(draining);
}

void ClusterHost::begin_call(CallRequest request) {
  const SteadyPoint now = world_.now.steady;
  if (request.is_adopted) return sessions_.hand_over(request.id);
  if (request.on_worker) {
    if (sessions_.send(request)) world_.judge.call_begins(epoch(), own_, request);
    return;
  }
  if (!lease_.allows_calls(now)) return post(CallReported{request.id, {.kind = OutcomeKind::lost}});
  world_.judge.call_begins(epoch(), own_, request);
  Duration takes = duration_of(request);
  if (takes == Duration::zero()) {
    const bool is_long = has_effect(request.type) && world_.chance.below(8) == 0;
    takes = std::chrono::milliseconds(world_.chance.below(is_long ? 4000 : 300));
  }
  calls_.push_back({std::move(request), now, now + takes, world_.chance.below(3) == 0});
}

void ClusterHost::end_calls() {
  const SteadyPoint now = world_.now.steady;
  for (Call& call : calls_) {
    if (!lease_.allows_calls(now)) call.stopped_as = OutcomeKind::lost;
  }
  std::erase_if(calls_, [&](const Call& call) {
    const bool stops = call.stopped_as && !call.is_stubborn;
    if (!stops && now < call.ends_at) return false;
    Outcome outcome = stops ? Outcome{.kind = *call.stopped_as}
                            : outcome_of(call.request, world_.shared.record());
    if (outcome.wait && outcome.wait->due) {
      outcome.wait->due->at = world_.now.wall + outcome.wait->due->span;
    }
    world_.judge.call_ends(call.request, outcome.kind == OutcomeKind::succeeded);
    post(CallReported{call.request.id, std::move(outcome), now - call.began});
    return true;
  });
}

void ClusterHost::turn() {
  const auto wake_at = engine_->wake_at();
  const bool is_due = wake_at && *wake_at <= world_.now.steady;
  if (outcomes_.empty() && events_.empty() && !is_due) return;
  for (const BatchOutcome& outcome : std::exchange(outcomes_, {})) engine_->settled(outcome);
  std::vector<Event> events = std::exchange(events_, {});
  Turn turn = engine_->turn(events, world_.now);
  if (turn.batch != 0 || !turn.requests.empty()) turns_.push_back(std::move(turn));
}

void ClusterHost::commit() {
  runtime::Batch batch;
  do {
    batch.add(std::move(turns_.front()), {});
    turns_.pop_front();
  } while (!turns_.empty() && is_prompt());
  batch.commit(store_, epoch());
  runtime::Consequences consequences = batch.conclude(false);
  for (BatchOutcome& outcome : consequences.outcomes) {
    if (outcome.refused) throw Breach("N1: the store refuses job " + to_text(*outcome.refused));
    if (!outcome.not_committed.empty()) ++world_.judge.seen["conflicts"];
    outcomes_.push_back(std::move(outcome));
  }
  take_news({}, std::move(consequences.events));
  for (const BoxedCall& request : consequences.starts) begin_call(std::move(*request));
  for (const StopCall& stop : consequences.stops) {
    sessions_.stop(stop.call);
    for (Call& call : calls_) {
      if (call.request.id == stop.call) call.stopped_as = OutcomeKind::cancelled;
    }
  }
  for (auto& reply : consequences.replies) take_reply(std::move(reply));
  for (StoreRequest& request : consequences.requests) requests_.push_back(std::move(request));
}

/// Forwards a verb that another host must answer, and holds the answer to an edit.
void ClusterHost::take_reply(runtime::ReplyDesk::Delivery delivery) {
  if (const auto* holder = std::get_if<Holder>(&delivery.second)) {
    return sessions_.take_answer(delivery.first, *holder);
  }
  const auto request = world_.requests.find(delivery.first);
  if (request == world_.requests.end()) return;
  const auto* refused = std::get_if<Refused>(std::get_if<Verdict>(&delivery.second));
  if (refused != nullptr && refused->why == Refused::Why::held_elsewhere) {
    ++world_.judge.seen["forwarded verbs"];
    const auto holder = world_.shared.holder(std::get<VerbRequested>(request->second).job);
    world_.shared.send({{epoch(), holder.value_or(epoch()), std::to_string(delivery.first)}});
  } else if (std::holds_alternative<SubscriptionAsked>(request->second) ||
             std::holds_alternative<DefinitionsAsked>(request->second)) {
    held_replies_.push_back({std::move(delivery), world_.shared.list().settings_revision});
  } else {
    world_.replies.push_back(std::move(delivery));
  }
}

void ClusterHost::release_replies() {
  std::erase_if(held_replies_, [this](const HeldReply& held) {
    const auto lags = [&held](const auto& host) { return host.settings_revision < held.revision; };
    if (std::ranges::any_of(world_.shared.list().hosts, lags)) return false;
    world_.replies.push_back(held.delivery);
    return true;
  });
}

void ClusterHost::serve(const StoreRequest& request) {
  const TimePoint now = world_.now.wall;
  std::vector<Event> results;
  if (const auto* claim = std::get_if<ClaimJobs>(&request)) {
    storage::Claim claimed = store_.claim(epoch(), now, *claim);
    results.emplace_back(JobsClaimed{.jobs = std::move(claimed.jobs),
                                     .next_due = claimed.next_due,
                                     .fencing_token = store_.fencing_token(),
                                     .is_of_backlogs = !claim->backlogs.empty()});
  } else if (const auto* load = std::get_if<LoadJob>(&request)) {
    storage::SharedLoad loaded = store_.load_shared(epoch(), load->id);
    results.emplace_back(
        JobLoaded{load->id, std::move(loaded.job), loaded.held_elsewhere, store_.fencing_token()});
  } else if (const auto* offer = std::get_if<OfferTypes>(&request)) {
    store_.offer(epoch(), offer->types, now, 1000);
  } else {
    store_.confirm_settings(epoch(), std::get<ConfirmSettings>(request).revision);
  }
  take_news({}, std::move(results));
}

/// In the committer's order: settings, the operation's results, mail, due jobs.
void ClusterHost::take_news(storage::NewsWanted wanted, std::vector<Event> results) {
  storage::News news = store_.news(epoch(), wanted);
  if (news.settings_revision) post(read_settings(*news.settings_revision));
  for (Event& result : results) post(std::move(result));
  for (Mail& mail : news.mail) post(std::move(mail));
  if (news.has_due_jobs) outcomes_.push_back({.woke = true});
}

SettingsChanged ClusterHost::read_settings(std::uint64_t revision) const {
  const storage::MemoryRecord& record = world_.shared.record();
  SettingsChanged settings{revision, record.subscriptions};
  for (const auto& [key, row] : record.definitions) settings.queues_and_limits.push_back(row);
  return settings;
}

}  // namespace stepd::cluster_tests
