cmake_minimum_required(VERSION 3.25)

include(sdk/cmake/version.cmake)
project(stepd
  VERSION ${STEPD_VERSION_NUMBER}
  DESCRIPTION "A durable job host whose steps are plugins"
  LANGUAGES C CXX)

option(STEPD_BUILD_TESTS "Build the tests" ${PROJECT_IS_TOP_LEVEL})
option(STEPD_CONNECTORS
  "Build the plugins for databases, brokers, mail, SMS, gRPC and step servers" ON)

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME stepd)  # all but the SDK

set(Boost_USE_STATIC_LIBS ON)
find_package(Boost 1.81 REQUIRED COMPONENTS json)
find_package(Threads REQUIRED)
# The system's Python goes first: it has the packages of tools/setup, and no wrapper slows its start.
find_program(Python3_EXECUTABLE python3 HINTS /usr/bin REQUIRED)
find_package(Python3 REQUIRED COMPONENTS Interpreter)
find_package(SQLite3 REQUIRED)
find_package(OpenSSL REQUIRED)
find_package(Poco 1.11 REQUIRED COMPONENTS Foundation Net NetSSL Crypto Util)
# The package's own build flags leak through its target; no precompiled header would fit its users.
get_target_property(poco_definitions Poco::Foundation INTERFACE_COMPILE_DEFINITIONS)
list(FILTER poco_definitions INCLUDE REGEX "^POCO_")
set_target_properties(Poco::Foundation PROPERTIES
  INTERFACE_COMPILE_DEFINITIONS "${poco_definitions}")
find_package(spdlog REQUIRED)
find_package(CLI11 REQUIRED)
find_package(PkgConfig REQUIRED)
pkg_check_modules(tomlplusplus REQUIRED IMPORTED_TARGET tomlplusplus)
pkg_check_modules(re2 REQUIRED IMPORTED_TARGET re2)
# Its flags leak likewise. Linked in as Boost is: a library that a plugin's process loads costs each
# start of one.
find_library(re2_archive libre2.a REQUIRED)
set_target_properties(PkgConfig::re2 PROPERTIES
  INTERFACE_COMPILE_OPTIONS "" INTERFACE_LINK_LIBRARIES "${re2_archive};Threads::Threads")
# Debian's cctz 2.3 misreads zone files in the slim format; the copy in Abseil does not.
find_package(absl REQUIRED)
pkg_check_modules(seccomp REQUIRED IMPORTED_TARGET libseccomp)
pkg_check_modules(yaml REQUIRED IMPORTED_TARGET yaml-0.1)
find_package(CURL REQUIRED)
find_package(ZLIB REQUIRED)
pkg_check_modules(libpq REQUIRED IMPORTED_TARGET libpq)
pkg_check_modules(nghttp2 REQUIRED IMPORTED_TARGET libnghttp2>=1.49)
find_path(protozero_headers protozero/pbf_reader.hpp REQUIRED)
if(STEPD_CONNECTORS)
  include(tools/cmake/connector_libraries.cmake)
endif()

include(tools/cmake/rooms.cmake)

set(STEPD_INSTALL_SDK ON)
add_subdirectory(sdk)
add_subdirectory(host)
add_subdirectory(storage)
add_subdirectory(plugins)
add_subdirectory(tools)

enable_testing()
if(STEPD_BUILD_TESTS)
  add_subdirectory(tests)
endif()

include(tools/cmake/packages.cmake)
