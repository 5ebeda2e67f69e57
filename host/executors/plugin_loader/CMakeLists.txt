include(GNUInstallDirs)

stepd_add_room(stepd_plugin_host LIBRARIES stepd_call stepd_linkage
  OpenSSL::Crypto ${CMAKE_DL_LIBS})
set_source_files_properties(plugin_replacement.cpp PROPERTIES COMPILE_DEFINITIONS
  STEPD_PLUGINS_FROM_PROGRAM="../${CMAKE_INSTALL_LIBDIR}/stepd/plugins")
set_source_files_properties(loader_errors.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
set_source_files_properties(unused_library.cpp PROPERTIES COMPILE_DEFINITIONS
  STEPD_PLUGIN_PROGRAM_FROM_DAEMON="../${CMAKE_INSTALL_LIBEXECDIR}/stepd/stepd-plugin")
