#pragma once

namespace stepd::storage::sqlite {

// `piece_rules.hpp` explains the states of an owner. One that has links is in neither index.
inline constexpr const char* version_28 = R"sql(
CREATE TABLE piece (
  owner INTEGER NOT NULL,
  digest BLOB NOT NULL,
  checksum INTEGER NOT NULL,
  bytes BLOB NOT NULL
) STRICT;
CREATE UNIQUE INDEX piece_name ON piece (owner, digest);

CREATE TABLE piece_owner (
  owner INTEGER PRIMARY KEY,
  tenant TEXT NOT NULL,
  unlinked_since INTEGER,
  released INTEGER NOT NULL DEFAULT 0
) STRICT;
CREATE INDEX piece_owner_unlinked ON piece_owner (unlinked_since) WHERE unlinked_since IS NOT NULL;
CREATE INDEX piece_owner_released ON piece_owner (released) WHERE released = 1;

CREATE TABLE piece_link (
  job INTEGER NOT NULL,
  owner INTEGER NOT NULL,
  PRIMARY KEY (job, owner)
) STRICT, WITHOUT ROWID;
CREATE INDEX piece_link_of_owner ON piece_link (owner);
)sql";

// A downgrade is refused while there are links, so no job needs these pieces.
inline constexpr const char* reverse_28 = R"sql(
DROP TABLE piece;
DROP TABLE piece_owner;
DROP TABLE piece_link;
)sql";

}  // namespace stepd::storage::sqlite
