# Templates: sms uses them, too.
stepd_add_plugin_library(stepd_mail_text template.cpp)
target_link_libraries(stepd_mail_text PUBLIC stepd_build_options stepd::sdk Boost::headers)

# All but the entry point, so that tests reach it without loading a module.
stepd_add_plugin_library(stepd_mail
  address.cpp compose.cpp header_text.cpp send.cpp servers.cpp sessions.cpp smtp.cpp)
target_link_libraries(stepd_mail PUBLIC stepd_mail_text stepd_files
  PRIVATE CURL::libcurl OpenSSL::Crypto)

stepd_add_bundled_plugin(mail plugin.cpp)
target_link_libraries(mail PRIVATE stepd_mail)
