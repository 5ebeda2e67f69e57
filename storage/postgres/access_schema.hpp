#pragma once

#include <array>

namespace stepd::storage::postgres {

/// Tokens, sessions and the audit log. They are written outside the store's lock.
inline constexpr std::array schema_1_access{
    R"(CREATE TABLE token (
         id bytea PRIMARY KEY, name bytea NOT NULL, hash bytea NOT NULL, role bytea NOT NULL,
         tenants bytea[] NOT NULL, made_at bigint NOT NULL, expires_at bigint, revoked_at bigint,
         used_on bigint))",
    // `hash` is that of the secret, and `ends_at` goes by the database's clock.
    R"(CREATE TABLE session (
         hash bytea PRIMARY KEY, actor bytea NOT NULL, role bytea NOT NULL,
         tenants bytea[] NOT NULL, token bytea NOT NULL, is_invitation boolean NOT NULL,
         ends_at timestamptz NOT NULL))",
    R"(CREATE TABLE audit (
         number bigint PRIMARY KEY, at bigint NOT NULL, actor bytea NOT NULL,
         on_behalf_of bytea NOT NULL, door bytea NOT NULL, tenant bytea NOT NULL,
         verb bytea NOT NULL, object bytea NOT NULL, details bytea NOT NULL,
         request bytea NOT NULL, reason bytea NOT NULL, outcome bytea NOT NULL,
         answers bigint NOT NULL CHECK (answers < number), previous bytea NOT NULL,
         hash bytea NOT NULL))",
    "CREATE INDEX audit_answers ON audit (answers) WHERE answers <> 0",
    "CREATE INDEX audit_verb ON audit (short(verb), number) WHERE answers = 0",
};

}  // namespace stepd::storage::postgres
