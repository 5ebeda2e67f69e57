set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME examples)
find_package(OpenSSL REQUIRED)
stepd_add_bundled_plugin(hash hash.cpp)
target_link_libraries(hash PRIVATE OpenSSL::Crypto)
