# All but the entry point, so that tests reach it without loading a module.
stepd_add_plugin_library(stepd_sms gateway.cpp send.cpp)
target_link_libraries(stepd_sms PUBLIC stepd_http_request stepd_mail_text)

stepd_add_bundled_plugin(sms plugin.cpp)
target_link_libraries(sms PRIVATE stepd_sms)
