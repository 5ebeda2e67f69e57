#include "storage/postgres/postgres_reader.hpp"

/// The statements of `LinkReader`.
namespace stepd::storage {

std::vector<JobLinks> PostgresReader::job_links(const LinkRange& range) {
  constexpr const char* select = R"(
    SELECT id, parent, settled_at IS NOT NULL, outermost IS NOT NULL, key <> '',
      EXISTS (SELECT FROM child WHERE child.parent = job.parent AND child.step = job.parent_step
                AND short(child.key) = $5 OFFSET 0),
      CASE WHEN $4 <> '' AND outermost IS NULL THEN (
        SELECT position($4 IN bytes) > 0 FROM journal WHERE journal.job = id AND number = 0) END,
      ARRAY(SELECT tag FROM job_tag WHERE job_tag.job = id),
      ARRAY(SELECT derived.job FROM derived WHERE origin = id)
    FROM job WHERE (tenant, id) > ($1, $2) AND tenant <= $1 ORDER BY tenant, id LIMIT $3)";
  std::vector<JobLinks> page;
  for (const postgres::Row& row : source_.query(select, range.tenant, range.after, range.limit,
                                                range.text, engine::outbox_child_key)) {
    JobLinks& job = page.emplace_back();
    row.read(0, job.id, job.parent, job.is_settled, job.is_body, job.has_key, job.is_from_outbox,
             job.has_text, job.tags, job.derived);
  }
  return page;
}

std::vector<MessageLinks> PostgresReader::message_links(const LinkRange& range) {
  constexpr const char* select = R"(
    SELECT page.*, its.* FROM (
      SELECT number, id, correlation, sender, body <> '', at FROM message
      WHERE (tenant, number) > ($1, $2) AND tenant <= $1 AND number IS NOT NULL
      ORDER BY tenant, number LIMIT $3) AS page
    LEFT JOIN LATERAL (SELECT true, job, state, given_call, awaits FROM letter
                       WHERE letter.message = page.number OFFSET 0) AS its ON true
    ORDER BY page.number)";
  std::vector<MessageLinks> page;
  for (const postgres::Row& row : source_.query(select, range.tenant, range.after, range.limit)) {
    if (page.empty() || page.back().number != row.get<std::int64_t>(0)) {
      MessageLinks& next = page.emplace_back();
      row.read(0, next.number, next.id, next.correlation, next.sender, next.has_body, next.at);
    }
    if (!row.get<bool>(6)) continue;
    LetterLinks& letter = page.back().letters.emplace_back();
    row.read(7, letter.job, letter.state, letter.given_call, letter.awaits);
  }
  return page;
}

std::vector<EventLinks> PostgresReader::event_links(const LinkRange& range) {
  constexpr const char* select = R"(
    SELECT number, id, key, sender, addressee, given_to, at FROM event
    WHERE (tenant, number) > ($1, $2) AND tenant <= $1 AND number IS NOT NULL
    ORDER BY tenant, number LIMIT $3)";
  std::vector<EventLinks> page;
  for (const postgres::Row& row : source_.query(select, range.tenant, range.after, range.limit)) {
    EventLinks& event = page.emplace_back();
    row.read(0, event.number, event.id, event.key, event.sender, event.addressee, event.given_to,
             event.at);
  }
  return page;
}

}  // namespace stepd::storage
