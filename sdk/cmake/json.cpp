// Boost.JSON, compiled once for all plugins of a build: see stepd_add_plugin.
#ifndef __clang__
// g++ 16 sees an uninitialised string in Boost 1.81's string::swap, which fails with -Werror.
#pragma GCC diagnostic ignored "-Wmaybe-uninitialized"
#endif

#include <boost/json/src.hpp>
