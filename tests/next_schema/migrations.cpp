#include <vector>

#include "storage/postgres/migrations/list.hpp"
#include "storage/sqlite/migrations/list.hpp"

namespace stepd::storage {
namespace {

// The later steps use the first one's table, so the reverse steps work only in reverse order.
constexpr std::array add_table{"CREATE TABLE later (id bigint PRIMARY KEY)"};
constexpr std::array drop_table{"DROP TABLE later"};
constexpr std::array add_index{"CREATE INDEX later_id ON later (id)"};
constexpr std::array drop_index{"DROP INDEX later_id"};
constexpr std::array add_column{"ALTER TABLE later ADD COLUMN note text"};
constexpr std::array drop_column{"ALTER TABLE later DROP COLUMN note"};

template <class Migration, std::size_t count, class Step>
std::vector<Migration> extended(const std::array<Migration, count>& real, Step step) {
  std::vector<Migration> all(real.begin(), real.end());
  all.push_back({real.back().version + 1, step(add_table), step(drop_table)});
  all.push_back({real.back().version + 2, step(add_index), step(drop_index)});
  all.push_back({real.back().version + 3, step(add_column), step(drop_column)});
  return all;
}

}  // namespace

std::span<const sqlite::Migration> sqlite::migrations() {
  static const auto all = extended(all_migrations, [](const auto& step) { return step.front(); });
  return all;
}

std::span<const postgres::Migration> postgres::migrations() {
  static const auto all =
      extended(all_migrations, [](const auto& step) { return Migration::Statements(step); });
  return all;
}

}  // namespace stepd::storage
