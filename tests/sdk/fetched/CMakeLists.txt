cmake_minimum_required(VERSION 4.4)
project(mine VERSION 7.3.1 LANGUAGES CXX)

include(FetchContent)
FetchContent_Declare(stepd GIT_REPOSITORY ${REPOSITORY} GIT_TAG main SOURCE_SUBDIR sdk)
FetchContent_MakeAvailable(stepd)

set(CMAKE_CXX_STANDARD 23)
file(CONFIGURE OUTPUT standard.cpp CONTENT [[
#include <stepd/workflow.hpp>
#include <stepd/testing/workflow_rehearsal.hpp>
static_assert(__cplusplus > 202002L);
]])
stepd_add_plugin(hello hello.cpp ${CMAKE_CURRENT_BINARY_DIR}/standard.cpp)
add_executable(application application.cpp)
target_link_libraries(application PRIVATE stepd::client)
set_target_properties(application PROPERTIES CXX_STANDARD 17)
