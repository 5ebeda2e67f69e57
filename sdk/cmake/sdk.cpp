// This file compiles the SDK's fixed code: see <stepd/separate_compilation.hpp>. A plugin without
// exceptions can only use the C interface, and needs none of it.
#ifdef __cpp_exceptions
#define STEPD_SDK_SOURCE
#include <stepd/workflow.hpp>
#endif
