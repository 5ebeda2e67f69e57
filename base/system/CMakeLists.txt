stepd_add_room(stepd_system PCH plain
  LIBRARIES stepd_text stepd_sdk OpenSSL::Crypto ${CMAKE_DL_LIBS})
# What exit_watch.cpp puts in place of the C library's, so that plugins find them in the program.
target_link_options(stepd_system INTERFACE
  LINKER:--export-dynamic-symbol=_exit,--export-dynamic-symbol=_Exit)
