// Poco 1.11 calls its own `format` without a namespace, which is ambiguous beside std::format.
// These overloads match those calls exactly, and forward to the functions that Poco means.
#pragma once

#include <Poco/Any.h>

#include <string>
#include <vector>

namespace Poco {
inline void format(std::string& result, const char* pattern, std::vector<Any>& values);
inline void format(std::string& result, const std::string& pattern, std::vector<Any>& values);
}  // namespace Poco

#include_next <Poco/Format.h>

inline void Poco::format(std::string& result, const char* pattern, std::vector<Any>& values) {
  Poco::format(result, pattern, static_cast<const std::vector<Any>&>(values));
}

inline void Poco::format(std::string& result, const std::string& pattern,
                         std::vector<Any>& values) {
  Poco::format(result, pattern, static_cast<const std::vector<Any>&>(values));
}
