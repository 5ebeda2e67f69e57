stepd_add_room(stepd_operations PCH plain)

# The table and the document's frame are part of both programs.
foreach(name operations openapi)
  set(file ${CMAKE_CURRENT_SOURCE_DIR}/${name}.json)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${file})
  file(READ ${file} ${name}_text)
endforeach()
configure_file(files.cpp.in files.cpp @ONLY)
target_sources(stepd_operations PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/files.cpp)
