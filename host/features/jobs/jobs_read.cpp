#include "base/http/text.hpp"
#include "host/core/rules/why.hpp"
#include "host/features/hosts/host_reasons.hpp"
#include "host/features/jobs/explain/blocking_child.hpp"
#include "host/features/jobs/job_page.hpp"
#include "host/features/jobs/labels/argument_summary.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/jobs/reruns/prepared_reruns.hpp"
#include "host/features/jobs/search/reruns.hpp"
#include "host/features/jobs/search/tenants.hpp"
#include "host/features/routes.hpp"
#include "host/features/workers/worker_reasons.hpp"
#include "model/codec.hpp"
#include "model/names.hpp"
#include "model/tags.hpp"
#include "storage/pages.hpp"
#include "storage/survey.hpp"

namespace stepd::http {
namespace {

std::optional<engine::JobId> cursor_of(const Query& query) {
  const auto text = query.one("before");
  if (!text) return std::nullopt;
  const auto id = engine::parse_job_id(*text);
  if (!id) refuse(400, "bad_parameter", "the parameter before is \"" + *text + "\", not a job id");
  return id;
}

[[noreturn]] void no_such_job(const std::string& subject) {
  refuse(404, "no_such_job",
         "there is no job " + subject + "; it may have been removed (see: GET /v1/jobs)");
}

std::optional<engine::StepIndex> step_in(const Query& query, std::string_view parameter,
                                         const engine::JobDefinition& job) {
  const auto id = query.one(parameter);
  if (!id) return std::nullopt;
  const auto step = engine::find_step(job, *id);
  if (!step) refuse(400, "bad_parameter", "the job has no step \"" + *id + "\"");
  return step;
}

void write_child_counts(JsonWriter& json, const std::vector<engine::ChildCounts>& steps,
                        const StepIds& ids) {
  json.key("steps");
  json.begin_array();
  for (const engine::ChildCounts& counts : steps) {
    if (ids.id_of(counts.step).empty()) continue;
    json.begin_object();
    json.member("step", ids.id_of(counts.step));
    json.member("started", counts.spawned);
    json.member("settled", counts.settled);
    json.member("unsuccessful", counts.unsuccessful);
    json.end_object();
  }
  json.end_array();
}

void add_reruns(std::vector<ListedJob>& jobs, storage::Survey& survey) {
  std::vector<engine::JobId> settled;
  for (const ListedJob& job : jobs) {
    if (job.line.head.settled_at && !job.line.is_body) settled.push_back(job.line.id);
  }
  const Reruns reruns(survey, settled);
  for (ListedJob& job : jobs) job.rerun = reruns.replacing(job.line.id);
}

/// What a list reads from each job's definition on request.
struct LineDetails {
  bool tags = false;
  bool summary = false;
};

/// A job that cannot be read is listed without these details.
void add_details(ListedJob& job, runtime::Host& host, LineDetails wanted) try {
  const auto loaded = host.reader().find(job.line.id);
  if (!loaded) return;
  const engine::JobDefinition definition = engine::decode_definition(loaded->definition);
  if (wanted.tags) job.tags = engine::named_tags(definition);
  if (!wanted.summary) return;
  job.summary = argument_summary(definition, *host.catalogue());
  const std::optional<engine::MessageLink>& link = definition.message;
  if (link && (link->instance || link->is_function_instance)) job.instance = link->correlation;
  if (!job.error) return;
  // The user has not chosen the id of a task's or function's only step.
  const engine::StepDefinition& first = definition.steps.front();
  const bool is_named_by_type = definition.steps.size() == 1 && first.type == definition.name;
  job.error->place = is_named_by_type ? job.error->step_type : job.error->step;
  if (job.error->place == definition.name) job.error->place->clear();
} catch (const engine::UnreadableRecord&) {
  return;
} catch (const storage::StoreError& error) {
  if (error.kind != storage::StoreError::Kind::damaged) throw;
}

/// Absent while the instance has taken none.
std::optional<engine::Letter> first_letter_of(const engine::LoadedJob& instance) {
  std::optional<engine::Letter> first;
  const auto note = [&first](const engine::JobState&, const engine::JournalRow& row) {
    for (const engine::Entry& entry : row.entries) {
      const auto* taken = std::get_if<engine::LetterTaken>(&entry);
      if (taken != nullptr && !first) first = taken->letter;
    }
  };
  static_cast<void>(engine::fold(instance, note));
  return first;
}

struct StartingMessage {
  engine::MessageLink link;
  engine::JobId job;  // that received it
};

/// Follows parents and reruns back to a job that a message started.
std::optional<StartingMessage> starting_message(storage::Reader& reader, engine::LoadedJob job) {
  constexpr int ancestors_max = 100;
  for (int ancestors = 0; ancestors <= ancestors_max; ++ancestors) {
    const engine::JobDefinition definition = engine::decode_definition(job.definition);
    if (definition.message) {
      StartingMessage found{*definition.message, job.id};
      if (!found.link.instance) return found;
      const auto letter = first_letter_of(job);
      if (!letter) return std::nullopt;
      found.link.id = letter->id;
      found.link.type = letter->type;
      found.link.correlation = letter->correlation;
      return found;
    }
    std::optional<engine::LoadedJob> ancestor;
    if (definition.parent) {
      ancestor = reader.find(definition.parent->job);
    } else if (definition.origin && definition.origin->kind == engine::Origin::Kind::rerun) {
      ancestor = reader.find(definition.origin->job);
    }
    // After an import, the id may belong to another tenant's job.
    if (!ancestor || ancestor->tenant != job.tenant) break;
    job = *std::move(ancestor);
  }
  return std::nullopt;
}

}  // namespace

engine::JobId job_id_in(const api::Target& request) {
  if (const auto id = engine::parse_job_id(request.subject)) return *id;
  refuse(404, "no_such_job",
         "\"" + request.subject +
             "\" is not a job id: truncated or mistyped? Ids contain a checksum and look like " +
             engine::to_text(engine::JobId{}));
}

engine::LoadedJob find_job(const Scope& scope, const api::Target& request) {
  auto loaded = scope.host.reader().find(job_id_in(request));
  if (!loaded || !scope.caller.has_tenant(loaded->tenant)) no_such_job(request.subject);
  if (loaded->tenant != request.tenant) {
    throw Refusal({.status = 404,
                   .code = "no_such_job",
                   .detail = "job " + request.subject + " belongs to tenant " + loaded->tenant +
                             ", not " + request.tenant + ": ask as that tenant",
                   .tenant = loaded->tenant});
  }
  return std::move(*loaded);
}

Answer list_jobs(const Scope& scope, Request& request) {
  const std::size_t limit = request.query.limit();
  const JobQuery query = job_query_in(request, scope.host.now().wall);
  const PageAsked asked{.before = cursor_of(request.query), .limit = limit + 1, .explained = true};
  auto [jobs, next] = asks_for_all_tenants(request) ? page_of_all_tenants(scope, query, asked)
                                                    : page_of(scope.host, query, asked);
  if (cut_to(limit, jobs)) next = jobs.back().line.id;
  add_reruns(jobs, *scope.settings.survey);
  const LineDetails wanted{.tags = request.query.truth("with_tags").value_or(false),
                           .summary = request.query.truth("with_summary").value_or(false)};
  if (wanted.tags || wanted.summary) {
    scope.host.reader().read_each(jobs.size(), [&, &all = jobs](std::size_t at) {
      add_details(all[at], scope.host, wanted);
    });
  }
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key("jobs");
  json.begin_array();
  for (const ListedJob& job : jobs) write_line(json, job);
  json.end_array();
  json.member_or_null("next", next ? engine::to_text(*next) : std::string{});
  json.end_object();
  return reply;
}

Answer show_job(const Scope& scope, Request& request) {
  const engine::LoadedJob loaded = find_job(scope, request);
  const engine::JobState job = engine::fold(loaded);
  JobKin kin = kin_of(scope.host.reader(), loaded, job);
  kin.progress = scope.settings.progress;
  for (const engine::StepIndex step : job.progress.active) {
    std::string worker = running_worker(scope.settings.workers, job, step);
    if (!worker.empty()) kin.running_on.emplace(step, std::move(worker));
  }
  return Reply{.body = job_json(job, engine::word_of(job, loaded.head), kin,
                                scope.settings.limits.output_bytes_max)};
}

Answer list_children(const Scope& scope, Request& request) {
  const std::size_t limit = request.query.limit();
  const std::string after_key = request.query.one("after_key").value_or("");
  const engine::LoadedJob loaded = find_job(scope, request);
  const engine::JobDefinition job = engine::decode_definition(loaded.definition);
  std::optional<storage::ChildPlace> after;
  if (const auto step = step_in(request.query, "after_step", job)) after = {*step, after_key};
  const storage::ChildFilter filter{
      .step = step_in(request.query, "step", job),
      .unsuccessful_only = request.query.truth("unsuccessful").value_or(false)};
  const bool is_numeric = request.query.one("order") || filter.step || filter.unsuccessful_only;
  const auto read = [&](const storage::ChildLine* last, std::size_t count) {
    if (last != nullptr) after = {.step = last->step, .key = last->key};
    return is_numeric ? scope.settings.survey->numbered_children(loaded.id, filter, after, count)
                      : scope.host.reader().children(loaded.id, after, count);
  };
  // Each numeric read sorts all children, so there is only one, and the store bounds its bytes.
  const auto [lines, more] = storage::read_page<storage::ChildLine>(
      limit, read, is_numeric ? limit + 1 : storage::lines_per_read);
  const StepIds steps = step_ids(job);
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key("children");
  json.begin_array();
  for (const storage::ChildLine& line : lines) write_child(json, line, steps);
  json.end_array();
  json.member("more", more);
  write_child_counts(json, loaded.mail.children, steps);
  json.end_object();
  return reply;
}

Answer show_job_message(const Scope& scope, Request& request) {
  const auto found = starting_message(scope.host.reader(), find_job(scope, request));
  if (!found) return Reply{.body = R"({"message":null})"};
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key("message");
  json.begin_object();
  json.member("id", found->link.id);
  json.member("type", found->link.type);
  json.member("correlation", found->link.correlation);
  json.member("subscriber", found->link.subscriber);
  json.member("job", engine::to_text(found->job));
  json.end_object();
  json.end_object();
  return reply;
}

Answer show_journal(const Scope& scope, Request& request) {
  const std::size_t limit = request.query.limit();
  const std::uint64_t after = request.query.number("after").value_or(0);
  const engine::LoadedJob loaded = find_job(scope, request);
  const StepIds steps = step_ids(engine::decode_definition(loaded.definition));
  auto rows = scope.host.reader().journal(loaded.id, after, limit + 1);
  const bool more = cut_to(limit, rows);
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key("rows");
  write_journal_rows(json, rows, steps);
  json.key("next");
  more ? json.integer(rows.back().number) : json.null();
  json.end_object();
  return reply;
}

Answer show_why(const Scope& scope, Request& request) {
  const engine::LoadedJob loaded = find_job(scope, request);
  const engine::JobState job = engine::fold(loaded);
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.member("id", engine::to_text(job.id));
  json.member("state", engine::name_of(engine::word_of(job, loaded.head)));
  if (const auto& around = job.definition->enclosure)
    write_job_id(json, "part_of", around->outermost);
  std::vector<engine::Reason> reasons = why_with_bodies(scope, job, loaded.mail);
  if (storage::Hosts* hosts = scope.host.hosts()) {
    const HostReasons of_hosts(*hosts, job);
    of_hosts.write_holder(json);
    reasons = of_hosts.added_to(std::move(reasons));
  }
  if (scope.host.is_draining()) add_only_host_draining(reasons, job);
  write_reasons(json, "reasons", reasons);
  if (is_resumable(scope, loaded, job)) {
    json.member("resumable", true);
    if (is_resumable_with_latest(scope, loaded, job)) json.member("resumable_with_latest", true);
  }
  json.end_object();
  return reply;
}

}  // namespace stepd::http
