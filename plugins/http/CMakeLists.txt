# One exchange over HTTP: the other plugins that talk to the outside use it, too.
stepd_add_plugin_library(stepd_http_exchange
  connection.cpp content_coding.cpp exchange.cpp interruption.cpp kept_connections.cpp
  proxy.cpp receiver.cpp session.cpp tls.cpp url.cpp)
target_link_libraries(stepd_http_exchange PUBLIC stepd_files stepd_network
  CURL::libcurl OpenSSL::SSL Poco::Net Poco::Foundation Threads::Threads PRIVATE ZLIB::ZLIB)

# All but the entry point, so that tests reach it without loading a module.
stepd_add_plugin_library(stepd_http_request
  client.cpp outgoing.cpp redirects.cpp request.cpp response.cpp retry_after.cpp signature.cpp
  response_pattern.cpp throttling.cpp
  connections/aws_signature.cpp connections/named_connection.cpp connections/oauth_tokens.cpp
  connections/signed_jwt.cpp connections/token_cache.cpp connections/token_command.cpp)
target_link_libraries(stepd_http_request PUBLIC stepd_http_exchange stepd::sdk Boost::headers
  PRIVATE OpenSSL::Crypto stepd_program)

stepd_add_bundled_plugin(http plugin.cpp)
target_link_libraries(http PRIVATE stepd_http_request)
