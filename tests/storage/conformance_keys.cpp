#include <catch2/catch.hpp>

#include "tests/storage/backends.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;

namespace {

const SubmitKey order{.key = "order-42", .content = content('a')};

SubmitKey rerunning(SubmitKey key) {
  key.rerun_unsuccessful = true;
  return key;
}
NewJob of_tenant(NewJob made, const std::string& tenant) {
  made.tenant = tenant;
  return made;
}
NewJob rerun_of(std::int64_t origin, std::int64_t number) {
  NewJob made = job(number);
  made.derivation = stepd::engine::Derivation{.origin = id_of(origin),
                                              .request_id = "r" + std::to_string(number)};
  return made;
}
SubmitResult duplicate_of(std::int64_t number, char filling = 'a') {
  return Duplicate{id_of(number), content(filling)};
}

}  // namespace

STORE_TEST_CASE("J3: a key that names a job already gives that job and its content") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {keyed_job(1, order)});

  const auto result =
      submit(store, epoch,
             {keyed_job(2, order), keyed_job(3, {.key = "order-42", .content = content('b')}),
              keyed_job(4, {.key = "order-43", .content = content('c')})});

  CHECK(result.submits == std::vector<SubmitResult>{duplicate_of(1), duplicate_of(1), Committed{}});
  CHECK_FALSE(backend.reader().find(id_of(2)));
  CHECK_FALSE(backend.reader().find(id_of(3)));
}

STORE_TEST_CASE("J3: of two submits with one key in one batch the second is a duplicate") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();

  const auto result = submit(store, epoch, {keyed_job(1, order), keyed_job(2, order)});

  CHECK(result.submits == std::vector<SubmitResult>{Committed{}, duplicate_of(1)});
  CHECK(numbers_of(backend.reader().page({}, {}, 10)) == std::vector<std::int64_t>{1});
}

STORE_TEST_CASE("J3: tenants share no keys") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();

  const auto result = submit(store, epoch,
                             {keyed_job(1, order), of_tenant(keyed_job(2, order), "north"),
                              of_tenant(keyed_job(3, order), "north")});

  CHECK(result.submits == std::vector<SubmitResult>{Committed{}, Committed{}, duplicate_of(2)});
}

STORE_TEST_CASE("jobs without a key are never duplicates") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();

  const auto result = submit(store, epoch, {job(1), job(2)});

  CHECK(result.submits == std::vector<SubmitResult>{Committed{}, Committed{}});
}

STORE_TEST_CASE("J3: rerun_unsuccessful takes the key over when the last run did not succeed") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  const auto word = GENERATE(JobWord::compensated, JobWord::failed, JobWord::cancelled);
  submit(store, epoch, {keyed_job(1, order)});
  change(store, epoch, {row(1, 2, settled(word))});

  CHECK(submit(store, epoch, {keyed_job(2, order)}).submits ==
        std::vector<SubmitResult>{duplicate_of(1)});
  CHECK(submit(store, epoch, {keyed_job(2, rerunning(order)), keyed_job(3, rerunning(order))})
            .submits == std::vector<SubmitResult>{Committed{}, duplicate_of(2)});
  CHECK(submit(store, epoch, {keyed_job(4, order)}).submits ==
        std::vector<SubmitResult>{duplicate_of(2)});
  CHECK(backend.reader().find(id_of(1))->key == "order-42");
}

STORE_TEST_CASE("P11: the key of a discarded job is free for whatever comes next") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {keyed_job(1, order)});
  change(store, epoch, {row(1, 2, settled(JobWord::discarded))});
  const SubmitKey other{.key = order.key, .content = content('b')};

  CHECK(submit(store, epoch, {keyed_job(2, other), keyed_job(3, other)}).submits ==
        std::vector<SubmitResult>{Committed{}, duplicate_of(2, 'b')});
}

STORE_TEST_CASE("J3: rerun_unsuccessful takes no key from a job that succeeded or goes on") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {keyed_job(1, order)});

  const auto rerun = [&] { return submit(store, epoch, {keyed_job(2, rerunning(order))}).submits; };
  CHECK(rerun() == std::vector<SubmitResult>{duplicate_of(1)});
  change(store, epoch, {row(1, 2, JobHead{.word = JobWord::parked})});
  CHECK(rerun() == std::vector<SubmitResult>{duplicate_of(1)});
  change(store, epoch, {row(1, 3, settled(JobWord::succeeded))});
  CHECK(rerun() == std::vector<SubmitResult>{duplicate_of(1)});
}

STORE_TEST_CASE("J3: rerun_unsuccessful with other content takes no key over") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {keyed_job(1, order)});
  change(store, epoch, {row(1, 2, settled(JobWord::failed))});
  const SubmitKey other{.key = order.key, .content = content('b')};

  CHECK(submit(store, epoch, {keyed_job(2, rerunning(other))}).submits ==
        std::vector<SubmitResult>{duplicate_of(1)});
}

STORE_TEST_CASE("J3: a key outlives its job and remembers how that ended") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  const SubmitKey good{.key = "good", .content = content('g')};
  const SubmitKey bad{.key = "bad", .content = content('b')};
  submit(store, epoch, {keyed_job(1, good), keyed_job(2, bad)});
  change(store, epoch,
         {row(1, 2, settled(JobWord::succeeded)), row(2, 2, settled(JobWord::failed)), removal(1),
          removal(2)});
  REQUIRE_FALSE(backend.reader().find(id_of(1)));
  REQUIRE_FALSE(backend.reader().find(id_of(2)));

  CHECK(submit(store, epoch, {keyed_job(3, good), keyed_job(4, rerunning(good)), keyed_job(5, bad)})
            .submits == std::vector<SubmitResult>{duplicate_of(1, 'g'), duplicate_of(1, 'g'),
                                                  duplicate_of(2, 'b')});
  CHECK(submit(store, epoch, {keyed_job(6, rerunning(bad))}).submits ==
        std::vector<SubmitResult>{Committed{}});
}

STORE_TEST_CASE("A15: a generated key expires by its own period once its job is gone") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  const auto key_of = [](std::string text) {
    return SubmitKey{.key = std::move(text), .content = content('a'), .kept_after_success = 48h};
  };
  const SubmitKey gone = key_of("auto~" + std::string(32, '1'));
  const SubmitKey stored = key_of("auto~" + std::string(32, '2'));
  const SubmitKey chosen = key_of("auto~42");
  const auto is_taken = [&](const SubmitKey& key) {
    return backend.reader().job_of_key("default", key, noon + 2h).has_value();
  };
  const auto done = settled(JobWord::succeeded);
  submit(store, epoch, {keyed_job(1, gone), keyed_job(2, stored), keyed_job(3, chosen)});
  change(store, epoch, {row(1, 2, done), row(2, 2, done), row(3, 2, done), removal(1), removal(3)});

  CHECK(store.expire(epoch, {.keys_before = noon - 2h, .generated_keys_before = noon - 1h}, 9) ==
        0);
  CHECK(is_taken(gone));
  CHECK(store.expire(epoch, {.keys_before = noon - 2h, .generated_keys_before = noon + 1h}, 9) ==
        1);
  CHECK_FALSE(is_taken(gone));
  CHECK(is_taken(stored));
  CHECK(is_taken(chosen));
}

STORE_TEST_CASE("the end of an older job leaves the key with the newer one") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {keyed_job(1, order)});
  change(store, epoch, {row(1, 2, settled(JobWord::failed))});
  submit(store, epoch, {keyed_job(2, rerunning(order))});

  change(store, epoch, {removal(1)});
  store.expire(epoch, {.keys_before = noon + 1h}, 10);

  CHECK(submit(store, epoch, {keyed_job(3, order), keyed_job(4, rerunning(order))}).submits ==
        std::vector<SubmitResult>{duplicate_of(2), duplicate_of(2)});
}

STORE_TEST_CASE("J3: the outcome of a key is that of its latest rerun") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {keyed_job(1, order)});
  change(store, epoch, {row(1, 2, settled(JobWord::failed))});
  submit(store, epoch, {rerun_of(1, 2)});
  change(store, epoch, {row(2, 2, settled(JobWord::compensated))});
  submit(store, epoch, {rerun_of(2, 3)});

  const auto again = [&] { return submit(store, epoch, {keyed_job(4, rerunning(order))}).submits; };
  CHECK(again() == std::vector<SubmitResult>{duplicate_of(3)});
  change(store, epoch, {row(3, 2, settled(JobWord::succeeded))});
  CHECK(again() == std::vector<SubmitResult>{duplicate_of(3)});

  CHECK(numbers_of(backend.reader().page({.key = order.key}, {}, 10)) ==
        std::vector<std::int64_t>{3, 2, 1});
  CHECK(backend.reader().find(id_of(3))->key == order.key);
  change(store, epoch, {removal(3)});
  CHECK(again() == std::vector<SubmitResult>{duplicate_of(3)});
}

STORE_TEST_CASE("J3: a key whose latest rerun failed is done again when asked to") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {keyed_job(1, order), job(2)});
  change(store, epoch,
         {row(1, 2, settled(JobWord::succeeded)), row(2, 2, settled(JobWord::failed))});
  submit(store, epoch, {rerun_of(1, 3), rerun_of(2, 4)});
  change(store, epoch, {row(3, 2, settled(JobWord::failed))});

  CHECK(submit(store, epoch, {keyed_job(5, order), keyed_job(6, rerunning(order))}).submits ==
        std::vector<SubmitResult>{duplicate_of(3), Committed{}});
  CHECK(backend.reader().find(id_of(4))->key.empty());
}

STORE_TEST_CASE("J5: an undo does not stand for the key of what it undoes") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {keyed_job(1, order)});
  change(store, epoch, {row(1, 2, settled(JobWord::succeeded))});
  NewJob undo = rerun_of(1, 2);
  undo.derivation->kind = stepd::engine::Origin::Kind::undo;

  submit(store, epoch, {undo});

  CHECK(submit(store, epoch, {keyed_job(3, order)}).submits ==
        std::vector<SubmitResult>{duplicate_of(1)});
}

STORE_TEST_CASE("J3: a key that has outlived its retention names nobody though it is still there") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  const bool is_removed = GENERATE(false, true);
  SubmitKey bounded = order;
  bounded.kept_after_success = 2h;
  bounded.kept_otherwise = 3h;
  const auto word = GENERATE(JobWord::succeeded, JobWord::failed);
  submit(store, epoch, {keyed_job(1, bounded)});
  change(store, epoch, {row(1, 2, settled(word))});
  if (is_removed) change(store, epoch, {removal(1)});

  NewJob later = keyed_job(2, bounded);
  later.at = noon + (word == JobWord::succeeded ? 2h : 3h);
  CHECK(submit(store, epoch, {later}).submits == std::vector<SubmitResult>{duplicate_of(1)});
  later.at += 1us;
  CHECK(submit(store, epoch, {later}).submits == std::vector<SubmitResult>{Committed{}});
}

STORE_TEST_CASE("A6: a store keeps each name that it had for the jobs it accepted under it") {
  using stepd::engine::Era;
  TestType backend;
  static_cast<void>(backend.store().acquire({1}));
  auto epoch = backend.store().acquire({2});
  CHECK(backend.store().eras() == std::vector<Era>{{{1}, {2}}});
  submit(backend.store(), epoch, {job(1), job(2)});
  backend.restart();

  epoch = backend.store().acquire({~0ULL});

  const Era second{{id_of(2).value + 1}, {~0ULL}};
  CHECK(backend.store().eras() == std::vector<Era>{{{1}, {2}}, second});
  backend.restart();
  static_cast<void>(backend.store().acquire({4}));
  CHECK(backend.store().eras() == std::vector<Era>{{{1}, {2}}, {second.first_job, {4}}});
}
