#include "host/api/job_offer.hpp"

#include <utility>

#include "host/api/audited.hpp"
#include "host/api/content_hash.hpp"
#include "host/api/definitions/named_jobs.hpp"
#include "host/api/job_refused.hpp"
#include "host/definition/function_job.hpp"
#include "host/definition/type_settings.hpp"
#include "host/model/cause_digest.hpp"
#include "host/model/codec.hpp"
#include "host/model/http_connection.hpp"
#include "host/runtime/stored_workflows.hpp"

namespace stepd::http {
namespace {

/// Of the warnings, what `strict` refuses (J8).
std::vector<text::Problem> unknown_types(const std::vector<text::Problem>& warnings) {
  std::vector<text::Problem> unknown;
  for (const text::Problem& warning : warnings) {
    if (warning.code != engine::unknown_step_type_code) continue;
    unknown.push_back(warning);
    unknown.back().message += " (a warning, which is refused because strict was asked for)";
  }
  return unknown;
}

void note_secret_refused(const std::vector<text::Problem>& problems, const Rules& rules) {
  const auto found = std::ranges::find_if(problems, [](const text::Problem& each) {
    return each.code == engine::unknown_secret_code || each.code == engine::unknown_connection_code;
  });
  if (found == problems.end()) return;
  rules.scope.access.audit.note_refusal(by_caller(rules.scope, {.tenant = rules.tenant,
                                                                .verb = "submit_job",
                                                                .details = found->message,
                                                                .outcome = found->code}));
}

}  // namespace

Judged judge(std::string_view text, const Rules& rules) {
  const Scope& scope = rules.scope;
  engine::ParsedJob parsed =
      runtime::parse_with_workflows(text, scope.settings.limits, rules.workflows);
  const bool uses_definitions = !parsed.workflows.empty() || parsed.definition.admission;
  if (!uses_definitions || parsed.canonical.empty()) return judge(std::move(parsed), rules);
  const engine::ParsedJob identity{
      .definition = {.key = parsed.definition.key, .transaction = parsed.definition.transaction},
      .rerun_unsuccessful = parsed.rerun_unsuccessful,
      .canonical = parsed.canonical};
  Judged judged = judge(std::move(parsed), rules);
  if (!std::holds_alternative<Problem>(judged.result)) return judged;
  const auto first = earlier_job(scope, rules.tenant, identity);
  if (!first) return judged;
  return {.result = runtime::JobExists{*first},
          .in_transaction = identity.definition.transaction.has_value()};
}

Judged judge(engine::ParsedJob parsed, const Rules& rules) {
  const ApiSettings& settings = rules.scope.settings;
  if (!parsed.problems.empty()) return {job_refused(std::move(parsed.problems))};
  parsed.definition.tenant = rules.tenant;
  parsed.definition.submitter = rules.scope.caller.actor;
  parsed.definition.trace = rules.scope.trace;
  engine::add_type_settings(parsed, *rules.catalogue);
  engine::Validated validated =
      engine::validate_submitted(std::move(parsed.definition), *rules.catalogue, settings.defaults,
                                 settings.limits, rules.sender);
  note_secret_refused(validated.problems, rules);
  if (!validated.problems.empty()) return {job_refused(std::move(validated.problems))};
  if (validated.definition.admission || !parsed.workflows.empty()) {
    std::vector<text::Problem> unfit = engine::check_queues(validated.definition, rules.queues);
    if (!unfit.empty()) return {job_refused(std::move(unfit))};
  }
  for (text::Problem& each : parsed.warnings) validated.warnings.push_back(std::move(each));
  if (rules.strict) {
    std::vector<text::Problem> unknown = unknown_types(validated.warnings);
    if (!unknown.empty()) return {job_refused(std::move(unknown))};
  }
  if (parsed.is_keyed_for_good) {
    validated.definition.key_root = engine::root_of_job_key(rules.scope.host.lineage().value,
                                                            rules.tenant, validated.definition.key);
  }
  runtime::JobOffer offer;
  offer.encoded = engine::encode(validated.definition);
  if (!validated.definition.key.empty()) {
    offer.key =
        engine::SubmitKey{.key = validated.definition.key,
                          .content = content_hash(parsed.canonical),
                          .rerun_unsuccessful = parsed.rerun_unsuccessful,
                          .taken_by_discarded = validated.definition.dtm != engine::DtmType::none};
  }
  const bool in_transaction = validated.definition.transaction.has_value();
  offer.definition = std::make_shared<const engine::JobDefinition>(std::move(validated.definition));
  return {std::move(offer), std::move(validated.warnings), in_transaction};
}

}  // namespace stepd::http
