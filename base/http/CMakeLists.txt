stepd_add_room(stepd_http PCH plain
  LIBRARIES stepd_network stepd_text Poco::Net Poco::Crypto Poco::Foundation OpenSSL::SSL
  Threads::Threads)
# The only source with Boost.Asio, which is slow to compile.
set_source_files_properties(event_loop.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
