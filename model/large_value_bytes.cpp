#include "model/large_value.hpp"

namespace stepd::engine {

std::size_t large_value_bytes() { return STEPD_LARGE_VALUE_BYTES; }

}  // namespace stepd::engine
