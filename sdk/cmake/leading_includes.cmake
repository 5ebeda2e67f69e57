# cmake -D SOURCES=<files> -D HEADER=<file> -P leading_includes.cmake
#
# Writes the header that a plugin precompiles. It has only what each of the plugin's C++ sources
# includes before its first macro or declaration, so that it changes the meaning of none.
cmake_minimum_required(VERSION 4.4)

# Sets `includes` to the source's first headers that match the pattern, also those that it includes
# through headers beside it. Adds the files that it reads to `inputs`.
function(read_leading_includes source pattern)
  set(includes "")
  set(files ${source})
  cmake_path(GET source PARENT_PATH folder)
  set(text "")
  if(EXISTS ${source})  # The build may generate it later.
    file(READ ${source} text)
  endif()
  set(guard "#ifndef [A-Z0-9_]+\n#define [A-Z0-9_]+_H[P_]*\n")
  while(TRUE)
    set(inserted "")
    if(text MATCHES "^([ \t\r\n]+|//[^\n]*|/\\*[^*]*\\*+([^/*][^*]*\\*+)*/|#pragma once|${guard})")
    elseif(text MATCHES "^#include (<(${pattern})>)")
      list(APPEND includes "#include ${CMAKE_MATCH_1}\n")
    elseif(text MATCHES "^#include \"([^\"/]+)\"")
      if(NOT EXISTS ${folder}/${CMAKE_MATCH_1})
        break()
      elseif(NOT ${folder}/${CMAKE_MATCH_1} IN_LIST files)
        list(APPEND files ${folder}/${CMAKE_MATCH_1})
        file(READ ${folder}/${CMAKE_MATCH_1} inserted)
      endif()
    else()
      break()
    endif()
    string(LENGTH "${CMAKE_MATCH_0}" length)
    string(SUBSTRING "${text}" ${length} -1 text)
    string(PREPEND text "${inserted}")
  endwhile()
  # Both of these headers include plugin.hpp, which may be all that another source includes.
  list(TRANSFORM includes PREPEND "#include <stepd/plugin.hpp>\n;"
    REGEX "<stepd/(workflow|messages).hpp>")
  list(APPEND inputs ${files})
  return(PROPAGATE includes inputs)
endfunction()

list(FILTER SOURCES EXCLUDE REGEX "\\.(c|h|hh|hpp|hxx|o|rule)$|/cmake_pch\\.")
# Several sources may include their headers in different orders, which matters for other libraries.
set(pattern "[^>]+")
if(SOURCES MATCHES ";")
  set(pattern "[a-z_]+|boost/[^>]+|stepd/[^>]+")
endif()
foreach(source IN LISTS SOURCES)
  cmake_path(ABSOLUTE_PATH source)
  read_leading_includes(${source} ${pattern})
  if(NOT DEFINED common)
    set(common "${includes}")
  endif()
  set(missing "${common}")
  list(REMOVE_ITEM missing ${includes} "")
  list(REMOVE_ITEM common ${missing} "")
endforeach()
list(JOIN common "" text)
# What follows the SDK's headers changes more often, and gains less.
string(REGEX MATCH "^.*<stepd/[^>]+hpp>\n" text "${text}")
file(CONFIGURE OUTPUT ${HEADER} CONTENT "${text}")
list(TRANSFORM inputs REPLACE " " "\\\\ ")
list(JOIN inputs " " inputs)
string(REPLACE " " "\\ " target "${HEADER}")
file(WRITE ${HEADER}.d "${target}: ${inputs}\n")
