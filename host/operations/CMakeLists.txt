stepd_add_room(stepd_operations PCH plain LIBRARIES stepd_text)
target_include_directories(stepd_operations PUBLIC ${CMAKE_BINARY_DIR})

# stepd_generate(<module> <output>...) sets <output>_text to what that module of tools/api prints.
function(stepd_generate module)
  file(GLOB inputs ${PROJECT_SOURCE_DIR}/tools/api/*.py
    ${PROJECT_SOURCE_DIR}/host/operations/*.json)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${inputs})
  foreach(name IN LISTS ARGN)
    execute_process(COMMAND ${Python3_EXECUTABLE} -BS -m api.${module} ${name}
      WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}/tools OUTPUT_VARIABLE text COMMAND_ERROR_IS_FATAL ANY)
    set(${name}_text "${text}" PARENT_SCOPE)
  endforeach()
endfunction()

# The expanded table, the OpenAPI document and the structs are part of both programs.
stepd_generate(table entries document)
stepd_generate(cpp_types structs codecs)
foreach(file files.cpp types.hpp types.cpp)
  configure_file(${file}.in ${file} @ONLY)
  target_sources(stepd_operations PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/${file})
endforeach()
