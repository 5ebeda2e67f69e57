cmake_minimum_required(VERSION 4.4)

include(sdk/cmake/version.cmake)
project(stepd
  VERSION ${STEPD_VERSION_NUMBER}
  DESCRIPTION "A durable job host whose steps are plugins"
  LANGUAGES C CXX)

option(STEPD_BUILD_TESTS "Build the tests" OFF)
option(STEPD_BUILD_BENCHMARKS "Build the benchmarks" ${STEPD_BUILD_TESTS})
option(STEPD_CONNECTORS
  "Build the plugins for databases, brokers, mail, SMS, gRPC and step servers" ON)
# Each shared library slows the start of a plugin's process, and Debian's shared SQLite calls its
# own functions through the PLT, which slows every commit.
option(STEPD_STATIC_LIBRARIES "Link Boost.JSON, RE2 and SQLite statically where possible" OFF)

if(PROJECT_IS_TOP_LEVEL AND NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release CACHE STRING "Release, Debug, RelWithDebInfo or None" FORCE)
endif()

if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16)
  message(FATAL_ERROR "stepd needs GCC 16, and ${CMAKE_CXX_COMPILER} is version "
    "${CMAKE_CXX_COMPILER_VERSION}; see docs/operating/installing.md")
endif()

set(CMAKE_C_STANDARD 23)
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)  # No source is a module, and a scan would defeat ccache.
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME stepd)  # all but the SDK

include(tools/cmake/libraries.cmake)
if(STEPD_CONNECTORS)
  include(tools/cmake/connector_libraries.cmake)
endif()

include(tools/cmake/rooms.cmake)

set(STEPD_INSTALL_SDK ON)
add_subdirectory(sdk)
add_subdirectory(base)
add_subdirectory(model)
add_subdirectory(storage)
add_subdirectory(host)
add_subdirectory(plugins)
add_subdirectory(tools)

enable_testing()
if(STEPD_BUILD_TESTS)
  add_subdirectory(tests)
endif()

include(tools/cmake/packages.cmake)
