# The newest of the sources that are kept here, built with today's SDK.
foreach(language cpp c)
  stepd_add_plugin(abi_today_${language} 1.7/everything.${language})
  set_target_properties(abi_today_${language} PROPERTIES
    LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
  target_compile_options(abi_today_${language} PRIVATE -O0)
endforeach()
target_compile_definitions(abi_today_cpp PRIVATE PLUGIN_ID="today")
set_target_properties(abi_today_cpp PROPERTIES OUTPUT_NAME today)
target_compile_definitions(abi_today_c PRIVATE PLUGIN_ID="today_c")
set_target_properties(abi_today_c PROPERTIES OUTPUT_NAME today_c)
