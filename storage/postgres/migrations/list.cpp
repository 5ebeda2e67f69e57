#include "storage/postgres/migrations/list.hpp"

namespace stepd::storage::postgres {

// This function stands alone in its object file, so that tests/next_schema can replace it.
std::span<const Migration> migrations() { return all_migrations; }

}  // namespace stepd::storage::postgres
