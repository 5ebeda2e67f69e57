#include "base/http/text.hpp"
#include "host/features/jobs/search/dtm_secrets.hpp"
#include "host/features/json_body.hpp"
#include "host/features/posting.hpp"
#include "host/features/routes.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/dtm_key.hpp"
#include "model/function_instance.hpp"
#include "model/names.hpp"
#include "model/tags.hpp"
#include "storage/job_search.hpp"
#include "storage/pages.hpp"

namespace stepd::http {
namespace {

engine::SentEvent event_in(const Scope& scope, const api::SendEventRequest& request) {
  const api::EventToSend& body = request.body;
  engine::SentEvent event{
      .tenant = request.tenant,
      .id = checked_name(scope, "id", body.id),
      .key = required_name(scope, "key", body.key),
      .data = checked_json("data", body.data.view(), scope.settings.limits.inline_output_max())};
  if (event.id.empty()) event.id = fresh_id();
  if (event.data.empty()) event.data = text::JsonText("null");
  const std::string job = narrowing_name(scope, "job", body.job);
  if (job.empty()) return event;
  event.job = engine::parse_job_id(job);
  if (!event.job) invalid("wrong_value", "/job", "is \"" + job + "\", not a job id");
  return event;
}

/// Returns the newest job that continues this one by a resume, partial rerun or hand-over (J17).
std::optional<engine::JobId> successor_of(storage::Reader& reader, const std::string& tenant,
                                          engine::JobId job) {
  const auto loaded = engine::unless_damaged(reader.find(job));
  engine::JobId first = job;
  if (loaded && loaded->tenant == tenant) {
    const engine::JobDefinition definition = engine::decode_definition(loaded->definition);
    if (definition.first_id != engine::JobId{} && !definition.enclosure) {
      first = definition.first_id;
    }
  }
  storage::JobSearch search{.tags = {engine::tag_text(engine::first_id_tag, to_text(first))},
                            .from = job,
                            .limit = 1,
                            .examined_max = 1000};
  search.filter.tenant = tenant;
  const storage::FoundJobs later = reader.search(search);
  if (later.lines.empty() || later.lines.front().id == job) return std::nullopt;
  return later.lines.front().id;
}

/// The event of a repeated request may have moved on with a resume, and then names another job.
runtime::EventAnswer send_to_series(runtime::Host& host, engine::SentEvent event) {
  runtime::EventAnswer answer = host.send(event);
  const bool has_missed = std::holds_alternative<runtime::NoAddressee>(answer) ||
                          std::holds_alternative<runtime::EventIdTaken>(answer);
  if (!event.job || !has_missed) return answer;
  event.job = successor_of(host.reader(), event.tenant, *event.job);
  return event.job ? host.send(std::move(event)) : answer;
}

/// What the sender is told that did not get its event on record, where that is about events.
class Refusing {
 public:
  explicit Refusing(const engine::SentEvent& event) : event_(event) {}

  void operator()(const auto&) const {}
  void operator()(const runtime::EventIdTaken&) const {
    refuse(409, "event_id_taken",
           "the id \"" + event_.id +
               "\" names an event with another key, job or data already; give each event its own "
               "id (see: GET /v1/events)");
  }
  void operator()(const runtime::NoAddressee& missed) const {
    if (!event_.job) {
      refuse(409, "event_ambiguous",
             "several instances wait for the key " + in_quotes(event_.key) +
                 ", and the event names none of them; send it to one instance, or name its job");
    }
    const std::string job = "job " + engine::to_text(*event_.job);
    if (missed.settled) {
      refuse(409, "job_settled", job + " has settled and waits for no event any more");
    }
    refuse(404, "no_such_job",
           "there is no " + job + "; leave \"job\" out to send to whoever waits for the key");
  }
  void operator()(const runtime::SenderOver&) const {
    refuse(500, "refused", "the event was lost");
  }

 private:
  const engine::SentEvent& event_;
};

/// The event of a removed job may have been a DTM transaction's, so its secrets stay hidden (Y1).
text::JsonText shown_data(const Scope& scope, const storage::EventLine& line) {
  const auto owner = line.job ? line.job : line.given_to;
  if (!owner) return line.data;
  text::JsonText hidden = without_dtm_secrets(line.data, engine::DtmType::tcc);
  if (hidden == line.data) return hidden;
  const auto job = scope.host.reader().find(*owner);
  const bool is_dtm = job ? engine::decode_definition(job->definition).dtm != engine::DtmType::none
                          : engine::is_dtm_key(line.key);
  return is_dtm ? hidden : line.data;
}

api::EventPageEvent sent_event_fields(const Scope& scope, const storage::EventLine& line) {
  return {.number = line.number.value,
          .id = std::string(engine::public_event_id(line.id)),
          .key = line.key,
          .job = maybe_text(line.job),
          .data = shown_data(scope, line),
          .at = to_text(line.at),
          .given_to = maybe_text(line.given_to)};
}

}  // namespace

api::WithStatus<api::EventSent> send_event(const Scope& scope,
                                           const api::SendEventRequest& request) {
  const engine::SentEvent event = event_in(scope, request);
  const runtime::EventAnswer answer = send_to_series(scope.host, event);
  refuse_unrecorded(scope.host, answer);
  std::visit(Refusing(event), answer);
  const auto& accepted = std::get<runtime::EventAccepted>(answer);
  return {.status = accepted.repeated ? 200 : 201,
          .body = {.id = event.id,
                   .key = event.key,
                   .given_to = maybe_text(accepted.given_to),
                   .repeated = accepted.repeated}};
}

api::EventPage list_events(const Scope& scope, const api::ListEventsRequest& request) {
  storage::EventFilter filter{.tenant = request.tenant,
                              .key = request.key.value_or(""),
                              .kept_only = request.kept.value_or(false)};
  if (const auto kept = scope.host.events_kept()) filter.since = scope.host.now().wall - *kept;
  const auto read = [&](const storage::EventLine* last, std::size_t count) {
    const auto before = last != nullptr ? last->number : before_in(request);
    return scope.host.reader().events(filter, before, count);
  };
  const auto [lines, more] = storage::read_page<storage::EventLine>(request.limit, read);
  api::EventPage page;
  for (const storage::EventLine& line : lines)
    page.events.push_back(sent_event_fields(scope, line));
  if (more) page.next = lines.back().number.value;
  return page;
}

}  // namespace stepd::http
