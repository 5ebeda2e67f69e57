stepd_add_plugin_library(stepd_rows
  cell_types.cpp csv_layout.cpp csv_record.cpp csv_rows.cpp date_cells.cpp json_rows.cpp
  row_reader.cpp row_writer.cpp text_file.cpp typed_rows.cpp)
target_link_libraries(stepd_rows PUBLIC stepd_files stepd::sdk Boost::headers)

stepd_add_bundled_plugin(file_rows plugin.cpp row_index.cpp write_rows.cpp)
target_link_libraries(file_rows PRIVATE stepd_rows)
