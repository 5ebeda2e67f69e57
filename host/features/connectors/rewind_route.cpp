#include <algorithm>
#include <chrono>
#include <memory>

#include "base/json/json_cursor.hpp"
#include "base/time/span.hpp"
#include "host/core/definition/validate.hpp"
#include "host/core/rules/why.hpp"
#include "host/features/content_hash.hpp"
#include "host/features/instant_or_date.hpp"
#include "host/features/job_refused.hpp"
#include "host/features/job_wait.hpp"
#include "host/features/json_body.hpp"
#include "host/features/posting.hpp"
#include "host/features/routes.hpp"
#include "model/codec.hpp"
#include "model/database.hpp"

namespace stepd::http {
namespace {

struct RewindRequest {
  std::string broker;
  std::string source;
  std::string to;
  std::string request_id;
  bool executes = false;
};

/// Returns the type of the step that rewinds the source. Throws Refusal.
std::string rewind_step_type(const Scope& scope, const std::string& tenant,
                             const RewindRequest& asked) {
  const auto& brokers = scope.settings.brokers;
  const auto broker = std::ranges::find(brokers, asked.broker, &BrokerLine::name);
  const auto is_asked = [&](const std::string& source) {
    if (source.find(engine::tenant_mark) == std::string::npos) {
      return source == asked.source && tenant == broker->tenants.front();
    }
    return engine::for_tenant(source, tenant) == asked.source &&
           std::ranges::count(broker->tenants, tenant) != 0;
  };
  if (broker == brokers.end() || std::ranges::none_of(broker->sources, is_asked)) {
    refuse(404, "not_found",
           "the tenant " + text::in_quotes(tenant) + " has no source " +
               text::in_quotes(asked.source) + " at a broker " + text::in_quotes(asked.broker) +
               " (see: GET /v1/brokers)");
  }
  std::string type = broker->driver + ".rewind";
  if (scope.host.catalogue()->find(type) != nullptr) return type;
  refuse(409, "not_possible",
         "no loaded plugin offers the step " + type +
             ": only Kafka sources can be rewound, with the plugin kafka");
}

std::int64_t rewind_target_unix_ms(const std::string& to, engine::TimePoint now) {
  if (to == "earliest") return 0;
  const auto span = text::parse_span(to);
  const auto time = span ? now - *span : instant_or_date(to);
  if (!time) {
    invalid("wrong_value", "/to",
            "is " + text::in_quotes(to) +
                ", not earliest, a duration such as 2h, a date such as 2030-12-31 or a time with "
                "its zone such as 2030-12-31T08:00:00Z");
  }
  return std::chrono::floor<std::chrono::milliseconds>(time->time_since_epoch()).count();
}

/// The job's key makes a repeated request rewind only once.
runtime::JobOffer rewind_offer(const Scope& scope, const std::string& tenant,
                               const RewindRequest& asked) {
  const std::string source = "\"broker\":" + text::in_quotes(asked.broker) +
                             ",\"source\":" + text::in_quotes(asked.source);
  engine::JobDefinition job{.name = "broker rewind", .tenant = tenant, .is_own = true};
  job.args = text::JsonText("{}");
  job.steps.push_back(
      {.id = "rewind",
       .type = rewind_step_type(scope, tenant, asked),
       .args = text::JsonText(
           "{" + source + ",\"execute\":" + (asked.executes ? "true" : "false") +
           ",\"to_unix_ms\":" +
           std::to_string(rewind_target_unix_ms(asked.to, scope.host.now().wall)) + "}")});
  if (asked.executes) job.key = "rewind/" + asked.request_id;
  engine::Validated judged = engine::validate(std::move(job), *scope.host.catalogue(),
                                              scope.settings.defaults, scope.settings.limits);
  if (!judged.problems.empty()) throw Refusal(job_refused(std::move(judged.problems)));
  runtime::JobOffer offer{.encoded = engine::encode(judged.definition)};
  if (asked.executes) {
    offer.key = engine::SubmitKey{.key = judged.definition.key,
                                  .content = content_hash(source + asked.to),
                                  .rerun_unsuccessful = true};
  }
  offer.definition = std::make_shared<const engine::JobDefinition>(std::move(judged.definition));
  return offer;
}

engine::JobId submit_rewind(const Scope& scope, runtime::JobOffer offer) {
  std::vector<runtime::JobOffer> offers;
  offers.push_back(std::move(offer));
  const auto answer = scope.host.submit(std::move(offers)).at(0);
  if (const auto* accepted = std::get_if<runtime::JobAccepted>(&answer)) return accepted->id;
  if (const auto* earlier = std::get_if<runtime::JobExists>(&answer)) return earlier->id;
  if (std::holds_alternative<runtime::KeyTaken>(answer)) {
    refuse(409, "key_taken", "another rewind has had this request id: use a new one");
  }
  refuse_for_now(scope.host, "the job for the rewind could not be recorded");
}

api::SourceRewound rewind_reply(const RewindRequest& asked, const engine::JobState& job) {
  const engine::StepState& step = job.steps.front();
  if (step.output.empty()) refuse(409, "not_rewound", engine::in_words(step.last_error));
  return {.request_id = asked.request_id,
          .source = asked.source,
          .records = api::from_json<api::SourceRewound>(step.output.view()).records,
          .carried_out = asked.executes,
          .job = engine::to_text(job.id)};
}

}  // namespace

Eventual<api::SourceRewound> rewind_source(const Scope& scope,
                                           const api::RewindSourceRequest& request) {
  const api::RewindSource& body = request.body;
  RewindRequest asked{.broker = request.subject,
                      .source = required_text("source", body.source, 1024),
                      .to = required_name(scope, "to", body.to),
                      .request_id = checked_name(scope, "request_id", body.request_id),
                      .executes = body.execute == true};
  if (asked.request_id.empty()) asked.request_id = fresh_id();
  const engine::JobId id = submit_rewind(scope, rewind_offer(scope, request.tenant, asked));
  const auto then = [asked, id](const Scope&, const std::optional<engine::JobState>& job) {
    if (job && job->settled) return rewind_reply(asked, *job);
    refuse(504, "no_answer",
           "the broker " + text::in_quotes(asked.broker) + " has not answered yet; job " +
               engine::to_text(id) + " has the result when it does");
  };
  return respond_after_job<api::SourceRewound>(
      scope, {.job = id, .longest = std::chrono::seconds(45)}, then);
}

}  // namespace stepd::http
