stepd_add_room(stepd_config LIBRARIES stepd_contained stepd_http stepd_runtime
  spdlog::spdlog PkgConfig::tomlplusplus)
