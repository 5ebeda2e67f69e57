# The precompiled headers (PCH). A target uses the largest one whose headers most of its sources
# include anyway: parsing the variants of the model and the engine takes seconds in each unit.

# CMake would also pass clang the header of the PCH. It is not needed, and ccache hashes its
# absolute path, so that no checkout could use the cache of another.
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  set(CMAKE_CXX_COMPILE_OPTIONS_USE_PCH -Xclang -include-pch -Xclang <PCH_FILE>)
endif()

# stepd_add_pch(<name> <header>... [LIBRARIES <library>...]): the standard library, Boost.JSON and
# these headers. It is built only if a target uses it.
function(stepd_add_pch name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "LIBRARIES")
  set(target stepd_pch_${name})
  file(CONFIGURE OUTPUT ${target}.cpp CONTENT "")
  add_library(${target} OBJECT EXCLUDE_FROM_ALL ${CMAKE_CURRENT_BINARY_DIR}/${target}.cpp)
  target_link_libraries(${target} PRIVATE stepd_build_options Boost::json ${arg_LIBRARIES})
  target_precompile_headers(${target} PRIVATE
    <algorithm> <atomic> <chrono> <condition_variable> <cstdint> <deque> <filesystem> <fstream>
    <functional> <future> <map> <memory> <mutex> <optional> <ranges> <set> <span> <sstream> <string>
    <string_view> <thread> <unordered_map> <utility> <variant> <vector> <boost/json.hpp>
    ${arg_UNPARSED_ARGUMENTS})
  if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    # Clang's PCH names its headers by absolute path, so each checkout makes its own. ccache hashes
    # this constant file in its place, and finds the PCH's headers among a unit's dependencies.
    set_target_properties(${target} PROPERTIES CXX_COMPILER_LAUNCHER "")
    file(CONFIGURE OUTPUT CMakeFiles/${target}.dir/cmake_pch.hxx.pch.sum CONTENT "${name}\n")
  endif()
endfunction()

# In a debug build with clang, the inline functions and templates of this PCH are compiled once,
# into a library that its users link. Further arguments are headers that instantiate templates.
function(stepd_share_pch_code name)
  if(NOT CMAKE_CXX_COMPILER_ID STREQUAL "Clang" OR NOT CMAKE_BUILD_TYPE STREQUAL "Debug")
    return()
  endif()
  set(target stepd_pch_${name})
  target_precompile_headers(${target} PRIVATE ${ARGN})
  target_compile_options(${target} PRIVATE -fpch-codegen -ffunction-sections -fdata-sections)
  set_source_files_properties(${CMAKE_CURRENT_BINARY_DIR}/${target}.cpp PROPERTIES
    COMPILE_OPTIONS "-Xclang;-building-pch-with-obj")
  add_library(${target}_code STATIC EXCLUDE_FROM_ALL $<TARGET_OBJECTS:${target}>)
  # Functions that a program does not use may call libraries that it does not link.
  target_link_options(${target}_code INTERFACE LINKER:--gc-sections)
endfunction()

# Compiles the C++ sources of the target with the PCH of that name, and so with its options.
function(stepd_use_pch target name)
  # The shared code saves more than the smaller PCH would.
  if(name STREQUAL "store" AND TARGET stepd_pch_engine_code)
    set(name engine)
  endif()
  if(TARGET stepd_pch_${name}_code)
    target_link_libraries(${target} PRIVATE stepd_pch_${name}_code)
  endif()
  target_link_libraries(${target} PRIVATE stepd_build_options)
  target_compile_definitions(${target} PRIVATE BOOST_CONTAINER_NO_LIB BOOST_JSON_NO_LIB)
  if(name STREQUAL "plugin")
    target_compile_definitions(${target} PRIVATE STEPD_PLAIN_DURATIONS)
  endif()
  target_precompile_headers(${target} REUSE_FROM stepd_pch_${name})
  # CMake would compile an executable with -fPIE, and the PCH has -fPIC.
  get_target_property(type ${target} TYPE)
  if(type STREQUAL "EXECUTABLE")
    set_target_properties(${target} PROPERTIES POSITION_INDEPENDENT_CODE OFF)
    target_compile_options(${target} PRIVATE -fPIC)
  endif()
endfunction()

set(stepd_store_headers <storage/store.hpp> <model/entry.hpp>)
set(stepd_engine_headers ${stepd_store_headers} <host/core/engine/engine.hpp>
  <host/core/rules/job_machine.hpp> <host/core/rules/job_state.hpp>)
stepd_add_pch(plain)
stepd_add_pch(store ${stepd_store_headers})
stepd_add_pch(engine ${stepd_engine_headers})
stepd_share_pch_code(engine <tools/cmake/shared_instantiations.hpp>)
stepd_add_pch(plugin <stepd/plugin.hpp> LIBRARIES stepd_sdk)
# The durations of the bundled steps are timeouts and waits, so a negative one is refused at submit.
target_compile_definitions(stepd_pch_plugin PRIVATE STEPD_PLAIN_DURATIONS)
stepd_share_pch_code(plugin)
set_target_properties(stepd_pch_plugin PROPERTIES
  CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON INTERPROCEDURAL_OPTIMIZATION OFF)
