# Plugins that are tried by the program itself (tests/end_to_end/workshop_test.py).
set(CMAKE_LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/modules)
stepd_add_test_plugin(patient modules/patient.cpp)
stepd_add_test_plugin(careless modules/careless.cpp)
stepd_add_plugin(bad_conduct modules/bad_conduct.c)
target_compile_definitions(bad_conduct PRIVATE _GNU_SOURCE)
target_include_directories(bad_conduct PRIVATE ${PROJECT_SOURCE_DIR})

# Without the version script that would hide what is wrong with them.
foreach(fault exports_more is_shared takes_boost)
  string(TOUPPER ${fault} definition)
  add_library(${fault} MODULE modules/bad_file.cpp)
  target_link_libraries(${fault} PRIVATE stepd_sdk)
  target_compile_definitions(${fault} PRIVATE ${definition})
  target_compile_options(${fault} PRIVATE -O0)  # An optimiser would remove their faults.
  set_target_properties(${fault} PROPERTIES PREFIX "" INTERPROCEDURAL_OPTIMIZATION OFF
    CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON POSITION_INDEPENDENT_CODE ON)
endforeach()
