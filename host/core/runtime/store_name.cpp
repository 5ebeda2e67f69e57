#include "host/core/runtime/store_name.hpp"

#include <unistd.h>

#include <cerrno>
#include <system_error>

namespace stepd::runtime {

engine::StoreName random_store_name() {
  engine::StoreName name;
  while (name == engine::StoreName{}) {
    if (::getentropy(&name.value, sizeof name.value) != 0) {
      throw std::system_error(errno, std::generic_category(), "no random numbers are to be had");
    }
  }
  return name;
}

}  // namespace stepd::runtime
