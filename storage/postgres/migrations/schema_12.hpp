#pragma once

#include <initializer_list>

namespace stepd::storage::postgres {

inline constexpr std::initializer_list<const char*> schema_12{
    R"(CREATE INDEX event_addressed ON event (addressee)
       WHERE addressee IS NOT NULL AND given_to IS NULL)"};

}  // namespace stepd::storage::postgres
