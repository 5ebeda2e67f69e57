#include "storage/postgres/event_rows.hpp"

#include <utility>

#include "storage/column_forms.hpp"
#include "storage/postgres/columns.hpp"

namespace stepd::storage::postgres {
namespace {

constexpr std::string_view write_wait_sql = R"(
  INSERT INTO event_wait (job, step, call, number, tenant, key, outermost) SELECT * FROM unnest($*)
  ON CONFLICT (job, step) DO UPDATE SET call = excluded.call, number = excluded.number,
    key = excluded.key, outermost = excluded.outermost)";

constexpr std::string_view delete_wait_sql = R"(
  DELETE FROM event_wait USING unnest($*) AS gone (job, step)
  WHERE event_wait.job = ANY(ARRAY[gone.job]) AND event_wait.step = ANY(ARRAY[gone.step]))";

constexpr Lookup wait_by_place{"job, step", "call, number, tenant, key, outermost",
                               "FROM event_wait WHERE job = wanted.job AND step = wanted.step",
                               shareable};

// An event that is addressed to a job also goes to the jobs that run its bodies (F7).
constexpr Lookup oldest_wait{"tenant, key, job", "job, step, call, number, tenant, key, outermost",
                             R"(
  FROM (
    (SELECT * FROM event_wait WHERE wanted.job IS NULL AND tenant = wanted.tenant
       AND short(key) = short(wanted.key) AND key <> '' ORDER BY number LIMIT 1)
    UNION ALL
    (SELECT * FROM event_wait WHERE job = wanted.job AND key = wanted.key)
    UNION ALL
    (SELECT * FROM event_wait WHERE outermost = wanted.job AND short(key) = short(wanted.key)
     ORDER BY number LIMIT 1)) AS candidate
  ORDER BY number LIMIT 1)",
                             of_events};

constexpr Lookup wait_below{"job", "job, step, call, number, tenant, key, outermost",
                            "FROM event_wait WHERE outermost = wanted.job LIMIT 1", of_events};

constexpr Lookup live_instance{
    "job", "true", "FROM instance WHERE job = wanted.job AND ended_at IS NULL", of_events};

constexpr std::string_view rival_sql = R"(
  SELECT number FROM event_wait
  WHERE tenant = $1 AND short(key) = short($2) AND key <> '' AND outermost <> $3
    AND (SELECT true FROM instance WHERE job = outermost AND ended_at IS NULL LIMIT 1)
  ORDER BY number LIMIT 1)";

constexpr std::string_view insert_event_sql = R"(
  INSERT INTO event (number, given_to, step, call, recorded, tenant, id, key, data, at, addressee,
    sender, checksum)
  SELECT * FROM unnest($*))";

constexpr std::string_view update_event_sql = R"(
  UPDATE event SET given_to = new.given_to, step = new.step, call = new.call,
    recorded = new.recorded
  FROM unnest($*) AS new (number, given_to, step, call, recorded)
  WHERE event.number = ANY(ARRAY[new.number]))";

constexpr std::string_view whole_event_columns =
    "tenant, sender, step, call, recorded, number, id, key, data, at, addressee, given_to, "
    "checksum";

constexpr Lookup event_by_number{"number", whole_event_columns,
                                 "FROM event WHERE number = wanted.number", of_events};

constexpr Lookup event_by_id{
    "tenant, id", whole_event_columns,
    "FROM event WHERE tenant = wanted.tenant AND short(id) = short(wanted.id)", of_events};

constexpr Lookup events_given_to{"job", whole_event_columns,
                                 "FROM event WHERE given_to = wanted.job AND NOT recorded",
                                 shareable};

// BETWEEN keeps the addressee in the order, so that no index but `event_kept` can give that.
constexpr Lookup oldest_kept_event{"tenant, key, job, outermost", whole_event_columns, R"(
  FROM unnest(ARRAY[0, wanted.job, wanted.outermost]) AS taker (job), LATERAL (
    SELECT * FROM event WHERE tenant = wanted.tenant AND short(key) = short(wanted.key)
      AND coalesce(addressee, 0) BETWEEN taker.job AND taker.job AND given_to IS NULL
    ORDER BY coalesce(addressee, 0), number LIMIT 1) AS candidate
  ORDER BY number LIMIT 1)",
                                   of_events};

// This finds the first $5 events of that lookup, as far as those before them have at most $6 bytes.
constexpr std::string_view kept_events_source = R"(
  FROM (
    SELECT candidate.*, sum(length(data)) OVER (ORDER BY number) - length(data) AS before
    FROM unnest(ARRAY[0, $3::bigint, $4::bigint]) AS taker (job), LATERAL (
      SELECT * FROM event WHERE tenant = $1 AND short(key) = short($2)
        AND coalesce(addressee, 0) BETWEEN taker.job AND taker.job AND given_to IS NULL
      ORDER BY coalesce(addressee, 0), number LIMIT $5) AS candidate) AS counted
  WHERE before <= $6 ORDER BY number LIMIT $5)";

engine::TakenEvent as_taken(const EventLine& line) {
  return {line.number, line.id, line.key, line.data, line.at, line.damaged};
}

/// Matches the keys of a cache that begin with this tenant and event key.
auto on_event_key(const std::string& tenant, const std::string& key) {
  return
      [&](const auto& queue) { return std::get<1>(queue) == key && std::get<0>(queue) == tenant; };
}

}  // namespace

WaitRows::WaitRows(RowBuffer& buffer, JobRows& jobs)
    : buffer_(buffer),
      jobs_(jobs),
      write_(buffer, write_wait_sql, of_events),
      delete_(buffer, delete_wait_sql, of_events),
      waits_(buffer, wait_by_place, read_by(read_wait),
             [this](const Place& place, const std::optional<Wait>& wait) { write(place, wait); }),
      oldest_(buffer, oldest_wait,
              [this](const Queue& queue, std::optional<Oldest>& oldest, const Row& row) {
                read_oldest(queue, oldest, row);
              }),
      below_(buffer, wait_below, [this](JobId, auto& any, const Row& row) { any = learn(row); }),
      is_instance_(buffer, live_instance, read_column) {}

WaitRows::Place WaitRows::place_of(JobId job, const WaitSlot& slot) {
  return {job, wait_step_column(slot)};
}

WaitRows::Wait WaitRows::read_wait(const Row& row, int first) {
  Wait wait;
  row.read(first, wait.call, wait.number, wait.tenant, wait.key, wait.outermost);
  return wait;
}

WaitRows::Oldest WaitRows::learn(const Row& row) {
  Wait wait = read_wait(row, 3);
  const Oldest found{{row.get<JobId>(1), row.get<engine::StepIndex>(2)}, wait.number};
  waits_.learn(found.place, std::move(wait));
  return found;
}

void WaitRows::read_oldest(const Queue& queue, std::optional<Oldest>& oldest, const Row& row) {
  const Place place = oldest.emplace(learn(row)).place;
  jobs_.want(std::get<JobId>(place));
  const std::optional<Wait>* wait = std::get<2>(queue) ? nullptr : waits_.peek(place);
  if (const auto outermost = wait != nullptr && *wait ? (*wait)->outermost : std::nullopt) {
    is_instance_.want(*outermost);
  }
}

bool WaitRows::is_open(const Oldest& found) {
  const std::optional<Wait>& wait = waits_.get(found.place);
  return wait && wait->number == found.number;
}

/// If this transaction has ended the one wait that was read, the job's function gets a turn anyway.
bool WaitRows::has_any_below(JobId outermost) {
  const std::optional<Oldest> any = below_.get(outermost);
  return any && is_open(*any);
}

bool WaitRows::has_rival(const EventWait& wait) {
  const std::optional<Wait> first = waits_.get(place_of(wait.job, wait.slot));
  if (!first || !first->outermost || !is_instance_.get(*first->outermost)) return false;
  return !buffer_
              .query(of_events, std::string(rival_sql), first->tenant, first->key,
                     *first->outermost)
              .empty();
}

void WaitRows::write(const Place& place, const std::optional<Wait>& wait) {
  if (!wait) return delete_.add(place);
  write_.add(place, wait->call, wait->number, wait->tenant, wait->key, wait->outermost);
}

std::optional<EventWait> WaitRows::first(const SentEvent& event) {
  const Queue queue = queue_of(event);
  while (const std::optional<Oldest> oldest = oldest_.get(queue)) {
    const auto [job, step] = oldest->place;
    const std::optional<Wait>& wait = waits_.get(oldest->place);
    if (wait && wait->number == oldest->number) {
      return EventWait{job, wait_slot_of(step), wait->call};
    }
    oldest_.refresh([this](const Queue& any) { return names_ended_wait(any); });
  }
  return std::nullopt;
}

bool WaitRows::names_ended_wait(const Queue& queue) {
  const std::optional<Oldest>* oldest = oldest_.peek(queue);
  if (oldest == nullptr || !*oldest) return false;
  const std::optional<Wait>* wait = waits_.peek((*oldest)->place);
  return wait == nullptr || !*wait || (*wait)->number != (*oldest)->number;
}

std::optional<std::uint64_t> WaitRows::call_waiting(JobId job, const WaitSlot& slot) {
  const std::optional<Wait>& wait = waits_.get(place_of(job, slot));
  return wait ? std::optional(wait->call) : std::nullopt;
}

void WaitRows::begin(const EventWait& wait, const std::string& key) {
  const JobRow* job = jobs_.find(wait.job);
  if (job == nullptr) return;
  const Oldest added{place_of(wait.job, wait.slot), buffer_.next_number()};
  waits_.put(added.place, Wait{wait.call, added.number, job->tenant, key, job->outermost});
  if (key.empty()) return;
  if (job->outermost) below_.put(*job->outermost, added);
  // The wait is the newest, so it changes only the answers that had none.
  for (const auto& addressee : {std::optional<JobId>(), std::optional(wait.job), job->outermost}) {
    std::optional<Oldest>* oldest = oldest_.peek({job->tenant, key, addressee});
    if (oldest != nullptr && !*oldest) *oldest = added;
  }
}

void WaitRows::note_removed(JobId job) {
  waits_.refresh([job](const Place& place) { return std::get<JobId>(place) == job; });
}

EventRows::EventRows(RowBuffer& buffer, JobRows& jobs, OnOldest on_oldest)
    : buffer_(buffer),
      jobs_(jobs),
      delete_(buffer, "DELETE FROM event WHERE number = ANY($1)", of_events),
      insert_(buffer, insert_event_sql, of_events),
      update_(buffer, update_event_sql, of_events),
      events_(buffer, event_by_number, read_by(read_whole),
              [this](Number number, std::optional<Event>& event) { write(number, event); }),
      numbers_(buffer, event_by_id,
               [this](const auto&, auto& number, const Row& row) { number = learn(row); }),
      given_(buffer, events_given_to,
             [this](JobId, auto& numbers, const Row& row) { numbers.insert(learn(row)); }),
      oldest_(
          buffer, oldest_kept_event,
          [this, tell = std::move(on_oldest)](const Queue& queue, auto& number, const Row& row) {
            number = learn(row);
            const std::optional<Event>* event = events_.peek(*number);
            if (event != nullptr && *event) tell(std::get<0>(queue), (*event)->line.id);
          }) {}

EventRows::Event EventRows::read_whole(const Row& row, int first) {
  Event event;
  event.line = read_event(
      row, row.read(first, event.tenant, event.sender, event.step, event.call, event.recorded));
  return event;
}

engine::EventNumber EventRows::learn(const Row& row) {
  Event event = read_whole(row, 1);
  const Number number = event.line.number;
  events_.learn(number, std::move(event));
  return number;
}

void EventRows::write(Number number, std::optional<Event>& event) {
  if (!event) return delete_.add(number);
  const EventLine& line = event->line;
  const auto changing = std::tie(number, line.given_to, event->step, event->call, event->recorded);
  if (std::exchange(event->is_inserted, true)) return update_.add(changing);
  insert_.add(changing, event->tenant, line.id, line.key, line.data, line.at, line.job,
              event->sender,
              checksum_of(SentEvent{.id = line.id, .key = line.key, .data = line.data}));
}

void EventRows::want_first(JobId job, const std::string& key) {
  if (const JobRow* row = jobs_.peek(job)) oldest_.want({row->tenant, key, job, row->outermost});
}

std::vector<std::string> EventRows::read_ahead(JobId job, const std::string& key,
                                               std::uint32_t count) {
  std::vector<std::string> ids;
  const JobRow* row = jobs_.find(job);
  if (row == nullptr) return ids;
  const Rows found = buffer_.query(
      of_events, "SELECT 0, " + std::string(whole_event_columns).append(kept_events_source),
      row->tenant, key, job, row->outermost, std::int64_t{count},
      std::int64_t{engine::WantedEvents::bytes_max});
  std::set<Number>& numbers = ahead_[{row->tenant, key, job, row->outermost}];
  for (const Row& each : found) {
    const Number number = *numbers.insert(learn(each)).first;
    if (const std::optional<Event>& event = events_.get(number)) ids.push_back(event->line.id);
  }
  return ids;
}

std::optional<EventLine> EventRows::find(const std::string& tenant, const std::string& id) {
  const std::optional<Number> number = numbers_.get({tenant, id});
  if (!number) return std::nullopt;
  const std::optional<Event>& event = events_.get(*number);
  return event ? std::optional(event->line) : std::nullopt;
}

engine::EventNumber EventRows::insert(const SentEvent& event) {
  const Number number = buffer_.next_number();
  events_.put(number, Event{.tenant = event.tenant,
                            .sender = event.by,
                            .line = {number, event.id, event.key, event.data, event.at, event.job},
                            .is_inserted = false});
  numbers_.put({event.tenant, event.id}, number);
  oldest_.refresh(on_event_key(event.tenant, event.key));
  return number;
}

bool EventRows::remove(Number number) {
  std::optional<Event>& event = events_.get(number);
  if (!event) return false;
  if (jobs_.is_unsettled(event->sender)) {
    if (event->line.given_to) return false;
    // As if its sender had taken it: the id stays, and no wait finds it.
    event->line.given_to = event->sender;
    event->recorded = true;
    events_.edit(number);
    return false;
  }
  if (event->line.given_to && !event->recorded) return false;
  events_.put(number, std::nullopt);
  return true;
}

std::optional<engine::TakenEvent> EventRows::first(JobId job, const std::string& key) {
  const JobRow* row = jobs_.find(job);
  if (row == nullptr) return std::nullopt;
  const Queue queue{row->tenant, key, job, row->outermost};
  if (const auto ahead = ahead_.find(queue); ahead != ahead_.end()) {
    for (std::set<Number>& numbers = ahead->second; !numbers.empty();
         numbers.erase(numbers.begin())) {
      const std::optional<Event>& event = events_.get(*numbers.begin());
      if (event && !event->line.given_to) return as_taken(event->line);
    }
  }
  while (const std::optional<Number> oldest = oldest_.get(queue)) {
    const std::optional<Event>& event = events_.get(*oldest);
    if (event && !event->line.given_to) return as_taken(event->line);
    oldest_.forget(queue);
  }
  return std::nullopt;
}

void EventRows::give(Number number, const EventWait& to) {
  std::optional<Event>& event = events_.edit(number);
  if (!event) return;
  event->line.given_to = to.job;
  event->step = to.slot.step;
  event->call = to.call;
  if (std::set<Number>* given = given_.peek(to.job)) given->insert(number);
}

void EventRows::take(Number number) {
  if (std::optional<Event>& event = events_.edit(number)) event->recorded = true;
}

std::optional<SentEvent> EventRows::put_back(const engine::ReturnedEvent& returned) {
  std::optional<Event>& event = events_.get(returned.number);
  if (!event || !event->recorded || event->line.given_to != returned.holder) return std::nullopt;
  event->line.given_to.reset();
  event->step = 0;
  event->call = 0;
  event->recorded = false;
  events_.edit(returned.number);
  ahead_.clear();
  oldest_.refresh(on_event_key(event->tenant, event->line.key));
  return SentEvent{.tenant = event->tenant,
                   .id = event->line.id,
                   .key = event->line.key,
                   .job = event->line.job};
}

void EventRows::note_moved(JobId job, JobId successor) {
  for (const auto& known : events_.known()) {
    std::optional<Event>& event = events_.get(known.first);
    if (event && event->line.job == job && !event->line.given_to) event->line.job = successor;
  }
}

std::vector<engine::GivenEvent> EventRows::given(JobId job) {
  std::vector<engine::GivenEvent> given;
  for (const Number number : given_.get(job)) {
    const std::optional<Event>& event = events_.get(number);
    if (!event || event->recorded || event->line.given_to != job) continue;
    given.push_back({event->step, event->call, as_taken(event->line)});
  }
  return given;
}

}  // namespace stepd::storage::postgres
