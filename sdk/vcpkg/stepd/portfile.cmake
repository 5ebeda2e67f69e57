# This overlay port installs the SDK of the checkout that contains it. The SDK has no compiled code.
set(VCPKG_BUILD_TYPE release)
get_filename_component(sdk "${CMAKE_CURRENT_LIST_DIR}/../.." ABSOLUTE)
vcpkg_cmake_configure(SOURCE_PATH "${sdk}" OPTIONS -DSTEPD_INSTALL_BOOST=OFF)
vcpkg_cmake_install()
# vcpkg wants a pkg-config file that has linker options below lib/.
file(READ "${CURRENT_PACKAGES_DIR}/share/pkgconfig/stepd.pc" text)
string(REPLACE "/../cmake/" "/../../share/cmake/" text "${text}")
file(WRITE "${CURRENT_PACKAGES_DIR}/lib/pkgconfig/stepd.pc" "${text}")
file(REMOVE_RECURSE "${CURRENT_PACKAGES_DIR}/share/pkgconfig")
vcpkg_install_copyright(FILE_LIST "${sdk}/../LICENSE")
file(WRITE "${CURRENT_PACKAGES_DIR}/share/stepd/usage" [[
stepd provides a CMake function and targets:

  find_package(stepd REQUIRED)
  stepd_add_plugin(hello hello.cpp)
]])
