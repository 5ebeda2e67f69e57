// This file compiles the SDK's fixed code: see <stepd/separate_compilation.hpp>. A plugin without
// exceptions can only use the C interface, and needs none of it.
#ifdef __cpp_exceptions
#define STEPD_SDK_SOURCE
#ifdef __cpp_rtti
#include <stepd/workflow.hpp>
#else
#include <stepd/plugin.hpp>
#endif
#endif
