#include "base/encoding/utf8.hpp"
#include "base/http/text.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/core/rules/why.hpp"
#include "host/features/hosts/host_reasons.hpp"
#include "host/features/jobs/explain/blocking_child.hpp"
#include "host/features/jobs/job_page.hpp"
#include "host/features/jobs/labels/argument_summary.hpp"
#include "host/features/jobs/labels/error_class.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/jobs/reruns/prepared_reruns.hpp"
#include "host/features/jobs/search/reruns.hpp"
#include "host/features/routes.hpp"
#include "host/features/workers/worker_reasons.hpp"
#include "model/codec.hpp"
#include "model/job_key.hpp"
#include "model/large_value.hpp"
#include "model/name_check.hpp"
#include "model/names.hpp"
#include "model/tags.hpp"
#include "storage/pages.hpp"
#include "storage/survey.hpp"

namespace stepd::http {
namespace {

std::optional<engine::JobId> cursor_of(const std::optional<std::string>& text) {
  if (!text) return std::nullopt;
  const auto id = engine::parse_job_id(*text);
  if (!id) refuse(400, "bad_parameter", "the parameter before is \"" + *text + "\", not a job id");
  return id;
}

[[noreturn]] void no_such_job(const std::string& subject) {
  refuse(404, "no_such_job",
         "there is no job " + subject + "; it may have been removed (see: GET /v1/jobs)");
}

std::optional<engine::StepIndex> step_in(const engine::JobDefinition& job,
                                         const std::optional<std::string>& id) {
  if (!id) return std::nullopt;
  const auto step = engine::find_step(job, *id);
  if (!step) refuse(400, "bad_parameter", "the job has no step \"" + *id + "\"");
  return step;
}

api::ChildrenChildren listed_child(const storage::ChildLine& line, const StepIds& steps) {
  api::ChildrenChildren child{.step = std::string(steps.id_of(line.step)),
                              .key = line.key,
                              .id = engine::to_text(line.job),
                              .word = state_field(line.word),
                              .settled_at = std::optional<std::string>()};
  if (!line.operation.empty()) {
    child.operation = flow::operation_name(line.operation);
    child.discarded = line.discarded;
  }
  if (const auto& outcome = line.outcome) {
    child.state = engine::name_of(outcome->word);
    child.output = outcome->output;
    child.error = error_field(outcome->error);
    child.settled_at = maybe_text(outcome->settled_at);
  }
  return child;
}

api::JobLineError listed_error(const ListedError& error) {
  constexpr std::size_t message_bytes_max = 500;
  return {.code = unless_empty(error.code),
          .class_ = unless_empty(error_class(error.code, error.message)),
          .message = text::readable(error.message, message_bytes_max),
          .truncated = error.message.size() > message_bytes_max,
          .step = unless_empty(error.step),
          .step_type = unless_empty(error.step_type),
          .place = error.place};
}

api::JobLine listed_line(const ListedJob& job) {
  const storage::JobLine& line = job.line;
  api::JobLine shown{
      .id = engine::to_text(line.id),
      .name = line.name,
      // The key of a firing is internal (S1).
      .key = engine::is_printable(line.key) ? unless_empty(line.key) : std::nullopt,
      .tenant = line.tenant,
      .state = std::string(engine::name_of(line.head.word)),
      .attention = line.head.attention,
      .priority = line.head.priority,
      .created_at = to_text(engine::created_at(line.id)),
      .due = maybe_text(line.head.due),
      .needs = unless_empty(engine::needed_type(line.head.needs)),
      .waits_for = unless_empty(job.waits_for),
      .waits_code = unless_empty(job.waits_code),
      .park_reason = unless_empty(job.park_reason),
      .error = job.error.transform(listed_error),
      .settled_at = maybe_text(line.head.settled_at),
      .body = line.is_body,
      .tags = job.tags,
      .summary = job.summary,
  };
  if (!job.summary.empty()) {
    shown.instance = unless_empty(job.instance);
    shown.generated_key = engine::is_generated_key(line.key);
  }
  if (job.rerun) shown.rerun = {engine::to_text(job.rerun->job), state_field(job.rerun->word)};
  return shown;
}

void add_reruns(std::vector<ListedJob>& jobs, storage::Survey& survey) {
  std::vector<engine::JobId> settled;
  for (const ListedJob& job : jobs) {
    if (job.line.head.settled_at && !job.line.is_body) settled.push_back(job.line.id);
  }
  const Reruns reruns(survey, settled);
  for (ListedJob& job : jobs) job.rerun = reruns.replacing(job.line.id);
}

/// Ends a page with the line that brings its whole values to the bound, and says if it has (D14).
template <class Line>
bool cut_to_whole_size(std::vector<Line>& lines, const auto& bytes_of) {
  std::size_t count = 0;
  for (std::size_t bytes = 0; count < lines.size() && bytes < storage::page_bytes_max; ++count) {
    bytes += engine::whole_size(bytes_of(lines[count]));
  }
  return cut_to(count, lines);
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
  if (link && (link->instance || link->is_function_instance || link->request)) {
    job.instance = link->correlation;
  }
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

api::JobPage list_jobs(const Scope& scope, const api::ListJobsRequest& request) {
  const JobQuery query = job_query_in(request, scope.host.now().wall);
  auto [jobs, next] = page_for(
      scope, query,
      {.before = cursor_of(request.before), .limit = request.limit + 1, .explained = true});
  if (cut_to(request.limit, jobs)) next = jobs.back().line.id;
  add_reruns(jobs, *scope.settings.survey);
  const LineDetails wanted{.tags = request.with_tags.value_or(false),
                           .summary = request.with_summary.value_or(false)};
  if (wanted.tags || wanted.summary) {
    scope.host.reader().read_each(jobs.size(), [&, &all = jobs](std::size_t at) {
      add_details(all[at], scope.host, wanted);
    });
  }
  api::JobPage page{.next = maybe_text(next)};
  page.jobs.reserve(jobs.size());
  for (const ListedJob& job : jobs) page.jobs.push_back(listed_line(job));
  return page;
}

api::Job show_job(const Scope& scope, const api::ShowJobRequest& request) {
  const engine::LoadedJob loaded = find_job(scope, request);
  const engine::JobState job = engine::fold(loaded);
  JobKin kin = kin_of(scope.host.reader(), loaded, job);
  kin.progress = scope.settings.progress;
  for (const engine::StepIndex step : job.progress.active) {
    std::string worker = running_worker(scope.settings.workers, job, step);
    if (!worker.empty()) kin.running_on.emplace(step, std::move(worker));
  }
  return shown_job(job, engine::word_of(job, loaded.head), kin,
                   scope.settings.limits.output_bytes_max);
}

api::Children list_children(const Scope& scope, const api::ListChildrenRequest& request) {
  const std::size_t limit = request.limit;
  const engine::LoadedJob loaded = find_job(scope, request);
  const engine::JobDefinition job = engine::decode_definition(loaded.definition);
  std::optional<storage::ChildPlace> after;
  if (const auto step = step_in(job, request.after_step)) {
    after = {*step, request.after_key.value_or("")};
  }
  const storage::ChildFilter filter{.step = step_in(job, request.step),
                                    .unsuccessful_only = request.unsuccessful.value_or(false)};
  const bool is_numeric = request.order || filter.step || filter.unsuccessful_only;
  const auto read = [&](const storage::ChildLine* last, std::size_t count) {
    if (last != nullptr) after = {.step = last->step, .key = last->key};
    return is_numeric ? scope.settings.survey->numbered_children(loaded.id, filter, after, count)
                      : scope.host.reader().children(loaded.id, after, count);
  };
  // Each numeric read sorts all children, so there is only one, and the store bounds its bytes.
  auto [lines, more] = storage::read_page<storage::ChildLine>(
      limit, read, is_numeric ? limit + 1 : storage::lines_per_read);
  const auto output_of = [](const storage::ChildLine& line) {
    return line.outcome ? line.outcome->output.view() : std::string_view();
  };
  if (request.summary != true && cut_to_whole_size(lines, output_of)) more = true;
  const StepIds steps = step_ids(job);
  api::Children page{.more = more};
  for (const storage::ChildLine& line : lines) page.children.push_back(listed_child(line, steps));
  for (const engine::ChildCounts& counts : loaded.mail.children) {
    if (steps.id_of(counts.step).empty()) continue;
    page.steps.push_back({.step = std::string(steps.id_of(counts.step)),
                          .started = counts.spawned,
                          .settled = counts.settled,
                          .unsuccessful = counts.unsuccessful});
  }
  return page;
}

api::JobMessage show_job_message(const Scope& scope, const api::ShowJobMessageRequest& request) {
  const auto found = starting_message(scope.host.reader(), find_job(scope, request));
  if (!found) return {};
  return {api::JobMessageMessage{.id = found->link.id,
                                 .type = found->link.type,
                                 .correlation = found->link.correlation,
                                 .subscriber = found->link.subscriber,
                                 .job = engine::to_text(found->job)}};
}

api::JournalPage show_journal(const Scope& scope, const api::ShowJournalRequest& request) {
  const engine::LoadedJob loaded = find_job(scope, request);
  const StepIds steps = step_ids(engine::decode_definition(loaded.definition));
  auto rows = scope.host.reader().journal(loaded.id, request.after, request.limit + 1);
  api::JournalPage page;
  if (cut_to(request.limit, rows)) page.next = rows.back().number;
  if (request.summary != true &&
      cut_to_whole_size(rows, std::mem_fn(&engine::StoredRow::entries))) {
    page.next = rows.back().number;
  }
  page.rows = shown_rows(rows, steps);
  return page;
}

api::Why show_why(const Scope& scope, const api::ShowWhyRequest& request) {
  const engine::LoadedJob loaded = find_job(scope, request);
  const engine::JobState job = engine::fold(loaded);
  api::Why why{.id = engine::to_text(job.id),
               .state = std::string(engine::name_of(engine::word_of(job, loaded.head)))};
  if (const auto& around = job.definition->enclosure) {
    why.part_of = engine::to_text(around->outermost);
  }
  std::vector<engine::Reason> reasons = why_with_bodies(scope, job, loaded.mail);
  if (storage::Hosts* hosts = scope.host.hosts()) {
    const HostReasons of_hosts(*hosts, job);
    why.holder = of_hosts.holder_field();
    reasons = of_hosts.added_to(std::move(reasons));
  }
  if (scope.host.is_draining()) add_only_host_draining(reasons, job);
  why.reasons = reason_fields(reasons);
  why.undoable = if_true(is_undoable(scope.host.reader(), loaded, job));
  if (is_resumable(scope, loaded, job)) {
    why.resumable = true;
    why.resumable_with_latest = if_true(is_resumable_with_latest(scope, loaded, job));
  }
  return why;
}

}  // namespace stepd::http
