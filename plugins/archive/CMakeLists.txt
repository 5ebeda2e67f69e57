stepd_add_bundled_plugin(archive plugin.cpp archive_reader.cpp)
target_link_libraries(archive PRIVATE stepd_files PkgConfig::libarchive ZLIB::ZLIB)
