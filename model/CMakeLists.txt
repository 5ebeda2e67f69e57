# These stand alone, so that programs which make no digest do not load OpenSSL.
set_source_files_properties(cause_digest.cpp pending_sends.cpp
  PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
# A test's daemon replaces this file.
set_source_files_properties(call_silence.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
# With a small size, any test finds the stand-ins that escape (tests/README.md).
set(STEPD_LARGE_VALUE_BYTES 32768 CACHE STRING "Values of this size are stored in parts")
set_source_files_properties(large_value_bytes.cpp PROPERTIES
  COMPILE_DEFINITIONS STEPD_LARGE_VALUE_BYTES=${STEPD_LARGE_VALUE_BYTES}
  SKIP_UNITY_BUILD_INCLUSION ON SKIP_PRECOMPILE_HEADERS ON)
stepd_add_room(stepd_model PCH plain LIBRARIES stepd_text OpenSSL::Crypto)
