stepd_add_plugin_library(stepd_files decoding.cpp files.cpp storable_json.cpp)
target_link_libraries(stepd_files PUBLIC stepd_encoding PRIVATE stepd_exports Boost::headers)
