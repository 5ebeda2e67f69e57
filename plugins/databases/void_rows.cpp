#include "plugins/databases/void_rows.hpp"

#include <array>
#include <chrono>

namespace databases {
namespace {

constexpr std::chrono::milliseconds patience{500};  // with those that write before

}  // namespace

void require_key(Session& session) {
  // An index that is unique over all rows, and has these two columns and no other.
  constexpr std::array by_dialect{
      R"sql(
SELECT 1 FROM pragma_index_list('stepd_once') AS one, pragma_index_info(one.name) AS col
WHERE one."unique" AND NOT one.partial GROUP BY one.name
HAVING count(*) = 2 AND sum(lower(col.name) IN ('execute_key', 'part')) = 2)sql",
      R"sql(
SELECT 1 FROM pg_index
WHERE indrelid = 'stepd_once'::regclass AND indisunique AND indisvalid AND indpred IS NULL
  AND indnkeyatts = 2 AND 2 = (
    SELECT count(*) FROM pg_attribute WHERE attrelid = indrelid
      AND attnum IN (indkey[0], indkey[1]) AND attname IN ('execute_key', 'part')))sql",
      R"sql(
SELECT 1 FROM information_schema.statistics
WHERE table_schema = database() AND table_name = 'stepd_once' AND non_unique = 0
GROUP BY index_name
HAVING count(*) = 2 AND sum(column_name IN ('execute_key', 'part') AND sub_part IS NULL) = 2)sql"};
  const auto dialect = static_cast<std::size_t>(session.driver().dialect);
  if (!session->run(by_dialect.at(dialect)).rows.empty()) return;
  throw SqlError{Trouble::failed,
                 "its table stepd_once has no key, and would take a row twice: give it PRIMARY KEY "
                 "(execute_key, part)"};
}

void VoidRows::write_all(Pool& pool, const Address& address, Group& group) {
  try {
    Session session = pool.session(address);
    session.begin();
    for (const std::string& insert : group.inserts) {
      if (session->run(insert).changed != 1) return;
    }
    require_key(session);
    session->commit();
    group.is_written = true;
  } catch (const SqlError& error) {
    if (error.trouble() != Trouble::duplicate) group.trouble = error;
  } catch (...) {  // there is no place: each call says so
    return;
  }
}

bool VoidRows::write(Pool& pool, const Address& address, const std::string& insert) {
  std::unique_lock lock{mutex_};
  auto& next = next_[address];
  if (!next) next = std::make_shared<Group>();
  const std::shared_ptr<Group> group = next;
  group->inserts.push_back(insert);
  const auto is_free = [&] { return group->is_over || !writing_.contains(address); };
  if (!is_over_.wait_for(lock, patience, is_free)) {
    const auto open = next_.find(address);  // what is being written has no place there any more
    if (open != next_.end() && open->second == group) std::erase(group->inserts, insert);
    return false;
  }
  if (!group->is_over) {
    next_.erase(address);
    writing_.insert(address);
    lock.unlock();
    write_all(pool, address, *group);
    lock.lock();
    group->is_over = true;
    writing_.erase(address);
    is_over_.notify_all();
  }
  if (group->trouble) throw SqlError{*group->trouble};
  return group->is_written;
}

}  // namespace databases
