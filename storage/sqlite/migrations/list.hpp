#pragma once

#include <algorithm>
#include <array>

#include "model/previous_release.hpp"
#include "storage/sqlite/migrations/schema_13.hpp"
#include "storage/sqlite/migrations/schema_14.hpp"
#include "storage/sqlite/migrations/schema_15.hpp"
#include "storage/sqlite/migrations/schema_16.hpp"
#include "storage/sqlite/migrations/schema_17.hpp"
#include "storage/sqlite/migrations/schema_18.hpp"
#include "storage/sqlite/migrations/schema_19.hpp"
#include "storage/sqlite/migrations/schema_20.hpp"
#include "storage/sqlite/migrations/schema_21.hpp"
#include "storage/sqlite/migrations/schema_22.hpp"
#include "storage/sqlite/migrations/schema_23.hpp"
#include "storage/sqlite/migrations/schema_24.hpp"
#include "storage/sqlite/migrations/schema_25.hpp"
#include "storage/sqlite/migrations/schema_26.hpp"
#include "storage/sqlite/migrations/schema_27.hpp"
#include "storage/sqlite/migrations/schema_28.hpp"
#include "storage/sqlite/migrations/schema_29.hpp"
#include "storage/sqlite/migrations/schemas_1_to_12.hpp"
#include "storage/sqlite/schema.hpp"

namespace stepd::storage::sqlite {

inline constexpr std::array all_migrations{Migration{1, version_1},
                                           Migration{2, version_2},
                                           Migration{3, version_3},
                                           Migration{4, version_4},
                                           Migration{5, version_5},
                                           Migration{6, version_6},
                                           Migration{7, version_7},
                                           Migration{8, version_8},
                                           Migration{9, version_9},
                                           Migration{10, version_10},
                                           Migration{11, version_11},
                                           Migration{12, version_12},
                                           Migration{13, version_13},
                                           Migration{14, version_14},
                                           Migration{15, version_15},
                                           Migration{16, version_16},
                                           Migration{17, version_17},
                                           Migration{18, version_18},
                                           Migration{19, version_19},
                                           Migration{20, version_20},
                                           Migration{21, version_21},
                                           Migration{22, version_22},
                                           Migration{23, version_23},
                                           Migration{24, version_24},
                                           Migration{25, version_25},
                                           Migration{26, version_26},
                                           Migration{27, version_27, reverse_27},
                                           Migration{28, version_28, reverse_28},
                                           Migration{29, version_29, reverse_29}};

static_assert(std::ranges::all_of(all_migrations,
                                  [](const Migration& each) {
                                    return (each.version >
                                            engine::previous_release::sqlite_schema) ==
                                           (each.reverse != nullptr);
                                  }),
              "exactly the migrations since the previous release have a reverse step (D17)");

}  // namespace stepd::storage::sqlite
