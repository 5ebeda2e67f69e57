#include <catch2/catch.hpp>

#include "tests/storage/backends.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;
using stepd::text::JsonText;

namespace {

SentEvent event(std::string id, std::string key, TimePoint at = noon) {
  return {.tenant = "default",
          .id = std::move(id),
          .key = std::move(key),
          .data = JsonText("1"),
          .at = at};
}
SentEvent event_for(std::int64_t job, std::string id, std::string key) {
  SentEvent made = event(std::move(id), std::move(key));
  made.job = id_of(job);
  return made;
}

BatchResult send(Store& store, Epoch epoch, const std::vector<SentEvent>& events) {
  const std::vector<Posting> postings(events.begin(), events.end());
  return store.commit(epoch, {}, {}, postings);
}

/// Row 2 of the job, in which step 0 begins to wait.
Change waits(std::int64_t number, std::string key) {
  Change change = row(number, 2, waiting(std::nullopt));
  change.waits = {{.step = 0, .call = 1, .key = std::move(key)}};
  return change;
}

/// Of the jobs that were given an event, with its id: "1 e".
std::vector<std::string> given(const BatchResult& result) {
  std::vector<std::string> told;
  for (const Mail& mail : result.mail) {
    const std::int64_t number = (mail.job.value - id_of(0).value) / 1000;
    for (const auto& post : mail.posts) {
      told.push_back(std::to_string(number) + " " + post.event.id);
    }
  }
  return told;
}

using Strings = std::vector<std::string>;

}  // namespace

STORE_TEST_CASE("W2 E2 E3: an event goes to the oldest wait on its key and to no other") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1), claimed_job(2), claimed_job(3)});
  change(store, epoch, {waits(2, "k"), waits(1, "k"), waits(3, "other")});

  const auto first = send(store, epoch, {event("e1", "k"), event("e2", "k"), event("e3", "k")});

  CHECK(first.postings ==
        std::vector<EventResult>{EventStored{id_of(2)}, EventStored{id_of(1)}, EventStored{}});
  CHECK(given(first) == Strings{"2 e1", "1 e2"});
}

STORE_TEST_CASE("E15: an event for one key of a multi-wait ends its waits for all keys") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1), claimed_job(2)});
  Change for_three = waits(1, "a");
  for_three.waits[0].multi = stepd::engine::WantedEvents{.keys = {"a", "b", "c"}};
  change(store, epoch, {for_three, waits(2, "c")});

  const auto result = send(store, epoch, {event("e1", "b"), event("e2", "a"), event("e3", "c")});

  REQUIRE(given(result) == Strings{"1 e1", "2 e3"});
  CHECK(result.mail[0].posts[0].step == 0);
  CHECK(result.mail[0].posts[0].call == 1);
}

STORE_TEST_CASE("W2 E1: an event that nobody waits for is kept and given to the wait that comes") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1), claimed_job(2)});
  send(store, epoch, {event("old", "k"), event("new", "k")});

  const auto result = change(store, epoch, {waits(1, "k"), waits(2, "k")});

  CHECK(given(result) == Strings{"1 old", "2 new"});
}

STORE_TEST_CASE("W2 E6: whoever is given an event is due and finds it with the job after a crash") {
  TestType backend;
  const auto epoch = backend.store().acquire();
  submit(backend.store(), epoch, {claimed_job(1)});
  change(backend.store(), epoch, {waits(1, "k")});
  send(backend.store(), epoch, {event("e", "k", noon + 5s)});

  backend.restart();
  Store& store = backend.store();
  const auto again = store.acquire();
  const auto claim = store.claim(again, noon + 5s, 10);

  REQUIRE(numbers_of(claim.jobs) == std::vector<std::int64_t>{1});
  REQUIRE(claim.jobs[0].mail.posts.size() == 1);
  CHECK(claim.jobs[0].mail.posts[0].call == 1);
  CHECK(claim.jobs[0].mail.posts[0].event.id == "e");
  CHECK(claim.jobs[0].mail.posts[0].event.at == noon + 5s);
  Change recorded = row(1, 3);
  recorded.taken = {claim.jobs[0].mail.posts[0].event.number};
  change(store, again, {recorded});
  CHECK(store.load(again, id_of(1))->mail.posts.empty());
}

STORE_TEST_CASE("W2 E10: an event id names one event within its tenant") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  SentEvent elsewhere = event("e", "k");
  elsewhere.tenant = "other";

  const auto result =
      send(store, epoch, {event("e", "k"), event("e", "another"), elsewhere, event("e", "k")});

  CHECK(std::holds_alternative<EventStored>(result.postings.at(0)));
  REQUIRE(std::holds_alternative<EventRepeated>(result.postings.at(1)));
  CHECK(std::get<EventRepeated>(result.postings.at(1)).first.key == "k");
  CHECK(std::holds_alternative<EventStored>(result.postings.at(2)));
  CHECK(std::holds_alternative<EventRepeated>(result.postings.at(3)));
}

STORE_TEST_CASE("W2 E4: an event for one job passes over the waits of all others") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1), claimed_job(2), job(3, settled(JobWord::failed))});
  change(store, epoch, {waits(1, "k")});

  const auto result = send(
      store, epoch, {event_for(2, "e2", "k"), event_for(3, "e3", "k"), event_for(9, "e9", "k")});
  const auto later = change(store, epoch, {waits(2, "k")});

  CHECK(result.postings == std::vector<EventResult>{EventStored{}, EventUndeliverable{true},
                                                    EventUndeliverable{false}});
  CHECK(given(result).empty());
  CHECK(given(later) == Strings{"2 e2"});
}

STORE_TEST_CASE("W1 E5: of an event and the end of a wait the first wins") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1), claimed_job(2)});
  change(store, epoch, {waits(1, "k"), waits(2, "other")});
  send(store, epoch, {event("e", "k")});
  Change too_late = row(1, 3);
  too_late.waits = {{.step = 0, .call = 1}};
  Change in_time = row(2, 3);
  in_time.waits = {{.step = 0, .call = 1}};

  const auto result = change(store, epoch, {too_late, in_time});
  const auto after = send(store, epoch, {event("f", "other")});

  CHECK(result.changes == std::vector{conflict, committed});
  CHECK(after.postings == std::vector<EventResult>{EventStored{}});
}

STORE_TEST_CASE("W2 E9: a job that leaves memory is due while an event for it is not recorded") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1)});
  Change begins = row(1, 2);
  begins.waits = {{.step = 0, .call = 1, .key = "k"}};
  change(store, epoch, {begins});
  send(store, epoch, {event("e", "k")});

  Change leaves = released(row(1, 3, waiting(noon + 24h)));
  leaves.waits = begins.waits;
  const auto result = change(store, epoch, {leaves});

  CHECK(result.woke);
  CHECK(numbers_of(store.claim(epoch, noon + 1min, 10).jobs) == std::vector<std::int64_t>{1});
}

STORE_TEST_CASE("E9: a job that cannot say what it waits for stays as it was set aside") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1)});
  change(store, epoch, {waits(1, "k")});
  send(store, epoch, {event("e", "k")});

  const auto result = change(store, epoch, {released(row(1, 3, waiting(std::nullopt)))});

  CHECK_FALSE(result.woke);
  CHECK(store.claim(epoch, noon + 24h, 10).jobs.empty());
  CHECK(store.load(epoch, id_of(1))->mail.posts.size() == 1);
}

STORE_TEST_CASE("E5: a wait that is said again keeps its place and one of another call does not") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1), claimed_job(2), claimed_job(3)});
  change(store, epoch, {waits(1, "k"), waits(2, "k"), waits(3, "k")});
  Change again = row(2, 3);
  again.waits = {{.step = 0, .call = 1, .key = "k"}};
  Change anew = row(1, 3);
  anew.waits = {{.step = 0, .call = 2, .key = "k"}};

  change(store, epoch, {again, anew});

  CHECK(given(send(store, epoch, {event("e1", "k"), event("e2", "k"), event("e3", "k")})) ==
        Strings{"2 e1", "3 e2", "1 e3"});
}

STORE_TEST_CASE("E7: what is new comes to the host that has the job and any other job is due") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1), claimed_job(2)});
  change(store, epoch, {waits(1, "a"), released(waits(2, "b"))});

  const auto here = send(store, epoch, {event("e1", "a")});
  const auto elsewhere = send(store, epoch, {event("e2", "b")});

  CHECK(given(here) == Strings{"1 e1"});
  CHECK_FALSE(here.woke);
  CHECK(elsewhere.mail.empty());
  CHECK(elsewhere.woke);
  CHECK(numbers_of(store.claim(epoch, noon, 10).jobs) == std::vector<std::int64_t>{2});
}

STORE_TEST_CASE("E11: an event is over after its retention though it has not been removed") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1)});
  send(store, epoch, {event("old", "k"), event("young", "k", noon + 2h)});
  Change begins = waits(1, "k");
  begins.waits[0].since = noon + 1h;

  CHECK(given(change(store, epoch, {begins})) == Strings{"1 young"});
}

STORE_TEST_CASE("E10 E11: the id of an event is free after its retention but not on its way") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1)});
  change(store, epoch, {waits(1, "k")});
  send(store, epoch, {event("given", "k"), event("kept", "other")});
  const auto later = [](std::string id) {
    SentEvent made = event(std::move(id), "other", noon + 2h);
    made.since = noon + 1h;
    return made;
  };

  const auto result = send(store, epoch, {later("given"), later("kept"), later("kept")});

  CHECK(std::holds_alternative<EventRepeated>(result.postings.at(0)));
  CHECK(result.postings.at(1) == EventResult{EventStored{}});
  CHECK(std::holds_alternative<EventRepeated>(result.postings.at(2)));
}

STORE_TEST_CASE(
    "D5 E11: events outlive their retention only where a journal does not have them yet") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1), claimed_job(2)});
  change(store, epoch, {waits(1, "a"), waits(2, "b")});
  const auto sent = send(store, epoch,
                         {event("open", "a"), event("recorded", "b"), event("kept", "c"),
                          event("young", "c", noon + 2h)});
  Change recorded = row(2, 3);
  recorded.taken = {sent.mail.at(1).posts.at(0).event.number};
  change(store, epoch, {recorded});

  while (store.expire(epoch, {.events_before = noon + 1h}, 1) != 0) {
  }

  Strings left;
  for (const auto& line : backend.reader().events({.tenant = "default"}, {}, 10)) {
    left.push_back(line.id);
  }
  CHECK(left == Strings{"young", "open"});
}

STORE_TEST_CASE("E11: an event that names an unsettled job does not expire") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1)});
  send(store, epoch, {event("old", "k"), event_for(1, "mine", "k")});
  Change begins = waits(1, "k");
  begins.waits[0].since = noon + 1h;

  CHECK(store.expire(epoch, {.events_before = noon + 1h}, 10) == 1);

  CHECK(backend.reader().events({.tenant = "default", .since = noon + 1h}, {}, 10).size() == 1);
  CHECK(given(store.commit(epoch, {}, std::vector{begins})) == Strings{"1 mine"});
}

STORE_TEST_CASE("E12: a returned event goes to the next wait and only its holder returns it") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1), claimed_job(2), claimed_job(3)});
  change(store, epoch, {waits(1, "k"), waits(2, "k"), waits(3, "k")});
  const auto number = send(store, epoch, {event("e", "k")}).mail.at(0).posts.at(0).event.number;
  Change returns = row(1, 3);
  Change takes = row(2, 3);
  Change repeats = row(1, 4);
  returns.taken = takes.taken = {number};
  returns.returned = repeats.returned = {{.number = number, .holder = id_of(1)}};

  CHECK(given(store.commit(epoch, {}, std::vector{returns})) == Strings{"2 e"});
  CHECK(given(store.commit(epoch, {}, std::vector{takes, repeats})).empty());
}

STORE_TEST_CASE("events are listed by key and kept and newest first and only the tenant's") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1)});
  change(store, epoch, {waits(1, "k")});
  SentEvent elsewhere = event("x", "k");
  elsewhere.tenant = "other";
  send(store, epoch, {event("1", "k"), event("2", "k"), event("3", "m"), elsewhere});
  const auto ids = [&](const EventFilter& filter,
                       std::optional<stepd::engine::EventNumber> before = {}) {
    Strings found;
    for (const auto& line : backend.reader().events(filter, before, 2)) found.push_back(line.id);
    return found;
  };

  const auto all = backend.reader().events({.tenant = "default"}, {}, 10);

  CHECK(ids({.tenant = "default"}) == Strings{"3", "2"});
  CHECK(ids({.tenant = "default"}, all.at(1).number) == Strings{"1"});
  CHECK(ids({.tenant = "default", .key = "k", .kept_only = true}) == Strings{"2"});
  CHECK(all.at(2).given_to == id_of(1));
  CHECK(all.at(2).data == JsonText("1"));

  SentEvent addressed = event("4", "m");
  addressed.job = id_of(1);
  send(store, epoch, {addressed});
  CHECK(ids({.tenant = "default", .kept_for = id_of(1)}) == Strings{"4"});
  CHECK(ids({.tenant = "default", .key = "m", .kept_for = id_of(1)}) == Strings{"4"});
  CHECK(ids({.tenant = "default", .key = "k", .kept_for = id_of(1)}).empty());
}
