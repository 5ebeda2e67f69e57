# How the rooms of this project are compiled; no user of the SDK sees any of it.

add_library(stepd_build_options INTERFACE)
target_compile_options(stepd_build_options INTERFACE
  $<$<COMPILE_LANGUAGE:CXX>:-Wall -Wextra -Wpedantic -Wconversion -Wnon-virtual-dtor
                            -Woverloaded-virtual
                            # Designated initialisers leave the rest at its declared default.
                            -Wno-missing-field-initializers>
  # A file sees the private names of the files that are grouped before it, and may hide them. g++
  # sees uninitialised alternatives in moved variants. Abseil includes <ciso646>, which warns.
  $<$<COMPILE_LANG_AND_ID:CXX,GNU>:-Wshadow=local -Wno-subobject-linkage -Wno-maybe-uninitialized
                                   -Wno-cpp>
  # Only clang includes these in the options above. Catch2 uses __COUNTER__, and libseccomp compound
  # literals.
  $<$<COMPILE_LANG_AND_ID:CXX,Clang>:-Wno-sign-conversion -Wno-overlength-strings -Wno-cpp
                                     -Wno-unused-lambda-capture -Wno-c2y-extensions
                                     -Wno-c99-extensions -Wno-deprecated-declarations>
  # Optimised, g++ sees copies of 2^63 bytes in the standard library's own strings.
  $<$<AND:$<COMPILE_LANG_AND_ID:CXX,GNU>,$<CONFIG:Release>>:-Wno-stringop-overflow
                                                            -Wno-array-bounds -Wno-restrict>)
target_link_options(stepd_build_options INTERFACE
  $<$<CONFIG:Release>:-Wno-stringop-overflow -Wno-stringop-overread>)
target_compile_definitions(stepd_build_options INTERFACE BOOST_DLL_USE_STD_FS)
target_include_directories(stepd_build_options INTERFACE ${PROJECT_SOURCE_DIR})

# g++ collects no garbage below 1 GB, which saves compile time and does not change the code.
add_compile_options($<$<COMPILE_LANG_AND_ID:CXX,GNU>:--param=ggc-min-heapsize=1048576>)
# Ninja runs one compiler for each 2 GB, since a virtual machine may have more cores than that.
cmake_host_system_information(RESULT memory_mib QUERY TOTAL_PHYSICAL_MEMORY)
math(EXPR compilers_max "${memory_mib} / 2048 + 1")
set_property(GLOBAL APPEND PROPERTY JOB_POOLS compilers=${compilers_max})
set(CMAKE_JOB_POOL_COMPILE compilers)
if(CMAKE_CXX_FLAGS_DEBUG MATCHES "-fsanitize=[a-z,]*undefined" AND CMAKE_GENERATOR STREQUAL "Ninja")
  # The path is relative to Ninja's working folder, so that checkouts share the compiler cache.
  file(RELATIVE_PATH ignorelist ${CMAKE_BINARY_DIR}
    ${CMAKE_CURRENT_LIST_DIR}/sanitizer_ignorelist.txt)
  add_compile_options($<$<COMPILE_LANG_AND_ID:CXX,Clang>:-fsanitize-ignorelist=${ignorelist}>)
endif()

include(${CMAKE_CURRENT_LIST_DIR}/precompiled_headers.cmake)

# Some tests link copies of these in their place. A caller that was compiled together with one
# would go on calling the original. Every build groups them apart, so that the tested groups are
# those of a release.
set(stepd_replaced_sources model/assertion.cpp host/core/runtime/batch.cpp
  host/core/engine/engine_events.cpp host/core/rules/job_machine.cpp host/core/rules/verb_rules.cpp
  host/core/engine/child_jobs.cpp host/core/engine/engine_children.cpp
  host/core/rules/job_queries.cpp host/core/rules/job_start.cpp
  host/core/rules/job_state.cpp host/core/rules/call_rules.cpp host/core/rules/follow_rules.cpp
  host/core/rules/derived_job.cpp host/core/rules/transaction_rules.cpp
  host/core/rules/letter_rules.cpp host/core/engine/message_router.cpp
  host/core/engine/engine_waits.cpp storage/letters.cpp storage/memory/memory_letters.cpp
  storage/memory/memory_edit.cpp storage/retention.cpp host/core/rules/flow_rules.cpp
  host/core/flow/flow_execute.cpp host/core/flow/flow_iteration.cpp
  host/core/flow/flow_compensate.cpp storage/permits.cpp storage/permit_order.cpp
  host/core/schedule/firing.cpp)
list(TRANSFORM stepd_replaced_sources PREPEND ${PROJECT_SOURCE_DIR}/
  OUTPUT_VARIABLE stepd_replaced_paths)

# Most of a file's compile time is spent on what it includes. Where STEPD_GROUP_SOURCES is on, files
# that do not get in each other's way are compiled as one; which those are is found out when CMake
# runs, so after "redefinition of" something in another file run it again.
option(STEPD_GROUP_SOURCES "Compile several source files as one: faster, unless one is worked on"
  ON)
function(stepd_group_sources target files_max)
  if(STEPD_GROUP_SOURCES)
    # At the end of the folder, when the properties of single files are known.
    cmake_language(EVAL CODE "cmake_language(DEFER CALL stepd_write_groups ${target} ${files_max})")
  endif()
endfunction()

# CMake's own unity files name their sources by absolute path, so that the compiler cache of one
# checkout is of no use to another.
function(stepd_write_groups target files_max)
  get_target_property(sources ${target} SOURCES)
  list(TRANSFORM sources PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/ REGEX "^[^/$]")
  list(FILTER sources INCLUDE REGEX "^${PROJECT_SOURCE_DIR}/.*\\.cpp$")
  list(FILTER sources EXCLUDE REGEX "^${PROJECT_BINARY_DIR}/")
  foreach(source IN LISTS sources)
    get_source_file_property(alone ${source} SKIP_UNITY_BUILD_INCLUSION)
    get_source_file_property(definitions ${source} COMPILE_DEFINITIONS)
    if(alone OR definitions)
      list(REMOVE_ITEM sources ${source})
    endif()
  endforeach()
  if(NOT sources)
    return()
  endif()
  get_target_property(compiled ${target} SOURCES)
  list(TRANSFORM compiled PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/ REGEX "^[^/$]")
  list(REMOVE_ITEM compiled ${sources})
  set_target_properties(${target} PROPERTIES SOURCES "${compiled}")
  stepd_add_groups(${target} ${files_max} "" ${sources})
endfunction()

# Adds the sources to the target in groups, each of which includes its files by `prefix` and their
# path in the tree.
function(stepd_add_groups target files_max prefix)
  execute_process(
    COMMAND ${Python3_EXECUTABLE} -S ${PROJECT_SOURCE_DIR}/tools/cmake/source_groups.py
            ${files_max} ${ARGN} --apart ${stepd_replaced_paths}
    OUTPUT_VARIABLE groups OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
  string(REPLACE ";" "|" groups "${groups}")
  string(REPLACE "\n" ";" groups "${groups}")
  set(number 0)
  foreach(group IN LISTS groups)
    math(EXPR number "${number} + 1")
    string(REPLACE "${PROJECT_SOURCE_DIR}/" "${prefix}" group "${group}")
    string(REPLACE "|" "\"\n#include \"" includes "#include \"${group}\"")
    set(unit ${CMAKE_CURRENT_BINARY_DIR}/Unity/${target}_${number}.cxx)
    file(CONFIGURE OUTPUT ${unit} CONTENT "${includes}\n" @ONLY)
    target_sources(${target} PRIVATE ${unit})
  endforeach()
endfunction()

# stepd_add_room(<target> [PCH <name>] [FOLDERS <pattern>...] LIBRARIES <library>...) compiles every
# .cpp in the calling folder and in its FOLDERS, but for main.cpp, which tests cannot link. PCH
# defaults to `engine`.
function(stepd_add_room name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "PCH" "FOLDERS;LIBRARIES")
  if(NOT arg_PCH)
    set(arg_PCH engine)
  endif()
  list(TRANSFORM arg_FOLDERS APPEND /*.cpp)
  file(GLOB sources CONFIGURE_DEPENDS *.cpp ${arg_FOLDERS})
  list(FILTER sources EXCLUDE REGEX "/main\\.cpp$")
  if(NOT sources)
    add_library(${name} INTERFACE)
    target_link_libraries(${name} INTERFACE stepd_build_options Boost::json ${arg_LIBRARIES})
    return()
  endif()
  add_library(${name} STATIC ${sources})
  target_link_libraries(${name} PUBLIC stepd_build_options Boost::json ${arg_LIBRARIES})
  stepd_use_pch(${name} ${arg_PCH})
  stepd_group_sources(${name} 48)
endfunction()
