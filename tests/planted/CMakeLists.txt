# The sources in which bugs are planted, as copies that have them. Linked as objects they come
# before the sound ones of the libraries, and the link fails if one of those is needed all the same.
execute_process(COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/plant.py --files
  OUTPUT_VARIABLE planted OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS plant.py)
if(NOT planted STREQUAL stepd_replaced_sources)
  message(FATAL_ERROR "set stepd_replaced_sources in tools/cmake/rooms.cmake to: ${planted}")
endif()
set(copies)
foreach(file IN LISTS stepd_replaced_sources)
  set(copy ${CMAKE_CURRENT_BINARY_DIR}/copies/${file})
  add_custom_command(OUTPUT ${copy} DEPENDS ${PROJECT_SOURCE_DIR}/${file} plant.py
    COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/plant.py ${PROJECT_SOURCE_DIR} ${file}
            ${copy} VERBATIM)
  list(APPEND copies ${copy})
endforeach()
add_library(stepd_planted_objects OBJECT ${copies})
target_link_libraries(stepd_planted_objects PRIVATE stepd_runtime stepd_rehearsal)
stepd_use_pch(stepd_planted_objects engine)
set_source_files_properties(${copies} PROPERTIES HEADER_FILE_ONLY ON)
stepd_add_groups(stepd_planted_objects 30 ../copies/ ${stepd_replaced_paths})

add_library(stepd_planted INTERFACE)
# The C++ library comes first, or a copy of one of its functions would pull in a sound object.
target_link_libraries(stepd_planted INTERFACE $<TARGET_OBJECTS:stepd_planted_objects>
  stdc++ stepd_rehearsal stepd_runtime stepd_storage)

# The daemon with one of these bugs, for the tests of its assertions.
add_executable(stepd-planted bug_from_environment.cpp $<TARGET_OBJECTS:stepd>)
target_link_libraries(stepd-planted PRIVATE stepd_planted $<TARGET_PROPERTY:stepd,LINK_LIBRARIES>)
add_dependencies(stepd-planted stepd)
