#pragma once

#include <initializer_list>

namespace stepd::storage::postgres {

// These are the tables of SQLite's schema 28. `epoch` names the host that has last written to an
// unlinked owner. Pieces are not compressed, because that would take longer than writing them.
inline constexpr std::initializer_list<const char*> schema_15{
    R"(CREATE TABLE piece (
         owner bigint NOT NULL, checksum bigint NOT NULL, digest bytea NOT NULL,
         bytes bytea NOT NULL, PRIMARY KEY (owner, digest)) WITH (vacuum_truncate = false))",
    "ALTER TABLE piece ALTER bytes SET STORAGE EXTERNAL",
    R"(CREATE TABLE piece_owner (
         owner bigint PRIMARY KEY, tenant bytea NOT NULL, epoch bigint NOT NULL DEFAULT 0,
         unlinked_since bigint, released boolean NOT NULL DEFAULT false)
       WITH (vacuum_truncate = false))",
    R"(CREATE INDEX piece_owner_unlinked ON piece_owner (unlinked_since)
       WHERE unlinked_since IS NOT NULL)",
    "CREATE INDEX piece_owner_released ON piece_owner (owner) WHERE released",
    R"(CREATE TABLE piece_link (
         job bigint NOT NULL, owner bigint NOT NULL, PRIMARY KEY (job, owner))
       WITH (vacuum_truncate = false))",
    "CREATE INDEX piece_link_of_owner ON piece_link (owner) WHERE owner IS NOT NULL",
};

inline constexpr std::initializer_list<const char*> reverse_15{
    "DROP TABLE piece, piece_owner, piece_link",
};

}  // namespace stepd::storage::postgres
