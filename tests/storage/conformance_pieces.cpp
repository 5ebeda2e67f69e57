#include <catch2/catch.hpp>

#include "storage/piece_rules.hpp"
#include "tests/storage/postgres_host.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;
using stepd::engine::digest_bytes;
using stepd::engine::ParentLink;
using stepd::engine::PieceOwner;

namespace {

/// A store does not check digests, so a piece is named by its own text.
std::string digest_of(std::string text) {
  text.resize(digest_bytes);
  return text;
}

void keep(Store& store, Epoch epoch, Piece home, const std::vector<std::string>& texts = {"a"},
          TimePoint now = noon) {
  if (home.tenant.empty()) home.tenant = "default";
  std::vector<std::string> digests(texts.size());
  std::vector<Piece> pieces(texts.size(), home);
  for (std::size_t at = 0; at < texts.size(); ++at) {
    pieces[at].digest = digests[at] = digest_of(texts[at]);
    pieces[at].bytes = texts[at];
  }
  store.keep_pieces(epoch, pieces, now);
}

std::vector<std::string> many_texts() {
  std::vector<std::string> texts(2 * pieces_at_once + 1);
  for (std::size_t at = 0; at < texts.size(); ++at) texts[at] = std::to_string(at);
  return texts;
}

std::string stand_in(std::int64_t owner, std::set<PieceOwner> inner = {}) {
  return stepd::engine::to_json(stepd::engine::StandIn{
      .owner = {owner}, .digest = digest_of("a"), .inner_owners = std::move(inner)});
}

NewJob naming(std::int64_t number, std::int64_t owner) {
  NewJob made = claimed_job(number);
  made.definition += stand_in(owner);
  return made;
}

/// Returns the owners up to 9 that still have the piece "a" once nothing is left to expire.
std::vector<std::int64_t> swept(Store& store, Reader& reader, Epoch epoch,
                                const Expiry& expiry = {.unlinked_before = noon + 1h}) {
  while (store.expire(epoch, expiry, 200) != 0) continue;
  std::vector<std::int64_t> owners;
  for (std::int64_t owner = 1; owner <= 9; ++owner) {
    if (reader.pieces("default", {owner}, digest_of("a"))) owners.push_back(owner);
  }
  return owners;
}

using Owners = std::vector<std::int64_t>;

}  // namespace

STORE_TEST_CASE("Z3: pieces are read in the order asked for and only by their owner's tenant") {
  TestType backend;
  const auto epoch = backend.store().acquire();
  const std::string full(stepd::engine::piece_bytes, '\0');
  keep(backend.store(), epoch, {.owner = {1}}, {"a", full, "a"});
  keep(backend.store(), epoch, {.owner = {1}}, {"a", "b"});
  const std::string wanted = digest_of("b") + digest_of(full) + digest_of("a") + digest_of("b");
  Reader& reader = backend.reader();

  CHECK(reader.pieces("default", {1}, wanted) == "b" + full + "ab");
  CHECK_FALSE(reader.pieces("other", {1}, wanted));
  CHECK_FALSE(reader.pieces("default", {2}, wanted));
  CHECK_FALSE(reader.pieces("default", {1}, wanted + digest_of("c")));
  CHECK(reader.has_pieces({1}, digest_of("c") + digest_of("a")) == std::vector{false, true});
  CHECK(failure_of([&] {
          keep(backend.store(), epoch, {.tenant = "other", .owner = {1}}, {"c"});
        }) == StoreError::Kind::refused);
  CHECK(reader.has_pieces({1}, digest_of("c")) == std::vector{false});
}

STORE_TEST_CASE("Z3 N20: many pieces are read among the other reads of several items") {
  TestType backend;
  const auto epoch = backend.store().acquire();
  submit(backend.store(), epoch, {job(1)});
  keep(backend.store(), epoch, {.owner = {1}}, many_texts());
  std::string digests;
  std::string whole;
  for (const std::string& text : many_texts()) {
    digests += digest_of(text);
    whole += text;
  }
  Reader& reader = backend.reader();
  std::vector<std::string> read(3);

  reader.read_each(read.size(), [&](std::size_t at) {
    std::string text = reader.pieces("default", {1}, digest_of("7")).value_or("");
    text += reader.pieces("default", {1}, digests).value_or("");
    if (reader.find(id_of(1))) read[at] = text;
  });

  CHECK(read == std::vector(3, "7" + whole));
}

STORE_TEST_CASE("Z3: each kind of record keeps its owners for as long as its job") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  for (std::int64_t owner = 1; owner <= 7; ++owner) keep(store, epoch, {.owner = {owner}});
  NewJob first = naming(1, 1);
  first.first_row += stand_in(2, {{3}});
  submit(store, epoch, {first});
  Change next = row(1, 2);
  next.entries += stand_in(4);
  next.blobs = {{.kind = StepBlob::Kind::memo, .key = "shared", .bytes = stand_in(5)}};
  next.children = {naming(2, 6)};
  next.children[0].parent = ParentLink{id_of(1), 0, "a"};
  change(store, epoch, {next});
  keep(store, epoch, {.owner = {8}, .job = id_of(1)});
  keep(store, epoch, {.owner = {9}, .job = id_of(99)});

  CHECK(swept(store, backend.reader(), epoch) == Owners{1, 2, 3, 4, 5, 6, 8});

  change(store, epoch, {removal(1)});

  CHECK(swept(store, backend.reader(), epoch, {}) == Owners{6});
}

STORE_TEST_CASE("Z3: a child's output stays with its parent after the child has gone") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1)});
  const ParentLink parent{id_of(1), 0, "a"};
  Change spawns = row(1, 2);
  spawns.children = {claimed_job(2)};
  spawns.children[0].parent = parent;
  change(store, epoch, {spawns});
  keep(store, epoch, {.owner = {1}, .job = id_of(2)});
  Change settles = row(2, 2, settled(JobWord::succeeded));
  settles.for_parent = stepd::engine::ForParent{
      parent, stepd::engine::ChildOutcome{.output = stepd::text::JsonText(stand_in(1))}};

  CHECK(change(store, epoch, {settles, row(1, 3, settled(JobWord::failed)), removal(2)}).changes ==
        std::vector{committed, committed, committed});

  CHECK(swept(store, backend.reader(), epoch) == Owners{1});
  CHECK(swept(store, backend.reader(), epoch, {.unsuccessful_before = noon + 1h}).empty());
}

STORE_TEST_CASE("Z3: an owner goes with its last job and no new job may name it then") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  keep(store, epoch, {.owner = {1}});
  keep(store, epoch, {.owner = {1}}, many_texts());
  submit(store, epoch, {naming(1, 1), naming(2, 1), naming(3, 1)});
  const auto refusal_of = [&](const NewJob& made) {
    return failure_of([&] { return submit(store, epoch, {made}); });
  };
  NewJob foreign = naming(4, 1);
  foreign.tenant = "other";
  CHECK(refusal_of(foreign) == StoreError::Kind::refused);

  change(store, epoch, {removal(1)});
  CHECK(swept(store, backend.reader(), epoch) == Owners{1});
  change(store, epoch, {removal(2), removal(3)});

  CHECK(backend.reader().has_pieces({1}, digest_of("a")) == std::vector{false});
  CHECK(refusal_of(naming(4, 1)) == StoreError::Kind::refused);
  CHECK(store.expire(epoch, {}, 5) <= 5);
  CHECK(swept(store, backend.reader(), epoch, {}).empty());
  for (const std::string& text : many_texts()) {
    REQUIRE_FALSE(backend.reader().pieces("default", {1}, digest_of(text)));
  }
  CHECK(refusal_of(naming(4, 1)) == StoreError::Kind::refused);
  CHECK_FALSE(backend.reader().find(id_of(4)));
}

STORE_TEST_CASE("Z3 R3: an imported job keeps its owners and is refused without them") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  const std::vector<Posting> import{
      stepd::engine::JobImport{.jobs = {{.id = id_of(1),
                                         .tenant = "default",
                                         .head = settled(JobWord::succeeded),
                                         .definition = stand_in(1),
                                         .rows = {{1, noon, "accepted"}, {2, noon, stand_in(2)}}}},
                               .at = noon}};
  keep(store, epoch, {.owner = {1}});
  CHECK(failure_of([&] { return store.commit(epoch, {}, {}, import); }) ==
        StoreError::Kind::refused);
  keep(store, epoch, {.owner = {2}});

  static_cast<void>(store.commit(epoch, {}, {}, import));

  CHECK(swept(store, backend.reader(), epoch) == Owners{1, 2});
  CHECK(swept(store, backend.reader(), epoch, {.succeeded_before = noon + 1h}).empty());
}

STORE_TEST_CASE("Z3: what a crash or a duplicate has left goes some time after its last write") {
  TestType backend;
  auto epoch = backend.store().acquire();
  for (std::int64_t owner = 1; owner <= 4; ++owner)
    keep(backend.store(), epoch, {.owner = {owner}});
  keep(backend.store(), epoch, {.owner = {4}}, {"b"}, noon + 5min);
  NewJob first = naming(1, 1);
  NewJob duplicate = naming(2, 2);
  first.key = duplicate.key = SubmitKey{.key = "k", .content = content('a')};
  submit(backend.store(), epoch, {first, duplicate});

  backend.restart();
  epoch = backend.store().acquire();

  const auto left_at = [&](TimePoint before) {
    return swept(backend.store(), backend.reader(), epoch, {.unlinked_before = before});
  };
  CHECK(left_at(noon) == Owners{1, 2, 3, 4});
  CHECK(left_at(noon + 1min) == Owners{1, 4});
  CHECK(left_at(noon + 6min) == Owners{1});
}

STORE_TEST_CASE("Z3: a new piece revives an owner that has lost its last job") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1), claimed_job(2)});
  keep(store, epoch, {.owner = {1}, .job = id_of(1)});
  change(store, epoch, {removal(1)});

  keep(store, epoch, {.owner = {1}, .job = id_of(1)});
  CHECK(swept(store, backend.reader(), epoch, {}) == Owners{1});
  Change next = row(2, 2);
  next.entries += stand_in(1);
  change(store, epoch, {next});

  CHECK(swept(store, backend.reader(), epoch) == Owners{1});
}

TEST_CASE("Z3 N21: hosts share the lock for pieces and leave each other's alone", "[postgres]") {
  PostgresSchema schema;
  PostgresReader reader(schema.url());
  JoinedHost one(schema.url(), sharing);
  JoinedHost other(schema.url(), sharing);
  one.submit({claimed_job(1)});
  const auto shared_before = one.store.lock_use().shared;

  keep(one.store, one.epoch, {.owner = {1}});
  keep(one.store, one.epoch, {.owner = {2}});
  one.submit({naming(2, 2)});

  CHECK(one.store.lock_use().shared == shared_before + 3);
  CHECK(swept(other.store, reader, other.epoch) == Owners{1, 2});
  one.store.leave(one.epoch);
  CHECK(swept(other.store, reader, other.epoch) == Owners{2});
}
