#include "host/features/dtm/dtm_job.hpp"

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/serialize.hpp>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "base/encoding/url.hpp"
#include "base/encoding/utf8.hpp"
#include "host/features/dtm/dtm_text.hpp"
#include "host/features/dtm/dtm_topics.hpp"
#include "host/features/jobs/job_offer.hpp"
#include "host/features/posting.hpp"
#include "host/features/quotas/quota_checks.hpp"
#include "model/dtm_key.hpp"
#include "model/enumerators.hpp"
#include "model/name_check.hpp"

namespace stepd::http {
namespace {

namespace json = boost::json;

constexpr std::int64_t timeout_to_fail_default = 35;
constexpr std::int64_t retry_interval_default = 10;
constexpr std::int64_t prepared_saga_lasts = 365LL * 24 * 3600;
constexpr std::size_t name_bytes_max = 200;

std::string in_seconds(std::int64_t seconds) { return std::to_string(seconds) + "s"; }

std::int64_t unix_ms_after(engine::TimePoint now, std::int64_t seconds) {
  const auto then = now + std::chrono::seconds(seconds);
  return std::chrono::ceil<std::chrono::milliseconds>(then).time_since_epoch().count();
}

/// "01" for the first.
std::string numbered(std::size_t index) {
  const std::string number = std::to_string(index + 1);
  return number.size() < 2 ? "0" + number : number;
}

std::int64_t interval_of(const DtmOptions& options) {
  if (options.retry_interval > 0) return options.retry_interval;
  return options.timeout_to_fail > 0 ? std::min(options.timeout_to_fail, retry_interval_default)
                                     : retry_interval_default;
}

/// Back-checks are paced by this name: "http://shop:8080".
std::string application_in(std::string_view url) {
  const text::WebUrlParts parts = text::split_web_url(url);
  const std::string origin = std::string(parts.scheme).append(parts.server);
  return origin.empty() ? "dtm" : text::readable(origin, name_bytes_max / 2);
}

json::object literal(json::object args) {
  json::object wrapped;
  wrapped["$literal"] = std::move(args);
  return wrapped;
}

std::size_t size_as_json(std::string_view text) {
  return json::serialize(json::string_view(text)).size();
}

/// A share of the memory for building jobs. Together, the large jobs that this process is building
/// have at most twice the size limit of one.
class Reservation {
 public:
  /// Waits for room, and throws Refusal if there is none in time.
  Reservation(const Scope& scope, std::uint64_t bytes) : bytes_(bytes) {
    constexpr std::chrono::seconds wait_max{5};
    Pool& all = pool();
    std::unique_lock lock(all.mutex);
    const auto fits = [&] { return all.bytes + bytes <= 2 * scope.settings.job_bytes_max; };
    if (!all.freed.wait_for(lock, wait_max, fits)) {
      refuse(503, "busy", "too many large transactions are being stored: send the request again");
    }
    all.bytes += bytes;
  }
  Reservation(const Reservation&) = delete;
  Reservation& operator=(const Reservation&) = delete;
  ~Reservation() {
    Pool& all = pool();
    const std::scoped_lock lock(all.mutex);
    all.bytes -= bytes_;
    all.freed.notify_all();
  }

 private:
  struct Pool {
    std::mutex mutex;
    std::condition_variable freed;
    std::uint64_t bytes = 0;
  };
  static Pool& pool() {
    static Pool shared;
    return shared;
  }

  std::uint64_t bytes_;
};

class JobBuilder {
 public:
  JobBuilder(const Scope& scope, const DtmTransaction& transaction)
      : scope_(scope),
        sent_(transaction),
        now_(scope.host.now().wall),
        custom_(dtm_custom_of(transaction)),
        manner_(dtm_manner_of(transaction, now_)),
        is_saga_(transaction.trans_type == "saga") {}

  [[nodiscard]] engine::ParsedJob build(DtmStart start) {
    const bool has_steps = is_saga_ || sent_.trans_type == "msg";
    const bool is_prepared = has_steps && start == DtmStart::prepared;
    json::object job{{"name", "dtm." + sent_.trans_type}, {"key", dtm_key(sent_.gid)}};
    job["steps"] = has_steps ? branch_steps() : json::array({json::value(deciding_step())});
    job["args"] = request();
    if (is_saga_ && sent_.options.timeout_to_fail > 0) {
      job["deadline"] = in_seconds(sent_.options.timeout_to_fail);
    }
    if (is_prepared) {
      job["transaction"] = {{"database", application_in(sent_.query_prepared)},
                            {"check_after", in_seconds(patience())}};
    }
    engine::ParsedJob parsed = engine::parse_job(json::serialize(job), scope_.settings.limits);
    const auto& types = engine::enumerators<engine::DtmType>;
    parsed.definition.dtm =
        static_cast<engine::DtmType>(std::ranges::find(types, sent_.trans_type) - types.begin());
    if (is_prepared && parsed.problems.empty()) ask_application(parsed.definition.steps.back());
    return parsed;
  }

 private:
  /// A branch of a saga or message.
  struct Planned {
    std::string id;
    std::size_t step = 0;
    std::string_view action;
  };

  [[nodiscard]] std::int64_t patience() const {
    if (sent_.options.timeout_to_fail > 0) return sent_.options.timeout_to_fail;
    return is_saga_ ? prepared_saga_lasts : timeout_to_fail_default;
  }

  [[nodiscard]] json::object request() const {
    const DtmOptions& options = sent_.options;
    json::object args;
    const auto keep = [&args](std::string_view name, const auto& value) {
      if (value != std::remove_cvref_t<decltype(value)>{}) args[name] = value;
    };
    if (sent_.protocol != "http") keep("protocol", sent_.protocol);
    keep("query_prepared", sent_.query_prepared);
    keep("custom_data", sent_.custom_data);
    keep("timeout_to_fail", options.timeout_to_fail);
    keep("request_timeout", options.request_timeout);
    keep("retry_interval", options.retry_interval);
    keep("retry_limit", options.retry_limit);
    keep("concurrent", options.concurrent);
    keep("wait_result", options.wait_result);
    keep("topics", topic_steps_);
    if (sent_.steps.empty()) args["gid"] = sent_.gid;
    return args;
  }

  void plan_topic(std::vector<Planned>& planned, std::size_t step, const std::string& name) {
    if (!topics_) topics_ = dtm_topics(scope_);
    const auto topic = topics_->find(name);
    if (topic == topics_->end() || topic->second.subscribers.empty()) {
      refuse(404, "no_topic", "topic not found");
    }
    topic_steps_[numbered(step)] = sent_.steps[step].action;
    const std::vector<DtmSubscriber>& all = topic->second.subscribers;
    for (std::size_t index = 0; index < all.size(); ++index) {
      std::string id = numbered(step);
      if (all.size() > 1) id.append("-").append(numbered(index));
      planned.push_back({std::move(id), step, all[index].url});
    }
  }

  [[nodiscard]] std::vector<Planned> plan() {
    constexpr std::string_view mark = "topic://";
    std::vector<Planned> planned;
    planned.reserve(sent_.steps.size());
    for (std::size_t step = 0; step < sent_.steps.size(); ++step) {
      const std::string& action = sent_.steps[step].action;
      if (!is_saga_ && action.starts_with(mark)) {
        plan_topic(planned, step, action.substr(mark.size()));
      } else {
        planned.push_back({numbered(step), step, action});
      }
      if (planned.size() > scope_.settings.limits.steps_max) {
        refuse(413, "too_many_steps",
               "the transaction has more than " + std::to_string(scope_.settings.limits.steps_max) +
                   " branches: split it");
      }
    }
    return planned;
  }

  /// Each branch holds a copy of the headers and of its step's payload, so a small request can
  /// describe a huge job.
  [[nodiscard]] json::array branch_steps() {
    constexpr std::size_t step_overhead = 150;
    constexpr std::uint64_t large_from = 64U << 10U;
    const std::vector<std::string_view> payloads = dtm_payloads_of(sent_);
    const std::vector<Planned> planned = plan();
    const std::size_t shared = json::serialize(manner_).size() + step_overhead;
    std::vector<std::size_t> step_bytes;
    step_bytes.reserve(sent_.steps.size());
    for (std::size_t step = 0; step < sent_.steps.size(); ++step) {
      json::object stored;
      put_dtm_payload(stored, payloads[step]);
      step_bytes.push_back(size_as_json(stored.at("payload").as_string()) +
                           size_as_json(sent_.steps[step].compensate));
    }
    std::uint64_t bytes = 0;
    for (const Planned& each : planned) {
      const std::size_t own = shared + size_as_json(each.action) + step_bytes[each.step];
      check_dtm_size("a branch with its headers", own, scope_.settings.limits.args_bytes_max);
      bytes += own;
    }
    check_dtm_size("the transaction, with its headers counted for each branch,", bytes,
                   scope_.settings.job_bytes_max);
    if (bytes >= large_from) reservation_.emplace(scope_, bytes);
    json::array steps;
    for (const Planned& each : planned) steps.push_back(branch_step(each, payloads[each.step]));
    // A job needs a step, and a transaction does not.
    if (steps.empty()) steps.push_back(json::object{{"id", "none"}, {"step", "dtm.void"}});
    return steps;
  }

  [[nodiscard]] json::object branch_step(const Planned& branch, std::string_view payload) const {
    json::object args{{"branch_id", branch.id}, {"action", branch.action}};
    if (is_saga_) args["compensate"] = sent_.steps[branch.step].compensate;
    put_dtm_payload(args, payload);
    args["manner"] = manner_;
    json::object step{{"id", branch.id}, {"step", is_saga_ ? "dtm.branch" : "dtm.message"}};
    step["args"] = literal(std::move(args));
    if (!(is_saga_ ? custom_.concurrent : sent_.options.concurrent)) return step;
    json::array& after = step["after"].emplace_array();
    const auto order = custom_.orders.find(branch.step);
    if (order == custom_.orders.end()) return step;
    for (const std::size_t before : order->second) after.emplace_back(numbered(before));
    return step;
  }

  [[nodiscard]] json::object deciding_step() const {
    const bool is_workflow = sent_.trans_type == "workflow";
    json::object args{{"manner", manner_}};
    args["until_unix_ms"] =
        unix_ms_after(now_, is_workflow ? interval_of(sent_.options) : patience());
    if (is_workflow) {
      args["url"] = sent_.query_prepared;
      args["name"] = custom_.name;
      args["data_base64"] = custom_.data;
    } else {
      args["trans_type"] = sent_.trans_type;
      args["timeout_to_fail"] = patience();
    }
    return {{"id", is_workflow ? "decision" : "branches"},
            {"step", is_workflow ? "dtm.workflow" : "dtm.two_phase"},
            {"args", literal(std::move(args))}};
  }

  /// The back-check asks the application, and not a database.
  void ask_application(engine::StepDefinition& step) const {
    json::object question{{"url", sent_.query_prepared}, {"manner", manner_}};
    if (is_saga_) question["expires"] = true;
    step.type = "dtm.committed";
    step.args = text::JsonText(json::serialize(question));
  }

  const Scope& scope_;
  const DtmTransaction& sent_;
  const engine::TimePoint now_;
  const DtmCustom custom_;
  const json::object manner_;
  const bool is_saga_;
  std::optional<std::map<std::string, DtmTopic>> topics_;  // read for the first that is named
  json::object topic_steps_;                               // their actions, by step number
  std::optional<Reservation> reservation_;                 // of a large job
};

}  // namespace

std::string dtm_key(std::string_view gid) {
  std::string key(engine::dtm_key_prefix);
  if (key.size() + gid.size() <= name_bytes_max && engine::is_printable(gid))
    return key.append(gid);
  // Longer than a gid of these characters can be, so that it is no other's key.
  const std::string digest = dtm_digest(gid);
  return key + "sha256:" + digest + std::string(digest.size(), '-');
}

json::object dtm_manner_of(const DtmTransaction& transaction, engine::TimePoint now) {
  const DtmOptions& options = transaction.options;
  json::object manner{{"gid", transaction.gid}};
  json::object& headers = manner["headers"].emplace_object();
  for (const auto& [name, value] : options.branch_headers) headers[name] = value;
  if (options.request_timeout > 0) manner["timeout"] = in_seconds(options.request_timeout);
  if (options.retry_interval > 0 || interval_of(options) != retry_interval_default) {
    manner["interval"] = in_seconds(interval_of(options));
  }
  if (transaction.protocol == "json-rpc") manner["json_rpc"] = true;
  if (transaction.protocol == "grpc") manner["grpc"] = true;
  if (transaction.trans_type == "saga" && options.retry_limit > 0) {
    manner["retry_limit"] = options.retry_limit;
  }
  const std::int64_t delay = transaction.trans_type == "msg" ? dtm_custom_of(transaction).delay : 0;
  if (delay > 0) manner["not_before_unix_ms"] = unix_ms_after(now, delay);
  return manner;
}

DtmOffered offer_dtm_job(const Scope& scope, const DtmTransaction& transaction, DtmStart start) {
  check_dtm_size("custom_data", transaction.custom_data.size(),
                 scope.settings.limits.args_bytes_max);
  const std::string tenant(dtm_tenant);
  JobBuilder builder(scope, transaction);  // holds its reservation until the job is stored
  Judged judged =
      within_quotas(scope, judge(builder.build(start), {scope, tenant, scope.host.catalogue()}));
  if (const auto* problem = std::get_if<Problem>(&judged.result)) throw Refusal(*problem);
  std::vector<runtime::JobOffer> offers;
  offers.push_back(std::move(std::get<runtime::JobOffer>(judged.result)));
  const runtime::SubmitAnswer answer = scope.host.submit(std::move(offers)).front();
  if (const auto* accepted = std::get_if<runtime::JobAccepted>(&answer)) {
    return {accepted->id, true};
  }
  if (const auto* existing = std::get_if<runtime::JobExists>(&answer)) return {existing->id};
  if (const auto* taken = std::get_if<runtime::KeyTaken>(&answer)) return {taken->id};
  if (const auto* unfit = std::get_if<runtime::NotStorable>(&answer)) {
    refuse(422, "not_storable", unfit->message);
  }
  refuse_for_now(scope.host, "the transaction is not on disk: send it again");
}

void check_dtm_size(std::string_view subject, std::uint64_t bytes, std::uint64_t bytes_max) {
  if (bytes <= bytes_max) return;
  refuse(413, "too_large",
         std::string(subject) + " has " + std::to_string(bytes) + " bytes; the limit is " +
             std::to_string(bytes_max) + ": send less data, or a reference to it");
}

}  // namespace stepd::http
