# Built by name alone, so none of its tools and libraries is required for configuring.
set(folder ${PROJECT_SOURCE_DIR}/plugins/remote)
set(made remote.pb.cc remote.grpc.pb.cc)
find_program(grpc_cpp_plugin grpc_cpp_plugin)
add_custom_command(OUTPUT ${made}
  COMMAND protoc -I ${folder} --cpp_out=. --grpc_out=.
          --plugin=protoc-gen-grpc=${grpc_cpp_plugin} ${folder}/remote.proto
  DEPENDS ${folder}/remote.proto)
set_source_files_properties(${made} PROPERTIES COMPILE_OPTIONS -w)

add_executable(stepd-bench-bare main.cpp brokers.cpp grpc.cpp http.cpp mail.cpp ${made})
# Linters go by the list of commands, and would miss the headers that protoc makes.
set_target_properties(stepd-bench-bare PROPERTIES EXPORT_COMPILE_COMMANDS OFF)
target_include_directories(stepd-bench-bare SYSTEM PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(stepd-bench-bare PRIVATE stepd_build_options grpc++_reflection mosquitto
  stepd_grpcpp PkgConfig::librabbitmq PkgConfig::hiredis PkgConfig::libnats CURL::libcurl
  Poco::Net Threads::Threads)

add_custom_target(connector-bench)
add_dependencies(connector-bench stepd-bench-bare stepd stepctl
  demo dtm grpc http kafka mail mqtt nats program rabbitmq redis remote sms)
