#include "host/features/jobs/job_offer.hpp"

#include <limits>
#include <map>
#include <ranges>
#include <utility>

#include "base/json/without_fields.hpp"
#include "host/core/definition/function_job.hpp"
#include "host/core/definition/ignored_settings.hpp"
#include "host/core/definition/type_settings.hpp"
#include "host/core/runtime/stored_workflows.hpp"
#include "host/features/audited.hpp"
#include "host/features/content_hash.hpp"
#include "host/features/definitions/named_jobs.hpp"
#include "host/features/job_refused.hpp"
#include "model/cause_digest.hpp"
#include "model/codec.hpp"
#include "model/http_connection.hpp"
#include "model/job_key.hpp"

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

/// After a restore, the application submits committed work again without its transaction.
std::string work_in(std::string_view content) {
  return text::without_fields(
      content, [](std::string_view name) { return text::stands_for(name, "transaction"); });
}

/// A queue keeps the order of acceptance, which a second offer would upset. So its jobs are first
/// offered in a generation that no key has, and the refusals name the right ones.
void learn_generations(runtime::Host& host, std::vector<runtime::JobOffer>& offers) {
  const auto is_ordered = [](const runtime::JobOffer& offer) {
    const auto& admission = offer.definition->admission;
    return offer.key && offer.key->generation && admission && !admission->queue.empty();
  };
  auto ordered = offers | std::views::take(std::ssize(offers) - 1) | std::views::filter(is_ordered);
  std::vector<runtime::JobOffer> probes(ordered.begin(), ordered.end());
  if (probes.empty()) return;
  for (runtime::JobOffer& probe : probes) {
    if (probe.key) probe.key->generation = std::numeric_limits<std::uint32_t>::max();
  }
  const std::vector<runtime::SubmitAnswer> answers = host.submit(std::move(probes));
  for (auto answer = answers.begin(); runtime::JobOffer & offer : ordered) {
    static_cast<void>(offer_again(host, offer, *answer++));
  }
}

}  // namespace

bool offer_again(runtime::Host& host, runtime::JobOffer& offer,
                 const runtime::SubmitAnswer& answer) {
  if (const auto* existing = std::get_if<runtime::JobExists>(&answer)) {
    const auto known =
        offer.definition->transaction ? host.reader().find(existing->id) : std::nullopt;
    return known && known->head.word == engine::JobWord::discarded;
  }
  const auto* taken = std::get_if<runtime::KeyTaken>(&answer);
  if (taken == nullptr || !taken->reused || !offer.key) return false;
  if (taken->reused->generation == offer.key->generation) return true;
  engine::JobDefinition job = *offer.definition;
  const auto generation = offer.key->generation = taken->reused->generation;
  job.key_root = generation ? engine::in_generation(std::move(job.key_root), *generation) : "";
  offer.encoded = engine::encode(job);
  offer.definition = std::make_shared<const engine::JobDefinition>(std::move(job));
  return true;
}

std::vector<runtime::SubmitAnswer> submit_all(runtime::Host& host,
                                              std::vector<runtime::JobOffer> offers) {
  if (!offers.empty()) learn_generations(host, offers);
  std::map<std::size_t, runtime::JobOffer> open;
  for (std::size_t place = 0; place < offers.size(); ++place) {
    if (may_be_offered_again(offers[place])) open.emplace(place, offers[place]);
  }
  std::vector<runtime::SubmitAnswer> answers = host.submit(std::move(offers));
  for (int time = 1; time < offers_max; ++time) {
    std::vector<runtime::JobOffer> again;
    for (auto each = open.begin(); each != open.end();) {
      const bool is_open = offer_again(host, each->second, answers[each->first]);
      if (is_open) again.push_back(each->second);
      each = is_open ? std::next(each) : open.erase(each);
    }
    if (again.empty()) break;
    auto told = host.submit(std::move(again));
    for (std::size_t next = 0; const auto& [place, offer] : open) answers[place] = told[next++];
  }
  return answers;
}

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
  if (!validated.warnings.empty() && validated.definition.dtm == engine::DtmType::none) {
    std::vector<text::Problem> unobeyed = engine::take_unobeyed(validated.warnings, parsed.stated);
    if (!unobeyed.empty()) return {job_refused(std::move(unobeyed))};
  }
  if (rules.strict) {
    std::vector<text::Problem> unknown = unknown_types(validated.warnings);
    if (!unknown.empty()) return {job_refused(std::move(unknown))};
  }
  engine::JobDefinition& job = validated.definition;
  const std::uint64_t lineage = rules.scope.host.lineage().value;
  const bool derives_keys = rules.derives_keys && !parsed.is_keyed_for_good && !job.key.empty() &&
                            !engine::is_generated_key(job.key);
  if (parsed.is_keyed_for_good || derives_keys) {
    job.key_root = engine::root_of_job_key(lineage, rules.tenant, job.key);
  }
  if (derives_keys) job.key_root = engine::cause_digest({job.key_root, work_in(parsed.canonical)});
  runtime::JobOffer offer;
  offer.encoded = engine::encode(validated.definition);
  if (!validated.definition.key.empty()) {
    offer.key =
        engine::SubmitKey{.key = validated.definition.key,
                          .content = content_hash(parsed.canonical),
                          .rerun_unsuccessful = parsed.rerun_unsuccessful,
                          .taken_by_discarded = validated.definition.dtm != engine::DtmType::none};
    if (derives_keys) offer.key->generation = 0;
  }
  const bool in_transaction = validated.definition.transaction.has_value();
  offer.definition = std::make_shared<const engine::JobDefinition>(std::move(validated.definition));
  return {std::move(offer), std::move(validated.warnings), in_transaction};
}

}  // namespace stepd::http
