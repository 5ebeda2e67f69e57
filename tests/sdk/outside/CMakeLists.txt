# A plugin project as an author has it: outside the tree, against the installed SDK.
cmake_minimum_required(VERSION 4.4)
project(outside LANGUAGES C CXX)

find_package(stepd 1.4 REQUIRED COMPONENTS client)

stepd_add_plugin(hello hello.cpp)
set(plugins hello)

# The same plugin through every linker there is.
foreach(linker bfd gold mold lld)
  find_program(STEPD_LINKER_${linker} ld.${linker})
  if(STEPD_LINKER_${linker})
    stepd_add_plugin(hello_${linker} hello.cpp)
    target_link_options(hello_${linker} PRIVATE -fuse-ld=${linker})
    list(APPEND plugins hello_${linker})
  endif()
endforeach()

add_executable(load load.cpp)
target_link_libraries(load PRIVATE stepd::testing ${CMAKE_DL_LIBS})

# An application that is older than C++20.
add_executable(client client.cpp)
set_target_properties(client PROPERTIES CXX_STANDARD 17 CXX_STANDARD_REQUIRED ON CXX_EXTENSIONS OFF)
target_link_libraries(client PRIVATE stepd::client)

enable_testing()
add_test(NAME client COMMAND client)
set(files)
foreach(plugin IN LISTS plugins)
  list(APPEND files $<TARGET_FILE:${plugin}>)
endforeach()
add_test(NAME load COMMAND load ${files})
add_test(NAME symbols
  COMMAND ${CMAKE_COMMAND} -D NM=${CMAKE_NM} "-DFILES=${files}"
          -P ${CMAKE_CURRENT_SOURCE_DIR}/symbols.cmake)
