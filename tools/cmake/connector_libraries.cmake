# The libraries that only the connectors need; see the option STEPD_CONNECTORS.
pkg_check_modules(mariadb REQUIRED IMPORTED_TARGET libmariadb)
pkg_check_modules(mongoc REQUIRED IMPORTED_TARGET libmongoc-1.0)
pkg_check_modules(librabbitmq REQUIRED IMPORTED_TARGET librabbitmq)
if(librabbitmq_VERSION VERSION_GREATER_EQUAL 0.12)
  # These versions warn of the header names that Debian 12's version needs.
  target_compile_options(PkgConfig::librabbitmq INTERFACE -Wno-cpp)
endif()
pkg_check_modules(libnats REQUIRED IMPORTED_TARGET libnats)
pkg_check_modules(rdkafka REQUIRED IMPORTED_TARGET rdkafka>=2.0)
pkg_check_modules(hiredis REQUIRED IMPORTED_TARGET hiredis)
# The package's own build flags would not fit the precompiled headers.
set_target_properties(PkgConfig::hiredis PROPERTIES INTERFACE_COMPILE_OPTIONS "")

# pkg-config takes most of a minute over gRPC's dependencies, and gRPC's CMake package requires its
# code generators, so the libraries are named here.
add_library(stepd_grpcpp INTERFACE)
foreach(name grpc++ grpc gpr protobuf)
  find_library(${name}_library ${name} REQUIRED)
  target_link_libraries(stepd_grpcpp INTERFACE ${${name}_library})
endforeach()
find_path(grpcpp_headers grpcpp/grpcpp.h REQUIRED)
target_include_directories(stepd_grpcpp SYSTEM INTERFACE ${grpcpp_headers})
target_link_libraries(stepd_grpcpp INTERFACE absl::cord absl::statusor absl::synchronization)
# Abseil includes <ciso646>, which warns.
target_compile_options(stepd_grpcpp INTERFACE -Wno-cpp)
