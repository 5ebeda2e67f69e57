# cmake -D TREE=<source tree> -D OUTPUT=<folder> -P write_version.cmake
#
# Writes the version with the tree's commit to commit_version.cpp, and to package_version.cmake for
# CPack. A file whose content is unchanged keeps its time, so nothing is rebuilt.
cmake_minimum_required(VERSION 4.4)
include(${TREE}/sdk/cmake/version.cmake)

set(version ${STEPD_VERSION})
string(REPLACE "-" "~" debian_version ${STEPD_VERSION})  # A tilde sorts before the release.
# Without --git-dir, an archive that is unpacked in another repository would get that one's commit.
execute_process(
  COMMAND ${CMAKE_COMMAND} -E env TZ=UTC git --git-dir=${TREE}/.git log -1 --no-show-signature
          --date=format-local:%Y%m%d%H%M%S "--format=%cd %H"
  OUTPUT_VARIABLE head ERROR_QUIET)
if(head MATCHES "^([0-9]+) (........)")
  string(APPEND version +${CMAKE_MATCH_2})
  # The commit's time makes a later package an upgrade, even if it is built from a shallow clone.
  string(APPEND debian_version +${CMAKE_MATCH_1}.${CMAKE_MATCH_2})
endif()

configure_file(${CMAKE_CURRENT_LIST_DIR}/version.cpp.in ${OUTPUT}/commit_version.cpp @ONLY)
file(CONFIGURE OUTPUT ${OUTPUT}/package_version.cmake CONTENT [[
set(CPACK_PACKAGE_VERSION "@debian_version@")
set(CPACK_DEBIAN_EXAMPLES_PACKAGE_DEPENDS "stepd (= @debian_version@)")
]] @ONLY)
