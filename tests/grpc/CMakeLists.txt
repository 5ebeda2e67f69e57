# The server that the tests call, with the code that protoc makes for it.
find_program(protoc protoc REQUIRED)
find_program(grpc_cpp_plugin grpc_cpp_plugin REQUIRED)
find_library(grpcpp_reflection_library grpc++_reflection REQUIRED)
set(folder ${CMAKE_CURRENT_SOURCE_DIR}/server)
set(protos ${folder}/shop.proto ${folder}/price.proto ${folder}/note.proto)
set(made shop.pb.cc shop.grpc.pb.cc price.pb.cc note.pb.cc)
add_custom_command(OUTPUT ${made} shop.pb
  COMMAND ${protoc} -I ${folder} --cpp_out=. --grpc_out=.
          --plugin=protoc-gen-grpc=${grpc_cpp_plugin}
          --include_imports --descriptor_set_out=shop.pb ${protos}
  DEPENDS ${protos})
add_executable(grpc_shop server/main.cpp ${made})
target_include_directories(grpc_shop SYSTEM PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(grpc_shop PRIVATE ${grpcpp_reflection_library} stepd_grpcpp
  Threads::Threads)
stepd_compile_quickly(grpc_shop)
add_dependencies(grpc_test grpc_shop)
target_compile_definitions(grpc_test PRIVATE STEPD_GRPC_SHOP="$<TARGET_FILE:grpc_shop>"
  STEPD_GRPC_DESCRIPTORS="${CMAKE_CURRENT_BINARY_DIR}/shop.pb")
