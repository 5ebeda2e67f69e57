# A module whose steps misbehave in many ways. Sanitizers would take for their own what it does
# wrong on purpose: it is built without them.
file(GLOB trouble CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/modules/trouble/*.cpp)
# One of them speaks as its process does. The archive of re2 does not fit into a module.
add_library(trouble_module MODULE ${trouble}
  ${PROJECT_SOURCE_DIR}/host/executors/plugin_process/line_messages.cpp)
target_compile_options(trouble_module PRIVATE -O0 -fno-sanitize=all)
target_link_options(trouble_module PRIVATE -fno-sanitize=all LINKER:--exclude-libs,ALL)
target_link_libraries(trouble_module PRIVATE stepd_sdk stepd_build_options
  $<TARGET_FILE:stepd_model> $<TARGET_FILE:stepd_text> stepd_encoding re2
  stepd_plugin_json)
stepd_group_sources(trouble_module 12)
add_dependencies(trouble_module stepd_model stepd_text)
set_target_properties(trouble_module PROPERTIES PREFIX "" OUTPUT_NAME trouble
  CXX_VISIBILITY_PRESET hidden POSITION_INDEPENDENT_CODE ON)
add_dependencies(contained_test trouble_module stepd-plugin abi_today_cpp abi_today_c)
target_compile_definitions(contained_test PRIVATE
  STEPD_TEST_TROUBLE="$<TARGET_FILE:trouble_module>"
  STEPD_TEST_MISBEHAVIOURS="${CMAKE_CURRENT_SOURCE_DIR}/misbehaviour.md"
  STEPD_TEST_MODULES="$<TARGET_FILE_DIR:test_module_calls>"
  STEPD_TEST_PROCESS="$<TARGET_FILE:stepd-plugin>"
  STEPD_FROZEN_PLUGINS="${PROJECT_SOURCE_DIR}/tests/abi"
  STEPD_TODAYS_PLUGIN="$<TARGET_FILE:abi_today_cpp>"
  STEPD_TODAYS_PLUGIN_IN_C="$<TARGET_FILE:abi_today_c>")
