#include <catch2/catch.hpp>
#include <string>
#include <vector>

#include "base/network/egress_guard.hpp"

// No test in this file opens a connection or resolves a name.
namespace stepd::network {
namespace {

using Catch::Contains;
using Entries = std::vector<std::string>;

IpAddress ip(const std::string& text) {
  const auto address = parse_ip_address(text);
  REQUIRE(address);
  return address.value_or(IpAddress{});
}

std::vector<AddressPattern> patterns(const Entries& entries) {
  std::vector<AddressPattern> parsed;
  for (const std::string& entry : entries) {
    parsed.push_back(std::get<AddressPattern>(parse_address_pattern(entry)));
  }
  return parsed;
}

EgressRule rule_with(const Entries& allow, const Entries& deny, const Entries& own = {}) {
  return {.plugin = "http",
          .allow = {.key = "egress.allow", .entries = patterns(allow)},
          .deny = {.key = "egress.http.deny", .entries = patterns(deny)},
          .own = patterns(own)};
}

Destination to(const std::string& address, std::uint16_t port = 80, const std::string& name = {}) {
  return {
      .host = name.empty() ? address : name, .address = parse_ip_address(address), .port = port};
}

std::string denial(const EgressRule& rule, const Destination& destination) {
  return denial_of(rule, destination).value_or(Denial{.message = "permitted"}).message;
}

TEST_CASE("a range holds the addresses with its prefix in their own family") {
  const auto [range, address, holds] = GENERATE(table<std::string, std::string, bool>({
      {"10.0.0.0/8", "10.255.255.255", true},
      {"10.0.0.0/8", "11.0.0.0", false},
      {"172.16.0.0/12", "172.31.0.1", true},
      {"172.16.0.0/12", "172.32.0.1", false},
      {"10.0.0.5", "10.0.0.4", false},
      {"10.0.0.0/8", "::ffff:10.1.2.3", true},
      {"::ffff:10.0.0.0/104", "10.1.2.3", true},
      {"0.0.0.0/0", "192.0.2.1", true},
      {"0.0.0.0/0", "2001:db8::1", false},
      {"::/0", "2001:db8::1", true},
      {"::/0", "192.0.2.1", false},
      {"fc00::/7", "fd12::1", true},
      {"fc00::/7", "fe00::1", false},
  }));
  const auto parsed = std::get<AddressRange>(parse_address_range(range));

  CAPTURE(range, address);
  CHECK(parsed.contains(ip(address)) == holds);
  CHECK(std::get<AddressRange>(parse_address_range(to_text(parsed))) == parsed);
}

TEST_CASE("X55: a bad entry is refused with a remedy") {
  const auto [entry, says] = GENERATE(table<std::string, std::string>({
      {"", "is not an address"},
      {"10.0.0.256", "is not an address"},
      {"10.*", "is not an address"},
      {"127.1", "is not an address"},
      {"a*.example.com", "is not an address"},
      {"[::1", "is not an address"},
      {"[", "is not an address"},
      {"fe80::1%eth0", "is not an address"},
      {"10.0.0.0/33", "from 0 to 32"},
      {"10.0.0.0/", "from 0 to 32"},
      {"fd00::/129", "from 0 to 128"},
      {"10.0.0.1/8", "write 10.0.0.0/8 for the range, or 10.0.0.1"},
      {"0.0.0.0:25", "write *"},
      {"*:0", "bad port"},
      {"[::1]:65536", "bad port"},
      {"https://example.com", "without a scheme"},
      {"unix:shop.sock", "absolute path"},
      {"unix:/a\nown *", "control character"},
  }));

  CAPTURE(entry);
  CHECK_THAT(std::get<std::string>(parse_address_pattern(entry)), Contains(says));
}

TEST_CASE("X55: deny wins unless an allowed entry lies strictly within it") {
  const Destination api = to("10.1.2.3", 443, "API.example.com.");
  const auto permits = [&](const Entries& allow, const Entries& deny) {
    return !denial_of(rule_with(allow, deny), api);
  };

  CHECK(permits({}, {}));
  CHECK(permits({}, {"10.1.2.3:80", "192.168.0.0/16", "example.com", "unix:/a"}));
  CHECK(permits({"10.0.0.0/8:443"}, {}));
  CHECK(permits({"api.example.com"}, {"*"}));
  CHECK(permits({"api.example.com"}, {"*.example.com"}));
  CHECK(permits({"*", "10.1.2.3"}, {"10.0.0.0/8"}));
  CHECK(permits({"10.1.2.3:443"}, {"10.1.2.3"}));
  CHECK_FALSE(permits({"10.0.0.0/8:80", "*.api.example.com", "*.ample.com"}, {}));
  CHECK_FALSE(permits({"10.0.0.0/8"}, {"10.1.2.3"}));
  CHECK_FALSE(permits({"10.1.2.3"}, {"10.1.2.3"}));
  CHECK_FALSE(permits({"10.1.2.3"}, {"*:443"}));
  CHECK_FALSE(permits({"10.1.0.0/16"}, {"10.0.0.0/8", "10.1.2.0/24"}));
  CHECK_FALSE(permits({"api.example.com"}, {"10.0.0.0/8"}));
  CHECK_FALSE(permits({"*.example.com"}, {"api.example.com"}));
  CHECK(denial_of(rule_with({"*.example.com"}, {}),
                  to("10.1.2.3", 80, std::string("other.org\0.example.com", 22))));
}

TEST_CASE("X55: a denial names the address and the list and the remedy") {
  CHECK(
      denial(rule_with({}, {"[fd00::/8]:80"}), to("fd00::1", 80, "db.internal")) ==
      "[fd00::1]:80 (db.internal) is denied by \"[fd00::/8]:80\" in egress.http.deny: use another "
      "address, or remove or narrow that entry in stepd's configuration and restart stepd");
  CHECK_THAT(denial(rule_with({"10.0.0.1"}, {}), {.socket = "/run/a.sock"}),
             Contains("is not in egress.allow") && Contains("add \"unix:/run/a.sock\" to"));
}

TEST_CASE("X55: other spellings of a denied address are denied") {
  const EgressRule rule = rule_with({}, {"127.0.0.0/8", "::1", "10.0.0.0/8"});
  const std::string address =
      GENERATE("0.0.0.0", "::", "::ffff:0.0.0.0", "::ffff:7f00:1", "::ffff:10.0.0.1");

  CHECK_THAT(denial(rule, to(address)), Contains("is denied by"));
}

TEST_CASE("X55: an own listener is denied at every address that leads to it") {
  const EgressRule rule = rule_with({"*", "127.0.0.1:7"}, {}, {"[127.0.0.1]:7", "*:8", "unix:/s"});
  Destination interface = to("192.0.2.7", 8);
  interface.is_local = true;

  for (const Destination& own :
       {to("127.0.0.1", 7), to("0.0.0.0", 7), to("::ffff:127.0.0.1", 7), to("127.9.9.9", 8),
        to("::", 8), interface, Destination{.socket = "/s"}}) {
    CHECK_THAT(denial(rule, own), Contains("set egress.http.allow_own_ports = true"));
  }
  for (const Destination& other : {to("127.0.0.1", 9), to("127.0.0.2", 7), to("192.0.2.8", 8)}) {
    CHECK(denial(rule, other) == "permitted");
  }
}

TEST_CASE("X55: a name that only a proxy resolves must be allowed if its address matters") {
  const Destination unknown{.host = "partner.example", .port = 443};

  CHECK(denial(rule_with({}, {"10.0.0.0/8:22"}, {"*:8"}), unknown) == "permitted");
  CHECK(denial(rule_with({"partner.example"}, {"10.0.0.0/8"}), unknown) == "permitted");
  CHECK_THAT(denial(rule_with({}, {"10.0.0.0/8"}), unknown),
             Contains("set egress.allow = [\"*\", \"partner.example:443\"]"));
  CHECK_THAT(denial(rule_with({"*"}, {}, {"*:443"}), unknown), Contains("cannot be checked"));
  CHECK_THAT(denial(rule_with({"10.0.0.0/8"}, {}), unknown), Contains("is not in egress.allow"));
}

TEST_CASE("X55: a link-local address is denied unless an allowed entry names it") {
  const auto passed = [](const Entries& allow) {
    return decode_egress_rule("http", encode(rule_with(allow, {})));
  };
  const std::string address =
      GENERATE("169.254.7.7", "::ffff:169.254.7.7", "fe80::7", "fd00:ec2::7");

  CAPTURE(address);
  CHECK_THAT(denial(passed({}), to(address)),
             Contains("is link-local") && Contains("set egress.allow = [\"*\", "));
  CHECK_THAT(denial(passed({"*", "0.0.0.0/0", "::/0", "a.example"}), to(address, 80, "a.example")),
             Contains("is link-local"));
  CHECK(denial(passed({"*", address}), to(address)) == "permitted");
  CHECK(denial(passed({"169.254.0.0/16", "fe80::/10", "fd00:ec2::7"}), to(address)) == "permitted");
  CHECK(denial(passed({}), to("169.255.0.1")) == "permitted");
}

TEST_CASE("X55: behind a proxy every spelling of a link-local address is denied") {
  const EgressGuard guard(decode_egress_rule("http", encode(rule_with({}, {}))));

  CHECK_THROWS_WITH(guard.check_behind_proxy("169.254.7.7", 80), Contains("is link-local"));
  CHECK_THROWS_WITH(guard.check_behind_proxy("0xa9fe0707", 80), Contains("is link-local"));
  CHECK_NOTHROW(guard.check_behind_proxy("partner.example", 443));
}

TEST_CASE("X55: only the permitted addresses of a name are used") {
  const EgressRule rule = rule_with({}, {"10.0.0.0/8"}, {"127.0.0.1:7"});
  const EgressGuard guard(decode_egress_rule("http", encode(rule)));

  CHECK(guard.permitted("a.example", {ip("10.0.0.1"), ip("192.0.2.1")}, 80) ==
        std::vector{ip("192.0.2.1")});
  CHECK_THROWS_WITH(guard.permitted("a.example", {ip("10.0.0.1"), ip("10.0.0.2")}, 80),
                    Contains("10.0.0.1:80 (a.example)") && Contains("egress.http.deny"));
  CHECK_THROWS_WITH(guard.permitted("localhost", {ip("::1"), ip("127.0.0.1")}, 7),
                    Contains("own listener"));
  CHECK_THROWS_WITH(decode_egress_rule("http", "maybe *\n"), Contains("cannot be read"));
}

}  // namespace
}  // namespace stepd::network
