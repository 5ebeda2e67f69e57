#include <catch2/catch.hpp>
#include <map>
#include <string>
#include <vector>

#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "base/system/byte_budget.hpp"
#include "host/core/definition/document.hpp"
#include "host/core/engine/large_calls.hpp"
#include "host/core/values/part_cutter.hpp"
#include "host/core/values/parts.hpp"
#include "storage/memory/memory_store.hpp"

namespace stepd::values {
namespace {

using engine::StandIn;
using text::JsonText;

constexpr std::size_t mebibyte = std::size_t{1} << 20U;

std::string long_string(std::size_t bytes, char letter = 'x') {
  return '"' + std::string(bytes, letter) + '"';
}

std::string list_of_numbers(std::size_t count) {
  std::string list = "[0";
  for (std::size_t number = 1; number < count; ++number) list += ',' + std::to_string(number);
  return list + ']';
}

/// Cuts values into a store, and reads them back.
struct Shelf {
  storage::MemoryStore store;
  const engine::Epoch epoch = store.acquire({});
  PartReader parts{store, "default"};
  std::map<std::string, std::size_t> piece_sizes;

  JsonText cut(const std::string& json, CutRules rules = {}) {
    rules.large_bytes = engine::piece_bytes;
    return with_stand_ins(JsonText(json), rules, [this](std::string part, StandIn described) {
      for (const engine::NewPieces& level : pieces_of({.bytes = std::move(part)})) keep(level, described);
      return described;
    });
  }

  void keep(const engine::NewPieces& level, StandIn& described) {
    for (std::size_t at = 0; at * engine::piece_bytes < level.bytes.size(); ++at) {
      described.digest = level.digests.substr(at * engine::digest_bytes, engine::digest_bytes);
      const std::string bytes = level.bytes.substr(at * engine::piece_bytes, engine::piece_bytes);
      const storage::Piece piece{.tenant = "default", .digest = described.digest, .bytes = bytes};
      store.keep_pieces(epoch, {&piece, 1}, {});
      piece_sizes[described.digest] = bytes.size();
    }
  }

  [[nodiscard]] std::size_t stored_bytes() const {
    std::size_t bytes = 0;
    for (const auto& [digest, size] : piece_sizes) bytes += size;
    return bytes;
  }
};

engine::Resolution resolved(const JsonText& args, const std::string& json,
                            engine::PartSource* parts = nullptr) {
  const engine::JobDefinition job{.args = args, .expressions = true};
  return engine::resolve_template(json, {.job = job, .parts = parts});
}

TEST_CASE("Z1: a value keeps its small fields and comes back with every digit") {
  Shelf shelf;
  const std::string value = R"({"count":1.50,"page":{"title":"a","body":)" + long_string(40'000) +
                            R"(},"rows":)" + list_of_numbers(20'000) + '}';

  const JsonText cut = shelf.cut(value);

  CHECK(cut.view().size() < 400);
  CHECK(text::child(cut.view(), "count") == "1.50");
  CHECK(text::child(text::child(cut.view(), "page"), "title") == R"("a")");
  CHECK(engine::parse_stand_in(text::child(cut.view(), "rows")).value_or(StandIn{}).count == 20'000);
  CHECK(engine::whole_size(cut.view()) == value.size());
  CHECK(shelf.parts.filled(cut).view() == value);
}

TEST_CASE("Z1: no JSON that stepd accepts is a stand-in") {
  Shelf shelf;
  const JsonText cut = shelf.cut(long_string(40'000));

  CHECK(text::find_fault(cut.view(), 100).value_or(text::JsonFault{}).code == "duplicate_member");
  CHECK_FALSE(text::has_stand_in(text::in_quotes(cut.view())));
}

TEST_CASE("Z1: a template keeps its references and secrets where the engine finds them") {
  Shelf shelf;
  const std::string rows = list_of_numbers(20'000);
  const std::string pinned = rows.substr(0, rows.size() - 1) + R"(,{"$secret":"key"}])";
  const std::string json = R"({"a":)" + pinned + R"(,"b":{"$literal":)" + pinned + "}}";

  const JsonText cut = shelf.cut(json, {.is_template = true});

  CHECK(text::child(cut.view(), "a") == pinned);
  CHECK(text::is_stand_in(text::child(text::child(cut.view(), "b"), "$literal")));
}

TEST_CASE("Z3: a list that grows stores what was appended and one piece") {
  Shelf shelf;
  const std::string list = list_of_numbers(100'000);
  const std::string longer = list_of_numbers(101'000);
  static_cast<void>(shelf.cut(list));
  const std::size_t before = shelf.stored_bytes();

  const JsonText cut = shelf.cut(longer);

  CHECK(shelf.stored_bytes() - before < longer.size() - list.size() + engine::piece_bytes + 1000);
  CHECK(shelf.parts.filled(cut).view() == longer);
}

TEST_CASE("Z3: a range of a part of three levels is read across its pieces") {
  Shelf shelf;
  std::string value = long_string(1025 * engine::piece_bytes);
  const std::size_t place = 1024 * engine::piece_bytes - 2;
  value.replace(place, 4, "abcd");

  const StandIn part = engine::parse_stand_in(shelf.cut(value).view()).value_or(StandIn{});

  CHECK(shelf.parts.text_of(part, {.offset = place, .size = 4}) == "abcd");
  CHECK(shelf.parts.text_of(part, {.offset = value.size() - 2, .size = 9}) == "x\"");
}

TEST_CASE("Z4: what a job's expressions look into stays up to 1 MiB and what they copy does not") {
  engine::JobDefinition job{.expressions = true};
  job.steps.push_back({.args = JsonText(R"({"a":{"$cel":"args.copied"},"b":{"$ref":"/args/rows/7"}})"),
                       .args_have_references = true,
                       .condition = "size(args.text) < size(args.huge)"});
  const engine::ValueReads reads = engine::reads_of(job, {});
  Shelf shelf;
  const std::string args = R"({"copied":)" + long_string(40'000) + R"(,"rows":)" +
                           list_of_numbers(20'000) + R"(,"text":)" + long_string(40'000, 't') +
                           R"(,"huge":)" + long_string(mebibyte) + '}';

  const JsonText cut = shelf.cut(args, {.reads = reads.find("args")});

  const auto is_part = [&](const char* name) {
    return text::is_stand_in(text::child(cut.view(), name));
  };
  CHECK((is_part("copied") && is_part("huge")));
  CHECK_FALSE((is_part("rows") || is_part("text")));
  CHECK(opened(shelf.cut(args).view(), *reads.find("args"), shelf.parts) == cut.view());
}

TEST_CASE("Z4: without the store an expression passes a part on and never reads it as something else") {
  Shelf shelf;
  const std::string rows = list_of_numbers(20'000);
  const JsonText args = shelf.cut(R"({"rows":)" + rows + R"(,"text":)" + long_string(40'000) + '}');

  const auto passed = resolved(args, R"({"$cel":"has(args.rows) ? [args.rows] : []"})");
  CHECK(shelf.parts.filled(std::get<JsonText>(passed)).view() == '[' + rows + ']');
  for (const char* json :
       {R"x({"$cel":"size(args.rows)"})x", R"x({"$cel":"to_json(args)"})x", R"({"$text":"${args.text}"})",
        R"({"$cel":"args.text + 'a'"})", R"({"$ref":"/args/rows/7","$default":0})"}) {
    CAPTURE(json);
    CHECK(std::get<engine::Error>(resolved(args, json)).message.contains("more than 1 MiB"));
    CHECK(std::holds_alternative<JsonText>(resolved(args, json, &shelf.parts)));
  }
}

TEST_CASE("Z6: large calls wait in their order and a smaller one leaves room for the first") {
  engine::LargeCalls calls;
  CHECK(calls.admit({.job = {1}}, 100 * mebibyte));
  CHECK_FALSE(calls.admit({.job = {2}}, 60 * mebibyte));
  CHECK_FALSE(calls.admit({.job = {3}}, 2 * mebibyte));
  CHECK(calls.take_fitting().empty());

  calls.give_back(100 * mebibyte);

  const std::vector<engine::ReadyStep> woken = calls.take_fitting();
  REQUIRE(woken.size() == 2);
  CHECK(woken.front().job == engine::JobId{2});
}

TEST_CASE("Z6: a budget serves in order and gives more than it has to one alone") {
  plugin::ByteBudget budget(10);
  std::vector<plugin::ByteBudget::Lease> served;
  const auto keep = [&served](plugin::ByteBudget::Lease lease) { served.push_back(std::move(lease)); };
  auto first = budget.lease(6);
  budget.lease_then(50, keep);
  budget.lease_then(1, keep);
  CHECK(served.empty());

  first.reset();
  REQUIRE(served.size() == 1);
  std::exchange(served.front(), {}).reset();
  CHECK(served.size() == 2);
}

}  // namespace
}  // namespace stepd::values
