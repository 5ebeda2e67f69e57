stepd_add_room(stepd_access LIBRARIES stepd_operations stepd_runtime OpenSSL::Crypto)
