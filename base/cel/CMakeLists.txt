stepd_add_room(stepd_expression PCH plain LIBRARIES stepd_text stepd_re2)
target_link_libraries(stepd_expression PRIVATE absl::time OpenSSL::Crypto)
