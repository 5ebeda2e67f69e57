#include <catch2/catch.hpp>

#include "tests/storage/backends.hpp"
#include "tests/support/crowd_message.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;
using stepd::engine::Delivery;
using stepd::engine::GivenEvent;
using stepd::engine::InstanceEnd;
using stepd::engine::Redelivery;
using stepd::engine::Subscription;
using stepd::text::JsonText;

namespace {

using Strings = std::vector<std::string>;

/// The job that a letter is to start; `number` names it.
Delivery to_saga(std::int64_t number, bool starts = true, bool joins = false) {
  Delivery delivery{.subscriber = "shop.order",
                    .to_instance = true,
                    .name = "c",
                    .hears = {.type = "shop.ordered", .starts = starts, .joins = joins}};
  if (starts) delivery.job = job(number, waiting(noon));
  return delivery;
}
Delivery to_consumer(std::int64_t number) {
  return {.subscriber = "shop.mailer", .hears = {.type = "shop.ordered"}, .job = job(number)};
}

SentMessage message(std::string id, std::vector<Delivery> deliveries, TimePoint at = noon) {
  return {.tenant = "default",
          .id = std::move(id),
          .type = "shop.ordered",
          .correlation = "c",
          .body = JsonText(R"({"a":1})"),
          .at = at,
          .deliveries = std::move(deliveries)};
}

EventResult post(Store& store, Epoch epoch, Posting posting) {
  return store.commit(epoch, {}, {}, std::vector{std::move(posting)}).postings.at(0);
}

/// The instance waits for its next letter, after having taken these.
Change next_letter(std::int64_t number, std::uint64_t row_number,
                   std::vector<stepd::engine::EventNumber> taken = {}) {
  Change change = row(number, row_number, waiting(std::nullopt));
  change.hears_letters = true;
  change.taken = std::move(taken);
  change.waits = {{.step = 0, .call = row_number, .key = "letters"}};
  return change;
}

std::vector<GivenEvent> given_to(Store& store, Epoch epoch, std::int64_t number) {
  return store.load(epoch, id_of(number))->mail.posts;
}

Strings dead(Reader& reader) {
  Strings ids;
  for (const auto& letter : reader.dead_letters({.tenant = "default"}, {}, 10)) {
    ids.push_back(letter.message.id + " " + std::to_string(static_cast<int>(letter.reason)));
  }
  return ids;
}

}  // namespace

STORE_TEST_CASE("M1 M2 M3: a message is kept with its letters and its id is taken once") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();

  const SentMessage sent = message("m1", {to_consumer(1), {.subscriber = "nobody"}});
  CHECK(post(store, epoch, sent) == EventResult{MessageStored{.letters = 2, .dead = 1}});
  const auto again = post(store, epoch, message("m1", {to_consumer(2)}));
  CHECK(std::get<MessageRepeated>(again).first.letters == 2);
  CHECK(post(store, epoch, message("m2", {})) == EventResult{MessageStored{}});

  backend.restart();
  Reader& reader = backend.reader();
  const auto letters = reader.letters("default", "m1", 10);
  REQUIRE(letters.size() == 2);
  CHECK(letters[0].job == id_of(1));
  CHECK(letters[0].state == LetterState::taken);
  CHECK(letters[1].reason == DeadReason::no_subscriber);
  CHECK(letters[0].message.body.view() == R"({"a":1})");
  CHECK(reader.messages({.tenant = "default"}, {}, 10).at(0).id == "m2");
  CHECK(reader.messages({.tenant = "default", .type = "else"}, {}, 10).empty());
  CHECK_FALSE(reader.find(id_of(2)));
}

STORE_TEST_CASE("M5 M6 M8: an instance is given its letters one by one the first with its job") {
  TestType backend;
  Store& store = backend.store();
  auto epoch = store.acquire();
  post(store, epoch, message("early", {to_saga(1, false, true)}));
  CHECK(dead(backend.reader()) == Strings{"early 2"});
  post(store, epoch, message("start", {to_saga(1)}));
  post(store, epoch, message("next", {to_saga(2, false, true)}));
  CHECK(dead(backend.reader()).empty());

  const auto first = given_to(store, epoch, 1);
  REQUIRE(first.size() == 1);
  CHECK(first[0].event.id == "start");
  CHECK(first[0].correlation == "c");
  const auto answered = change(store, epoch, {next_letter(1, 2, {first[0].event.number})});
  REQUIRE(answered.mail.size() == 1);
  CHECK(answered.mail[0].posts.at(0).event.id == "early");
  CHECK(answered.mail[0].posts.at(0).call == 2);

  backend.restart();
  Store& again = backend.store();
  epoch = again.acquire();
  const auto second = given_to(again, epoch, 1);
  REQUIRE(second.size() == 1);
  CHECK(second[0].event.id == "early");
  // What does not take it is a conflict: the first wake counts (E5).
  CHECK(change(again, epoch, {next_letter(1, 3)}).changes.at(0) == conflict);
  const auto last = change(again, epoch, {next_letter(1, 3, {second[0].event.number})});
  CHECK(last.mail.at(0).posts.at(0).event.id == "next");
}

STORE_TEST_CASE("D14: the open letters of an instance are listed without their bodies") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  post(store, epoch, message("start", {to_saga(1)}));

  const auto letters = backend.reader().open_letters(id_of(1), 10);

  REQUIRE(letters.size() == 1);
  CHECK(letters[0].message.id == "start");
  CHECK(letters[0].message.body.empty());
}

STORE_TEST_CASE("M8: a letter for an instance that waits makes it due") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  post(store, epoch, message("start", {to_saga(1)}));
  const auto first = given_to(store, epoch, 1);
  change(store, epoch, {released(next_letter(1, 2, {first.at(0).event.number}))});
  CHECK(store.claim(epoch, noon, 10).jobs.empty());

  post(store, epoch, message("next", {to_saga(2, false, true)}));

  const auto claimed = store.claim(epoch, noon, 10).jobs;
  REQUIRE(claimed.size() == 1);
  CHECK(claimed[0].mail.posts.at(0).event.id == "next");
}

STORE_TEST_CASE("M10: a letter brings the state that the one before left unless that is large") {
  const std::size_t beyond = GENERATE(0U, 1U);
  const std::string state(GivenEvent::state_bytes_max + beyond, 's');
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  post(store, epoch, message("start", {to_saga(1)}));
  post(store, epoch, message("next", {to_saga(2, false, true)}));
  Change handled = next_letter(1, 2, {given_to(store, epoch, 1).at(0).event.number});
  handled.blobs = {{.kind = stepd::engine::StepBlob::Kind::checkpoint, .bytes = state}};

  const auto told = change(store, epoch, {handled}).mail.at(0).posts;

  CHECK(told.at(0).state == (beyond == 0 ? state : ""));
  CHECK(given_to(store, epoch, 1) == told);
}

STORE_TEST_CASE("M11 M15: what an instance leaves at its end is dead or begins the next one") {
  const bool restarts = GENERATE(false, true);
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  post(store, epoch, message("start", {to_saga(1)}));
  post(store, epoch, message("again", {to_saga(2, true, true)}));
  const auto first = given_to(store, epoch, 1);
  Change ends = row(1, 2, settled(JobWord::succeeded));
  ends.hears_letters = true;
  ends.taken = {first.at(0).event.number};
  ends.instance_end = InstanceEnd{.tenant = "default", .saga = "shop.order", .correlation = "c"};
  if (restarts) ends.instance_end->next = job(3, waiting(noon));

  change(store, epoch, {ends});

  Reader& reader = backend.reader();
  const auto instance = reader.instance("default", {"shop.order", "c"});
  REQUIRE(instance);
  CHECK(instance->job == id_of(restarts ? 3 : 1));
  CHECK(instance->ended_at.has_value() != restarts);
  CHECK(dead(reader) == (restarts ? Strings{} : Strings{"again 4"}));
  if (restarts) CHECK(given_to(store, epoch, 3).at(0).event.id == "again");
  CHECK(reader.instances({.tenant = "default", .live_only = true}, {}, 10).size() ==
        (restarts ? 1 : 0));
}

STORE_TEST_CASE("M11 M16: a letter that was given up is dead until it is delivered once more") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  post(store, epoch, message("m1", {to_consumer(1)}));
  Change failed = row(1, 2, settled(JobWord::failed));
  failed.given_up = {{.tenant = "default",
                      .subscriber = "shop.mailer",
                      .letter = {.id = "m1"},
                      .error = {"full", "the mailbox is full", {}}}};
  change(store, epoch, {failed});

  Reader& reader = backend.reader();
  const auto letters = reader.dead_letters({.tenant = "default"}, {}, 10);
  REQUIRE(letters.size() == 1);
  CHECK(letters[0].job == id_of(1));
  CHECK(letters[0].error.code == "full");
  CHECK_FALSE(reader.dead_letter("another", letters[0].number));
  const auto surveyed = [&](const DeadLetterFilter& filter) {
    return backend.survey().dead_letter_numbers(filter, {}, 10);
  };
  CHECK(surveyed({"default", "shop.mailer", "shop.ordered", "c", false}) ==
        std::vector{letters[0].number});
  CHECK(surveyed({.tenant = "default", .correlation = "d"}).empty());
  CHECK(surveyed({.tenant = "default", .early = true}).empty());
  const auto died = letters[0].died_at.value_or(stepd::engine::TimePoint{});
  const auto later = died + std::chrono::milliseconds{1};
  CHECK(surveyed({.tenant = "default", .error = "full", .since = died, .until = later}).size() ==
        1);
  CHECK(surveyed({.tenant = "default", .error = "empty"}).empty());
  CHECK(surveyed({.tenant = "default", .since = later}).empty());
  CHECK(surveyed({.tenant = "default", .until = died}).empty());

  const Redelivery again{"default", letters[0].number, to_consumer(2), noon};
  CHECK(post(store, epoch, again) == EventResult{MessageStored{.letters = 1}});
  CHECK(dead(reader).empty());
  CHECK(reader.find(id_of(2)));
  CHECK(post(store, epoch, again) == EventResult{NothingThere{}});
}

STORE_TEST_CASE("A11 M16: a rerun of an earlier job of a delivery takes over its dead letter") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  const auto fail = [&](std::int64_t number, const std::string& id, bool keys_spent) {
    Change failed = row(number, 2, settled(JobWord::failed));
    failed.given_up = {{.tenant = "default",
                        .subscriber = "shop.mailer",
                        .letter = {.id = id},
                        .keys_spent = keys_spent}};
    change(store, epoch, {failed});
  };
  const auto rerun_first = [&](std::int64_t number, const std::string& id, const std::string& to) {
    NewJob rerun = job(number);
    rerun.derivation = {.origin = id_of(1),
                        .request_id = std::to_string(number),
                        .later_definition = "new keys",
                        .message_id = id,
                        .subscriber = to};
    submit(store, epoch, {rerun});
  };
  Reader& reader = backend.reader();
  const TimePoint published = created_at(id_of(1));
  post(store, epoch, message("m1", {to_consumer(1)}, published));
  fail(1, "m1", false);
  const auto number = reader.dead_letters({.tenant = "default"}, {}, 1).at(0).number;
  post(store, epoch, Redelivery{"default", number, to_consumer(2), noon});
  fail(2, "m1", true);

  rerun_first(3, "m1", "shop.mailer");
  CHECK(dead(reader).empty());
  CHECK(reader.find(id_of(3)).value_or(LoadedJob{}).definition == "new keys");

  fail(3, "m1", true);
  post(store, epoch, message("later", {to_consumer(4)}, published + std::chrono::hours(1)));
  fail(4, "later", false);
  rerun_first(5, "m1", "shop.other");
  rerun_first(6, "later", "shop.mailer");
  CHECK(dead(reader).size() == 2);
}

STORE_TEST_CASE("M16: a rerun replays the dead letters of both its origin and its delivery") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  for (const std::int64_t number : {1, 2}) {
    const std::string id = "m" + std::to_string(number);
    post(store, epoch, message(id, {to_consumer(number)}, created_at(id_of(1))));
    Change failed = row(number, 2, settled(JobWord::failed));
    failed.given_up = {{.tenant = "default", .subscriber = "shop.mailer", .letter = {.id = id}}};
    change(store, epoch, {failed});
  }
  NewJob rerun = job(3);
  rerun.derivation = {
      .origin = id_of(1), .request_id = "r", .message_id = "m2", .subscriber = "shop.mailer"};

  submit(store, epoch, {rerun});

  CHECK(dead(backend.reader()).empty());
}

STORE_TEST_CASE("M7: instances are found by what they observe") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  post(store, epoch, message("start", {to_saga(1)}));
  const auto first = given_to(store, epoch, 1);
  Change observing = next_letter(1, 2, {first.at(0).event.number});
  observing.observed =
      stepd::engine::Observations{"default", "shop.order", {{"mail.bounced", "ann"}}};
  change(store, epoch, {observing});
  Delivery to_observers{.subscriber = "shop.order",
                        .to_instance = true,
                        .name = "bob",
                        .hears = {.type = "mail.bounced", .observed_in = "/mail"}};

  CHECK(post(store, epoch, message("m2", {to_observers})) == EventResult{MessageStored{}});
  to_observers.name = "ann";
  CHECK(post(store, epoch, message("m3", {to_observers})) ==
        EventResult{MessageStored{.letters = 1}});
  CHECK(given_to(store, epoch, 1).at(0).event.id == "m3");
}

STORE_TEST_CASE("M17: subscriptions stay until they are ended a single one by its letter") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  const Subscription kept{.subscriber = "shop.order",
                          .hears = {.type = "shop.ordered", .starts = true, .named_by = "/id"},
                          .saga = true,
                          .by_plugin = true};
  const Subscription once{.tenant = "default",
                          .subscriber = "greet",
                          .hears = {.type = "shop.ordered"},
                          .workflow = "definition",
                          .once = true};
  post(store, epoch, stepd::engine::SubscriptionEdit{kept});
  post(store, epoch, stepd::engine::SubscriptionEdit{once});
  post(store, epoch, stepd::engine::SubscriptionEdit{kept});
  backend.restart();
  CHECK(backend.reader().subscriptions().size() == 2);

  Store& again = backend.store();
  const auto next = again.acquire();
  Delivery delivery{.subscriber = "greet", .hears = once.hears, .once = true, .job = job(1)};
  post(again, next, message("m1", {delivery}));
  delivery.job = job(2);
  CHECK(post(again, next, message("m2", {delivery})) == EventResult{MessageStored{}});
  CHECK(backend.reader().subscriptions() == std::vector{kept});
  CHECK(post(again, next, stepd::engine::SubscriptionEdit{once, true}) ==
        EventResult{NothingThere{}});
}

STORE_TEST_CASE("M2 M16: a message outlives its retention by its id and not before its letters") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  post(store, epoch, message("open", {to_consumer(1)}));
  post(store, epoch, message("unheard", {}));
  Expiry expiry{.messages_before = noon + 1h, .letters_before = noon};
  while (store.expire(epoch, expiry, 10) != 0) {
  }
  Reader& reader = backend.reader();
  CHECK(reader.message("default", "unheard")->body.empty());
  CHECK_FALSE(reader.message("default", "open")->body.empty());
  CHECK(std::holds_alternative<MessageRepeated>(post(store, epoch, message("unheard", {}))));

  change(store, epoch, {row(1, 2, settled(JobWord::succeeded))});
  expiry.keys_before = noon + 1h;
  while (store.expire(epoch, expiry, 10) != 0) {
  }
  CHECK_FALSE(reader.message("default", "unheard"));
  CHECK_FALSE(reader.message("default", "open"));
}

STORE_TEST_CASE("M1: each of a crowd gets its job once wherever the host dies between bundles") {
  const std::size_t opened = GENERATE(0U, 1U, 2U, 3U);
  TestType backend;
  const auto epoch = backend.store().acquire({5});
  const SentMessage sent = to_crowd();
  const auto stored = backend.store().commit(epoch, {}, {}, std::vector<Posting>{sent});
  CHECK(stored.postings.at(0) == EventResult{MessageStored{.letters = crowd}});
  CHECK(stored.woke);
  for (std::size_t each = 0; each < opened; ++each) {
    CHECK(backend.store().open_bundle(epoch, stored.bundled.value()));
  }
  CHECK(backend.reader().letters("default", "news", 1000).size() ==
        std::min<std::size_t>(crowd, opened * Bundle::letters_max));

  backend.restart();
  Store& store = backend.store();
  const auto next = store.acquire({7});
  CHECK(store.last_bundled() == (opened < 3 ? stored.bundled : std::nullopt));
  CHECK(store.highest_id() == id_of(crowd));
  open_all_bundles(store, next);

  CHECK_FALSE(store.open_bundle(next, stored.bundled.value()));
  CHECK(stepd::engine::name_at(store.eras(), id_of(1)) == stepd::engine::StoreName{5});
  CHECK(stepd::engine::name_at(store.eras(), id_of(crowd)) == stepd::engine::StoreName{5});
  CHECK(backend.reader().counts().at(0).jobs == crowd);
  const auto letters = backend.reader().letters("default", "news", 1000);
  REQUIRE(letters.size() == crowd);
  for (std::size_t each = 0; each < crowd; ++each) {
    const NewJob& made = sent.deliveries[each].job.value();
    const LoadedJob kept = backend.reader().find(letters[each].job.value()).value();
    CHECK(letters[each].subscriber == sent.deliveries[each].subscriber);
    CHECK((std::tie(kept.id, kept.tenant, kept.name, kept.head, kept.definition) ==
           std::tie(made.id, made.tenant, made.name, made.head, made.definition)));
    CHECK(kept.rows == std::vector<StoredRow>{{1, noon, "accepted"}});
  }
}

STORE_TEST_CASE("M2 M5 M16: letters in bundles count as letters and hold up no saga") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  SentMessage sent = to_crowd();
  sent.deliveries.push_back(to_saga(900));
  post(store, epoch, sent);
  change(store, epoch, {next_letter(900, 2, {given_to(store, epoch, 900).at(0).event.number})});

  CHECK(std::get<MessageRepeated>(post(store, epoch, sent)).first.letters == crowd + 1);
  CHECK(store.expire(epoch, {.messages_before = noon + 1h}, 10) == 0);
  CHECK(backend.reader().oldest_unsettled() == id_of(1));
  CHECK_FALSE(store.open_bundle(epoch, {}));
}

TEST_CASE("a bundle that is cut short gives dead letters", "[storage]") {
  const SentMessage sent = to_crowd();
  Bundle bundle = bundle_of({1}, sent, std::vector{sent.deliveries.data()});
  bundle.bytes.pop_back();

  const auto deliveries = deliveries_in(bundle);

  REQUIRE(deliveries.size() == 1);
  CHECK(deliveries.front().subscriber == sent.deliveries.front().subscriber);
  CHECK_FALSE(deliveries.front().job);
  CHECK(deliveries.front().bad_arguments->error.code == "record_damaged");
}

STORE_TEST_CASE("M16: dead letters are counted by tenant as they come and go") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  SentMessage foreign = message("lost", {{.subscriber = "nobody"}});
  foreign.tenant = "acme";
  using Tenants = std::vector<TenantLine>;

  post(store, epoch, foreign);
  post(store, epoch, message("early", {to_saga(1, false, true)}));

  CHECK(backend.reader().tenants("", 9) == Tenants{{"acme", 0, 1, 0}, {"default", 0, 0, 1}});
  CHECK(backend.reader().tenants("acme", 9) == Tenants{{"default", 0, 0, 1}});
  CHECK(backend.reader().tenants("", 1) == Tenants{{"acme", 0, 1, 0}});
  post(store, epoch, message("start", {to_saga(1)}));
  CHECK(backend.reader().facts().early_letters == 0);
  CHECK(store.expire(epoch, {.letters_before = noon + 1s}, 9) == 1);
  CHECK(backend.reader().facts().dead_letters == 0);
}

STORE_TEST_CASE("M2: the id of a message that its job may repeat outlives the retention") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {job(1)});
  SentMessage named = message("named", {});
  named.by = id_of(1);
  named.may_repeat = true;
  post(store, epoch, named);
  post(store, epoch, message("other", {}));

  store.expire(epoch, {.messages_before = noon + 1s, .keys_before = noon + 1s}, 9);

  CHECK(backend.reader().message("default", "named"));
  CHECK_FALSE(backend.reader().message("default", "other"));
}

STORE_TEST_CASE("A11: the lineage of a store is its first name") {
  TestType backend;
  static_cast<void>(backend.store().acquire({7}));
  backend.restart();

  static_cast<void>(backend.store().acquire({8}));

  CHECK(backend.store().lineage() == stepd::engine::StoreName{7});
}
