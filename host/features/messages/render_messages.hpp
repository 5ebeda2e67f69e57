#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/http/problem.hpp"
#include "storage/store.hpp"

/// Messages and letters as JSON; the shapes stand in openapi.json.
namespace stepd::http {

/// What a list tells of a message: members of an object that has begun.
void write_head(JsonWriter& json, const storage::MessageLine& message);

void write_letter(JsonWriter& json, const std::string& tenant, const storage::LetterLine& letter);
void write_letters(JsonWriter& json, const std::string& tenant,
                   const std::vector<storage::LetterLine>& letters);

/// Of a page, ended by the number to go on below; null: there is no more.
void write_next_number(JsonWriter& json, const std::optional<engine::EventNumber>& next);

}  // namespace stepd::http
