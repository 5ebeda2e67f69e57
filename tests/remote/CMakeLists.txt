# A server of steps by gRPC, with the code that protoc makes of the plugin's own file.
find_program(protoc protoc REQUIRED)
find_program(grpc_cpp_plugin grpc_cpp_plugin REQUIRED)
set(folder ${PROJECT_SOURCE_DIR}/plugins/remote)
set(made remote.pb.cc remote.grpc.pb.cc)
add_custom_command(OUTPUT ${made}
  COMMAND ${protoc} -I ${folder} --cpp_out=. --grpc_out=.
          --plugin=protoc-gen-grpc=${grpc_cpp_plugin} ${folder}/remote.proto
  DEPENDS ${folder}/remote.proto)
add_executable(remote_steps server/main.cpp ${made})
target_include_directories(remote_steps SYSTEM PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(remote_steps PRIVATE stepd_grpcpp Threads::Threads)
stepd_compile_quickly(remote_steps)
add_dependencies(remote_test remote_steps)
target_compile_definitions(remote_test PRIVATE
  STEPD_EXAMPLE_SERVER="${folder}/example/shop.py"
  STEPD_GRPC_SERVER="$<TARGET_FILE:remote_steps>")
