#include <catch2/catch.hpp>

#include "model/codec_bytes.hpp"
#include "storage/bundle.hpp"
#include "tests/storage/backends.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;
using stepd::engine::ImportedJob;

namespace {

using JobNumbers = std::vector<std::int64_t>;
using TagTexts = std::vector<std::string>;

NewJob tagged(std::int64_t number, TagTexts tags, std::string tenant = "default") {
  NewJob made = job(number);
  made.tenant = std::move(tenant);
  made.tags = std::move(tags);
  return made;
}

JobNumbers with_tags(Reader& reader, TagTexts tags, std::string tenant = "default") {
  const JobSearch search{.filter = {.tenant = std::move(tenant)},
                         .tags = std::move(tags),
                         .limit = 100,
                         .examined_max = 100};
  return numbers_of(reader.search(search).lines);
}

ImportedJob exported(std::int64_t number, std::string tenant = "default") {
  return {.id = id_of(number),
          .tenant = std::move(tenant),
          .name = "transfer",
          .head = settled(JobWord::succeeded),
          .definition = "definition",
          .rows = {{1, noon, "accepted"}, {3, noon, "settled"}},
          .tags = {"a=1"}};
}

std::vector<Imported> import_at(TimePoint now, Store& store, Epoch epoch,
                                std::vector<ImportedJob> jobs) {
  const std::vector<Posting> postings{stepd::engine::JobImport{std::move(jobs), now}};
  return std::get<JobsImported>(store.commit(epoch, {}, {}, postings).postings.at(0)).jobs;
}

}  // namespace

STORE_TEST_CASE("R1: a job is found by all its tags within its tenant until it is removed") {
  TestType backend;
  const auto epoch = backend.store().acquire();
  submit(backend.store(), epoch,
         {tagged(1, {"a=1", "b=1"}), tagged(2, {"a=1"}), tagged(3, {"b=1", "a=10"}),
          tagged(4, {"a=1", "b=1"}, "acme"), job(5)});
  Change fails = row(2, 2, settled(JobWord::failed));
  fails.tags = {"error=x", "a=1"};
  Change conflicts = row(3, 9);
  conflicts.tags = {"error=x"};
  change(backend.store(), epoch, {fails, conflicts});
  backend.restart();
  Reader& reader = backend.reader();

  CHECK(with_tags(reader, {"a=1"}) == JobNumbers{2, 1});
  CHECK(with_tags(reader, {"a=1", "b=1"}) == JobNumbers{1});
  CHECK(with_tags(reader, {"b=1", "a=1"}) == JobNumbers{1});
  CHECK(with_tags(reader, {"error=x"}) == JobNumbers{2});
  CHECK(with_tags(reader, {"a=1"}, "acme") == JobNumbers{4});
  CHECK(with_tags(reader, {"a=1", "b=1"}, "") == JobNumbers{4, 1});

  const auto next = backend.store().acquire();
  change(backend.store(), next, {removal(2)});
  CHECK(with_tags(reader, {"a=1"}) == JobNumbers{1});
  import_at(noon, backend.store(), next, {exported(2)});
  CHECK(with_tags(reader, {"error=x"}).empty());
}

STORE_TEST_CASE("R1: the jobs of a message to many get their tags when the bundle is opened") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  SentMessage sent{.tenant = "default",
                   .id = "m",
                   .type = "a.b",
                   .correlation = "c",
                   .body = stepd::text::JsonText("{}"),
                   .at = noon};
  for (std::int64_t number = 1; number <= 200; ++number) {
    const std::string name = std::to_string(number);
    sent.deliveries.push_back({.subscriber = name, .job = tagged(number, {"to=" + name})});
  }

  REQUIRE(store.commit(epoch, {}, {}, std::vector<Posting>{sent}).bundled);
  CHECK(import_at(noon, store, epoch, {exported(100)}) == std::vector{Imported::id_busy});
  open_all_bundles(store, epoch);

  CHECK(with_tags(backend.reader(), {"to=100"}) == JobNumbers{100});
}

TEST_CASE("R1: a bundle that was written before there were tags is read") {
  stepd::engine::codec::Writer writer;
  writer.version(1);
  writer(TagTexts{}, std::string("default"), noon, std::string("first row"), JobWord::queued,
         std::optional(noon));
  writer(std::string("subscriber"), id_of(1), std::string("name"), std::int32_t{5},
         std::string("definition"));

  const auto deliveries = deliveries_in({.letters = 1, .bytes = writer.take()});

  CHECK(deliveries.at(0).job.value_or(NewJob{}).definition == "definition");
  CHECK(deliveries.at(0).job.value_or(NewJob{}).tags.empty());
}

STORE_TEST_CASE("R2: bounded pages with their cursors find each match once") {
  TestType backend;
  const auto epoch = backend.store().acquire();
  std::vector<NewJob> jobs;
  for (std::int64_t number = 1; number <= 120; ++number) {
    NewJob& made = jobs.emplace_back(tagged(
        number, {"two=" + std::to_string(number % 2), "three=" + std::to_string(number % 3)}));
    if (number % 5 == 0) made.name = "fifth";
  }
  submit(backend.store(), epoch, jobs);
  const std::string tenant = GENERATE("default", "");
  const bool by_tags = GENERATE(true, false);
  JobSearch search{.filter = {.tenant = tenant, .name = "fifth"},
                   .tags = by_tags ? TagTexts{"two=0", "three=0"} : TagTexts{},
                   .from = id_of(by_tags ? 30 : 105),
                   .before = id_of(120),
                   .limit = 10,
                   .examined_max = 3};

  JobNumbers all;
  int empty_pages = 0;
  do {
    const FoundJobs found = backend.reader().search(search);
    REQUIRE(found.examined <= 3);
    std::ranges::copy(numbers_of(found.lines), std::back_inserter(all));
    empty_pages += found.lines.empty() && found.looked_to ? 1 : 0;
    search.before = found.looked_to;
  } while (search.before);

  CHECK(all == (by_tags ? JobNumbers{90, 60, 30} : JobNumbers{115, 110, 105}));
  CHECK(empty_pages > 0);
}

STORE_TEST_CASE("R2: a search heeds the key and the state beside tags and ids") {
  TestType backend;
  const auto epoch = backend.store().acquire();
  NewJob keyed = keyed_job(2, {"k", content('a')});
  keyed.tags = {"a=1"};
  submit(backend.store(), epoch, {tagged(1, {"a=1"}), keyed, tagged(3, {"a=1"})});
  change(backend.store(), epoch,
         {row(1, 2, settled(JobWord::failed)), row(3, 2, settled(JobWord::failed))});
  const auto found = [&](JobFilter filter, TagTexts tags, std::int64_t from) {
    filter.tenant = "default";
    return numbers_of(
        backend.reader().search({filter, std::move(tags), id_of(from), {}, 10, 10}).lines);
  };

  CHECK(found({.key = "k"}, {"a=1"}, 1) == JobNumbers{2});
  CHECK(found({.key = "k"}, {}, 3).empty());
  CHECK(found({.words = {JobWord::failed}}, {"a=1"}, 1) == JobNumbers{3, 1});
  CHECK(found({.words = {JobWord::failed}}, {}, 2) == JobNumbers{3});
}

STORE_TEST_CASE("R3: an imported job reads as it was and its retention restarts") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  ImportedJob parent = exported(1);
  parent.children = {{.step = 0, .spawned = 1, .settled = 1}};
  ImportedJob child = exported(2);
  child.parent = {id_of(1), 0, "a"};
  child.number = 1;
  ImportedJob other = exported(1);
  other.rows.back().entries = "other";

  const auto fates = import_at(noon + 5h, store, epoch, {child, parent, child, other});

  CHECK(fates ==
        std::vector{Imported::stored, Imported::stored, Imported::repeated, Imported::id_taken});
  const LoadedJob loaded = backend.reader().find(id_of(1)).value_or(LoadedJob{});
  CHECK(loaded.rows == parent.rows);
  CHECK(loaded.head == parent.head);
  CHECK(loaded.imported_at == noon + 5h);
  CHECK(loaded.mail.children.at(0).settled == 1);
  CHECK(backend.reader().children(id_of(1), {}, 9).at(0).job == id_of(2));
  CHECK(backend.reader().page({}, {}, 1).at(0).head == child.head);
  CHECK(store.highest_id() == id_of(2));
  CHECK(store.expire(epoch, {.succeeded_before = noon + 4h, .unsuccessful_before = noon + 9h}, 9) ==
        0);
  CHECK(store.expire(epoch, {.succeeded_before = noon + 6h}, 9) == 2);
  CHECK(backend.reader().counts().empty());
}

STORE_TEST_CASE("R3: an imported job holds no key and nothing derives from it or links to it") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  SubmitKey key{"k", content('a')};
  key.kept_after_success = 1h;
  submit(store, epoch, {keyed_job(1, key), job(2), tagged(3, {}, "acme")});
  change(store, epoch, {row(1, 2, settled(JobWord::succeeded)), removal(1)});
  ImportedJob below_live = exported(4);
  below_live.parent = {id_of(2), 0, "a"};
  below_live.number = 1;
  ImportedJob below_foreign = exported(5);
  below_foreign.refers_to = {id_of(3)};

  const auto fates =
      import_at(noon, store, epoch, {exported(1), below_live, below_foreign, exported(1, "acme")});

  CHECK(fates == std::vector{Imported::stored, Imported::stored, Imported::foreign_link,
                             Imported::id_taken});
  CHECK(backend.reader().children(id_of(2), {}, 9).empty());
  CHECK(backend.reader().page({.key = "k"}, {}, 9).empty());
  NewJob rerun = job(6);
  rerun.derivation = {.origin = id_of(1), .request_id = "r", .content = content('r')};
  NewJob later = keyed_job(7, key);
  later.at = noon + 2h;
  CHECK(submit(store, epoch, {rerun, later}).submits ==
        std::vector<SubmitResult>{Underivable{Underivable::Why::imported, id_of(1)}, Committed{}});
}
