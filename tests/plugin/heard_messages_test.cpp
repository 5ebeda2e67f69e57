#include <array>
#include <catch2/catch.hpp>
#include <functional>
#include <string>

#include "host/core/call/borrowed.hpp"
#include "host/executors/plugin_loader/plugin_description.hpp"

using namespace stepd;
using namespace stepd::plugin;

namespace {

stepd_outcome do_nothing(void*, stepd_context*) { return STEPD_SUSPENDED; }

/// A message saga that hears two types of messages, and is good until a test spoils it.
struct Described {
  stepd_hears begins{sizeof(stepd_hears), STEPD_HEARS_STARTS, lend("site.register_user"),
                     lend(R"({"type":"object"})")};
  stepd_hears joins{sizeof(stepd_hears), STEPD_HEARS_JOINS, lend("site.mail_sent"), {}};
  std::array<const stepd_hears*, 2> hears{&begins, &joins};
  stepd_step step{};
  const stepd_step* steps = &step;
  stepd_plugin plugin{};

  Described() {
    step.struct_size = sizeof step;
    step.type = lend("site.registration");
    step.version = 1;
    step.accepts_from = 1;
    step.execute = do_nothing;
    step.is_message_saga = 1;
    step.hears_count = 2;
    step.hears = hears.data();
    plugin.struct_size = sizeof plugin;
    plugin.id = lend("site");
    plugin.version = lend("1.0.0");
    plugin.step_count = 1;
    plugin.steps = &steps;
  }
  Described(const Described&) = delete;
  Described& operator=(const Described&) = delete;

  [[nodiscard]] engine::StepType type() const {
    return std::get<PluginDescription>(describe(&plugin)).steps.at(0).type;
  }
  [[nodiscard]] std::string fault() const {
    const auto described = describe(&plugin);
    const auto* bad = std::get_if<BadDescription>(&described);
    return bad == nullptr ? "" : bad->fact;
  }
};

using Spoil = std::function<void(Described&)>;

void consume(Described& described) {
  described.step.is_message_saga = 0;
  described.begins.flags = 0;
  described.joins.flags = 0;
}

}  // namespace

TEST_CASE("what a message saga hears becomes a value") {
  const Described described;

  const engine::StepType type = described.type();

  CHECK(type.message_saga);
  REQUIRE(type.hears.size() == 2);
  CHECK(type.hears[0].type == "site.register_user");
  CHECK(type.hears[0].starts);
  CHECK_FALSE(type.hears[0].joins);
  CHECK(type.hears[0].body.view() == R"({"type":"object"})");
  CHECK(type.hears[1] == engine::Hears{.type = "site.mail_sent", .joins = true});
}

TEST_CASE("a consumer hears without flags and a step of ABI 1.0 hears nothing") {
  Described consumer;
  consume(consumer);
  CHECK_FALSE(consumer.type().message_saga);
  CHECK(consumer.type().hears.size() == 2);

  Described older;
  older.step.struct_size = offsetof(stepd_step, is_message_saga);
  CHECK_FALSE(older.type().message_saga);
  CHECK(older.type().hears.empty());
}

TEST_CASE("a saga may hear faults only where it is there") {
  Described described;
  described.joins.type = lend("fault:site.send_mail");
  described.joins.flags = STEPD_HEARS_JOINS | STEPD_HEARS_ONLY_THERE;

  CHECK(described.type().hears[1].only_there);
}

TEST_CASE("whatever is wrong with what a step type hears is named") {
  struct Row {
    const char* fact;
    Spoil spoil;
  };
  const std::vector<Row> rows{
      {"hears something that is NULL", [](auto& d) { d.hears[1] = nullptr; }},
      {"hears something with a struct_size that is too small",
       [](auto& d) { d.joins.struct_size = offsetof(stepd_hears, body_schema); }},
      {"hears 2 types of messages and names none", [](auto& d) { d.step.hears = nullptr; }},
      {"hears 4000000000 types of messages", [](auto& d) { d.step.hears_count = 4'000'000'000; }},
      {"hears site.mail_sent twice", [](auto& d) { d.hears[0] = &d.joins; }},
      {"hears \"mail\"; a type of messages is", [](auto& d) { d.joins.type = lend("mail"); }},
      {"hears \"\"; a type of messages is", [](auto& d) { d.joins.type = {}; }},
      {"hears \"timeout:late\"", [](auto& d) { d.joins.type = lend("timeout:late"); }},
      {"is not UTF-8", [](auto& d) { d.joins.type = lend("site.\xFF"); }},
      {"body_schema", [](auto& d) { d.joins.body_schema = lend("{"); }},
      {"which this stepd does not know", [](auto& d) { d.joins.flags = 16; }},
      {"neither begins an instance with it nor hands it to one",
       [](auto& d) { d.joins.flags = 0; }},
      {"to begin another instance and not the first",
       [](auto& d) { d.joins.flags |= STEPD_HEARS_RESTARTS; }},
      {"to begin an instance, and only where there is one",
       [](auto& d) { d.begins.flags |= STEPD_HEARS_ONLY_THERE; }},
      {"as only a message saga can", [](auto& d) { d.step.is_message_saga = 0; }},
      {"is a message saga that no message begins",
       [](auto& d) { d.begins.flags = STEPD_HEARS_JOINS; }},
      {"is a message saga that no message begins", [](auto& d) { d.step.hears_count = 0; }},
      {"is a message saga and a saga step",
       [](auto& d) {
         d.step.kind = STEPD_KIND_SAGA;
         d.step.compensate = do_nothing;
       }},
      {"whose calls are never in doubt", [](auto& d) { d.step.probe = do_nothing; }},
      {"whose calls are never in doubt", [](auto& d) { d.step.not_repeatable = 1; }},
  };

  REQUIRE(Described{}.fault().empty());
  for (const Row& row : rows) {
    INFO(row.fact);
    Described described;
    row.spoil(described);
    CHECK_THAT(described.fault(), Catch::Contains(row.fact));
  }
}
