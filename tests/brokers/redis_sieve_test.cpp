#include "plugins/brokers/redis_sieve.hpp"

#include <catch2/catch.hpp>

TEST_CASE("of a string of Redis that is too long its length is left however it arrives") {
  const std::string sent = "*5\r\n$4\r\n$9\r\n\r\n$5\r\n$9\r\nx\r\n$-1\r\n:7\r\n$0\r\n\r\n";
  const std::size_t piece = GENERATE(range(1U, 45U));
  brokers::RedisSieve sieve{4};

  std::string passed;
  for (std::size_t at = 0; at < sent.size(); at += piece)
    passed += sieve.passed(sent.substr(at, piece));

  CHECK(passed == "*5\r\n$4\r\n$9\r\n\r\n:5\r\n$-1\r\n:7\r\n$0\r\n\r\n");
}
