#include "model/shared_catalogue.hpp"

#include <algorithm>
#include <catch2/catch.hpp>

#include "model/codec_bytes.hpp"

namespace stepd::engine {
namespace {

StepType numbered_build(std::uint64_t number) {
  return {.name = "a.b", .plugin = "a 1." + std::to_string(number), .module = {number}};
}

Catalogue host_with(std::uint64_t loaded) { return {.types = {{"a.b", numbered_build(loaded)}}}; }

Catalogue with_every_field() {
  using namespace std::chrono_literals;
  const text::JsonText schema(R"({"type":"object"})");
  const StepType type{"a.b",
                      3,
                      2,
                      StepKind::saga,
                      true,
                      true,
                      {4, 1s, 2s, 1.5, 0.5},
                      {.attempts_max = 9},
                      3s,
                      4s,
                      5s,
                      schema,
                      text::JsonText("true"),
                      "title",
                      "description",
                      "a 1.0",
                      {77},
                      true,
                      {{"a.sent", true, false, true, false, "/id", "/own", schema},
                       {"a.seen", false, true, false, true}},
                      false,
                      ReadOnly{"method", {"GET", "HEAD"}}};
  return {.types = {{"a.b", type}},
          .earlier = {{"a.b", {{numbered_build(2), false}, {numbered_build(1), true}}}}};
}

TEST_CASE("N8: a host announces its own builds whole and no others") {
  const Catalogue own = with_every_field();
  const std::vector others{host_with(5), Catalogue{.types = {{"c.d", {.name = "c.d"}}}}};

  CHECK(decode_catalogue(encode_catalogue(with_other_hosts(own, others))) == own);
}

TEST_CASE("N10: the catalogue of a newer stepd is read as far as it is understood") {
  const std::string bytes = encode_catalogue(with_every_field());
  codec::Reader reader("catalogue", bytes);
  std::vector<std::string> builds;
  codec::Writer newer;
  newer.version(reader.version(1));
  reader(builds);
  for (std::string& build : builds) build += "a new field";
  builds.emplace_back("\x7f an unknown kind of build");
  newer(builds, std::string("a new list"));

  CHECK(decode_catalogue(newer.take()) == with_every_field());
  CHECK_THROWS_AS(decode_catalogue("\x02"), UnreadableRecord);
  CHECK_THROWS_AS(decode_catalogue(bytes.substr(0, bytes.size() - 1)), UnreadableRecord);
}

TEST_CASE("N8: all hosts agree on the one with the highest version") {
  const std::vector hosts{host_with(9), host_with(10), host_with(9), Catalogue{}};

  for (std::size_t at = 0; at < hosts.size(); ++at) {
    const Catalogue merged = with_other_hosts(hosts[at], hosts);
    CHECK(is_leading(*merged.find("a.b"), merged) == (at == 1));
    CHECK(merged.find("a.b")->module.value == (at % 2 == 0 ? 9 : 10));
    CHECK(merged.find("a.b")->elsewhere == (at == 3));
    CHECK(merged.earlier_builds("a.b").size() == 1);
  }
}

TEST_CASE("N8: a host that has withdrawn a build leaves only its executions to others") {
  const Catalogue own{.earlier = {{"a.b", {{numbered_build(1), true}}}}};
  const std::vector others{host_with(1)};

  CHECK(targets_elsewhere(with_other_hosts(own, others)) ==
        std::vector{target_of(numbered_build(1), true)});
  CHECK(targets_elsewhere(with_other_hosts(host_with(1), others)).empty());
}

}  // namespace
}  // namespace stepd::engine
