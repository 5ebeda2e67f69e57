#include "model/cause_digest.hpp"

#include <catch2/catch.hpp>

TEST_CASE("A11: the digest of a cause is a UUID of version 5 that never changes") {
  using stepd::engine::cause_digest;

  // Python: uuid.uuid5(uuid.UUID(int=0), "2:ab1:c")
  CHECK(cause_digest({"ab", "c"}) == "c482627c-9cca-5a3b-9bac-29bfa04435c1");
  CHECK(cause_digest({"ab", "c"}) != cause_digest({"a", "bc"}));
}
