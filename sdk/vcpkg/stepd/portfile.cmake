# This overlay port installs the SDK of the checkout that contains it. The SDK has no compiled code.
set(VCPKG_BUILD_TYPE release)
get_filename_component(sdk "${CMAKE_CURRENT_LIST_DIR}/../.." ABSOLUTE)
vcpkg_cmake_configure(SOURCE_PATH "${sdk}" OPTIONS -DSTEPD_INSTALL_BOOST=OFF)
vcpkg_cmake_install()
vcpkg_install_copyright(FILE_LIST "${sdk}/../LICENSE")
file(WRITE "${CURRENT_PACKAGES_DIR}/share/stepd/usage" [[
stepd provides a CMake function and targets:

  find_package(stepd REQUIRED)
  stepd_add_plugin(hello hello.cpp)
]])
