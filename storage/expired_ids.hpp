#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "model/record.hpp"

/// Idempotency keys are made from message ids and job keys, which are free after their retention.
/// So a store counts for good how often each id has expired, and that count goes into the keys
/// (A11). Unlike a time or a number, it is the same when a message is sent again after a restore.
namespace stepd::storage {

/// Returns the number under which the id is counted, which is part of the stored format. Generated
/// ids are never given to a second message, and have none: they are most ids, and would fill the
/// disk.
[[nodiscard]] std::optional<std::int64_t> digest_of_id(std::string_view tenant,
                                                       std::string_view id);

/// Gives the delivery's jobs the keys of a message whose id has expired so many times.
void set_generation(engine::Delivery& delivery, std::uint32_t generation);

}  // namespace stepd::storage
