#include "host/contained/trial/oldest_table.hpp"

#include <stddef.h>
#include <stdint.h>

// In a namespace of its own, beside the types of today that have the same names.
namespace stepd::contained::abi_1_0 {
#include "sdk/abi/plugin_1_0.h"
}  // namespace stepd::contained::abi_1_0

namespace stepd::contained {

std::size_t oldest_table_bytes() { return sizeof(abi_1_0::stepd_host_calls); }

}  // namespace stepd::contained
