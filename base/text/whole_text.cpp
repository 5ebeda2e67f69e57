#include "base/text/whole_text.hpp"

#include <array>
#include <cerrno>
#include <stdexcept>
#include <system_error>

namespace stepd::text {

std::string whole_text(std::istream& in, const std::string& name, std::size_t bytes_max) {
  std::string text;
  std::array<char, 65'536> part;  // NOLINT(cppcoreguidelines-pro-type-member-init)
  errno = 0;
  while (in.read(part.data(), part.size()) || in.gcount() > 0) {
    text.append(part.data(), static_cast<std::size_t>(in.gcount()));
    if (text.size() > bytes_max) {
      throw std::runtime_error(name + " has more than " + std::to_string(bytes_max) +
                               " bytes, the most that are taken here");
    }
  }
  if (in.bad()) throw std::runtime_error(name + " " + reading_fault());
  return text;
}

std::string reading_fault() {
  const std::string why = errno == 0 ? "" : ": " + std::generic_category().message(errno);
  return "cannot be read to its end" + why;
}

}  // namespace stepd::text
