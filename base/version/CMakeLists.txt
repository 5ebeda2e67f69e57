# The libraries link this archive, which has no commit, so a new commit relinks no unit test.
set(version ${STEPD_VERSION})
configure_file(version.cpp.in version.cpp @ONLY)
add_library(stepd_version STATIC ${CMAKE_CURRENT_BINARY_DIR}/version.cpp)
target_link_libraries(stepd_version PRIVATE stepd_build_options)

# The programs link this object, so the linker does not take the definition from the archive.
set(write_version ${CMAKE_COMMAND} -D TREE=${PROJECT_SOURCE_DIR}
  -D OUTPUT=${CMAKE_CURRENT_BINARY_DIR} -P ${CMAKE_CURRENT_SOURCE_DIR}/write_version.cmake)
execute_process(COMMAND ${write_version} COMMAND_ERROR_IS_FATAL ANY)
add_custom_target(stepd_read_commit COMMAND ${write_version}
  BYPRODUCTS commit_version.cpp package_version.cmake COMMENT "Reading the commit" VERBATIM)
add_library(stepd_commit_version OBJECT ${CMAKE_CURRENT_BINARY_DIR}/commit_version.cpp)
target_link_libraries(stepd_commit_version PRIVATE stepd_build_options)
add_dependencies(stepd_commit_version stepd_read_commit)
