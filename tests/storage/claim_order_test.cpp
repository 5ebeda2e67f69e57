#include "storage/claim_order.hpp"

#include <catch2/catch.hpp>

TEST_CASE("D14: tenants take turns although each claim has room for one job") {
  using namespace stepd::storage;
  const auto read = [](std::size_t group, std::size_t) {
    return std::vector<DueJob>{{.id = {static_cast<std::int64_t>(group) + 1}}};
  };
  ClaimOrder order;

  std::string served;
  for (int round = 0; round < 6; ++round) {
    std::vector<DueGroup> groups{{.tenant = "a"}, {.tenant = "b"}, {.tenant = "c"}};
    const auto chosen = order.choose(groups, {.limit = 9}, read);
    order.keep_only(std::span(chosen).first(1));
    served += std::to_string(chosen.front().value);
  }

  CHECK(served == "123123");
}
