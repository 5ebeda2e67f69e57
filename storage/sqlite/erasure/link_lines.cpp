#include "storage/sqlite/erasure/link_lines.hpp"

#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {

std::vector<JobLinks> read_job_links(Database& database, const LinkRange& range) {
  // The index by tenant leaves out the default tenant.
  const char* const indexed = range.tenant == "default" ? "" : "AND tenant <> 'default'";
  Statement jobs(database, std::string(R"sql(
SELECT id, job.parent, settled_at IS NOT NULL, body_job.job IS NOT NULL, key <> '',
  EXISTS (SELECT 1 FROM child WHERE child.parent = job.parent AND child.step = job.parent_step
            AND child.key = ?5),
  CASE WHEN length(?4) > 0 AND body_job.job IS NULL THEN instr(definition, ?4) END
FROM job LEFT JOIN body_job ON body_job.job = job.id WHERE tenant = ?1 )sql") +
                               indexed + " AND id > ?2 ORDER BY id LIMIT ?3");
  Statement tags(database, "SELECT tag FROM job_tag INDEXED BY job_tag_job WHERE job = ?");
  Statement derived(database, "SELECT job FROM derived_job WHERE origin = ?");
  std::vector<JobLinks> page;
  Rows row = jobs.query(range.tenant, range.after, range.limit, Bytes{range.text},
                        engine::outbox_child_key);
  while (row.next()) {
    page.push_back({.id = {row.integer(0)},
                    .parent = {row.integer(1)},
                    .is_settled = row.integer(2) != 0,
                    .is_body = row.integer(3) != 0,
                    .has_key = row.integer(4) != 0,
                    .is_from_outbox = row.integer(5) != 0,
                    .has_text = row.integer(6) != 0,
                    .derived = jobs_in(derived.query(row.integer(0)))});
    for (Rows tag = tags.query(row.integer(0)); tag.next();) {
      page.back().tags.push_back(tag.bytes(0));
    }
  }
  return page;
}

std::vector<MessageLinks> read_message_links(Database& database, const LinkRange& range) {
  Statement messages(database, R"sql(
SELECT number, id, correlation, by_job, letters IS NULL, at FROM message INDEXED BY message_tenant
WHERE tenant = ? AND number > ? ORDER BY number LIMIT ?)sql");
  Statement letters(database,
                    "SELECT job, state, given_call, awaits FROM letter WHERE message = ?");
  std::vector<MessageLinks> page;
  for (Rows row = messages.query(range.tenant, range.after, range.limit); row.next();) {
    page.push_back({.number = row.integer(0),
                    .id = row.bytes(1),
                    .correlation = row.bytes(2),
                    .sender = {row.integer(3)},
                    .has_body = row.integer(4) != 0,
                    .at = time_of(row.integer(5))});
    for (Rows letter = letters.query(row.integer(0)); letter.next();) {
      page.back().letters.push_back({.job = {letter.integer(0)},
                                     .state = static_cast<LetterState>(letter.integer(1)),
                                     .given_call = letter.maybe_integer(2),
                                     .awaits = letter.bytes(3)});
    }
  }
  return page;
}

std::vector<EventLinks> read_event_links(Database& database, const LinkRange& range) {
  Statement events(database, R"sql(
SELECT number, id, key, by_job, job, given_to, at FROM event INDEXED BY event_tenant
WHERE tenant = ? AND number > ? ORDER BY number LIMIT ?)sql");
  std::vector<EventLinks> page;
  for (Rows row = events.query(range.tenant, range.after, range.limit); row.next();) {
    page.push_back({.number = row.integer(0),
                    .id = row.bytes(1),
                    .key = row.bytes(2),
                    .sender = {row.integer(3)},
                    .addressee = {row.integer(4)},
                    .given_to = {row.integer(5)},
                    .at = time_of(row.integer(6))});
  }
  return page;
}

}  // namespace stepd::storage::sqlite
