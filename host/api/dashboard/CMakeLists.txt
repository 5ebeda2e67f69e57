stepd_add_room(stepd_dashboard PCH plain LIBRARIES stepd_http)

# The files of the dashboard become part of the executable; page.js with all that it imports.
file(GLOB page_files CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*)
list(FILTER page_files INCLUDE REGEX "\\.(html|css|js|svg)$")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${page_files})
set(kind_html text/html)
set(kind_css text/css)
set(kind_js text/javascript)
set(kind_svg image/svg+xml)
set(page_rows)
foreach(page_file ${page_files})
  get_filename_component(page_name ${page_file} NAME)
  string(REGEX REPLACE ".*\\." "" page_suffix ${page_name})
  file(READ ${page_file} page_text)
  if(page_name STREQUAL "page.js")
    execute_process(
      COMMAND ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/tools/cmake/join_modules.py ${page_file}
      OUTPUT_VARIABLE page_text COMMAND_ERROR_IS_FATAL ANY)
  endif()
  string(APPEND page_rows "PageFile{\"/dashboard/${page_name}\", "
    "\"${kind_${page_suffix}}; charset=utf-8\", R\"document(${page_text})document\"sv},\n")
endforeach()
configure_file(page_files.cpp.in page_files.cpp @ONLY)
target_sources(stepd_dashboard PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/page_files.cpp)
