#include "base/system/thrown_words.hpp"

#include <exception>
#include <stepd/thrown.hpp>

#include "base/encoding/utf8.hpp"

namespace stepd::plugin {

std::string thrown_words(std::size_t bytes_max) {
  std::string words = stepd::detail::thrown_type() + ": ";
  try {
    throw;
  } catch (const std::exception& error) {
    words += error.what();
  } catch (...) {
    words += "no std::exception";
  }
  return text::readable(words, bytes_max);
}

}  // namespace stepd::plugin
