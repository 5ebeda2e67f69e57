/// The SDK is header-only, unless STEPD_SEPARATE_COMPILATION is defined. Then `sdk.cpp` compiles
/// the functions that do not depend on a plugin's types, and other files only see declarations.
/// Each header has these definitions at its end, under `#if STEPD_DEFINITIONS`, or includes them
/// there.
#pragma once

// A build compiles `sdk.cpp` once for all its targets. A target whose own macros change the
// standard library's types or the SDK's behaviour cannot share that code.
#if !defined(STEPD_SEPARATE_COMPILATION) || defined(STEPD_PLAIN_DURATIONS) || \
    defined(_GLIBCXX_DEBUG) || (defined(_GLIBCXX_USE_CXX11_ABI) && !_GLIBCXX_USE_CXX11_ABI)
#define STEPD_DEFINITIONS 1
#define STEPD_INLINE inline
#elif defined(STEPD_SDK_SOURCE)
#define STEPD_DEFINITIONS 1
#define STEPD_INLINE
#else
#define STEPD_DEFINITIONS 0
#endif
