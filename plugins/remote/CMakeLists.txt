# The package names all libraries that gRPC may need.
add_link_options(LINKER:--as-needed)

# What gRPC servers implement is what the plugin reads.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS remote.proto)
file(READ remote.proto proto)
file(CONFIGURE OUTPUT remote.proto.inc CONTENT "R\"proto(@proto@)proto\"\n" @ONLY)

# All but the entry point, so that tests reach it without loading a module.
stepd_add_plugin_library(stepd_remote
  answer.cpp answer_text.cpp descriptors.cpp grpc_server.cpp http_server.cpp question.cpp
  start_deadlines.cpp step_servers.cpp steps.cpp)
target_include_directories(stepd_remote PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(stepd_remote PUBLIC stepd_http_request stepd::sdk Boost::headers
  PRIVATE stepd_grpc_call stepd_grpcpp)

stepd_add_bundled_plugin(remote plugin.cpp)
target_link_libraries(remote PRIVATE stepd_remote)
