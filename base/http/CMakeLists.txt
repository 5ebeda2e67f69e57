stepd_add_room(stepd_http PCH plain
  LIBRARIES stepd_network stepd_text Poco::Net Poco::Crypto Poco::Foundation OpenSSL::SSL
  Threads::Threads)
# The only sources with Boost.Asio and Boost.Beast, which are slow to compile.
set_source_files_properties(body.cpp event_loop.cpp head.cpp PROPERTIES
  SKIP_UNITY_BUILD_INCLUSION ON)
