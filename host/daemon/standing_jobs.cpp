#include "host/daemon/standing_jobs.hpp"

#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "host/daemon/finding_texts.hpp"
#include "host/daemon/log.hpp"
#include "host/definition/validate.hpp"
#include "host/model/codec.hpp"
#include "host/model/damage.hpp"
#include "host/model/database.hpp"
#include "host/rules/why.hpp"
#include "host/text/json_cursor.hpp"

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
          .source = "stepd_outbox"};
}

StandingJob receiving_from(const BrokerConfig& broker, const std::string& source,
                           const std::string& tenant) {
  const std::string place = engine::for_tenant(source, tenant);
  return {.name = "inbox",
          .tenant = tenant,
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
    if (!database.outbox) continue;
    for (const std::string& tenant : database.tenants) {
      jobs.push_back(fetching_from(database, tenant));
    }
  }
  for (const BrokerConfig& broker : config.brokers) {
    for (const auto& [source, type] : broker.receive) {
      // What a source that names no tenant has is the first one's.
      const bool is_of_each = source.find(engine::tenant_mark) != std::string::npos;
      for (const std::string& tenant : broker.tenants) {
        if (is_of_each || tenant == broker.tenants.front()) {
          jobs.push_back(receiving_from(broker, source, tenant));
        }
      }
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

std::vector<StandingJob> missing_or_cancelled(std::vector<StandingJob> jobs, runtime::Host& host) {
  std::erase_if(jobs, [&host](const StandingJob& standing) {
    const auto line = job_of_today(standing, host.reader(), host.now().wall);
    return line && line->head.word != engine::JobWord::cancelled;
  });
  return jobs;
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
    const auto config = config_.snapshot();
    const std::vector<StandingJob> all = standing_jobs(*config);
    try {
      submit_standing_jobs(submits_all ? all : missing_or_cancelled(all, host_), *config, host_);
    } catch (const std::runtime_error& error) {
      log::warn("outbox and broker jobs not renewed" + log::field("reason", error.what()));
    }
    lock.lock();
    has_submitted_ = !has_new_config_;
    changed_.notify_all();
    changed_.wait_for(lock, stop, look_every, [this] { return has_new_config_; });
  }
}

std::vector<http::Finding> stalled_standing_jobs(const Config& config, storage::Reader& reader,
                                                 engine::TimePoint now,
                                                 std::uint32_t failures_min) {
  std::vector<http::Finding> findings;
  for (const StandingJob& standing : standing_jobs(config)) {
    const auto line = job_of_today(standing, reader, now);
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
