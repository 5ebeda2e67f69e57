# By itself, so that programs which make no digest do not load OpenSSL.
set_source_files_properties(cause_digest.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
stepd_add_room(stepd_model PCH plain LIBRARIES stepd_text OpenSSL::Crypto)
