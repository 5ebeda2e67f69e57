# What the SDK's own test executable cannot show: the bundled plugins as files, what the compiler
# says of a wrong step, and what is built outside the tree against the packaged SDK.

target_compile_definitions(sdk_test PRIVATE
  STEPD_DEMO_PLUGIN="$<TARGET_FILE:demo>"
  STEPD_PLAIN_C_PLUGIN="$<TARGET_FILE:plain_c>")
add_dependencies(sdk_test demo plain_c)

# Users build their plugins with g++, whatever compiles this build.
find_program(STEPD_GCC gcc REQUIRED)
find_program(STEPD_GXX g++ REQUIRED)

# Each of these would read the headers for two seconds.
set(headers ${PROJECT_SOURCE_DIR}/sdk/include)
set(precompiled ${CMAKE_CURRENT_BINARY_DIR}/precompiled/sdk.hpp)
file(CONFIGURE OUTPUT ${precompiled} CONTENT
  "#include <stepd/messages.hpp>\n#include <stepd/workflow.hpp>\n")
add_test(NAME sdk/compiler_reads COMMAND ${STEPD_GXX} -std=c++20 -w -I${headers}
  -DSTEPD_SEPARATE_COMPILATION -x c++-header ${precompiled} -o ${precompiled}.gch)
set_tests_properties(sdk/compiler_reads PROPERTIES FIXTURES_SETUP sdk_headers LABELS integration)
file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_LIST_DIR}/refused/*.cpp)
foreach(source IN LISTS sources)
  cmake_path(GET source STEM name)
  add_test(NAME sdk/compiler_says/${name} COMMAND ${CMAKE_COMMAND}
    -D COMPILER=${STEPD_GXX} -D INCLUDE=${headers} -D PRECOMPILED=${precompiled}
    -D SOURCE=${source} -P ${CMAKE_CURRENT_LIST_DIR}/refused/expect.cmake)
  set_tests_properties(sdk/compiler_says/${name} PROPERTIES
    FIXTURES_REQUIRED sdk_headers LABELS integration)
endforeach()

foreach(compiler ${STEPD_GXX} ${CMAKE_CXX_COMPILER})
  cmake_path(GET compiler FILENAME name)
  set(test "sdk/${name} refuses exactly the descriptions that leave out a member")
  if(NOT TEST "${test}")
    add_test(NAME "${test}" COMMAND sh -ec [["$@" -o "$0" && "$0"]]
      ${CMAKE_CURRENT_BINARY_DIR}/layouts_${name} ${compiler} -std=c++20 -Wall -Wextra -Werror
      -I${headers} ${CMAKE_CURRENT_LIST_DIR}/descriptions/layouts.cpp)
  endif()
endforeach()

# <filesystem> declares std::quoted, which would win over a plugin's own function of that name.
add_test(NAME "sdk/a plugin's headers do not include filesystem" COMMAND ${STEPD_GXX} -std=c++20
  -I${headers} -M ${headers}/stepd/messages.hpp ${headers}/stepd/workflow.hpp)
set_tests_properties("sdk/a plugin's headers do not include filesystem" PROPERTIES
  FAIL_REGULAR_EXPRESSION "/filesystem[ \n]")

# What follows is built against the SDK as its Debian package holds it.
set(package ${CMAKE_CURRENT_BINARY_DIR}/sdk_package)
set(installed ${package}/root/usr)
add_test(NAME sdk/package COMMAND ${CMAKE_COMMAND} -D BUILD=${PROJECT_BINARY_DIR}
  -D WORK=${package} -P ${CMAKE_CURRENT_LIST_DIR}/package.cmake)
set_tests_properties(sdk/package PROPERTIES FIXTURES_SETUP sdk_package)

set(boost ${installed}/share/cmake/stepd/boost)
file(GLOB_RECURSE sdk_headers ${headers}/*.hpp)
list(TRANSFORM sdk_headers PREPEND --include=)
# -MG lets the headers of the database libraries be missing.
add_test(NAME "sdk/the package has every Boost header that the SDK includes" COMMAND ${STEPD_GXX}
  -std=c++20 -M -MG -I${headers} -I${boost}/added -I${boost}/base ${sdk_headers}
  ${PROJECT_SOURCE_DIR}/sdk/cmake/json.cpp)
set_tests_properties("sdk/the package has every Boost header that the SDK includes" PROPERTIES
  FIXTURES_REQUIRED sdk_package FAIL_REGULAR_EXPRESSION "/include/boost/| boost/")

add_test(NAME "sdk/a plugin precompiles only what all its sources include first"
  COMMAND ${CMAKE_COMMAND} -D SCRIPT=${PROJECT_SOURCE_DIR}/sdk/cmake/leading_includes.cmake
  -D WORK=${CMAKE_CURRENT_BINARY_DIR}/leading_includes
  -P ${CMAKE_CURRENT_LIST_DIR}/leading_includes_test.cmake)

# A project outside the tree.
function(add_outside_test name c_compiler cxx_compiler)
  add_test(NAME sdk/outside_the_tree/${name} COMMAND ${CMAKE_COMMAND}
    -D SDK=${installed} -D WORK=${CMAKE_CURRENT_BINARY_DIR}/outside_${name}
    -D GENERATOR=${CMAKE_GENERATOR} -D C_COMPILER=${c_compiler} -D CXX_COMPILER=${cxx_compiler}
    -D LAUNCHER=${CMAKE_CXX_COMPILER_LAUNCHER}
    -P ${CMAKE_CURRENT_LIST_DIR}/outside/check.cmake)
  set_tests_properties(sdk/outside_the_tree/${name} PROPERTIES FIXTURES_REQUIRED sdk_package)
endfunction()
add_outside_test(gcc ${STEPD_GCC} ${STEPD_GXX})
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  add_outside_test(clang ${CMAKE_C_COMPILER} ${CMAKE_CXX_COMPILER})
  set_tests_properties(sdk/outside_the_tree/clang PROPERTIES LABELS long)
endif()

add_test(NAME "sdk/the manual's compiler line builds a plugin" COMMAND ${CMAKE_COMMAND}
  -D SDK=${installed} -D WORK=${CMAKE_CURRENT_BINARY_DIR}/without_cmake
  -D STEPCTL=$<TARGET_FILE:stepctl> -D VERSION=${STEPD_VERSION}
  -D PAGE=${PROJECT_SOURCE_DIR}/docs/reference/sdk.md -D TREE=${PROJECT_SOURCE_DIR}
  -D README_PLUGIN=${CMAKE_CURRENT_BINARY_DIR}/readme_trip.cpp
  -P ${CMAKE_CURRENT_LIST_DIR}/without_cmake.cmake)
set_tests_properties("sdk/the manual's compiler line builds a plugin" PROPERTIES
  FIXTURES_REQUIRED sdk_package LABELS integration)

get_directory_property(stepd_sdk_VERSION DIRECTORY ${PROJECT_SOURCE_DIR}/sdk
  DEFINITION PROJECT_VERSION)
add_test(NAME sdk/outside_the_tree/fetch_content COMMAND ${CMAKE_COMMAND}
  -D SDK=${PROJECT_SOURCE_DIR}/sdk -D WORK=${CMAKE_CURRENT_BINARY_DIR}/fetched
  -D GENERATOR=${CMAKE_GENERATOR} -D STEPCTL=$<TARGET_FILE:stepctl> -D BOOST=${Boost_INCLUDE_DIRS}
  -D VERSION=${stepd_sdk_VERSION} -P ${CMAKE_CURRENT_LIST_DIR}/fetched/check.cmake)

# The tutorial as a reader follows it, who has CMake's usual variables in the environment.
add_test(NAME "sdk/the tutorial can be followed to its end" COMMAND ${Python3_EXECUTABLE}
  ${CMAKE_CURRENT_LIST_DIR}/tutorial/follow.py ${PROJECT_SOURCE_DIR}/docs/guides/plugins.md
  ${CMAKE_CURRENT_BINARY_DIR}/tutorial)
set(reader CMAKE_PREFIX_PATH=${installed} CMAKE_GENERATOR=${CMAKE_GENERATOR}
  CC=${STEPD_GCC} CXX=${STEPD_GXX}
  CMAKE_CXX_COMPILER_LAUNCHER=${CMAKE_CXX_COMPILER_LAUNCHER})
set_tests_properties("sdk/the tutorial can be followed to its end" PROPERTIES
  FIXTURES_REQUIRED sdk_package
  LABELS long
  TIMEOUT 1200
  ENVIRONMENT "${reader}"
  ENVIRONMENT_MODIFICATION PATH=path_list_prepend:${PROJECT_BINARY_DIR}/bin)

# What `stepctl plugin new` writes, as an author has it at first.
foreach(kind plain saga)
  set(flag)
  if(kind STREQUAL "saga")
    set(flag --saga)
  endif()
  add_test(NAME sdk/new_project/${kind} COMMAND ${CMAKE_COMMAND}
    -D STEPCTL=$<TARGET_FILE:stepctl> -D SDK=${installed}
    -D WORK=${CMAKE_CURRENT_BINARY_DIR}/new_${kind}
    -D FLAG=${flag} -D GENERATOR=${CMAKE_GENERATOR} -D CXX_COMPILER=${STEPD_GXX}
    -D LAUNCHER=${CMAKE_CXX_COMPILER_LAUNCHER} -P ${CMAKE_CURRENT_LIST_DIR}/template/check.cmake)
  set_tests_properties(sdk/new_project/${kind} PROPERTIES FIXTURES_REQUIRED sdk_package)
endforeach()
set_tests_properties(sdk/new_project/plain PROPERTIES LABELS long)

# The plugin that the project's README shows, as it stands there. readme_test.py rolls it back.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/README.md)
file(READ ${PROJECT_SOURCE_DIR}/README.md readme)
string(REGEX MATCH "```cpp\n([^`]+)```" shown "${readme}")
file(CONFIGURE OUTPUT readme_trip.cpp CONTENT "${CMAKE_MATCH_1}" @ONLY)
stepd_add_test_plugin(readme_trip ${CMAKE_CURRENT_BINARY_DIR}/readme_trip.cpp)
add_test(NAME "sdk/the plugin of the README books" COMMAND stepctl step run
  $<TARGET_FILE:readme_trip> trip.book --args "{\"item\": \"flight\"}")
set_tests_properties("sdk/the plugin of the README books"
  PROPERTIES PASS_REGULAR_EXPRESSION "booked flight")

add_test(NAME "sdk/everything public in the headers is described"
  COMMAND ${PROJECT_SOURCE_DIR}/tools/reference ${CMAKE_CURRENT_BINARY_DIR}/reference)
set_tests_properties("sdk/everything public in the headers is described"
  sdk/outside_the_tree/fetch_content sdk/outside_the_tree/gcc PROPERTIES LABELS integration)
