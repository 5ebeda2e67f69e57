# These folders are small and pure, so they share one library.
stepd_add_room(stepd_text PCH plain FOLDERS json schema text time
  LIBRARIES stepd_encoding stepd_re2)
# A few headers of the SDK are used, so that the host and plugins read times alike.
target_include_directories(stepd_text PUBLIC ${PROJECT_SOURCE_DIR}/sdk/include)

add_subdirectory(cel)
add_subdirectory(encoding)
add_subdirectory(endpoint)
add_subdirectory(http)
add_subdirectory(linkage)
add_subdirectory(network)
add_subdirectory(system)
add_subdirectory(version)
