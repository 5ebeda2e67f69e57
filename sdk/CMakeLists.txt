# A project of its own: FetchContent with SOURCE_SUBDIR sdk needs none of the daemon's libraries.
cmake_minimum_required(VERSION 4.4)
include(cmake/version.cmake)
project(stepd_sdk
  VERSION ${STEPD_VERSION_NUMBER}
  DESCRIPTION "Headers and CMake functions for plugins and clients of stepd"
  LANGUAGES NONE)
if(PROJECT_IS_TOP_LEVEL)
  enable_language(CXX)
endif()

include(GNUInstallDirs)
include(CMakePackageConfigHelpers)

add_library(stepd_sdk INTERFACE)
add_library(stepd::sdk ALIAS stepd_sdk)
set_target_properties(stepd_sdk PROPERTIES EXPORT_NAME sdk)
target_include_directories(stepd_sdk INTERFACE
  $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}/include>
  $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>)
target_compile_definitions(stepd_sdk INTERFACE STEPD_SDK_VERSION="${STEPD_VERSION}")

include(cmake/stepdPlugin.cmake)
# Functions are known everywhere, variables are not.
set(STEPD_CMAKE_DIR ${STEPD_CMAKE_DIR} CACHE INTERNAL "")
# A project in C alone needs neither Boost nor libcurl, and only the client needs libcurl.
get_property(languages GLOBAL PROPERTY ENABLED_LANGUAGES)
if("CXX" IN_LIST languages)
  stepd_provide_testing()
  find_package(CURL QUIET)
  stepd_provide_client()
endif()

# A project that fetches the SDK does not install it with its own files.
if(NOT PROJECT_IS_TOP_LEVEL AND NOT STEPD_INSTALL_SDK)
  return()
endif()

# The package holds no compiled code: it is the same on every machine.
set(package_dir ${CMAKE_INSTALL_DATADIR}/cmake/stepd)
configure_package_config_file(cmake/stepdConfig.cmake.in stepdConfig.cmake
  INSTALL_DESTINATION ${package_dir})
configure_file(cmake/stepdConfigVersion.cmake.in stepdConfigVersion.cmake @ONLY)
install(DIRECTORY include/stepd DESTINATION ${CMAKE_INSTALL_INCLUDEDIR} COMPONENT sdk)
install(TARGETS stepd_sdk EXPORT stepdTargets COMPONENT sdk)
install(EXPORT stepdTargets NAMESPACE stepd:: DESTINATION ${package_dir} COMPONENT sdk)
install(PROGRAMS cmake/job_test.sh DESTINATION ${package_dir} COMPONENT sdk)
install(FILES cmake/stepdPlugin.cmake cmake/plugin.map cmake/json.cpp cmake/sdk.cpp
  cmake/bundle_libraries.cmake cmake/leading_includes.cmake cmake/stepdBoost.cmake
  ${CMAKE_CURRENT_BINARY_DIR}/stepdConfig.cmake
  ${CMAKE_CURRENT_BINARY_DIR}/stepdConfigVersion.cmake
  DESTINATION ${package_dir} COMPONENT sdk)

option(STEPD_INSTALL_BOOST "Install the Boost headers that the SDK needs beside an older Boost" ON)
if(STEPD_INSTALL_BOOST)
  get_target_property(boost_copy stepd_boost STEPD_BOOST_COPY)
  if(NOT boost_copy)
    set(boost_copy ${CMAKE_CURRENT_BINARY_DIR}/boost)
    stepd_find_boost()
    stepd_copy_boost(${Boost_INCLUDE_DIRS} ${boost_copy})
  endif()
  install(DIRECTORY ${boost_copy}/ DESTINATION ${package_dir}/boost COMPONENT sdk)
endif()

file(RELATIVE_PATH include_from_pkgconfig
  ${CMAKE_INSTALL_FULL_DATADIR}/pkgconfig ${CMAKE_INSTALL_FULL_INCLUDEDIR})
configure_file(cmake/stepd.pc.in stepd.pc @ONLY)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/stepd.pc
  DESTINATION ${CMAKE_INSTALL_DATADIR}/pkgconfig COMPONENT sdk)
