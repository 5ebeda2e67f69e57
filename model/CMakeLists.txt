# These stand alone, so that programs which make no digest do not load OpenSSL.
set_source_files_properties(cause_digest.cpp pending_sends.cpp
  PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
# A test's daemon replaces this file.
set_source_files_properties(call_silence.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
stepd_add_room(stepd_model PCH plain LIBRARIES stepd_text OpenSSL::Crypto)
