#pragma once

#include <initializer_list>

namespace stepd::storage::postgres {

inline constexpr std::initializer_list<const char*> schema_10{
    // A promotion or a point-in-time recovery begins a new timeline, and a restart does not. On a
    // server that hides its write-ahead log, each restart counts as one.
    R"(CREATE FUNCTION current_timeline() RETURNS text LANGUAGE plpgsql AS $$ BEGIN
         RETURN left(pg_walfile_name(pg_current_wal_lsn()), 8);
       EXCEPTION WHEN OTHERS THEN
         RETURN extract(epoch FROM pg_postmaster_start_time());
       END $$)",
    "ALTER TABLE store ADD restored_at bigint NOT NULL DEFAULT 0, ADD timeline text",
    "UPDATE store SET timeline = current_timeline()",
};

}  // namespace stepd::storage::postgres
