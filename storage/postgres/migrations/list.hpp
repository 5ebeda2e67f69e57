#pragma once

#include <algorithm>
#include <array>

#include "model/previous_release.hpp"
#include "storage/postgres/migrations/schema_10.hpp"
#include "storage/postgres/migrations/schema_11.hpp"
#include "storage/postgres/migrations/schema_12.hpp"
#include "storage/postgres/migrations/schema_13.hpp"
#include "storage/postgres/migrations/schema_14.hpp"
#include "storage/postgres/migrations/schema_15.hpp"
#include "storage/postgres/migrations/schema_16.hpp"
#include "storage/postgres/migrations/schema_3.hpp"
#include "storage/postgres/migrations/schema_4.hpp"
#include "storage/postgres/migrations/schema_5.hpp"
#include "storage/postgres/migrations/schema_6.hpp"
#include "storage/postgres/migrations/schema_7.hpp"
#include "storage/postgres/migrations/schema_8.hpp"
#include "storage/postgres/migrations/schema_9.hpp"
#include "storage/postgres/schema.hpp"
#include "storage/postgres/schema_2.hpp"

namespace stepd::storage::postgres {

inline constexpr std::array all_migrations{Migration{2, schema_2},
                                           Migration{3, schema_3},
                                           Migration{4, schema_4},
                                           Migration{5, schema_5},
                                           Migration{6, schema_6},
                                           Migration{7, schema_7},
                                           Migration{8, schema_8},
                                           Migration{9, schema_9},
                                           Migration{10, schema_10},
                                           Migration{11, schema_11},
                                           Migration{12, schema_12},
                                           Migration{13, schema_13},
                                           Migration{14, schema_14, reverse_14},
                                           Migration{15, schema_15, reverse_15},
                                           Migration{16, schema_16, reverse_16}};

static_assert(std::ranges::all_of(all_migrations,
                                  [](const Migration& each) {
                                    return (each.version >
                                            engine::previous_release::postgres_schema) ==
                                           !each.reverse.empty();
                                  }),
              "exactly the migrations since the previous release have a reverse step (D17)");

}  // namespace stepd::storage::postgres
