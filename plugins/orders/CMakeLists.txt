set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME examples)
stepd_add_bundled_plugin(orders orders.cpp payouts.cpp)
