# Runs the compiler lines of the manual's PAGE against the installed SDK, and then the plugin.
file(REMOVE_RECURSE ${WORK})
file(COPY ${CMAKE_CURRENT_LIST_DIR}/fetched/hello.cpp DESTINATION ${WORK})
file(STRINGS ${PAGE} lines REGEX "^    g\\+\\+ .*pkg-config")
set(ENV{PKG_CONFIG_PATH} ${SDK}/share/pkgconfig)
execute_process(COMMAND sh -ec "${lines}" WORKING_DIRECTORY ${WORK} COMMAND_ERROR_IS_FATAL ANY)
execute_process(COMMAND ${STEPCTL} step run ${WORK}/hello.so hello.greet --args "{\"name\":\"Ada\"}"
  OUTPUT_VARIABLE output COMMAND_ERROR_IS_FATAL ANY)
if(NOT output MATCHES "Ada with SDK ${VERSION}\"")
  message(FATAL_ERROR "the plugin does not name the SDK's version ${VERSION}:\n${output}")
endif()
execute_process(COMMAND ${STEPCTL} plugin validate ${WORK}/hello.so --seed 1
  COMMAND_ERROR_IS_FATAL ANY)

execute_process(COMMAND ${STEPCTL} step run ${WORK}/hello.so hello.halve
  --args "{\"offset\":\"-1.001ms\"}" OUTPUT_VARIABLE output COMMAND_ERROR_IS_FATAL ANY)
if(NOT output MATCHES "\"-500500ns\"")
  message(FATAL_ERROR "a duration has lost its value:\n${output}")
endif()

# The README's line uses the SDK header-only. Boost.JSON is already compiled.
file(COPY_FILE ${README_PLUGIN} ${WORK}/trip.cpp)
file(STRINGS ${TREE}/README.md line REGEX "^    g\\+\\+ .*trip.cpp")
string(REPLACE "$SDK/cmake/json.cpp" json.o line "${line}")
set(ENV{SDK} ${TREE}/sdk)
execute_process(COMMAND sh -ec "${line}" WORKING_DIRECTORY ${WORK} COMMAND_ERROR_IS_FATAL ANY)
execute_process(COMMAND ${STEPCTL} plugin validate ${WORK}/trip.so --seed 1
  COMMAND_ERROR_IS_FATAL ANY)

# No header may need a function that only sdk.cpp declares.
file(GLOB headers ${TREE}/sdk/include/stepd/*.hpp ${TREE}/sdk/include/stepd/testing/*.hpp)
list(TRANSFORM headers PREPEND --include=)
execute_process(COMMAND g++ -std=c++20 -fsyntax-only -DSTEPD_SEPARATE_COMPILATION
  -I${TREE}/sdk/include ${headers} ${WORK}/hello.cpp COMMAND_ERROR_IS_FATAL ANY)
