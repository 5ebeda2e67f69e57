#include "host/features/connectors/standing_jobs.hpp"

#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "host/config/log.hpp"
#include "host/core/definition/validate.hpp"
#include "host/core/rules/why.hpp"
#include "host/features/connectors/broker_config.hpp"
#include "host/features/connectors/database_config.hpp"
#include "host/features/doctor/finding_texts.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/database.hpp"

namespace stepd::daemon {
namespace {

using std::chrono::days;

/// Each goes on for so long after the next one is to have begun.
constexpr std::chrono::hours overlap{1};

/// What is to go on all the time, in a step that is told until when.
struct StandingJob {
  std::string name;
  std::string tenant;
  std::string key;  // apart from the day
  std::string step_id;
  std::string type;
  std::string args;  // members of a JSON object
  // For the doctor's findings.
  std::string check;
  std::string server;
  std::string source;
  bool needs_claim = false;  // It reads an outbox that the configuration does not state (P19).
};

StandingJob fetching_from(const DatabaseConfig& database, const std::string& tenant) {
  const std::string name = engine::for_tenant(database.name, tenant);
  return {.name = "outbox",
          .tenant = tenant,
          .key = "outbox/" + database.driver + "/" + name,
          .step_id = "fetch",
          .type = database.driver + ".fetch",
          .args = "\"database\":" + text::in_quotes(name),
          .check = "databases",
          .server = name,
          .source = "stepd_outbox",
          .needs_claim = !database.outbox.has_value()};
}

StandingJob receiving_from(const BrokerConfig& broker, const TenantSource& source) {
  const std::string& place = source.name;
  return {.name = "inbox",
          .tenant = source.tenant,
          .key = "inbox/" + broker.driver + "/" + broker.name + "/" + place,
          .step_id = "receive",
          .type = broker.driver + ".receive",
          .args = "\"broker\":" + text::in_quotes(broker.name) +
                  ",\"source\":" + text::in_quotes(place),
          .check = "brokers",
          .server = broker.name,
          .source = text::in_quotes(place)};
}

std::vector<StandingJob> standing_jobs(const Config& config) {
  std::vector<StandingJob> jobs;
  for (const DatabaseConfig& database : config.databases) {
    if (!may_have_outbox(database)) continue;
    for (const std::string& tenant : database.tenants) {
      jobs.push_back(fetching_from(database, tenant));
    }
  }
  for (const BrokerConfig& broker : config.brokers) {
    for (const TenantSource& source : sources_of(broker)) {
      jobs.push_back(receiving_from(broker, source));
    }
  }
  return jobs;
}

std::string key_for_today(const StandingJob& standing, engine::TimePoint now) {
  const auto today = std::chrono::floor<days>(now);
  return standing.key + "/" + std::to_string(today.time_since_epoch().count());
}

/// Named by its key: of each day there is one.
runtime::JobOffer offer_for_today(const StandingJob& standing, const Config& config,
                                  const engine::Catalogue& catalogue, engine::TimePoint now) {
  const auto today = std::chrono::floor<days>(now);
  const auto until = std::chrono::floor<std::chrono::milliseconds>(today + days(1) + overlap);
  const std::string args = "{" + standing.args + ",\"until_unix_ms\":" +
                           std::to_string(until.time_since_epoch().count()) + "}";
  engine::JobDefinition job{.name = standing.name, .tenant = standing.tenant, .is_own = true};
  job.key = key_for_today(standing, now);
  job.args = text::JsonText("{}");
  job.steps.push_back(
      {.id = standing.step_id, .type = standing.type, .args = text::JsonText(args)});
  job.steps.front().retry.attempts_max = 0;  // without end
  job = engine::validate(std::move(job), catalogue, config.retry, config.limits).definition;
  runtime::JobOffer offer{.encoded = engine::encode(job)};
  // It fails where the configuration asks for it no more, and is cancelled by operators.
  offer.key = engine::SubmitKey{
      .key = job.key, .content = {std::string(32, '\0')}, .rerun_unsuccessful = true};
  offer.definition = std::make_shared<const engine::JobDefinition>(std::move(job));
  return offer;
}

std::optional<storage::JobLine> job_of_today(const StandingJob& standing, storage::Reader& reader,
                                             engine::TimePoint now) {
  storage::JobFilter filter;
  filter.tenant = standing.tenant;
  filter.key = key_for_today(standing, now);
  auto lines = reader.page(filter, {}, 1);
  if (lines.empty()) return std::nullopt;
  return std::move(lines.front());
}

/// Finds the unsettled jobs of sources and outboxes that have one of some words, whatever their
/// day.
class OpenJobs {
 public:
  OpenJobs(storage::Reader& reader, std::vector<engine::JobWord> words)
      : reader_(reader), words_(std::move(words)) {}

  std::optional<storage::JobLine> of(const StandingJob& standing) {
    const auto [lines, is_new] = lines_.try_emplace({standing.tenant, standing.name});
    if (is_new) {
      constexpr std::size_t lines_max = 10'000;
      storage::JobFilter filter;
      filter.tenant = standing.tenant;
      filter.words = words_;
      filter.name = standing.name;
      for (storage::JobLine& line : reader_.page(filter, {}, lines_max)) {
        lines->second.emplace(line.key.substr(0, line.key.rfind('/')), line);
      }
    }
    const auto found = lines->second.find(standing.key);
    return found == lines->second.end() ? std::nullopt : std::optional(found->second);
  }

 private:
  storage::Reader& reader_;
  std::vector<engine::JobWord> words_;
  std::map<std::pair<std::string, std::string>, std::map<std::string, storage::JobLine>> lines_;
};

/// Returns whether the pause holds. The jobs of two days overlap, and a pause of one stops the
/// other too. If a job runs beside it after that time, the previous release has passed it (P20).
bool enforce_pause(const storage::JobLine& paused, const StandingJob& standing,
                   runtime::Host& host) {
  const engine::TimePoint now = host.now().wall;
  const bool may_overlap = paused.key == key_for_today(standing, now) ||
                           paused.key == key_for_today(standing, now - 2 * overlap);
  for (const engine::TimePoint day : {now, now - days(1)}) {
    const auto other = job_of_today(standing, host.reader(), day);
    if (!other || engine::is_settled(other->head.word)) continue;
    if (other->head.word == engine::JobWord::paused) continue;
    host.tell(may_overlap ? other->id : paused.id,
              {.kind = engine::Verb::Kind::cancel,
               .reason = may_overlap ? "job " + engine::to_text(paused.id) + " is paused"
                                     : "job " + engine::to_text(other->id) + " has replaced it",
               .actor = "stepd"},
              standing.tenant);
    return may_overlap;
  }
  return true;
}

void submit_standing_jobs(const std::vector<StandingJob>& jobs, const Config& config,
                          runtime::Host& host) {
  if (jobs.empty()) return;
  std::vector<runtime::JobOffer> offers;
  offers.reserve(jobs.size());
  const auto catalogue = host.catalogue();
  for (const StandingJob& standing : jobs) {
    offers.push_back(offer_for_today(standing, config, *catalogue, host.now().wall));
  }
  const auto answers = host.submit(std::move(offers));
  for (std::size_t at = 0; at < answers.size(); ++at) {
    const auto* taken = std::get_if<runtime::KeyTaken>(&answers[at]);
    if (!taken) continue;  // a store that takes nothing in now says so by itself
    log::warn("nothing fetched, the key is that of another job job=" + engine::to_text(taken->id) +
              log::field("tenant", jobs[at].tenant));
  }
}

/// Empty if the step works, or only waits for its turn on a connection.
std::string failure_of(const engine::StepState& step, std::uint32_t failures_min) {
  if (const auto* parked = std::get_if<engine::Parked>(&step.condition)) {
    return engine::in_words(parked->error);
  }
  if (const auto* abandoned = std::get_if<engine::Abandoned>(&step.condition)) {
    return engine::in_words(abandoned->error);
  }
  // The error stays while the next attempt runs, and a call that works clears it.
  const bool fails = step.attempts >= failures_min && !step.last_error.code.empty() &&
                     step.last_error.code != "database_busy";
  return fails ? engine::in_words(step.last_error) : "";
}

std::optional<http::Finding> stall_of(const StandingJob& standing, const engine::JobState& job,
                                      std::uint32_t failures_min) {
  FindingValues values{{"name", standing.server},
                       {"tenant", standing.tenant},
                       {"job", engine::to_text(job.id)},
                       {"source", standing.source}};
  if (job.paused) return finding_of(standing.check, found::reading_job_paused, std::move(values));
  const std::string failure = failure_of(job.steps.front(), failures_min);
  if (failure.empty()) return std::nullopt;
  values.emplace("error", failure);
  return finding_of(standing.check, found::reading_job_fails, std::move(values));
}

}  // namespace

void StandingJobs::start() {
  if (standing_jobs(*config_.snapshot()).empty()) return;
  std::unique_lock lock(mutex_);
  has_new_config_ = true;
  has_submitted_ = false;
  changed_.notify_all();
  if (!thread_.joinable()) {
    thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
  }
  changed_.wait_for(lock, std::chrono::seconds(2), [this] { return has_submitted_; });
}

void StandingJobs::renew(bool submits_all) try {
  const auto config = config_.snapshot();
  std::vector<StandingJob> jobs = standing_jobs(*config);
  OpenJobs paused(host_.reader(), {engine::JobWord::paused});
  std::erase_if(jobs, [&](const StandingJob& standing) {
    if (const auto line = paused.of(standing); line && enforce_pause(*line, standing, host_)) {
      return true;
    }
    if (standing.needs_claim && !outboxes_.is_ours(standing.tenant, standing.server)) return true;
    const auto line =
        submits_all ? std::nullopt : job_of_today(standing, host_.reader(), host_.now().wall);
    return line && line->head.word != engine::JobWord::cancelled;
  });
  submit_standing_jobs(jobs, *config, host_);
} catch (const std::runtime_error& error) {
  log::warn("outbox and broker jobs not renewed" + log::field("reason", error.what()));
}

void StandingJobs::run(const std::stop_token& stop) {
  constexpr std::chrono::seconds look_every{5};
  constexpr std::chrono::minutes submit_all_every{10};
  auto submit_all_at = std::chrono::steady_clock::now();
  std::unique_lock lock(mutex_);
  while (!stop.stop_requested()) {
    const bool submits_all =
        std::exchange(has_new_config_, false) || std::chrono::steady_clock::now() >= submit_all_at;
    lock.unlock();
    if (submits_all) submit_all_at = std::chrono::steady_clock::now() + submit_all_every;
    renew(submits_all);
    lock.lock();
    has_submitted_ = !has_new_config_;
    changed_.notify_all();
    lock.unlock();
    if (outboxes_.look(connections_)) renew(true);
    lock.lock();
    changed_.wait_for(lock, stop, look_every, [this] { return has_new_config_; });
  }
}

std::set<std::string> claimed_outboxes(const Config& config, storage::Reader& reader) {
  using enum engine::JobWord;
  OpenJobs open(reader, {queued, running, waiting, paused});
  std::set<std::string> names;
  for (const StandingJob& standing : standing_jobs(config)) {
    if (standing.needs_claim && open.of(standing)) names.insert(standing.server);
  }
  return names;
}

std::vector<http::Finding> stalled_standing_jobs(const Config& config, storage::Reader& reader,
                                                 engine::TimePoint now,
                                                 std::uint32_t failures_min) {
  std::vector<http::Finding> findings;
  OpenJobs paused(reader, {engine::JobWord::paused});
  for (const StandingJob& standing : standing_jobs(config)) {
    const auto line =
        paused.of(standing).or_else([&] { return job_of_today(standing, reader, now); });
    if (!line || line->head.word == engine::JobWord::cancelled) continue;
    const auto job = engine::unless_damaged(reader.find(line->id));
    if (!job) continue;
    try {
      auto stall = stall_of(standing, engine::fold(*job), failures_min);
      if (stall) findings.push_back(*std::move(stall));
    } catch (const engine::UnreadableRecord&) {
      continue;  // Such a job is parked, and asks for attention.
    }
  }
  return findings;
}

}  // namespace stepd::daemon
