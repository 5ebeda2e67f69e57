#include "host/features/dtm/dtm_operator.hpp"

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/serialize.hpp>
#include <charconv>
#include <chrono>
#include <optional>
#include <utility>
#include <vector>

#include "host/core/rules/dtm_verbs.hpp"
#include "host/features/audited.hpp"
#include "host/features/dtm/dtm_rows.hpp"
#include "host/features/dtm/dtm_state.hpp"
#include "host/features/dtm/dtm_text.hpp"
#include "host/features/dtm/dtm_topics.hpp"
#include "host/features/dtm/dtm_verbs.hpp"
#include "model/codec.hpp"
#include "model/dtm_key.hpp"

namespace stepd::http {
namespace {

namespace json = boost::json;
using engine::JobWord;

constexpr std::size_t jobs_at_once = 200;
constexpr std::size_t examined_max = 10'000;

std::optional<std::int64_t> number_in(std::string_view query, std::string_view name) {
  constexpr std::int64_t most = 200'000'000'000'000;  // as milliseconds, in the year 8307
  const std::string text = dtm_parameter(query, name);
  if (text.empty()) return std::nullopt;
  std::int64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc() || end != text.data() + text.size() || value < 0) {
    refuse(400, "bad_query", std::string(name) + " must be an integer from 0 on");
  }
  return std::min(value, most);
}

std::size_t limit_in(std::string_view query) {
  return static_cast<std::size_t>(
      std::clamp<std::int64_t>(number_in(query, "limit").value_or(100), 1, 1000));
}

std::optional<engine::JobId> first_id_in(std::string_view query, std::string_view name) {
  const auto unix_ms = number_in(query, name);
  if (!unix_ms) return std::nullopt;
  return engine::first_id_from(engine::TimePoint(std::chrono::milliseconds(*unix_ms)));
}

std::vector<JobWord> unsettled_words() {
  return {JobWord::prepared, JobWord::queued, JobWord::running,     JobWord::waiting,
          JobWord::paused,   JobWord::parked, JobWord::compensating};
}

/// Nothing: the job is no transaction.
std::optional<DtmState> state_in(const Scope& scope, const storage::JobLine& line) {
  // Every transaction has such a key, so the other jobs need not be read.
  if (!engine::is_dtm_key(line.key)) return std::nullopt;
  const auto job = scope.host.reader().find(line.id);
  if (!job || !engine::is_dtm_transaction(engine::decode_definition(job->definition))) {
    return std::nullopt;
  }
  return load_dtm_state(scope, line.id);
}

storage::JobSearch search_in(std::string_view query) {
  storage::JobSearch search{.filter = {.tenant = std::string(dtm_tenant)},
                            .from = first_id_in(query, "createTimeStart").value_or(engine::JobId{}),
                            .before = first_id_in(query, "createTimeEnd"),
                            .limit = jobs_at_once,
                            .examined_max = examined_max};
  const std::string type = dtm_parameter(query, "transType");
  if (!type.empty()) search.filter.name = "dtm." + type;
  const std::string status = dtm_parameter(query, "status");
  if (!status.empty() && status != "succeed" && status != "failed") {
    search.filter.words = unsettled_words();
  }
  const std::string position = dtm_parameter(query, "position");
  if (position.empty()) return search;
  const auto last = engine::parse_job_id(position);
  if (!last) refuse(400, "bad_query", "position must be the next_position of an earlier answer");
  search.before = std::min(*last, search.before.value_or(*last));
  return search;
}

json::object page_of(json::array transactions, const std::optional<engine::JobId>& next) {
  json::object page;
  page["transactions"] = std::move(transactions);
  page["next_position"] = next ? engine::to_text(*next) : "";
  return page;
}

json::object kv_of(const std::string& name, const DtmTopic& topic) {
  json::array subscribers;
  for (const DtmSubscriber& each : topic.subscribers) {
    subscribers.push_back(json::object{{"url", each.url}, {"remark", each.remark}});
  }
  return {{"cat", "topics"},
          {"k", name},
          {"v", json::serialize(subscribers)},
          {"version", topic.version}};
}

std::map<std::string, DtmTopic> topics_in(const Scope& scope, std::string_view query) {
  const std::string category = dtm_parameter(query, "cat");
  if (!category.empty() && category != "topics") return {};
  return dtm_topics(scope);
}

/// Checks the role, and records the call before `work` runs (X12).
template <class Work>
auto as_operator(const Scope& scope, std::string_view call, const std::string& gid, Work work) {
  const access::Deed deed{.tenant = std::string(dtm_tenant),
                          .verb = "dtm",
                          .object = gid,
                          .details = "/api/dtmsvr/" + std::string(call)};
  demand(scope, access::Role::operate, deed);
  Announced announced(scope, deed);
  auto result = announced.unless_refused(work);
  announced.conclude({.outcome = access::outcome_done});
  return result;
}

/// Nothing: it has finished and is removed.
std::optional<DtmState> known_state(const Scope& scope, const std::string& gid) {
  const auto job = dtm_job_of(scope, gid);
  if (!job) refuse(404, "not_found", "no trans with gid: " + gid + " found");
  return load_dtm_state(scope, *job);
}

json::object reset_cron_time(const Scope& scope, engine::TimePoint beyond, std::size_t limit) {
  const storage::JobFilter filter{.tenant = std::string(dtm_tenant), .words = unsettled_words()};
  std::size_t count = 0;
  std::optional<engine::JobId> before;
  while (true) {
    const auto lines = scope.host.reader().page(filter, before, jobs_at_once);
    if (lines.empty()) return {{"succeed_count", count}, {"has_remaining", false}};
    before = lines.back().id;
    for (const storage::JobLine& line : lines) {
      const auto state = state_in(scope, line);
      const auto next = state ? next_dtm_try(*state) : std::nullopt;
      if (!state || !next || next->at <= beyond) continue;
      if (count == limit) return {{"succeed_count", count}, {"has_remaining", true}};
      hurry_dtm_job(scope, *state);
      ++count;
    }
  }
}

}  // namespace

json::object dtm_all(const Scope& scope, std::string_view query) {
  json::array found;
  if (const std::string gid = dtm_parameter(query, "gid"); !gid.empty()) {
    const auto job = dtm_job_of(scope, gid);
    const auto state = job ? load_dtm_state(scope, *job) : std::nullopt;
    if (!state) return {{"transactions", nullptr}, {"next_position", ""}};
    found.push_back(dtm_facts_of(*state));
    return page_of(std::move(found), std::nullopt);
  }
  const std::string status = dtm_parameter(query, "status");
  const std::size_t limit = limit_in(query);
  storage::JobSearch search = search_in(query);
  std::uint64_t bytes = 0;
  for (std::size_t examined = 0; examined < examined_max;) {
    const storage::FoundJobs jobs = scope.host.reader().search(search);
    if (jobs.lines.empty() && !jobs.looked_to) return page_of(std::move(found), std::nullopt);
    for (const storage::JobLine& line : jobs.lines) {
      const auto state = state_in(scope, line);
      if (!state || (!status.empty() && name_of(state->status()) != status)) continue;
      found.push_back(dtm_facts_of(*state));
      bytes += state->job.definition->args.view().size();
      if (found.size() == limit || bytes > scope.settings.document_bytes_max) {
        return page_of(std::move(found), line.id);
      }
    }
    search.before = jobs.looked_to ? jobs.looked_to : jobs.lines.back().id;
    examined += std::max(jobs.examined, jobs_at_once);
  }
  return page_of(std::move(found), search.before);
}

json::object dtm_query_kv(const Scope& scope, std::string_view query) {
  const std::string key = dtm_parameter(query, "key");
  json::object answer;
  json::array& found = answer["kv"].emplace_array();
  for (const auto& [name, topic] : topics_in(scope, query)) {
    if (key.empty() || name == key) found.push_back(kv_of(name, topic));
  }
  return answer;
}

json::object dtm_scan_kv(const Scope& scope, std::string_view query) {
  const std::size_t limit = limit_in(query);
  const auto topics = topics_in(scope, query);
  json::array found;
  std::string last;
  auto next = topics.upper_bound(dtm_parameter(query, "position"));
  for (; next != topics.end() && found.size() < limit; ++next) {
    found.push_back(kv_of(next->first, next->second));
    last = next->first;
  }
  json::object answer{{"next_position", next == topics.end() ? "" : last}};
  answer["kv"] = std::move(found);
  return answer;
}

DtmOutcome dtm_force_stop(const Scope& scope, const std::string& gid) {
  check_dtm_gid(gid);
  return as_operator(scope, "forceStop", gid, [&] {
    const auto state = known_state(scope, gid);
    const bool is_open =
        state && state->status() != DtmStatus::succeed && state->status() != DtmStatus::failed;
    if (is_open && force_stop_dtm_job(scope, state->job.id)) return DtmOutcome{};
    return dtm_failure("global transaction force stop error: it has finished.");
  });
}

void dtm_reset_next_cron_time(const Scope& scope, const std::string& gid) {
  check_dtm_gid(gid);
  as_operator(scope, "resetNextCronTime", gid, [&] {
    const auto state = known_state(scope, gid);
    if (state) hurry_dtm_job(scope, *state);
    return state.has_value();
  });
}

json::object dtm_reset_cron_time(const Scope& scope, std::string_view query) {
  constexpr std::int64_t timeout_default = 105;
  constexpr std::int64_t timeout_max = 100LL * 365 * 24 * 3600;
  const std::chrono::seconds timeout(
      std::min(number_in(query, "timeout").value_or(timeout_default), timeout_max));
  const std::size_t limit = limit_in(query);
  return as_operator(scope, "resetCronTime", "", [&] {
    return reset_cron_time(scope, scope.host.now().wall + timeout, limit);
  });
}

}  // namespace stepd::http
