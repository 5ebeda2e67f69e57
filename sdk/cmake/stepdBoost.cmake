# The SDK builds on the project's own Boost, so that a plugin never contains two of them. If that
# is older than 1.81 or missing, a copy of some Boost headers fills in. The copy has two folders:
#
#   added/  what Boost 1.74 lacks: JSON, Describe and two more headers, which build on it
#   base/   what these and the SDK include of Boost 1.74's libraries, for a project without them

# Rewrites what an added header, whose text is in <variable>, needs of a Boost newer than 1.74.
# The only loss is that errors of Boost.JSON do not name their source line.
function(stepd_backport_boost_header header variable)
  set(text "${${variable}}")
  if(header STREQUAL "boost/system/result.hpp")
    string(REGEX REPLACE "(errc|detail/error_code|detail/error_category_impl)\\.hpp" error_code.hpp
      text "${text}")
    string(REPLACE throw_with_location throw_exception text "${text}")
    string(REPLACE BOOST_CURRENT_LOCATION "boost::source_location()" text "${text}")
    string(REPLACE unsafe_get get text "${text}")
  elseif(header STREQUAL "boost/core/detail/string_view.hpp")
    string(REPLACE "!defined(BOOST_NO_CXX20_HDR_CONCEPTS)" "__cplusplus >= 202002L" text "${text}")
  elseif(header MATCHES "^boost/json/")
    string(REPLACE "mp_valid_and_true<" "mp_eval_or<mp11::mp_false, " text "${text}")
    string(REPLACE "(ec).assign(e, &loc);" "(void)loc; (ec) = e;" text "${text}")
    string(REPLACE "ec_.assign(ev, loc);" "(void)loc; ec_ = ev;" text "${text}")
    string(REPLACE "system::generic_category(), loc)" "system::generic_category())" text "${text}")
  endif()
  set(${variable} "${text}" PARENT_SCOPE)
endfunction()

# Makes the copy in <folder> from the Boost whose include folder is <source>. Unchanged files keep
# their times, so that configuring again rebuilds nothing.
function(stepd_copy_boost source folder)
  set(queue boost/json.hpp boost/json/src.hpp boost/describe.hpp boost/mp11.hpp)
  file(GLOB_RECURSE sdk_headers ${STEPD_CMAKE_DIR}/../include/*.hpp)
  foreach(header IN LISTS sdk_headers)
    file(STRINGS ${header} lines REGEX "^#include <boost/")
    string(REGEX MATCHALL "boost/[^>]+" included "${lines}")
    list(APPEND queue ${included})
  endforeach()
  file(MAKE_DIRECTORY ${folder})
  while(queue)
    list(POP_BACK queue header)
    if(DEFINED copied_${header} OR NOT EXISTS ${source}/${header})
      continue()
    endif()
    set(copied_${header} TRUE)
    file(READ ${source}/${header} text)
    stepd_backport_boost_header(${header} text)
    # Boost.Config names some headers in macros.
    string(REGEX MATCHALL "\n[ \t]*#[^\n/]*[<\"]boost/[a-zA-Z0-9_/]+\\.[a-z]+" included "${text}")
    list(TRANSFORM included REPLACE "^.*[<\"]" "")
    list(APPEND queue ${included})
    set(copy ${folder}/base/${header})
    if(header MATCHES "^boost/(json|describe|system/result|core/detail/string_view)[./]")
      set(copy ${folder}/added/${header})
    endif()
    set(old "")
    if(EXISTS ${copy})
      file(READ ${copy} old)
    endif()
    if(NOT old STREQUAL text)
      file(WRITE ${copy} "${text}")
    endif()
  endwhile()
  configure_file(${STEPD_CMAKE_DIR}/boost_license.txt ${folder}/LICENSE.txt COPYONLY)
endfunction()

# Sets <result> to the folder of the copy. An installed SDK has it, and a fetched one makes it.
function(stepd_get_boost_copy result)
  set(folder ${STEPD_CMAKE_DIR}/boost)
  if(NOT EXISTS ${folder})
    include(FetchContent)
    FetchContent_Declare(stepd_boost
      URL https://archives.boost.io/release/1.81.0/source/boost_1_81_0.tar.bz2
      URL_HASH SHA256=71feeed900fbccca04a3b4f2f84a7c217186f28a940ed8b7ed4725986baf99fa
      SOURCE_SUBDIR boost)  # That folder has no CMakeLists.txt, so nothing of Boost is configured.
    FetchContent_MakeAvailable(stepd_boost)
    set(folder ${CMAKE_CURRENT_BINARY_DIR}/boost)
    stepd_copy_boost(${stepd_boost_SOURCE_DIR} ${folder})
  endif()
  set(${result} ${folder} PARENT_SCOPE)
endfunction()

# Finds the project's Boost, unless the project has. Sets Boost_VERSION, to 0 if there is none, and
# Boost_INCLUDE_DIRS.
function(stepd_find_boost)
  if(NOT Boost_FOUND)
    find_package(Boost CONFIG QUIET)
  endif()
  if(NOT Boost_FOUND)
    set(Boost_VERSION 0)
    find_path(Boost_INCLUDE_DIR boost/version.hpp HINTS ${BOOST_ROOT} ENV BOOST_ROOT
      PATH_SUFFIXES include)
    if(Boost_INCLUDE_DIR)
      set(Boost_INCLUDE_DIRS ${Boost_INCLUDE_DIR})
      file(STRINGS ${Boost_INCLUDE_DIR}/boost/version.hpp line REGEX "define BOOST_LIB_VERSION")
      string(REGEX REPLACE ".*\"([0-9]+)_([0-9]+).*" "\\1.\\2" Boost_VERSION "${line}")
    endif()
  endif()
  set(Boost_VERSION ${Boost_VERSION} PARENT_SCOPE)
  set(Boost_INCLUDE_DIRS ${Boost_INCLUDE_DIRS} PARENT_SCOPE)
endfunction()

# Makes the target stepd_boost. Its property STEPD_BOOST_COPY names the copy, if it uses one.
function(stepd_provide_boost)
  if(TARGET stepd_boost)
    return()
  endif()
  stepd_find_boost()
  add_library(stepd_boost INTERFACE)
  if(Boost_VERSION VERSION_LESS 1.81)
    stepd_get_boost_copy(copy)
    set_property(TARGET stepd_boost PROPERTY STEPD_BOOST_COPY ${copy})
    target_include_directories(stepd_boost SYSTEM INTERFACE ${copy}/added)
    if(Boost_VERSION VERSION_LESS 1.74)
      target_include_directories(stepd_boost SYSTEM INTERFACE ${copy}/base)
      return()
    endif()
  endif()
  if(TARGET Boost::headers)
    target_link_libraries(stepd_boost INTERFACE Boost::headers)
  else()
    target_include_directories(stepd_boost SYSTEM INTERFACE ${Boost_INCLUDE_DIRS})
  endif()
endfunction()
