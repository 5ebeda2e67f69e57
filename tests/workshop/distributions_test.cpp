#include "host/testing/plugin_checker/distributions.hpp"

#include <catch2/catch.hpp>

using stepd::workshop::distributions_text;
using stepd::workshop::highest;

TEST_CASE("a plugin fits the distributions whose libraries have every version that it needs") {
  const auto needed = highest({"GLIBC_2.2.5", "GLIBC_2.34", "GLIBC_2.4", "GLIBCXX_3.4.9",
                               "GLIBCXX_3.4.29", "CXXABI_1.3", "CXXABI_1.3.13"});

  CHECK(distributions_text(needed) ==
        "needs glibc 2.34, GLIBCXX_3.4.29, CXXABI_1.3.13; fit: Debian 12, Debian 13, Ubuntu 22.04, "
        "Ubuntu 24.04, RHEL 9, RHEL 10; too old: Debian 11, Ubuntu 20.04, RHEL 8");
}

TEST_CASE("a new C++ library rules out no distribution because stepd brings it") {
  CHECK(distributions_text(highest({"GLIBC_2.28", "GLIBCXX_3.4.35"})) ==
        "needs glibc 2.28, GLIBCXX_3.4.35; fit: Debian 11, Debian 12, Debian 13, Ubuntu 20.04, "
        "Ubuntu 22.04, Ubuntu 24.04, RHEL 8, RHEL 9, RHEL 10");
}

TEST_CASE("a plugin whose relative relocations are packed needs the loader that knows them") {
  CHECK(highest({"GLIBC_2.4", "GLIBC_ABI_DT_RELR"}).glibc == "2.36");
}

TEST_CASE("a plugin that no known distribution runs is told and so is one that any does") {
  CHECK(distributions_text(highest({"GLIBC_2.99"})) ==
        "needs glibc 2.99; newer than all distributions known here; too old: Debian 11, Debian 12, "
        "Debian 13, Ubuntu 20.04, Ubuntu 22.04, Ubuntu 24.04, RHEL 8, RHEL 9, RHEL 10");
  CHECK(distributions_text(highest({})) ==
        "needs no particular version of the C and C++ libraries");
}
