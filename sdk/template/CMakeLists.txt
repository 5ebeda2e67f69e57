cmake_minimum_required(VERSION 4.4)
project(my_plugin LANGUAGES CXX)
set(CMAKE_CXX_STANDARD 23)
find_package(stepd REQUIRED)

if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo)
endif()

# The plugin: my_plugin.so
stepd_add_plugin(my_plugin my_plugin.cpp)

# Its step as a function, with no daemon: crashed at every call it makes to its host.
enable_testing()
add_executable(my_plugin_test my_plugin_test.cpp $<TARGET_OBJECTS:my_plugin>)
target_link_libraries(my_plugin_test PRIVATE stepd::testing)
add_test(NAME my_plugin_test COMMAND my_plugin_test)

# The file as a daemon would take it.
find_program(STEPCTL_PROGRAM stepctl HINTS ${stepd_DIR}/../../../bin)
if(STEPCTL_PROGRAM)
  add_test(NAME validate COMMAND ${STEPCTL_PROGRAM} plugin validate $<TARGET_FILE:my_plugin>)
endif()
