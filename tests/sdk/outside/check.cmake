# cmake -D SDK=<prefix> -D WORK=<folder> -D GENERATOR=<generator> -D C_COMPILER=<cc>
#       -D CXX_COMPILER=<c++> [-D LAUNCHER=<ccache>] -P check.cmake
#
# Configures, builds and tests the project in this folder against an SDK somewhere else. The
# project finds no Boost, and so gets that of the SDK.
file(REMOVE_RECURSE ${WORK})
function(run)
  execute_process(COMMAND ${ARGN} COMMAND_ECHO STDOUT COMMAND_ERROR_IS_FATAL ANY)
endfunction()

run(${CMAKE_COMMAND} -S ${CMAKE_CURRENT_LIST_DIR} -B ${WORK} -G ${GENERATOR}
  -D CMAKE_PREFIX_PATH=${SDK}
  -D CMAKE_DISABLE_FIND_PACKAGE_Boost=ON -D Boost_INCLUDE_DIR=OFF
  -D CMAKE_BUILD_TYPE=Release
  -D CMAKE_CXX_FLAGS_RELEASE=-O1
  -D CMAKE_C_COMPILER=${C_COMPILER} -D CMAKE_CXX_COMPILER=${CXX_COMPILER}
  -D CMAKE_CXX_COMPILER_LAUNCHER=${LAUNCHER})
run(${CMAKE_COMMAND} --build ${WORK})
run(${CMAKE_CTEST_COMMAND} --test-dir ${WORK} --output-on-failure --no-tests=error)
file(REMOVE_RECURSE ${WORK})
