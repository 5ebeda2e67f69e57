# The package names all libraries that gRPC may need.
add_link_options(LINKER:--as-needed)

# A call by JSON. Only these sources see the headers of gRPC and protobuf, which take long to
# compile.
stepd_add_plugin_library(stepd_grpc_call
  any_types.cpp call.cpp checked_target.cpp editions.cpp reflection.cpp retry_delay.cpp schema.cpp
  wire.cpp)
target_link_libraries(stepd_grpc_call PUBLIC stepd_build_options stepd_network Boost::headers
  PRIVATE stepd_grpcpp)

# All but the entry point, so that tests reach it without loading a module.
stepd_add_plugin_library(stepd_grpc_steps servers.cpp steps.cpp)
target_link_libraries(stepd_grpc_steps PUBLIC stepd_grpc_call stepd::sdk)

stepd_add_bundled_plugin(grpc plugin.cpp)
target_link_libraries(grpc PRIVATE stepd_grpc_steps)
