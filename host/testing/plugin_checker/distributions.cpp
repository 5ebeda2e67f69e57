#include "host/testing/plugin_checker/distributions.hpp"

#include <array>
#include <charconv>

namespace stepd::workshop {
namespace {

/// Only a distribution's C library counts, because stepd's packages bring the C++ library.
struct Distribution {
  std::string_view name;
  std::string_view glibc;
};
constexpr std::array<Distribution, 9> distributions{{
    {"Debian 11", "2.31"},
    {"Debian 12", "2.36"},
    {"Debian 13", "2.41"},
    {"Ubuntu 20.04", "2.31"},
    {"Ubuntu 22.04", "2.35"},
    {"Ubuntu 24.04", "2.39"},
    {"RHEL 8", "2.28"},
    {"RHEL 9", "2.34"},
    {"RHEL 10", "2.39"},
}};

std::vector<unsigned> numbers_of(std::string_view version) {
  std::vector<unsigned> numbers;
  const char* at = version.data();
  const char* const end = at + version.size();
  while (at < end) {
    unsigned number = 0;
    const auto read = std::from_chars(at, end, number);
    if (read.ec != std::errc()) break;
    numbers.push_back(number);
    at = read.ptr < end ? read.ptr + 1 : end;
  }
  return numbers;
}

bool is_older(std::string_view left, std::string_view right) {
  return numbers_of(left) < numbers_of(right);
}

void raise(std::string& version, std::string_view other) {
  if (is_older(version, other)) version = other;
}

void append(std::string& list, std::string_view one) {
  if (!list.empty()) list += ", ";
  list += one;
}

}  // namespace

LibraryVersions highest(const std::vector<std::string>& versions_needed) {
  constexpr std::string_view glibc = "GLIBC_";
  constexpr std::string_view glibcxx = "GLIBCXX_";
  constexpr std::string_view cxxabi = "CXXABI_";
  LibraryVersions needed;
  for (const std::string_view version : versions_needed) {
    // Relative relocations packed tightly: no symbol's version, but a loader that knows them.
    if (version == "GLIBC_ABI_DT_RELR") raise(needed.glibc, "2.36");
    if (version.starts_with(glibc)) raise(needed.glibc, version.substr(glibc.size()));
    if (version.starts_with(glibcxx)) raise(needed.glibcxx, version.substr(glibcxx.size()));
    if (version.starts_with(cxxabi)) raise(needed.cxxabi, version.substr(cxxabi.size()));
  }
  return needed;
}

std::string distributions_text(const LibraryVersions& needed) {
  std::string versions;
  if (!needed.glibc.empty()) append(versions, "glibc " + needed.glibc);
  if (!needed.glibcxx.empty()) append(versions, "GLIBCXX_" + needed.glibcxx);
  if (!needed.cxxabi.empty()) append(versions, "CXXABI_" + needed.cxxabi);
  if (versions.empty()) return "needs no particular version of the C and C++ libraries";
  std::string fit;
  std::string unfit;
  for (const Distribution& distribution : distributions) {
    append(is_older(distribution.glibc, needed.glibc) ? unfit : fit, distribution.name);
  }
  std::string text = "needs " + versions;
  text += fit.empty() ? "; newer than all distributions known here" : "; fit: " + fit;
  if (!unfit.empty()) text += "; too old: " + unfit;
  return text;
}

}  // namespace stepd::workshop
