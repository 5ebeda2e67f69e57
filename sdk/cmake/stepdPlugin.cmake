# stepd_add_plugin(<name> <source>...)
#
# Makes the target <name>, a plugin <name>.so, from C++ or C sources. It exports stepd_plugin_v1
# alone and binds nothing of its host but the C and C++ libraries. Anything else it needs is linked
# as usual: target_link_libraries(<name> PRIVATE ...). Shared libraries that are not the system's
# are copied to <name>.libs/ beside it, unless STEPD_BUNDLE_LIBRARIES is OFF.
#
# stepd_plugin_json is Boost.JSON, and stepd_sdk_code is the SDK's fixed code. These static
# libraries are built here, once per build tree, rather than shipped, so that they always fit the
# Boost headers, the compiler and the sanitizer that the plugins themselves are built with.

cmake_policy(SET CMP0116 NEW)  # DEPFILE would warn in a project that asks for an old CMake.
set(STEPD_CMAKE_DIR ${CMAKE_CURRENT_LIST_DIR})
include(${STEPD_CMAKE_DIR}/stepdBoost.cmake)

# Gives stepd::sdk what C++ needs. A project in C alone never calls this, and needs no Boost.
function(stepd_provide_cxx)
  stepd_provide_boost()
  get_target_property(sdk stepd::sdk NAME)
  set_property(TARGET ${sdk} PROPERTY INTERFACE_LINK_LIBRARIES $<BUILD_INTERFACE:stepd_boost>)
  # CMake would override a newer standard that only the project's flags name.
  if(CMAKE_CXX_STANDARD OR NOT CMAKE_CXX_FLAGS MATCHES "-std=(c|gnu)\\+\\+2")
    set_property(TARGET ${sdk} PROPERTY INTERFACE_COMPILE_FEATURES $<BUILD_INTERFACE:cxx_std_20>)
  endif()
  if(TARGET stepd_plugin_json)
    return()
  endif()
  add_library(stepd_plugin_json STATIC EXCLUDE_FROM_ALL ${STEPD_CMAKE_DIR}/json.cpp)
  target_link_libraries(stepd_plugin_json PUBLIC stepd_boost PRIVATE $<COMPILE_ONLY:stepd::sdk>)
  set_target_properties(stepd_plugin_json PROPERTIES CXX_VISIBILITY_PRESET hidden)
  add_library(stepd_sdk_code STATIC EXCLUDE_FROM_ALL ${STEPD_CMAKE_DIR}/sdk.cpp)
  target_link_libraries(stepd_sdk_code PUBLIC stepd::sdk stepd_plugin_json)
  target_compile_definitions(stepd_sdk_code PUBLIC STEPD_SEPARATE_COMPILATION)
  # With link-time optimisation, the link of each plugin would compile these libraries again.
  set_target_properties(stepd_plugin_json stepd_sdk_code PROPERTIES
    INTERPROCEDURAL_OPTIMIZATION OFF
    CXX_SCAN_FOR_MODULES OFF
    VISIBILITY_INLINES_HIDDEN ON
    POSITION_INDEPENDENT_CODE ON)
endfunction()

# stepd::testing is what an author's tests of steps link: <stepd/testing/rehearsal.hpp>.
function(stepd_provide_testing)
  stepd_provide_cxx()
  if(TARGET stepd_testing)
    return()
  endif()
  add_library(stepd_testing INTERFACE)
  add_library(stepd::testing ALIAS stepd_testing)
  target_link_libraries(stepd_testing INTERFACE stepd::sdk stepd_plugin_json)
  if(NOT CMAKE_PROJECT_NAME STREQUAL "stepd")
    target_link_libraries(stepd_testing INTERFACE stepd_sdk_code)
  endif()
endfunction()

# stepd::client is what an application links that submits jobs: <stepd/client/client.hpp>. Whoever
# calls this has found CURL. An application that has Boost.JSON 1.81 or later of its own keeps it:
# two copies do not link.
function(stepd_provide_client)
  if(TARGET stepd_client)
    return()
  endif()
  stepd_provide_cxx()
  add_library(stepd_client INTERFACE)
  add_library(stepd::client ALIAS stepd_client)
  # The client takes the headers of stepd::sdk without its language standard.
  get_target_property(headers stepd::sdk INTERFACE_INCLUDE_DIRECTORIES)
  get_target_property(definitions stepd::sdk INTERFACE_COMPILE_DEFINITIONS)
  get_target_property(is_system stepd::sdk SYSTEM)
  target_include_directories(stepd_client INTERFACE ${headers})
  if(is_system)
    target_include_directories(stepd_client SYSTEM INTERFACE ${headers})
  endif()
  target_compile_definitions(stepd_client INTERFACE ${definitions})
  target_compile_features(stepd_client INTERFACE cxx_std_17)
  get_target_property(boost_copy stepd_boost STEPD_BOOST_COPY)
  set(has_json $<AND:$<TARGET_EXISTS:Boost::json>,$<NOT:$<BOOL:${boost_copy}>>>)
  target_link_libraries(stepd_client INTERFACE stepd_boost CURL::libcurl
    $<IF:${has_json},Boost::json,stepd_plugin_json>)
endfunction()

# A sanitizer's symbols come from the program that loads the plugin.
function(stepd_is_sanitized result)
  string(TOUPPER "${CMAKE_BUILD_TYPE}" type)
  set(flags "${CMAKE_C_FLAGS} ${CMAKE_CXX_FLAGS} ${CMAKE_C_FLAGS_${type}} \
${CMAKE_CXX_FLAGS_${type}} ${CMAKE_MODULE_LINKER_FLAGS}")
  string(FIND "${flags}" "-fsanitize=" found)
  if(found EQUAL -1)
    set(${result} FALSE PARENT_SCOPE)
  else()
    set(${result} TRUE PARENT_SCOPE)
  endif()
endfunction()

# The run path is a DT_RPATH, which also serves the libraries' own dependencies. stepctl dev waits
# while <name>.so.linking exists, so that it never runs a new plugin with old libraries.
function(stepd_bundle_libraries name)
  # The plugins of stepd itself use the libraries of its packages.
  if(CMAKE_CROSSCOMPILING OR PROJECT_NAME STREQUAL "stepd"
      OR (DEFINED STEPD_BUNDLE_LIBRARIES AND NOT STEPD_BUNDLE_LIBRARIES))
    return()
  endif()
  set(folder $<TARGET_FILE_BASE_NAME:${name}>.libs)
  foreach(property BUILD_RPATH INSTALL_RPATH)
    get_property(others TARGET ${name} PROPERTY ${property})
    set_property(TARGET ${name} PROPERTY ${property} "$ORIGIN/${folder}" ${others})
  endforeach()
  target_link_options(${name} PRIVATE -Wl,--disable-new-dtags)
  add_custom_command(TARGET ${name} PRE_LINK VERBATIM
    COMMAND ${CMAKE_COMMAND} -E touch $<TARGET_FILE:${name}>.linking)
  add_custom_command(TARGET ${name} POST_BUILD VERBATIM
    COMMAND ${CMAKE_COMMAND} -D PLUGIN=$<TARGET_FILE:${name}>
      -D FOLDER=$<TARGET_FILE_DIR:${name}>/${folder} -P ${STEPD_CMAKE_DIR}/bundle_libraries.cmake)
endfunction()

# Sets <result> to whether a precompiled header would disturb the target. It may have one already.
# ccache, clang-tidy, C++ modules and a source's own options do not work well with one.
function(stepd_excludes_precompiled_header name result)
  foreach(property PRECOMPILE_HEADERS PRECOMPILE_HEADERS_REUSE_FROM DISABLE_PRECOMPILE_HEADERS
      CXX_COMPILER_LAUNCHER CXX_CLANG_TIDY EXPORT_COMPILE_COMMANDS
      CXX_SCAN_FOR_MODULES CXX_MODULE_SETS CXX_MODULE_STD)
    get_target_property(value ${name} ${property})
    list(APPEND obstacles ${value})
  endforeach()
  get_target_property(libraries ${name} LINK_LIBRARIES)
  foreach(library IN LISTS libraries)
    if(TARGET ${library})
      get_target_property(value ${library} INTERFACE_CXX_MODULE_SETS)
      list(APPEND obstacles ${value})
    endif()
  endforeach()
  get_target_property(sources ${name} SOURCES)
  foreach(source IN LISTS sources)
    foreach(property COMPILE_DEFINITIONS COMPILE_FLAGS COMPILE_OPTIONS GENERATED)
      get_source_file_property(value ${source} ${property})
      list(APPEND obstacles ${value})
    endforeach()
    cmake_path(ABSOLUTE_PATH source)
    if(EXISTS ${source})
      file(STRINGS ${source} imports REGEX "^import ")
      list(APPEND obstacles ${imports})
    endif()
  endforeach()
  list(FILTER obstacles EXCLUDE REGEX "NOTFOUND$|^(0|OFF|FALSE)$")
  file(REAL_PATH ${CMAKE_CXX_COMPILER} compiler)
  if(obstacles OR compiler MATCHES "ccache$")
    set(${result} TRUE PARENT_SCOPE)
  else()
    set(${result} FALSE PARENT_SCOPE)
  endif()
endfunction()

# Precompiles the headers with which the plugin's sources begin. It runs at the end of the plugin's
# directory, when the project has set the plugin's properties.
function(stepd_precompile_headers name)
  stepd_excludes_precompiled_header(${name} excluded)
  if(excluded)
    return()
  endif()
  # g++ ignores a precompiled header in a source that is scanned for modules.
  set_property(TARGET ${name} PROPERTY CXX_SCAN_FOR_MODULES OFF)
  set(header ${CMAKE_CURRENT_BINARY_DIR}/${name}_headers.hpp)
  add_custom_command(OUTPUT ${header} DEPFILE ${header}.d VERBATIM
    WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR}
    COMMAND ${CMAKE_COMMAND} "-DSOURCES=$<TARGET_PROPERTY:${name},SOURCES>" -D HEADER=${header}
      -P ${CMAKE_CURRENT_FUNCTION_LIST_DIR}/leading_includes.cmake)
  target_sources(${name} PRIVATE ${header})
  target_precompile_headers(${name} PRIVATE $<$<COMPILE_LANGUAGE:CXX>:${header}>)
endfunction()

function(stepd_add_plugin name)
  set(sources ${ARGN})
  if(NOT sources)
    message(FATAL_ERROR "stepd_add_plugin(${name}): names no source file")
  endif()
  add_library(${name} MODULE ${sources})
  target_link_libraries(${name} PRIVATE stepd::sdk)
  list(FILTER sources EXCLUDE REGEX "\\.c$")
  if(sources)
    stepd_provide_cxx()
    target_link_libraries(${name} PRIVATE stepd_plugin_json)
  endif()
  # The many plugins of stepd itself share one precompiled header instead.
  if(sources AND NOT PROJECT_NAME STREQUAL "stepd")
    target_link_libraries(${name} PRIVATE stepd_sdk_code)
    cmake_language(EVAL CODE "cmake_language(DEFER CALL stepd_precompile_headers ${name})")
  endif()
  set_target_properties(${name} PROPERTIES
    PREFIX ""
    SUFFIX ".so"
    C_VISIBILITY_PRESET hidden
    CXX_VISIBILITY_PRESET hidden
    VISIBILITY_INLINES_HIDDEN ON
    LINK_DEPENDS ${STEPD_CMAKE_DIR}/plugin.map)
  target_link_options(${name} PRIVATE
    -Wl,--version-script=${STEPD_CMAKE_DIR}/plugin.map -Wl,-z,now -Wl,-z,nodelete)
  stepd_bundle_libraries(${name})
  stepd_is_sanitized(sanitized)
  if(NOT sanitized)
    target_link_options(${name} PRIVATE -Wl,-z,defs)
  endif()
endfunction()

# A program of stepd's: built in this tree, or installed beside this SDK or on the path.
function(stepd_find_program variable name test)
  if(TARGET ${name})
    set(${variable} $<TARGET_FILE:${name}> PARENT_SCOPE)
    return()
  endif()
  find_program(${variable} ${name} HINTS ${STEPD_CMAKE_DIR}/../../../bin)
  if(NOT ${variable})
    message(FATAL_ERROR "stepd_add_job_test(${test}): there is no program ${name}: install stepd, "
      "or say where it is with -D ${variable}=FILE")
  endif()
endfunction()

# stepd_add_job_test(<name> JOB <file> PLUGINS <target>... [REAL] [FIRST <file>...]
#                    [OUTPUTS <file>] [CONFIG <file>])
#
# A test that plays every way the job in the file can take, in a daemon of its own with these
# plugins (stepctl job test). It fails when a promise is broken or arguments are bad, with the table
# of those paths. REAL: the steps' own code runs, and it fails when one is at fault, too. FIRST:
# jobs that run before, and must succeed. OUTPUTS: what steps return, by step; with REAL these are
# not called. CONFIG: the configuration. HOME and XDG_DATA_HOME are a folder that is gone
# afterwards.
function(stepd_add_job_test name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "REAL" "JOB;OUTPUTS;CONFIG" "PLUGINS;FIRST")
  if(NOT arg_JOB OR NOT arg_PLUGINS OR arg_UNPARSED_ARGUMENTS)
    message(FATAL_ERROR "stepd_add_job_test(${name}): needs JOB <file> and PLUGINS <target>... "
      "and knows nothing of: ${arg_UNPARSED_ARGUMENTS}")
  endif()
  stepd_find_program(STEPD_PROGRAM stepd ${name})
  stepd_find_program(STEPCTL_PROGRAM stepctl ${name})
  set(options)
  if(arg_REAL)
    list(APPEND options --real)
  endif()
  foreach(file IN LISTS arg_FIRST)
    cmake_path(ABSOLUTE_PATH file BASE_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
    list(APPEND options --first ${file})
  endforeach()
  foreach(option OUTPUTS CONFIG)
    if(arg_${option})
      cmake_path(ABSOLUTE_PATH arg_${option} BASE_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
      string(TOLOWER --${option} flag)
      list(APPEND options ${flag} ${arg_${option}})
    endif()
  endforeach()
  foreach(plugin IN LISTS arg_PLUGINS)
    list(APPEND options $<TARGET_FILE:${plugin}>)
  endforeach()
  cmake_path(ABSOLUTE_PATH arg_JOB BASE_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
  add_test(NAME ${name} COMMAND ${STEPD_CMAKE_DIR}/job_test.sh ${STEPD_PROGRAM} ${STEPCTL_PROGRAM}
    ${arg_JOB} ${options})
endfunction()
