stepd_add_room(stepd_text PCH plain LIBRARIES stepd_re2)
target_include_directories(stepd_text PUBLIC ${PROJECT_SOURCE_DIR}/sdk/include)
