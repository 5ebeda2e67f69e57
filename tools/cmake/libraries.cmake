# The libraries and programs that every build needs.
if(STEPD_STATIC_LIBRARIES)
  foreach(name boost_json re2 sqlite3)
    find_library(${name}_archive lib${name}.a)
  endforeach()
endif()

if(STEPD_STATIC_LIBRARIES AND boost_json_archive)
  set(Boost_USE_STATIC_LIBS ON)
  find_package(Boost 1.81 CONFIG REQUIRED COMPONENTS json)
else()
  find_package(Boost 1.81 CONFIG REQUIRED)
  # Boost.JSON is compiled from its headers, as for plugins. The symbols of its shared library
  # would override those of a plugin that was built with another version of Boost.
  add_library(Boost::json INTERFACE IMPORTED)
  target_link_libraries(Boost::json INTERFACE stepd_plugin_json)
  target_compile_definitions(Boost::json INTERFACE BOOST_CONTAINER_NO_LIB BOOST_JSON_NO_LIB)
endif()
find_package(Threads REQUIRED)
# The virtual environment of tools/setup goes first, because it has the packages that tests need.
find_program(Python3_EXECUTABLE python3 REQUIRED
  HINTS $ENV{XDG_CACHE_HOME}/stepd/python/bin $ENV{HOME}/.cache/stepd/python/bin)
find_package(Python3 3.15 REQUIRED COMPONENTS Interpreter)
find_package(SQLite3 REQUIRED)
find_package(OpenSSL REQUIRED)
find_package(Poco 1.11 REQUIRED COMPONENTS Foundation Net NetSSL Crypto Util)
# The package's own build flags leak through its target; no precompiled header would fit its users.
get_target_property(poco_definitions Poco::Foundation INTERFACE_COMPILE_DEFINITIONS)
list(FILTER poco_definitions INCLUDE REGEX "^POCO_")
set_target_properties(Poco::Foundation PROPERTIES
  INTERFACE_COMPILE_DEFINITIONS "${poco_definitions}")
if(Poco_VERSION VERSION_LESS 1.13)
  target_include_directories(Poco::Foundation INTERFACE ${CMAKE_CURRENT_LIST_DIR}/poco)
endif()
find_package(spdlog REQUIRED)
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND fmt_VERSION MATCHES "^10\\.")
  # A recent clang rejects the compile-time check of format strings in fmt 10.
  target_compile_definitions(spdlog::spdlog INTERFACE FMT_CONSTEVAL=)
endif()
find_package(CLI11 REQUIRED)
find_package(PkgConfig REQUIRED)
pkg_check_modules(tomlplusplus REQUIRED IMPORTED_TARGET tomlplusplus)
# Debian's cctz 2.3 misreads zone files in the slim format; the copy in Abseil does not.
find_package(absl REQUIRED)

# A newer RE2 needs parts of Abseil, over whose dependencies pkg_check_modules takes half a minute.
find_library(re2_library re2 REQUIRED)
find_path(re2_headers re2/re2.h REQUIRED)
execute_process(COMMAND ${PKG_CONFIG_EXECUTABLE} --maximum-traverse-depth=1 --print-requires re2
  OUTPUT_VARIABLE re2_requires)
string(REGEX MATCHALL "absl_[a-z0-9_]+" re2_abseil "${re2_requires}")
list(TRANSFORM re2_abseil REPLACE "^absl_(.*)" "absl::\\1")
if(STEPD_STATIC_LIBRARIES AND re2_archive)
  set(re2_library ${re2_archive})
endif()
add_library(stepd_re2 INTERFACE)
target_include_directories(stepd_re2 SYSTEM INTERFACE ${re2_headers})
target_link_libraries(stepd_re2 INTERFACE ${re2_library} ${re2_abseil} Threads::Threads)

pkg_check_modules(seccomp REQUIRED IMPORTED_TARGET libseccomp)
pkg_check_modules(yaml REQUIRED IMPORTED_TARGET yaml-0.1)
pkg_check_modules(libarchive REQUIRED IMPORTED_TARGET libarchive)
find_package(CURL REQUIRED)
find_package(ZLIB REQUIRED)
pkg_check_modules(libpq REQUIRED IMPORTED_TARGET libpq)
pkg_check_modules(nghttp2 REQUIRED IMPORTED_TARGET libnghttp2>=1.49)
find_path(protozero_headers protozero/pbf_reader.hpp REQUIRED)
