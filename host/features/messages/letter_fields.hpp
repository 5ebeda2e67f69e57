#pragma once

#include <string>
#include <vector>

#include "host/operations/types.hpp"
#include "storage/store.hpp"

/// The deliveries of messages, as the responses about messages, dead letters and sagas show them.
namespace stepd::http {

[[nodiscard]] api::Letter letter_fields(const std::string& tenant,
                                        const storage::LetterLine& letter);
[[nodiscard]] std::vector<api::Letter> letter_fields(
    const std::string& tenant, const std::vector<storage::LetterLine>& letters);

}  // namespace stepd::http
