# Builds a plugin and a client with the SDK from a git repository that contains nothing but sdk/.
function(run)
  execute_process(COMMAND ${ARGN} WORKING_DIRECTORY ${WORK}/repository
    OUTPUT_VARIABLE output ERROR_VARIABLE output RESULT_VARIABLE failed)
  if(failed)
    message(FATAL_ERROR "${ARGN}:\n${output}")
  endif()
  set(output "${output}" PARENT_SCOPE)
endfunction()

file(REMOVE_RECURSE ${WORK})
file(COPY ${SDK} DESTINATION ${WORK}/repository)
run(git init --initial-branch main)
run(git add sdk)
run(git -c user.name=test -c user.email=test@localhost commit --message sdk)

# On Debian 12 the project has Boost 1.74, and the system's newer one stands in for the download.
find_path(old_boost boost/version.hpp NO_DEFAULT_PATH PATH_SUFFIXES stepd/boost-1.74/usr/include
  PATHS $ENV{XDG_CACHE_HOME} $ENV{HOME}/.cache)
if(old_boost)
  set(boost -D CMAKE_DISABLE_FIND_PACKAGE_Boost=ON -D Boost_INCLUDE_DIR=${old_boost}
    -D FETCHCONTENT_SOURCE_DIR_STEPD_BOOST=${BOOST} -D CMAKE_CXX_FLAGS=-H)
elseif(EXISTS /usr/share/doc/libboost1.81-dev)
  message(FATAL_ERROR "Boost 1.74 is missing: run tools/setup tests")
endif()
run(${CMAKE_COMMAND} -S ${CMAKE_CURRENT_LIST_DIR} -B ${WORK}/build -G ${GENERATOR} ${boost}
  -D REPOSITORY=file://${WORK}/repository)
file(STRINGS ${WORK}/build/CMakeCache.txt found REGEX "Poco|SQLite|spdlog|CLI11|grpc|seccomp")
if(found)
  message(FATAL_ERROR "the SDK looked for libraries of the daemon: ${found}")
endif()

run(${CMAKE_COMMAND} --build ${WORK}/build)
if(old_boost AND output MATCHES "\\. (/usr/include/boost/[^\n]*)")
  message(FATAL_ERROR "the build has mixed ${CMAKE_MATCH_1} with Boost 1.74")
endif()
file(GLOB precompiled ${WORK}/build/CMakeFiles/hello.dir/*.?ch)
file(GLOB scanned ${WORK}/build/CMakeFiles/hello.dir/*.ddi)
file(READ ${WORK}/build/hello_headers.hpp headers)
if(NOT precompiled OR scanned OR NOT headers MATCHES "stepd/plugin.hpp")
  message(FATAL_ERROR "the plugin uses no precompiled header: ${precompiled} ${scanned} ${headers}")
endif()
run(${WORK}/build/application)
run(${STEPCTL} step run ${WORK}/build/hello.so hello.greet --args "{\"name\": \"Ada\"}")
if(NOT output MATCHES "Ada with SDK ${VERSION}")
  message(FATAL_ERROR "the plugin does not name the SDK's version ${VERSION}:\n${output}")
endif()

run(${CMAKE_COMMAND} --install ${WORK}/build --prefix ${WORK}/prefix)
if(EXISTS ${WORK}/prefix)
  message(FATAL_ERROR "installing the project installed the SDK, too")
endif()
