#include "host/features/jobs/search/job_query.hpp"

#include <algorithm>
#include <charconv>
#include <iterator>

#include "base/http/text.hpp"
#include "base/json/json_cursor.hpp"
#include "base/time/span.hpp"
#include "host/features/instant_or_date.hpp"
#include "host/features/jobs/labels/error_class.hpp"
#include "model/flow.hpp"
#include "model/name_check.hpp"
#include "model/names.hpp"
#include "model/notice.hpp"
#include "model/tags.hpp"
#include "storage/survey.hpp"

namespace stepd::http {
namespace {

constexpr std::size_t filter_tags_max = 32;

bool has_step_type(const engine::JobDefinition& job, std::string_view type) {
  const auto has = [type](const engine::JobDefinition* body) { return has_step_type(*body, type); };
  return std::ranges::any_of(job.steps, [&](const engine::StepDefinition& step) {
    return step.type == type || std::ranges::any_of(body_jobs(step), has);
  });
}

/// Checks the filters of a search, wherever the request has them.
struct SearchTerms {
  /// Throws. The sentence continues after the filter's name.
  void (*reject)(std::string_view name, const std::string& sentence);

  /// An empty value, as an unset shell variable leaves it, must not select all jobs.
  [[nodiscard]] std::optional<std::string> one(std::string_view name,
                                               const std::optional<std::string>& given) const {
    if (given && given->empty()) reject(name, "is empty: give a value, or omit it");
    return given;
  }

  [[nodiscard]] std::optional<engine::JobId> first_id(std::string_view name,
                                                      const std::optional<std::string>& value,
                                                      engine::TimePoint now) const {
    const auto given = one(name, value);
    if (!given) return std::nullopt;
    if (const auto span = text::parse_span(*given)) return engine::first_id_from(now - *span);
    if (const auto time = instant_or_date(*given)) return engine::first_id_from(*time);
    reject(name, "is " + text::in_quotes(*given) +
                     ", not a duration such as 2d, a date such as 2030-12-31 or a time with its "
                     "zone such as 2030-12-31T08:00:00Z");
    return std::nullopt;
  }
};

void add_workflow(JobQuery& query, const SearchTerms& terms, std::string_view workflow) {
  const std::size_t sign = workflow.find('@');
  query.tags.push_back(engine::tag_text(engine::workflow_tag, workflow.substr(0, sign)));
  if (sign == std::string_view::npos) return;
  const char* const end = workflow.data() + workflow.size();
  const auto read = std::from_chars(workflow.data() + sign + 1, end, query.workflow_version);
  if (read.ec == std::errc() && read.ptr == end && query.workflow_version != 0) return;
  terms.reject("workflow", "is " + text::in_quotes(workflow) +
                               ", not a name or a name with a version, such as order@3");
}

void add_notice(JobQuery& query, const SearchTerms& terms, const std::string& code) {
  query.tags.push_back(engine::tag_text(engine::notice_tag, code));
  if (code == engine::any_doubt || engine::parse_notice_code(code)) return;
  std::string codes(engine::any_doubt);
  for (const engine::NoticeKind& kind : engine::notice_kinds()) codes.append(", ") += kind.name;
  terms.reject("notice", "is " + text::in_quotes(code) + ", not one of " + codes);
}

void add_error_code(JobQuery& query, const SearchTerms& terms, const std::string& code) {
  const bool has_class = code.starts_with(exception_class_prefix);
  query.tags.push_back(engine::tag_text(engine::error_tag, has_class ? exception_code : code));
  if (!has_class) return;
  query.error_class = code.substr(exception_class_prefix.size());
  if (query.error_class.empty()) terms.reject("error", "lacks a class, as in exception:KeyError");
}

void add_retrying(JobQuery& query) {
  query.retrying = true;
  std::ranges::copy_if(query.tags, std::back_inserter(query.retry_tags), storage::is_failure_tag);
  std::erase_if(query.tags, storage::is_failure_tag);
  query.tags.emplace_back(engine::retried_tag_text);
}

void add_terms(JobQuery& query, const JobFilters& given, const SearchTerms& terms,
               engine::TimePoint now) {
  query.tags = given.tag;
  if (query.tags.size() > filter_tags_max) {
    terms.reject("tag", "is given more than " + std::to_string(filter_tags_max) + " times");
  }
  const auto bad = std::ranges::find_if(query.tags, [](const std::string& tag) {
    return tag.starts_with('=') || tag.find('=') == std::string::npos;
  });
  if (bad != query.tags.end()) {
    terms.reject("tag", "is " + text::in_quotes(*bad) + ", not NAME=VALUE such as account=A-1");
  }
  if (const auto code = terms.one("error", given.error)) add_error_code(query, terms, *code);
  if (given.retrying == false) terms.reject("retrying", "can only be true: omit it for all jobs");
  if (given.retrying.has_value()) add_retrying(query);
  if (const auto code = terms.one("notice", given.notice)) add_notice(query, terms, *code);
  if (const auto workflow = terms.one("workflow", given.workflow))
    add_workflow(query, terms, *workflow);
  query.step_type = terms.one("step", given.step).value_or("");
  query.prefix = terms.one("prefix", given.prefix).value_or("");
  query.from = terms.first_id("since", given.since, now).value_or(engine::JobId{});
  query.before = terms.first_id("until", given.until, now);
  if (query.before && *query.before < query.from) {
    terms.reject("until", "lies before since; a duration counts back from now");
  }
  if (const auto end = terms.first_id("unsettled_at", given.unsettled_at, now)) {
    query.unsettled_at = engine::created_at(*end);
    query.before = std::min(*end, query.before.value_or(*end));
  }
}

/// A text, or each of a list.
std::vector<std::string> texts_in(std::string_view value) {
  if (value.starts_with('"')) return {text::unquoted(value)};
  std::vector<std::string> texts;
  if (!value.starts_with('[')) return texts;
  text::JsonCursor cursor(value);
  cursor.open();
  while (cursor.more()) texts.push_back(text::unquoted(cursor.take()));
  return texts;
}

/// The schema of the request has allowed no others.
std::vector<engine::JobWord> job_words(const std::vector<std::string>& names) {
  std::vector<engine::JobWord> words;
  for (const std::string& name : names) {
    if (const auto word = engine::parse_job_word(name)) words.push_back(*word);
  }
  return words;
}

JobQuery checked_query(const std::string& tenant, const JobFilters& given, const SearchTerms& terms,
                       engine::TimePoint now) {
  JobQuery query{.filter = {.tenant = tenant,
                            .words = job_words(given.state),
                            .name = given.name.value_or(""),
                            .key = given.key.value_or(""),
                            .attention = given.attention,
                            .child = given.child,
                            .body = given.body,
                            .successful_undo = given.successful_undo},
                 .has_rerun = given.has_rerun};
  add_terms(query, given, terms, now);
  return query;
}

}  // namespace

bool JobQuery::fits(const engine::JobDefinition& job) const {
  const bool has_version =
      workflow_version == 0 || (job.workflow && job.workflow->version == workflow_version);
  return has_version && (step_type.empty() || has_step_type(job, step_type));
}

bool JobQuery::fits(const storage::JobLine& job) const {
  if (retrying && job.head.settled_at) return false;
  if (unsettled_at && job.head.settled_at && *job.head.settled_at < *unsettled_at) return false;
  // The key of a firing is internal (S1).
  return job.name.starts_with(prefix) ||
         (job.key.starts_with(prefix) && engine::is_printable(job.key));
}

void JobQuery::narrow_to(engine::JobId id) {
  from = std::max(from, id);
  if (!before || id < *before) before = engine::JobId{id.value + 1};
}

JobQuery job_query_of(const std::string& tenant, const JobFilters& given, engine::TimePoint now) {
  const auto reject = [](std::string_view name, const std::string& sentence) {
    refuse(400, "bad_parameter", "the parameter " + std::string(name) + " " + sentence);
  };
  return checked_query(tenant, given, {reject}, now);
}

JobQuery job_query_of(const Scope& scope, const std::string& tenant,
                      const api::ActOnJobsFilter& filter) {
  JobFilters given = filters_in(filter);
  given.state = texts_in(filter.state.view());
  given.tag = texts_in(filter.tag.view());
  const auto reject = [](std::string_view name, const std::string& sentence) {
    invalid("wrong_value", "/filter/" + std::string(name), sentence);
  };
  const SearchTerms terms{reject};
  given.name = checked_name(scope, "name", terms.one("name", filter.name));
  given.key = checked_name(scope, "key", terms.one("key", filter.key));
  return checked_query(tenant, given, terms, scope.host.now().wall);
}

}  // namespace stepd::http
