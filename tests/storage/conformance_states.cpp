#include <catch2/catch.hpp>

#include "tests/storage/backends.hpp"
#include "tests/storage/state_builders.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;
using stepd::engine::StateWrite;
using stepd::text::JsonText;

namespace {

using Strings = std::vector<std::string>;
using Results = std::vector<EventResult>;

Results post_all(Store& store, Epoch epoch, const std::vector<Posting>& postings) {
  return store.commit(epoch, {}, {}, postings).postings;
}

StateWrite first_state(std::string tenant, std::string saga, std::string name) {
  return {std::move(tenant), std::move(saga), std::move(name), 0, JsonText("{}"), noon};
}

Strings listed_states(Reader& reader, const std::string& saga,
                      const std::optional<InstancePlace>& after, std::size_t limit = 9) {
  Strings names;
  for (const StateLine& line : reader.instance_states({"default", saga}, after, limit)) {
    names.push_back(line.saga + "/" + line.correlation);
  }
  return names;
}

}  // namespace

STORE_TEST_CASE("I16: a state is replaced or deleted only at the version that was read") {
  TestType backend;
  const std::string large = R"({"a":")" + std::string(250'000, 'x') + R"("})";
  CHECK(post_all(backend.store(), backend.store().acquire(),
                 {state_write("ada", 1, "{}"), state_write("ada", 0, "{}"),
                  state_write("ada", 0, "{}"), state_write("ada", 1, large)}) ==
        Results{NothingThere{}, Committed{}, NothingThere{}, Committed{}});

  backend.restart();
  Store& store = backend.store();
  Reader& reader = backend.reader();
  const auto epoch = store.acquire();
  const InstancePlace ada{"shop.wallet", "ada"};
  CHECK(reader.instance_state("default", ada) ==
        StateLine{ada.saga, ada.correlation, 2, noon, JsonText(large)});
  CHECK_FALSE(reader.instance_state("another", ada));
  CHECK(post_all(store, epoch, {state_write("ada", 1, ""), state_write("ada", 2, "")}) ==
        Results{NothingThere{}, Committed{}});
  CHECK_FALSE(reader.instance_state("default", ada));
  CHECK(post_all(store, epoch, {state_write("ada", 0, ""), state_write("ada", 0, "{}")}) ==
        Results{Committed{}, Committed{}});
  CHECK(reader.instance_state("default", ada).value_or(StateLine{}).version == 1);
}

STORE_TEST_CASE("I16: a request commits its state with its sends or nothing at all") {
  TestType backend;
  Store& store = backend.store();
  Reader& reader = backend.reader();
  const auto epoch = store.acquire();
  post_all(store, epoch, {send_to_method(2, "ada"), send_to_method(1, "ada")});
  REQUIRE(numbers_of(store.claim(epoch, noon, 9).jobs) == std::vector<std::int64_t>{2});
  post_all(store, epoch, {state_write("ada", 0, R"({"by":"operator"})")});
  Change end = request_end(2, state_write("ada", 0, R"({"cents":5})"));
  end.messages = {send_to_method(3, "bob")};

  CHECK(change(store, epoch, {end}).changes.at(0) == conflict);
  CHECK_FALSE(reader.message("default", "3"));
  CHECK(store.claim(epoch, noon, 9).jobs.empty());

  end.state->version = 1;
  CHECK(change(store, epoch, {end}).changes.at(0) == committed);
  CHECK(reader.instance_state("default", {"shop.wallet", "ada"}) ==
        StateLine{"shop.wallet", "ada", 2, noon, JsonText(R"({"cents":5})")});
  CHECK(numbers_of(store.claim(epoch, noon, 9).jobs) == std::vector<std::int64_t>{1, 3});
}

STORE_TEST_CASE("I16: states never expire and are listed by tenant then class then name") {
  TestType backend;
  Store& store = backend.store();
  Reader& reader = backend.reader();
  const auto epoch = store.acquire();
  post_all(store, epoch,
           {first_state("default", "c", "x"), first_state("default", "b", "z"),
            first_state("default", "b", "x"), first_state("default", "a", "y"),
            first_state("idle", "b", "y")});
  const TimePoint late = noon + 1h;

  CHECK(store.expire(epoch, {late, late, late, late, late, late}, 9) == 0);

  CHECK(listed_states(reader, "", {}) == Strings{"a/y", "b/x", "b/z", "c/x"});
  CHECK(listed_states(reader, "", {{"a", "y"}}, 2) == Strings{"b/x", "b/z"});
  CHECK(listed_states(reader, "", {{"b", "\xFF"}}) == Strings{"c/x"});
  CHECK(listed_states(reader, "b", {}) == Strings{"b/x", "b/z"});
  CHECK(listed_states(reader, "b", {{"a", "y"}}) == Strings{"b/x", "b/z"});
  CHECK(listed_states(reader, "b", {{"b", "x"}}) == Strings{"b/z"});
  CHECK(listed_states(reader, "b", {{"c", "a"}}).empty());
  CHECK(reader.tenants("default", 9) == std::vector<TenantLine>{{.name = "idle"}});
}

STORE_TEST_CASE("I16 M15: the name of an instance that awaits a resume does not expire") {
  const bool awaits_resume = GENERATE(false, true);
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1)});
  Change end = row(1, 2, settled(JobWord::failed));
  end.instance_end = stepd::engine::InstanceEnd{.tenant = "default",
                                                .saga = "shop.loop",
                                                .correlation = "ada",
                                                .first_message = "m",
                                                .awaits_resume = awaits_resume};
  change(store, epoch, {end});

  std::ignore = store.expire(epoch, {.keys_before = noon + 1h}, 9);

  const auto instance = backend.reader().instance("default", {"shop.loop", "ada"});
  CHECK(instance.has_value() == awaits_resume);
  CHECK(instance.value_or(InstanceLine{}).awaits_resume == awaits_resume);
}
